//! Tests of every response framing that a node or proxy may use, and of connection reuse.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::yield_now;
use tokio::time::timeout;

use crate::connection::{Body, Connection};
use crate::credentials::Credentials;
use crate::endpoint::Endpoint;
use crate::pool::Pool;
use crate::request::Request;
use crate::socket;

const ASKED: &str = "GET /a HTTP/1.1\r\nhost: h\r\n\r\n";
const PLAIN: &str = "HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nhello";
const CHUNKED: &str = "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n2\r\nhe\r\n3\r\nllo\r\n0\r\n\r\n";
const DEADLINE: Duration = Duration::from_secs(60);

/// A connection, where it leads, and its other end.
async fn connected() -> (Connection, Endpoint, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint: Endpoint = format!("http://{}", listener.local_addr().unwrap()).parse().unwrap();
    let stream = socket::open(&endpoint, &Credentials::default(), DEADLINE).await.unwrap();
    let connection = Connection::over(stream).await.unwrap();
    let (node, _) = listener.accept().await.unwrap();
    node.set_nodelay(true).unwrap();
    (connection, endpoint, node)
}

async fn send(connection: Connection, request: Request) -> io::Result<Body> {
    let request = request.to_http(&"http://h".parse().unwrap(), None).unwrap();
    connection.send(request).await.map_err(|error| {
        assert!(error.may_be_sent, "{error:?}");
        io::Error::other(error.reason)
    })
}

/// Serves `answer` in chunks of `at_a_time` bytes. Returns the body, and whether the connection can be reused.
async fn heard(answer: &[u8], at_a_time: usize, hangs_up: bool) -> io::Result<(Vec<u8>, bool)> {
    let (connection, _, mut node) = connected().await;
    let answering = async move {
        let mut asked = [0; ASKED.len()];
        node.read_exact(&mut asked).await.unwrap();
        assert_eq!(asked, ASKED.as_bytes());
        for part in answer.chunks(at_a_time) {
            let _ = node.write_all(part).await; // the client may have had enough
            yield_now().await;
        }
        // Otherwise it stays open until the client is done.
        (!hangs_up).then_some(node)
    };
    let asking = async {
        let (mut body, mut bytes) = (send(connection, Request::read("/a".to_owned())).await?, Vec::new());
        while body.read(&mut bytes).await? {}
        Ok((bytes, body.into_connection().is_some()))
    };
    tokio::join!(timeout(DEADLINE, asking), answering).0.unwrap()
}

#[tokio::test]
async fn a_host_is_reached_behind_an_address_that_refuses_and_one_that_says_nothing() {
    let [refusing, silent, node] = [(); 3].map(|()| TcpSocket::new_v4().unwrap());
    let addresses = [&refusing, &silent, &node].map(|socket| {
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        socket.local_addr().unwrap()
    });
    // Linux does not answer while the queue of a listener is full.
    let (_silent, node) = (silent.listen(0).unwrap(), node.listen(1).unwrap());
    let reached = async {
        let _queued = TcpStream::connect(addresses[1]).await.unwrap();
        let _connection = socket::connect_to_any(&addresses, Duration::from_secs(3)).await.unwrap();
        node.accept().await.unwrap();
    };
    timeout(DEADLINE, reached).await.unwrap();
}

#[tokio::test]
async fn an_answer_is_the_same_however_it_arrives() {
    for (answer, body, stays_open) in [
        (PLAIN, "hello", true),
        (CHUNKED, "hello", true),
        ("HTTP/1.1 200 OK\r\nTransfer-Encoding: Chunked\r\n\r\n1;a=b\r\nh\r\n0\r\nx: y\r\n\r\n", "h", true),
        ("HTTP/1.1 200 OK\r\nConnection: x, Close\r\nContent-Length: 1\r\n\r\nh", "h", false),
        (&format!("HTTP/1.1 100 Continue\r\n\r\n{PLAIN}"), "hello", true),
        ("HTTP/1.1 204 No Content\r\n\r\n", "", true),
        ("HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n", "", true),
        ("HTTP/1.1 307 Elsewhere\r\nlocation: /b\r\ncontent-length: 2\r\n\r\n{}", "{}", true),
        ("HTTP/1.1 503 No\r\nconnection: close\r\ncontent-length: 2\r\n\r\n{}", "{}", false),
        ("HTTP/1.0 200 OK\r\n\r\nhello", "hello", false),
    ] {
        for at_a_time in 1..=answer.len() {
            let heard = heard(answer.as_bytes(), at_a_time, answer.starts_with("HTTP/1.0")).await.unwrap();
            assert_eq!(heard, (body.into(), stays_open), "{answer:?} by {at_a_time}");
        }
    }
}

#[tokio::test]
async fn an_answer_that_is_cut_short_or_whose_head_has_no_end_is_none() {
    for answer in [PLAIN, CHUNKED] {
        for len in 0..answer.len() {
            assert!(heard(&answer.as_bytes()[..len], 7, true).await.is_err(), "{:?}", &answer[..len]);
        }
    }
    let endless = format!("HTTP/1.1 200 OK\r\nx: {}", "y".repeat(1 << 20));
    assert!(heard(endless.as_bytes(), 4_096, false).await.is_err());
}

#[tokio::test]
async fn a_refusal_is_read_although_the_node_closes_before_the_body_is_sent() {
    let (connection, _, mut node) = connected().await;
    let sending = send(connection, crate::client::put("k", vec![0; 32 << 20]));
    let refusing = async move {
        node.read_exact(&mut [0; 16]).await.unwrap();
        node.write_all(b"HTTP/1.1 413 Too Large\r\ncontent-length: 0\r\n\r\n").await.unwrap();
    };
    let (response, ()) = tokio::join!(timeout(DEADLINE, sending), refusing);
    assert_eq!(response.unwrap().unwrap().head.status.as_u16(), 413);
}

#[tokio::test]
async fn a_connection_serves_its_own_node_until_that_hangs_up_or_speaks_unasked() {
    for hangs_up in [true, false] {
        let (pool, (connection, endpoint, mut node)) = (Pool::default(), connected().await);
        pool.keep(&endpoint, connection);
        assert!(pool.take(&"http://another:1".parse().unwrap()).is_none());
        pool.keep(&endpoint, pool.take(&endpoint).unwrap());
        match hangs_up {
            true => node.shutdown().await.unwrap(),
            false => node.write_all(PLAIN.as_bytes()).await.unwrap(),
        }
        let given_up = async {
            while let Some(connection) = pool.take(&endpoint) {
                pool.keep(&endpoint, connection);
                yield_now().await;
            }
        };
        timeout(DEADLINE, given_up).await.unwrap();
    }
}
