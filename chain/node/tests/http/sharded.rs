//! A sharded cluster of two real nodes in this process. The first holds every shard. The second is a learner of
//! shard 0 alone, so whatever it serves from other shards has crossed the peer link.

use std::io::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::num::NonZeroU64;

use serde_json::{Value, json};
use tempfile::TempDir;
use tensor_client::wire;
use tensor_cluster::Timing;
use tensor_cluster::ticket::Ticket;
use tensor_kernels::Kernels;
use tensor_node::node::{Node, NodeOptions};
use tensor_server::http::{HealthLimits, Token};
use tensor_shards::map::shard_of;
use tokio::runtime::Runtime;

use crate::raw::{Answer, connect, parse, read_all};
use crate::{TOKEN, until};

pub const SHARDS: u16 = 3;

/// A node's API.
#[derive(Clone, Copy)]
pub struct Api(pub SocketAddr);

pub struct Sharded {
    pub host: Api,
    pub learner: Api,
    nodes: Vec<Node>,
    runtime: Runtime,
    _dir: TempDir,
}

impl Sharded {
    pub fn start() -> Self {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
        let dir = tempfile::tempdir().unwrap();
        let start = |name: &str, join| {
            let any_port = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
            let options = NodeOptions {
                data_dir: dir.path().join(name),
                listen_peer: any_port,
                listen_http: any_port,
                advertise_peer: None,
                advertise_http: None,
                health: HealthLimits::default(),
                join,
                admin_token: Token::new(TOKEN),
                timing: Timing::default(),
                checkpoint_every: NonZeroU64::new(1_000).unwrap(),
                disk_limit_percent: 100,
                kernels: Kernels::scalar().unwrap(),
            };
            let node = runtime.block_on(Node::start(options)).unwrap();
            (Api(node.me().http_address.parse().unwrap()), node)
        };
        let (host, first) = start("host", None);
        let parameters = wire::Parameters::from(tensor_chain::Parameters::default());
        let created =
            host.admin("POST", "/v1/admin/shards", &json!({"shards": SHARDS, "parameters": parameters}));
        assert_eq!(created.status, 204, "{}", created.json());
        let ticket = host.admin("POST", "/v1/admin/tickets", &json!({"valid_for_s": 60})).ok();
        let (learner, second) =
            start("learner", Some(Ticket::decode(ticket["ticket"].as_str().unwrap()).unwrap()));
        until(|| learner.get("/v1/begin").status == 200);
        Self { host, learner, nodes: vec![first, second], runtime, _dir: dir }
    }
}

impl Drop for Sharded {
    fn drop(&mut self) {
        for node in self.nodes.drain(..).rev() {
            let stopped = self.runtime.block_on(node.shutdown());
            assert!(stopped.is_ok() || std::thread::panicking(), "{stopped:?}");
        }
    }
}

impl Api {
    pub fn ask(self, method: &str, target: &str, headers: &str, body: &str) -> Answer {
        let mut stream = connect(self.0);
        let head = "host: localhost\r\nconnection: close\r\ncontent-type: application/json\r\n";
        let request = format!(
            "{method} {target} HTTP/1.1\r\n{head}{headers}content-length: {}\r\n\r\n{body}",
            body.len()
        );
        stream.write_all(request.as_bytes()).unwrap();
        parse(&read_all(&mut stream))
    }

    pub fn get(self, target: &str) -> Answer {
        self.ask("GET", target, "", "")
    }

    pub fn post(self, target: &str, body: &Value) -> Answer {
        self.ask("POST", target, "", &body.to_string())
    }

    pub fn admin(self, method: &str, target: &str, body: &Value) -> Answer {
        self.ask(method, target, &format!("authorization: Bearer {TOKEN}\r\n"), &body.to_string())
    }

    pub fn token(self) -> String {
        self.get("/v1/begin").ok()["token"].as_str().unwrap().to_owned()
    }
}

impl Answer {
    /// The body of a response that must be a success.
    #[track_caller]
    pub fn ok(&self) -> Value {
        assert_eq!(self.status, 200, "{}", String::from_utf8_lossy(&self.body));
        self.json()
    }
}

/// A key with this prefix in a shard.
pub fn key_in(shard: u16, prefix: &str) -> String {
    (0..1_000).map(|n| format!("{prefix}{n}")).find(|key| shard_of(key, SHARDS) == shard).unwrap()
}
