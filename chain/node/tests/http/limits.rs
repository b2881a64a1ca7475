//! Tests that malformed and abusive requests are refused cheaply, with specific codes, while the node keeps serving.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use serde_json::json;
use tensor_chain::{MAX_KEY_BYTES, MAX_VALUE_BYTES};
use tensor_server::http::HttpConfig;

use crate::raw::{connect, parse, read_all};
use crate::solo::Mood;
use crate::{Node, until};

/// Short enough to wait for, long enough that an honest request is never late.
const SHORT: Duration = Duration::from_millis(300);

#[test]
fn requests_that_say_something_else_than_is_understood() {
    let node = Node::start();
    let long_key = "k".repeat(MAX_KEY_BYTES + 1);
    for (method, target, body, status, code) in [
        ("GET", "/v1/kv/%FF", "", 400, "invalid_request"),
        ("GET", &format!("/v1/kv/{long_key}"), "", 400, "invalid_request"),
        ("GET", "/v1/kv/k?consistncy=stale", "", 400, "invalid_request"),
        ("GET", "/v1/kv/k?consistency=eventual", "", 400, "invalid_request"),
        ("GET", "/v1/kv/k?at=1&at=2", "", 400, "invalid_request"),
        ("GET", "/v1/kv/k?at=-1", "", 400, "invalid_request"),
        ("GET", "/v1/kv/", "", 404, "no_such_route"),
        ("GET", "/v1/kv/../../etc/passwd", "", 404, "no_value"),
        ("GET", "/v1/blocks/1/2", "", 404, "no_such_route"),
        ("POST", "/v1/kv/k", "", 405, "method_not_allowed"),
        ("BREW", "/v1/kv/k", "", 405, "method_not_allowed"),
        ("POST", "/v1/batch", "{}", 400, "invalid_request"),
    ] {
        let answer = node.ask(method, target, "", body.as_bytes());
        assert_eq!((answer.status, &*answer.code()), (status, code), "{method} {target}");
    }
    let deep = format!("{}{}", "[".repeat(100_000), "]".repeat(100_000));
    let many: Vec<_> = (0..1_001).map(|n| json!({"op": "delete", "key": n.to_string()})).collect();
    for (body, code) in [
        (deep.as_str(), "invalid_request"),
        (r#"{"ops": [], "ops": []}"#, "invalid_request"),
        (r#"{"ops": [{"op": "delete", "key": "k"}], "embedding": [NaN]}"#, "invalid_request"),
        (r#"{"ops": [{"op": "delete", "key": "k"}], "embedding": [1e400]}"#, "invalid_request"),
        (r#"{"ops": [{"op": "delete", "key": "k"}], "embedding": [1e39]}"#, "invalid_request"),
        (r#"{"ops": [{"op": "put", "key": "k", "value": {"hex": "0"}}]}"#, "transaction_failed"),
        (r#"{"ops": [{"op": "delete", "key": ""}]}"#, "transaction_failed"),
        (r#"{"ops": []}"#, "transaction_failed"),
        (&json!({"ops": many}).to_string(), "transaction_failed"),
    ] {
        let answer = node.post("/v1/batch", body);
        assert_eq!((answer.status, &*answer.code()), (400, code), "{}", &body[..body.len().min(80)]);
    }
    assert_eq!(node.solo.the_chain().height().0, 0);
}

#[test]
fn bodies_and_headers_have_limits() {
    let node = Node::start();
    assert_eq!(node.put("/v1/kv/k", &vec![1; MAX_VALUE_BYTES]).status, 200);
    // Refused for what it declares, before any of it is sent.
    let declared =
        format!("PUT /v1/kv/k HTTP/1.1\r\nhost: localhost\r\ncontent-length: {}\r\n\r\n", u64::MAX / 2);
    let answer = node.send(declared.as_bytes());
    assert_eq!((answer.status, &*answer.code()), (413, "too_large"));
    // Without a declared length it is counted.
    let chunk = [b"10000\r\n".to_vec(), vec![1; 0x10000], b"\r\n".to_vec()].concat();
    let head = b"PUT /v1/kv/k HTTP/1.1\r\nhost: localhost\r\ntransfer-encoding: chunked\r\n\r\n".to_vec();
    let answer = node.send(&[head, chunk.repeat(20)].concat());
    assert_eq!((answer.status, &*answer.code()), (413, "too_large"));

    let get = |headers: &str| format!("GET /livez HTTP/1.1\r\nhost: localhost\r\n{headers}\r\n");
    assert_eq!(node.send(get(&format!("x: {}\r\n", "y".repeat(40_000))).as_bytes()).status, 431);
    assert_eq!(node.send(get(&"x: y\r\n".repeat(10_000)).as_bytes()).status, 431);
    let target = format!("GET /{} HTTP/1.1\r\nhost: localhost\r\n\r\n", "a".repeat(70_000));
    assert!([414, 431].contains(&node.send(target.as_bytes()).status));
    let two_lengths =
        "PUT /v1/kv/s HTTP/1.1\r\nhost: localhost\r\ncontent-length: 1\r\ncontent-length: 2\r\n\r\nab";
    assert_eq!(node.send(two_lengths.as_bytes()).status, 400);
    let overflow =
        "PUT /v1/kv/s HTTP/1.1\r\nhost: localhost\r\ntransfer-encoding: chunked\r\n\r\nfffffffffffffffff\r\n";
    assert_eq!(node.send(overflow.as_bytes()).status, 400);
    assert_eq!(node.get("/v1/kv/s").status, 404);
}

#[test]
fn a_client_that_sends_everything_first_still_hears_the_refusal() {
    let node = Node::start();
    for (target, status) in [("/v1/batch", 413), ("/v1/nearest", 413), ("/v1/nowhere", 404)] {
        let mut stream = connect(node.address);
        let head = format!(
            "POST {target} HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: 20000000\r\n\r\n"
        );
        stream.write_all(&[head.as_bytes(), &vec![b' '; 20_000_000]].concat()).unwrap();
        assert_eq!(parse(&read_all(&mut stream)).status, status);
    }
}

#[test]
fn the_bodies_of_reads_keep_no_write_out() {
    let node = Node::with_config(HttpConfig { max_incoming_bytes: 200_000, ..HttpConfig::default() });
    let mut slow = connect(node.address);
    let head = "POST /v1/nearest HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: 900000\r\n\r\n";
    let begin = [head.as_bytes(), &[b' '; 110_000]].concat();
    slow.write_all(&begin).unwrap();
    until(|| {
        if is_answered(&slow) {
            slow = connect(node.address);
            slow.write_all(&begin).unwrap();
        }
        node.post("/v1/nearest", &" ".repeat(60_000)).status == 429
    });
    assert_eq!(node.put("/v1/kv/large", &vec![1; 200_000]).status, 200);
}

#[test]
fn a_search_whose_keys_are_too_many_bytes_is_refused() {
    let node = Node::start();
    let vector = tensor_client::wire::parse_vector(&[1.0; 128]).unwrap();
    for n in 0..400 {
        let key = format!("{n}{}", "\u{1}".repeat(4_000));
        node.solo
            .the_chain()
            .auto_commit(tensor_chain::Operation::Embed { key, vector: vector.clone() })
            .unwrap();
    }
    let nearest = |k| node.post("/v1/nearest", &json!({ "vector": vec![1; 128], "k": k }).to_string());
    assert_eq!(nearest(3).status, 200);
    assert!(nearest(400).message().contains("more than 8 MiB"));
}

#[test]
fn length_and_chunks_together_are_never_two_requests() {
    let node = Node::start();
    let smuggled = "PUT /v1/kv/a HTTP/1.1\r\nhost: localhost\r\ncontent-length: 4\r\ntransfer-encoding: chunked\r\n\r\n\
        0\r\n\r\nPUT /v1/kv/smuggled HTTP/1.1\r\nhost: localhost\r\ncontent-length: 0\r\n\r\n";
    node.send(smuggled.as_bytes());
    assert_eq!(node.get("/v1/kv/smuggled").status, 404);
}

#[test]
fn a_body_that_is_cut_off_writes_nothing() {
    let node = Node::start();
    let mut stream = connect(node.address);
    stream.write_all(b"PUT /v1/kv/k HTTP/1.1\r\nhost: localhost\r\ncontent-length: 10\r\n\r\nhalf").unwrap();
    stream.shutdown(std::net::Shutdown::Write).unwrap();
    let bytes = read_all(&mut stream);
    assert!(bytes.is_empty() || parse(&bytes).status == 400, "{:?}", String::from_utf8_lossy(&bytes));
    assert_eq!(node.get("/v1/kv/k").status, 404);
}

#[test]
fn slow_headers_slow_bodies_and_idle_connections_end() {
    let node = Node::with_config(HttpConfig { header_deadline: SHORT, ..HttpConfig::default() });
    // A header that never ends, and a connection that never begins.
    for start in [&b"GET /livez HTTP/1.1\r\nhost:"[..], b""] {
        let mut stream = connect(node.address);
        stream.write_all(start).unwrap();
        let bytes = read_all(&mut stream);
        assert!(bytes.is_empty() || parse(&bytes).status == 408, "{:?}", String::from_utf8_lossy(&bytes));
    }
    // A connection that was used and then left alone. One that comes late to it is closed like one that never begins.
    until(|| {
        let mut idle = connect(node.address);
        idle.write_all(b"GET /livez HTTP/1.1\r\nhost: localhost\r\n\r\n").unwrap();
        let bytes = read_all(&mut idle);
        !bytes.is_empty() && parse(&bytes).status == 200
    });
    let node = Node::with_config(HttpConfig { body_deadline: SHORT, ..HttpConfig::default() });
    let mut slow = connect(node.address);
    slow.write_all(b"PUT /v1/kv/k HTTP/1.1\r\nhost: localhost\r\ncontent-length: 10\r\n\r\nhalf").unwrap();
    let answer = parse(&read_all(&mut slow));
    assert_eq!((answer.status, &*answer.code()), (408, "body_timeout"));
}

#[test]
fn an_answer_that_nobody_takes_is_given_up() {
    let node =
        Node::with_config(HttpConfig { max_connections: 1, write_deadline: SHORT, ..HttpConfig::default() });
    let value = vec![b'x'; MAX_VALUE_BYTES];
    assert_eq!(node.put("/v1/kv/k", &value).status, 200);
    // Far more answers than all buffers between here and there hold, on the only connection there is.
    let mut stream = loop {
        let mut stream = connect(node.address);
        stream.write_all("GET /v1/kv/k HTTP/1.1\r\nhost: localhost\r\n\r\n".repeat(30).as_bytes()).unwrap();
        let mut first = [0; 12];
        stream.read_exact(&mut first).unwrap();
        // Refused as long as the connection before is not quite closed.
        if first.ends_with(b"200") {
            break stream;
        }
    };
    // The place is free again once the connection has been given up.
    until(|| node.get("/livez").status == 200);
    let mut rest = Vec::new();
    let _ = stream.read_to_end(&mut rest);
    assert!(rest.len() < 30 * MAX_VALUE_BYTES);
}

#[test]
fn one_connection_too_many_is_told_so() {
    let node = Node::with_config(HttpConfig { max_connections: 2, ..HttpConfig::default() });
    let mut held = [connect(node.address), connect(node.address)];
    for stream in &mut held {
        stream.write_all(b"GET /livez HTTP/1.1\r\nhost: localhost\r\n\r\n").unwrap();
        let mut first = [0; 12];
        stream.read_exact(&mut first).unwrap();
        assert!(first.ends_with(b"200"));
    }
    let refused = parse(&read_all(&mut connect(node.address)));
    assert_eq!((refused.status, &*refused.code()), (503, "too_many_connections"));
    drop(held);
    until(|| node.get("/livez").status == 200);
}

#[test]
fn bodies_on_their_way_share_one_limit() {
    let node = Node::with_config(HttpConfig { max_incoming_bytes: 100_000, ..HttpConfig::default() });
    let begin = || {
        let mut stream = connect(node.address);
        let head =
            "PUT /v1/kv/k HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\ncontent-length: 90000\r\n\r\n";
        stream.write_all(&[head.as_bytes(), &[1; 80_000]].concat()).unwrap();
        stream
    };
    let mut first = begin();
    until(|| {
        // It is refused itself where the other one was faster.
        if is_answered(&first) {
            first = begin();
        }
        node.put("/v1/kv/other", &[1; 60_000]).code_of(429) == Some("busy".to_owned())
    });
    assert_eq!(node.put("/v1/kv/small", &[1; 300]).status, 200, "small ones always find room");
    first.write_all(&[1; 10_000]).unwrap();
    assert_eq!(parse(&read_all(&mut first)).status, 200);
    assert_eq!(node.put("/v1/kv/other", &[1; 60_000]).status, 200);
}

fn is_answered(stream: &TcpStream) -> bool {
    stream.set_nonblocking(true).unwrap();
    let is_answered = stream.peek(&mut [0]).is_ok();
    stream.set_nonblocking(false).unwrap();
    is_answered
}

#[test]
fn answers_that_nobody_takes_share_one_limit() {
    const LEN: usize = 1_000_000;
    let node = Node::with_config(HttpConfig { max_outgoing_bytes: LEN * 3 / 2, ..HttpConfig::default() });
    assert_eq!(node.put("/v1/kv/long", &[1; LEN]).status, 200);
    assert_eq!(node.put("/v1/kv/short", &[1; 10]).status, 200);
    let get = |rest: &str| format!("GET /v1/kv/long HTTP/1.1\r\nhost: localhost\r\n{rest}\r\n");
    let mut slow = connect(node.address);
    // Asks on until the system between the two holds no more; while the other connection has the room, it is refused
    // itself.
    until(|| {
        slow.write_all(get("").as_bytes()).unwrap();
        node.get("/v1/kv/long").code_of(429) == Some("busy".to_owned())
    });
    assert_eq!(node.get("/v1/kv/short").status, 200);
    slow.write_all(get("connection: close\r\n").as_bytes()).unwrap();
    read_all(&mut slow);
    until(|| node.get("/v1/kv/long").status == 200);
}

#[test]
fn a_page_of_long_keys_ends_early() {
    let node = Node::start();
    let key = |n: usize| format!("{n:04}{}", "k".repeat(MAX_KEY_BYTES - 4));
    (0..300).for_each(|n| assert_eq!(node.put(&format!("/v1/kv/{}", key(n)), b"").status, 200));
    let page =
        |target: &str| -> serde_json::Value { serde_json::from_slice(&node.get(target).body).unwrap() };
    let first = page("/v1/kv");
    let count = first["keys"].as_array().unwrap().len();
    assert!((250..300).contains(&count) && first["more"] == true, "{count}");
    let rest = page(&format!("/v1/kv?after={}", key(count - 1)));
    assert_eq!(rest["keys"].as_array().map(Vec::len), Some(300 - count));
    assert_ne!(rest["more"], true);
}

#[test]
#[ignore = "slow tier"]
fn a_server_that_stops_ends_requests_and_takes_no_more() {
    let mut node = Node::with_config(HttpConfig { shutdown_deadline: SHORT * 10, ..HttpConfig::default() });
    let mut idle = connect(node.address);
    let mut watching = connect(node.address);
    watching.write_all(b"GET /v1/watch HTTP/1.1\r\nhost: localhost\r\n\r\n").unwrap();
    let mut first = [0; 12];
    watching.read_exact(&mut first).unwrap();
    node.solo.set_mood(Mood::Hangs);
    let mut hanging = connect(node.address);
    hanging.write_all(b"DELETE /v1/kv/k HTTP/1.1\r\nhost: localhost\r\n\r\n").unwrap();
    node.runtime.block_on(node.solo.submitted(1));
    node.stop();
    assert!(read_all(&mut idle).is_empty());
    assert!(read_all(&mut watching).ends_with(b"0\r\n\r\n"), "a stream that ends as it should");
    assert!(read_all(&mut hanging).is_empty(), "cut off at the deadline");
    assert!(TcpStream::connect(node.address).is_err());
}

#[test]
fn only_loopback_is_served() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    for address in ["0.0.0.0:0", "192.0.2.1:80", "[::]:0"] {
        let config = HttpConfig { listen: address.parse().unwrap(), ..HttpConfig::default() };
        let refused = runtime.block_on(tensor_server::http::server::Server::bind(config)).unwrap_err();
        assert!(refused.to_string().contains("loopback"), "{refused}");
    }
}
