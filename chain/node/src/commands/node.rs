//! `node`: runs a cluster node until SIGTERM or Ctrl-C.

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use serde::Serialize;
use tensor_tools::{output, stderr};
use tokio::runtime::{Builder, Runtime};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::timeout;

use super::join;
use super::relocation::{self, RelocationArgs};
use crate::config::{ApiArgs, ApiSettings, Config, NodeConfig};
use crate::exit::{Exit, Failure};
use crate::node::{Node, NodeOptions, service_manager};
use crate::{device, logging};
use tensor_server::http::{Security, Tls};

/// How long a node may take to stop.
const SHUTDOWN_DEADLINE: Duration = Duration::from_secs(20);
/// How long work that nobody waits for any more may hold up the end of the process.
const LINGER: Duration = Duration::from_secs(1);
/// How long a start waits for the reader of stdout.
const STDOUT_TIMEOUT: Duration = Duration::from_secs(1);

/// Arguments of `node`. The addresses and API settings can also come from the environment or the configuration file.
#[derive(Debug, Args)]
pub struct NodeArgs {
    /// Where it listens.
    #[command(flatten)]
    pub addresses: AddressArgs,
    /// Join the cluster that issued this ticket: see `cluster ticket`.
    #[arg(long, value_name = "TICKET")]
    pub join: Option<String>,
    /// Read the join ticket from this file; or set TENSORCHAIN_JOIN.
    #[arg(long, value_name = "FILE", conflicts_with = "join")]
    pub join_file: Option<PathBuf>,
    /// How the API is protected. [`Program::config`](super::Program::config) puts these into [`Config::api`].
    #[command(flatten)]
    pub api: ApiArgs,
    #[command(flatten)]
    relocation: RelocationArgs,
}

/// Where a node listens and is reached.
#[derive(Debug, Args)]
pub struct AddressArgs {
    /// Listen address for Raft traffic [default: 127.0.0.1:7080].
    #[arg(long, value_name = "ADDRESS")]
    pub listen_peer: Option<SocketAddr>,
    /// Listen address for the HTTP API; beyond loopback it needs TLS and a token [default: 127.0.0.1:8080].
    #[arg(long, value_name = "ADDRESS")]
    pub listen_http: Option<SocketAddr>,
    /// The address that other nodes connect to [default: --listen-peer].
    #[arg(long, value_name = "HOST:PORT")]
    pub advertise_peer: Option<String>,
    /// The address that clients connect to, such as a host name or proxy [default: --listen-http].
    #[arg(long, value_name = "HOST:PORT")]
    pub advertise_http: Option<String>,
}

impl AddressArgs {
    /// The configuration with these in place of what it says.
    fn over(self, node: &NodeConfig) -> NodeConfig {
        let node = node.clone();
        NodeConfig {
            listen_peer: self.listen_peer.unwrap_or(node.listen_peer),
            listen_http: self.listen_http.unwrap_or(node.listen_http),
            advertise_peer: self.advertise_peer.or(node.advertise_peer),
            advertise_http: self.advertise_http.or(node.advertise_http),
            ..node
        }
    }

    /// The peer and HTTP addresses that a node with these flags will advertise.
    pub(super) fn advertised(self, node: &NodeConfig) -> (String, String) {
        let node = self.over(node);
        let peer = node.advertise_peer.unwrap_or_else(|| node.listen_peer.to_string());
        (peer, node.advertise_http.unwrap_or_else(|| node.listen_http.to_string()))
    }
}

/// What a node says when it listens.
#[derive(Serialize)]
struct Listening {
    node: String,
    cluster: String,
    peer_address: String,
    http_address: String,
    url: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    postgres_url: Option<String>,
}

impl fmt::Display for Listening {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "node      {}", self.node)?;
        writeln!(f, "cluster   {}", self.cluster)?;
        writeln!(f, "peers     {}", self.peer_address)?;
        write!(f, "clients   {}", self.url)?;
        self.postgres_url.iter().try_for_each(|url| write!(f, "\npostgres  {url}"))
    }
}

pub(super) fn run(config: &Config, args: NodeArgs) -> Result<(), Failure> {
    if args.relocation.show_id {
        return relocation::show_id(config);
    }

    let join = join::ticket(args.join.as_deref(), args.join_file.as_deref())?;
    let security = security(&config.api)?;

    // Graphics drivers print to stderr while they load.
    let capture = logging::capture_stderr();
    let kernels = device::open(config)?;
    let measuring = device::measure_and_then(&kernels, move || drop(capture));

    let node = args.addresses.over(&config.node);
    let options = NodeOptions {
        data_dir: config.data_dir.clone(),
        listen_peer: node.listen_peer,
        listen_http: node.listen_http,
        advertise_peer: node.advertise_peer,
        advertise_http: node.advertise_http,
        health: node.health,
        join,
        admin_token: node.admin_token,
        timing: node.timing,
        checkpoint_every: node.checkpoint_every,
        disk_limit_percent: node.disk_limit_percent,
        kernels,
    };

    let mut builder = Builder::new_multi_thread();
    builder.worker_threads(network_threads());
    let runtime = runtime(builder.max_blocking_threads(blocking_threads()).thread_keep_alive(IDLE_THREAD))?;
    let ended = runtime.block_on(serve(config, options, security, args.relocation));

    if let Some(measuring) = measuring {
        // A measurement that panicked has measured nothing.
        let _ = measuring.join();
    }
    // Remaining tasks must not delay the exit. Every acknowledged write is already on disk.
    runtime.shutdown_timeout(LINGER);
    ended
}

pub(super) fn runtime(builder: &mut Builder) -> Result<Runtime, Failure> {
    builder.enable_all().build().map_err(|error| Failure::new(Exit::Failed, format!("cannot start: {error}")))
}

fn security(api: &ApiSettings) -> Result<Security, Failure> {
    let tls = match (&api.tls_cert, &api.tls_key) {
        (Some(cert), Some(key)) => {
            Some(Tls::from_files(cert, key).map_err(|error| Failure::new(Exit::BadConfig, error))?)
        }
        (None, None) => None,
        _ => return Err(Failure::new(Exit::BadConfig, "TLS needs both --tls-cert and --tls-key")),
    };
    let mut security = Security::default();
    security.tls = tls;
    security.behind_proxy = api.behind_proxy;
    Ok(security)
}

/// Threads for client and peer traffic: half the cores. More of them raise the cost of each message, and other threads
/// apply entries, sync logs and run kernels.
fn network_threads() -> usize {
    std::thread::available_parallelism().map_or(1, |processors| processors.get().div_ceil(2))
}

/// How long a blocking thread waits for work before it ends. Idle threads take turns, so with Tokio's ten seconds a node under
/// steady load keeps all those that one stall of its disk has started, and their memory.
const IDLE_THREAD: Duration = Duration::from_millis(50);

/// Threads for disk access and queries. The API's limits keep its requests to 75 of them, so that Raft always finds one.
fn blocking_threads() -> usize {
    96 + 4 * network_threads()
}

async fn serve(
    config: &Config,
    options: NodeOptions,
    security: Security,
    moved: RelocationArgs,
) -> Result<(), Failure> {
    let scheme = security.scheme();
    let failed = |error| Failure::new(Exit::Failed, format!("cannot install the signal handlers: {error}"));
    let mut terminate = signal(SignalKind::terminate()).map_err(failed)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(failed)?;

    // It may have the whole chain to apply again, on a thread of its own, and can be cut short at any moment.
    let runtime = tokio::runtime::Handle::current();
    let join_client = options.join.as_ref().map(|ticket| join::client(config, ticket)).transpose()?;
    let detector = config.failure_detector;
    let transactions = config.transactions.clone();
    let sql = config.sql.clone();
    let limits = config.limits.clone();
    let starting = tokio::task::spawn_blocking(move || {
        runtime.block_on(Node::start_joining(
            options,
            security,
            join_client,
            detector,
            transactions,
            sql,
            limits,
        ))
    });
    let mut node = tokio::select! {
        started = starting => started.map_err(|error| Failure::new(Exit::Failed, error.to_string()))??,
        _ = terminate.recv() => return Ok(()),
        _ = interrupt.recv() => return Ok(()),
    };
    config.keep_history.into_iter().for_each(|period| node.keep_history(period));
    if let Err(failure) = node.relocate(&moved.peers, moved.update_address).await {
        node.shutdown().await?;
        return Err(failure);
    }

    let me = node.me();
    let url = format!("{scheme}://{}", me.http_address);
    let listening = Listening {
        node: me.node.to_string(),
        cluster: node.cluster().to_string(),
        peer_address: me.peer_address.clone(),
        http_address: me.http_address.clone(),
        url: url.clone(),
        postgres_url: node.postgres_address().map(|address| format!("postgresql://{address}")),
    };
    announce(config, listening).await?;
    service_manager::ready(&format!("clients at {url}"));

    let ended = tokio::select! {
        _ = terminate.recv() => Ok(()),
        _ = interrupt.recv() => Ok(()),
        failure = node.failed() => Err(failure),
        never = service_manager::keep_alive() => never,
    };

    service_manager::stopping();
    tracing::info!("stopping");
    let closed = tokio::select! {
        closed = timeout(SHUTDOWN_DEADLINE, node.shutdown()) => closed.unwrap_or_else(|_| {
            let late = format!("did not stop within {SHUTDOWN_DEADLINE:?}; all acknowledged writes are on disk");
            Err(Failure::new(Exit::Failed, late))
        }),
        // A second interrupt exits at once.
        _ = interrupt.recv() => Err(Failure::silent(Exit::Interrupted)),
    };
    ended.and(closed)
}

/// Prints the addresses. Stdout often shares the log's reader; if that stalls, the write finishes in the background.
async fn announce(config: &Config, listening: Listening) -> Result<(), Failure> {
    let format = config.output;
    let printing = tokio::task::spawn_blocking(move || {
        // Earlier log lines come first.
        stderr::flush_briefly();
        output::answer(format, &listening)
    });

    let Ok(joined) = timeout(STDOUT_TIMEOUT, printing).await else { return Ok(()) };
    let printed = joined.map_err(|error| Failure::new(Exit::Failed, error))?;
    Ok(printed?)
}
