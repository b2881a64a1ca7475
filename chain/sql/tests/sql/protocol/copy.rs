//! `COPY FROM` on files as people and their programs save them.

use super::*;

#[tokio::test]
async fn a_file_is_loaded_as_it_was_meant_or_refused() {
    let server = Running::new(Options::default()).await;
    let mut client = server.client().await;
    let loaded = "C(COPY 2) Z(I)";
    for (options, data, expected) in [
        ("CSV HEADER", &b"key,value\ra,1\rb,2\r"[..], loaded),
        ("CSV HEADER", b"key,value\r\na,1\r\nb,2", loaded),
        ("", b"a\t1\rb\t2", loaded),
        ("CSV", b"\xef\xbb\xbf\"a\",1\nb,2\n", "N C(COPY 2) Z(I)"),
        ("CSV HEADER", b"key,value\na,1\rb,2\n", "E(22P04) Z(I)"),
        ("CSV HEADER", b"key,value\ra,1\nb,2\r", "E(22P04) Z(I)"),
        ("CSV HEADER", b"\xff\xfek\0,\0v\0", "E(22021) Z(I)"),
        ("BINARY", b"", "E(22P04) Z(I)"),
    ] {
        assert_eq!(client.query(&format!("COPY kv FROM STDIN {options}")).await, "G");
        let messages: Vec<_> =
            data.chunks(1).map(|byte| message(b'd', &[byte])).chain([message(b'c', &[])]).collect();
        assert_eq!(client.exchange(&messages).await, expected, "{}", data.escape_ascii());
        let rows = if expected.ends_with(loaded) { "D(a|1) D(b|2) C(DELETE 2)" } else { "C(DELETE 0)" };
        assert_eq!(client.query("DELETE FROM kv RETURNING key, value").await, format!("T {rows} Z(I)"));
    }
    for options in ["CSV FORCE QUOTE *", "(FORMAT csv, FORCE_QUOTE *)"] {
        assert_eq!(client.query(&format!("COPY kv TO STDOUT {options}")).await, "E(0A000) Z(I)");
    }
}

#[tokio::test]
async fn bytes_that_would_come_back_as_their_spelling_are_not_copied() {
    let server = Running::new(Options::default()).await;
    let mut client = server.client().await;
    assert_eq!(client.query(r"INSERT INTO kv VALUES ('k', '\xff0001'::bytea)").await, "C(INSERT 0 1) Z(I)");
    for options in ["", "CSV", "BINARY"] {
        assert_eq!(client.query(&format!("COPY kv TO STDOUT {options}")).await, "H E(22021) Z(I)");
    }
    let as_bytes = client.query("COPY (SELECT value::bytea FROM kv) TO STDOUT CSV").await;
    assert_eq!(as_bytes, r"H d(\\xff0001\n) c C(COPY 1) Z(I)");
}

#[tokio::test]
async fn a_pause_of_the_client_counts_against_the_timeout() {
    let mut options = Options::default();
    options.idle_timeout = std::time::Duration::from_secs(20);
    let server = Running::new(options).await;
    let mut client = server.client().await;
    let (row, too_long) = (message(b'd', &[b"a\t1\n"]), message(b'd', &[&vec![b'Q'; 9 << 20]]));
    for (data, sent) in [(&row, 0), (&row, 7), (&row, row.len()), (&too_long, 100)] {
        assert_eq!(client.query("SET statement_timeout = 100").await, "C(SET) Z(I)");
        assert_eq!(client.query("COPY kv FROM STDIN").await, "G");
        assert_eq!(client.exchange(&[data[..sent].to_vec()]).await, "E(57014) Z(I)");
        let rest =
            [data[sent..].to_vec(), message(b'c', &[]), message(b'Q', &[b"SET statement_timeout = 0\0"])];
        let response = client.exchange(&rest).await;
        assert!(response.ends_with("C(SET) Z(I)"), "{response}");
        assert_eq!(client.query("SELECT key FROM kv").await, "T C(SELECT 0) Z(I)");
    }
}
