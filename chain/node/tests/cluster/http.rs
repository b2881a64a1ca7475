//! Requests that the client has no call for.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use serde_json::Value;

/// Sends one request to `address`. Returns the status, and the body as JSON or else as a string.
pub fn send(address: &str, method: &str, path: &str, headers: &[(&str, &str)], body: &str) -> (u16, Value) {
    try_send(address, (method, path), headers, body, None).unwrap()
}

/// As [`send`]. `None` if the connection fails, or stays silent for longer than `patience`.
pub fn try_send(
    address: &str,
    (method, path): (&str, &str),
    headers: &[(&str, &str)],
    body: &str,
    patience: Option<Duration>,
) -> Option<(u16, Value)> {
    // HTTP/1.0 has no chunks, and ends the body with the connection.
    let mut lines = vec![format!("{method} {path} HTTP/1.0"), format!("content-length: {}", body.len())];
    lines.extend(headers.iter().map(|(name, value)| format!("{name}: {value}")));
    let (mut stream, mut response) = (TcpStream::connect(address).ok()?, String::new());
    stream.set_read_timeout(patience).unwrap();
    stream.write_all(format!("{}\r\n\r\n{body}", lines.join("\r\n")).as_bytes()).ok()?;
    stream.read_to_string(&mut response).ok()?;
    let (head, body) = response.split_once("\r\n\r\n")?;
    let status = head.split(' ').nth(1).unwrap().parse().unwrap();
    Some((status, serde_json::from_str(body).unwrap_or_else(|_| body.into())))
}
