//! SQL text, protocol messages and `COPY` data, sent to a server on loopback. Each input meets a new, small chain.

use std::net::SocketAddr;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use tensor_chain::{ChainConfig, TensorChain, TensorStore};
use tensor_sql::postgres::{Login, Options, Server};
use tensor_sql::{Embedded, Limits, Session, async_trait};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};

use crate::seeds::Seeds;

const ROWS: &str =
    r"INSERT INTO kv VALUES ('a', '1'), ('b', '\xff'::bytea); INSERT INTO vectors VALUES ('v', '[1,0]')";

/// Gives each connection a new chain.
struct Anyone;

#[async_trait]
impl Login for Anyone {
    fn needs_password(&self, _: SocketAddr, _: &str) -> bool {
        false
    }

    async fn session(&self, _: SocketAddr, _: &str, _: Option<&str>) -> tensor_sql::Result<Session> {
        let config = ChainConfig { embedding_dim: 2.try_into().expect("not zero"), ..ChainConfig::default() };
        let chain = TensorChain::with_config(TensorStore::new(), config);
        chain.initialize()?;
        let mut limits = Limits::default();
        limits.statement_timeout = Duration::from_secs(1);
        Ok(Session::new(Arc::new(Embedded::new(Arc::new(chain))), limits))
    }
}

static SERVER: LazyLock<(Runtime, SocketAddr)> = LazyLock::new(|| {
    let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
    let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).expect("a port");
    let address = listener.local_addr().expect("an address");
    runtime.spawn(async {
        Server::new(Arc::new(Anyone), Options::default()).serve(listener, std::future::pending()).await
    });
    (runtime, address)
});

fn message(tag: u8, body: &[u8]) -> Vec<u8> {
    [&[tag][..], &(body.len() as u32 + 4).to_be_bytes(), body].concat()
}

fn query(sql: &[u8]) -> Vec<u8> {
    message(b'Q', &[sql, b"\0"].concat())
}

/// Any bytes after the login. Every response must be a whole message, and none an internal error.
pub fn protocol(bytes: &[u8]) -> bool {
    let (runtime, address) = &*SERVER;
    let request = [b"\0\0\0\x10\0\x03\0\0user\0u\0\0", &query(ROWS.as_bytes())[..], bytes].concat();
    let (response, is_whole) = runtime.block_on(async {
        let (mut reader, mut writer) = TcpStream::connect(address).await.expect("a connection").into_split();
        let mut response = Vec::new();
        let write = async move { writer.write_all(&request).await };
        let (_, read) = tokio::join!(write, reader.read_to_end(&mut response));
        (response, read.is_ok())
    });
    let (mut rest, mut is_accepted) = (&response[..], true);
    while let [tag, a, b, c, d, ..] = *rest
        && let Some(whole) = rest.split_off(..=u32::from_be_bytes([a, b, c, d]) as usize)
    {
        is_accepted &= tag != b'E';
        let is_internal = tag == b'E' && whole[5..].split(|&byte| byte == 0).any(|field| field == b"CXX000");
        assert!(!is_internal, "{}", whole.escape_ascii());
    }
    assert!(rest.is_empty() || !is_whole, "a broken message");
    is_accepted
}

/// A script.
pub fn text(bytes: &[u8]) -> bool {
    protocol(&query(bytes))
}

/// The first byte chooses the table and the format, and the second the size of the messages.
pub fn copy(bytes: &[u8]) -> bool {
    let [choice, size, data @ ..] = bytes else { return false };
    let table = ["kv", "vectors"][usize::from(choice % 2)];
    let format = ["", "CSV", "CSV HEADER DELIMITER ';'", "BINARY"][usize::from(choice / 2 % 4)];
    let start = query(format!("COPY {table} FROM STDIN {format}").as_bytes());
    let pieces = data.chunks(usize::from(*size) + 1).map(|piece| message(b'd', piece));
    protocol(&[start].into_iter().chain(pieces).chain([message(b'c', &[])]).collect::<Vec<_>>().concat())
}

/// The seeds of the three targets.
pub fn seeds() -> [Seeds; 3] {
    let scripts = [
        "SELECT key, value::bytea, 1.50::text || 1e3, -0.1::real FROM kv WHERE key LIKE 'a%' OR key IN ('b') ORDER BY 1 DESC LIMIT 2",
        "SELECT count(*) FROM (SELECT key, embedding <=> ARRAY[1, 2.5]::vector AS d FROM vectors ORDER BY d LIMIT 1) x",
        "BEGIN; SAVEPOINT s; DECLARE c CURSOR FOR SELECT * FROM history WHERE time > '2020-01-31'; FETCH 2 c; ROLLBACK TO s; END",
        "INSERT INTO kv VALUES ('a', 2) ON CONFLICT (key) DO UPDATE SET value = kv.value::int + 1 RETURNING *; DELETE FROM kv LIMIT 1",
        r"SELECT coalesce(NULL, 2) BETWEEN 1 AND 3, 'a' = ANY('{a\,b}'), 'A' ILIKE 'a' ESCAPE '/', 1 ISNULL, length(E'\n')>-1",
        "SELECT relkind, min(relname) FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE relname ~ '^k' GROUP BY relkind",
        "SET statement_timeout = '1s'; SHOW ALL; CHAIN SIMILAR [1, 0] LIMIT 1; COPY (SELECT * FROM blocks) TO STDOUT (FORMAT csv)",
    ];
    let extended = [
        message(b'P', b"s\0SELECT key, $2 FROM vectors ORDER BY embedding <-> $1\0\0\x02\0\0\x40\0\0\0\x04\x3a"),
        message(b'D', b"Ss\0"),
        message(b'B', b"p\0s\0\0\x01\0\x01\0\x02\0\0\0\x0c\0\x02\0\0\x3f\x80\0\0\0\0\0\0\0\0\0\x04\0\0\0\x01\0\x01\0\x01"),
        message(b'E', b"p\0\0\0\0\x01"),
        message(b'H', b""),
        message(b'C', b"Pp\0"),
        message(b'S', b""),
    ];
    let files: [&[u8]; 4] = [
        b"\0\x07c\t\\101\\n\n\\.\n",
        b"\x03\xffw,\"[1,2]\"\r\n",
        b"\x04\x01\xef\xbb\xbfkey;value\rc;\"d\"\"\"\r",
        b"\x06\xffPGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0\0\x02\0\0\0\x01c\0\0\0\x01d\xff\xff",
    ];
    [
        ("sql_text", text, scripts.map(|script| script.as_bytes().to_vec()).into()),
        ("sql_protocol", protocol, vec![extended.concat(), query(scripts[2].as_bytes())]),
        ("sql_copy", copy, files.map(<[u8]>::to_vec).into()),
    ]
}
