//! The PostgreSQL protocol, message by message. `tests/postgres` has the tests with real clients.

mod catalog;
mod connections;
mod copy;
mod queries;
mod transactions;

use std::net::SocketAddr;
use std::sync::Arc;

use tensor_chain::{ChainConfig, TensorChain, TensorStore};
use tensor_sql::postgres::{Login, Options, Server};
use tensor_sql::{Embedded, Error, Limits, Session, SqlState, async_trait};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;

const VERSION: u32 = 3 << 16;

/// Only the user `guarded` needs a password.
struct Users(Arc<Embedded>);

#[async_trait]
impl Login for Users {
    fn needs_password(&self, _: SocketAddr, user: &str) -> bool {
        user == "guarded"
    }

    async fn session(&self, _: SocketAddr, _: &str, password: Option<&str>) -> Result<Session, Error> {
        match password {
            None | Some("right") => Ok(Session::new(self.0.clone(), Limits::default())),
            Some(_) => Err(Error::new(SqlState::INVALID_PASSWORD, "wrong password")),
        }
    }
}

/// A server on a new chain of dimension 2. It stops when this is dropped.
struct Running {
    address: SocketAddr,
    _stop: oneshot::Sender<()>,
}

impl Running {
    async fn new(options: Options) -> Self {
        let config = ChainConfig { embedding_dim: 2.try_into().unwrap(), ..ChainConfig::default() };
        let chain = TensorChain::with_config(TensorStore::new(), config);
        chain.initialize().unwrap();
        let server = Server::new(Arc::new(Users(Arc::new(Embedded::new(Arc::new(chain))))), options);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, (stop, stopped)) = (listener.local_addr().unwrap(), oneshot::channel());
        tokio::spawn(
            async move { server.serve(listener, async { stopped.await.unwrap_or_default() }).await },
        );
        Self { address, _stop: stop }
    }

    async fn open(&self, bytes: &[u8]) -> Client {
        let mut client = Client { stream: TcpStream::connect(self.address).await.unwrap(), key: Vec::new() };
        client.stream.set_nodelay(true).unwrap();
        client.stream.write_all(bytes).await.unwrap();
        client
    }

    async fn client(&self) -> Client {
        let mut client = self.open(&packet(VERSION, b"user\0anyone\0\0")).await;
        assert_eq!(client.response().await, "R0 Z(I)");
        client
    }
}

struct Client {
    stream: TcpStream,
    key: Vec<u8>,
}

impl Client {
    async fn query(&mut self, sql: &str) -> String {
        self.exchange(&[message(b'Q', &[sql.as_bytes(), b"\0"])]).await
    }

    async fn exchange(&mut self, messages: &[Vec<u8>]) -> String {
        self.stream.write_all(&messages.concat()).await.unwrap();
        self.response().await
    }

    /// The messages until the server waits for the client or closes: each one's type, and the gist of some.
    async fn response(&mut self) -> String {
        let mut seen = Vec::new();
        while let Ok(tag) = self.stream.read_u8().await {
            let mut body = vec![0; self.stream.read_u32().await.unwrap() as usize - 4];
            self.stream.read_exact(&mut body).await.unwrap();
            let gist = match tag {
                b'S' => continue,
                b'K' => {
                    self.key = body;
                    continue;
                }
                b'R' => body[3].to_string(),
                b'D' => format!("({})", cells(&body[2..]).join("|")),
                b'C' => format!("({})", body[..body.len() - 1].escape_ascii()),
                b'Z' | b'd' | b't' => format!("({})", body.escape_ascii()),
                b'E' => {
                    let fields =
                        body.split(|&byte| byte == 0).filter(|field| matches!(field, [b'C' | b'P', ..]));
                    format!(
                        "({})",
                        fields
                            .map(|field| field[1..].escape_ascii().to_string())
                            .collect::<Vec<_>>()
                            .join(" at ")
                    )
                }
                _ => String::new(),
            };
            seen.push(format!("{}{gist}", char::from(tag)));
            if matches!(tag, b'Z' | b'G') || tag == b'R' && gist != "0" {
                return seen.join(" ");
            }
        }
        seen.push("closed".into());
        seen.join(" ")
    }
}

fn cells(mut row: &[u8]) -> Vec<String> {
    let mut cells = Vec::new();
    while let Some(length) = row.split_off(..4) {
        cells.push(match usize::try_from(i32::from_be_bytes(length.try_into().unwrap())) {
            Ok(length) => row.split_off(..length).unwrap().escape_ascii().to_string(),
            Err(_) => "NULL".into(),
        });
    }
    cells
}

fn packet(code: u32, body: &[u8]) -> Vec<u8> {
    [&(body.len() as u32 + 8).to_be_bytes()[..], &code.to_be_bytes(), body].concat()
}

fn message(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let body = parts.concat();
    [&[tag][..], &(body.len() as u32 + 4).to_be_bytes(), &body].concat()
}

fn parse(name: &str, sql: &str) -> Vec<u8> {
    message(b'P', &[name.as_bytes(), b"\0", sql.as_bytes(), b"\0\0\0"])
}

/// `format` is that of the parameters and of the results.
fn bind(portal: &str, statement: &str, format: u8, parameters: &[&[u8]]) -> Vec<u8> {
    let values: Vec<_> =
        parameters.iter().flat_map(|value| [&(value.len() as u32).to_be_bytes(), *value].concat()).collect();
    let (formats, count) = ([0, 1, 0, format], [0, parameters.len() as u8]);
    message(
        b'B',
        &[portal.as_bytes(), b"\0", statement.as_bytes(), b"\0", &formats, &count, &values, &formats],
    )
}

fn execute(portal: &str, max_rows: u32) -> Vec<u8> {
    message(b'E', &[portal.as_bytes(), b"\0", &max_rows.to_be_bytes()])
}

fn sync() -> Vec<u8> {
    message(b'S', &[])
}
