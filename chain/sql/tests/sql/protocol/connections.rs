//! Startup, limits, cancellation and malformed messages.

use std::time::Duration;

use super::*;

const CANCEL_REQUEST: u32 = 80_877_102;
const SSL_REQUEST: u32 = 80_877_103;

#[tokio::test]
async fn a_password_is_asked_for_and_checked() {
    let server = Running::new(Options::default()).await;
    for (answer, expected) in [
        (message(b'p', &[b"right\0"]), "R0 Z(I)"),
        (message(b'p', &[b"wrong\0"]), "E(28P01) closed"),
        (message(b'Q', &[b"SELECT 1\0"]), "E(08P01) closed"),
    ] {
        let mut client = server.open(&packet(VERSION, b"user\0guarded\0\0")).await;
        assert_eq!(client.response().await, "R3");
        assert_eq!(client.exchange(&[answer]).await, expected);
    }
}

#[tokio::test]
async fn startup_packets_are_negotiated_or_refused() {
    let server = Running::new(Options::default()).await;
    for (bytes, expected) in [
        (packet(VERSION + 2, b"user\0u\0_pq_.new\0on\0\0"), "v R0 Z(I)"),
        (packet(2 << 16, b"user\0u\0\0"), "E(0A000) closed"),
        (packet(VERSION, b"\0"), "E(08P01) closed"),
        (packet(VERSION, b"user\0u\0client_encoding\0LATIN1\0\0"), "E(0A000) closed"),
        (b"GET / HTTP/1.1\r\n\r\n".to_vec(), "E(08P01) closed"),
        ([packet(SSL_REQUEST, b""), packet(VERSION, b"user\0u\0\0")].concat(), "E(08P01) closed"),
    ] {
        assert_eq!(server.open(&bytes).await.response().await, expected, "{}", bytes.escape_ascii());
    }
    let mut client = server.open(&packet(SSL_REQUEST, b"")).await;
    assert_eq!(client.stream.read_u8().await.unwrap(), b'N');
    let startup = packet(VERSION, b"user\0u\0options\0-c statement_timeout=250\0\0");
    assert_eq!(client.exchange(&[startup]).await, "R0 Z(I)");
    assert_eq!(client.query("SHOW statement_timeout").await, "T D(250ms) C(SHOW) Z(I)");
}

#[tokio::test]
async fn a_malformed_message_ends_at_most_its_own_connection() {
    let server = Running::new(Options::default()).await;
    let mut client = server.client().await;
    for (bytes, expected) in [
        (message(b'Q', &[b"SELECT '\xff'\0"]), "E(22021) Z(I)"),
        (message(b'Q', &[b"SELECT 1"]), "E(08P01) Z(I)"),
        (message(b'Q', &[&vec![b' '; 9 << 20], b"\0"]), "E(54000) Z(I)"),
        ([message(b'B', &[b"\0\0\0\0\xff\xff"]), execute("", 0), sync()].concat(), "E(08P01) Z(I)"),
        ([parse("", "SELECT $1"), bind("", "", 0, &[]), sync()].concat(), "1 E(08P01) Z(I)"),
        ([parse("", "SELECT 1"), bind("", "", 7, &[]), sync()].concat(), "1 E(22023) Z(I)"),
        ([parse("", "SELECT 1; SELECT 2"), sync()].concat(), "E(42601) Z(I)"),
        (message(b'F', &[]), "E(0A000) Z(I)"),
    ] {
        assert_eq!(client.exchange(&[bytes]).await, expected);
    }
    for bytes in [message(b'?', &[]), b"Q\0\0\0\x03".to_vec(), b"Q\xff\xff\xff\xff".to_vec()] {
        assert_eq!(server.client().await.exchange(&[bytes]).await, "E(08P01) closed");
    }
    assert_eq!(client.query("SELECT 1").await, "T D(1) C(SELECT 1) Z(I)");
}

#[tokio::test]
async fn a_full_server_refuses_clients_but_takes_a_cancel_request_with_the_right_key() {
    let mut options = Options::default();
    options.max_connections = 1;
    let server = Running::new(options).await;
    let mut client = server.client().await;
    assert_eq!(server.open(&packet(VERSION, b"user\0u\0\0")).await.response().await, "E(53300) closed");
    for (flip, expected) in [(1, "C(COPY 1) Z(I)"), (0, "E(57014) Z(I)")] {
        assert_eq!(client.query("COPY kv FROM STDIN").await, "G");
        let mut key = client.key.clone();
        key[7] ^= flip;
        assert_eq!(server.open(&packet(CANCEL_REQUEST, &key)).await.response().await, "closed");
        let rest = [message(b'd', &[&[b'a' + flip], b"\t1\n"]), message(b'c', &[])];
        assert_eq!(client.exchange(&rest).await, expected);
    }
    assert_eq!(client.exchange(&[message(b'X', &[])]).await, "closed");
    server.client().await;
}

#[tokio::test]
async fn prepared_statements_are_limited() {
    let server = Running::new(Options::default()).await;
    let messages: Vec<_> = (0..1_025).map(|name| parse(&name.to_string(), "")).chain([sync()]).collect();
    assert_eq!(server.client().await.exchange(&messages).await, "1 ".repeat(1_024) + "E(54000) Z(I)");
}

#[tokio::test]
async fn silent_clients_are_closed_and_the_others_hear_of_a_shutdown() {
    let mut options = Options::default();
    options.startup_timeout = Duration::from_millis(20);
    assert_eq!(Running::new(options).await.open(b"\0").await.response().await, "closed");

    let mut options = Options::default();
    options.idle_timeout = Duration::from_millis(20);
    assert_eq!(Running::new(options).await.open(b"\0").await.response().await, "E(57P05) closed");

    let server = Running::new(Options::default()).await;
    let mut client = server.client().await;
    drop(server);
    assert_eq!(client.response().await, "E(57P01) closed");
}
