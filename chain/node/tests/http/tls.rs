//! The API over TLS, with certificates from `tensorchain cert`.

use std::fs;
use std::io::{self, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned, SupportedProtocolVersion};
use tempfile::TempDir;
use tensor_server::http::{HttpConfig, Security, Tls};

use crate::command_line::run;
use crate::raw::{Answer, connect, parse, read_all};
use crate::{Node, TOKEN, until};

/// A directory with `certs/`, which holds a CA and the certificate `localhost`.
fn certificates() -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    let (code, _, stderr) = run(dir.path(), &["cert", "localhost,127.0.0.1"]);
    assert_eq!(code, 0, "{stderr}");
    dir
}

fn serve(dir: &Path, config: HttpConfig) -> (Node, Tls) {
    let tls = Tls::from_files(&dir.join("certs/localhost.pem"), &dir.join("certs/localhost.key")).unwrap();
    let mut security = Security::default();
    security.tls = Some(tls.clone());
    (Node::secured(config, security), tls)
}

/// `GET /livez` by a client that trusts the CA in `dir` and expects this host name.
fn probe(
    node: &Node,
    dir: &Path,
    host: &'static str,
    version: &'static SupportedProtocolVersion,
) -> io::Result<Answer> {
    ask(node, dir, host, version, "/livez")
}

fn ask(
    node: &Node,
    dir: &Path,
    host: &'static str,
    version: &'static SupportedProtocolVersion,
    path: &str,
) -> io::Result<Answer> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(dir.join("certs/ca.pem")).unwrap()).unwrap();
    #[expect(deprecated, reason = "the provider that the node uses")]
    let provider = rustls::crypto::ring::default_provider();
    let config = ClientConfig::builder_with_provider(Arc::new(provider))
        .with_protocol_versions(&[version])
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let client = ClientConnection::new(Arc::new(config), host.try_into().unwrap()).unwrap();
    let mut stream = StreamOwned::new(client, connect(node.address));
    stream.write_all(
        format!("GET {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n").as_bytes(),
    )?;
    let mut bytes = Vec::new();
    stream.read_to_end(&mut bytes)?;
    Ok(parse(&bytes))
}

#[test]
fn a_new_certificate_is_served_without_a_restart_and_a_bad_one_is_not() {
    let dir = certificates();
    let (node, tls) = serve(dir.path(), HttpConfig::default());
    let serves = |host| probe(&node, dir.path(), host, &TLS13).is_ok_and(|answer| answer.status == 200);
    assert!(serves("localhost") && serves("127.0.0.1") && !serves("renewed.example.org"));
    assert_eq!(probe(&node, dir.path(), "localhost", &TLS12).unwrap().status, 200);

    assert_eq!(run(dir.path(), &["cert", "renewed.example.org,localhost"]).0, 0);
    let file = |name: &str| dir.path().join("certs").join(name);
    let renewed =
        ["pem", "key"].map(|kind| fs::read_to_string(file(&format!("renewed.example.org.{kind}"))).unwrap());
    let old_key = fs::read_to_string(file("localhost.key")).unwrap();
    let mut expired = rcgen::CertificateParams::new(["localhost".to_owned()]).unwrap();
    expired.not_after = rcgen::date_time_ymd(2001, 1, 1);
    let expired = expired.self_signed(&rcgen::KeyPair::from_pem(&old_key).unwrap()).unwrap().pem();
    let (early, stranger) =
        (dated("localhost", 2_999, 3_000, &old_key), dated("other", 2_001, 3_000, &old_key));
    for (cert, key, reason) in [
        (early.as_str(), old_key.as_str(), "not valid yet"),
        (stranger.as_str(), old_key.as_str(), "names none of the hosts"),
        ("", old_key.as_str(), "no PEM certificate"),
        (&renewed[0][..200], old_key.as_str(), "invalid PEM"),
        (expired.as_str(), old_key.as_str(), "expired"),
        (renewed[0].as_str(), old_key.as_str(), "is not the key"),
        (renewed[0].as_str(), "", "private key"),
    ] {
        fs::write(file("localhost.pem"), cert).unwrap();
        fs::write(file("localhost.key"), key).unwrap();
        let error = tls.reload().unwrap_err().to_string();
        assert!(error.contains(reason) && error.contains("localhost."), "{error}");
        assert!(serves("localhost"), "{reason}");
    }
    fs::write(file("localhost.key"), &renewed[1]).unwrap();
    until(|| serves("renewed.example.org"));
}

/// A self-signed certificate from the start of one year to the start of another.
fn dated(host: &str, from: i32, until: i32, key: &str) -> String {
    let mut params = rcgen::CertificateParams::new([host.to_owned()]).unwrap();
    (params.not_before, params.not_after) =
        (rcgen::date_time_ymd(from, 1, 1), rcgen::date_time_ymd(until, 1, 1));
    params.self_signed(&rcgen::KeyPair::from_pem(key).unwrap()).unwrap().pem()
}

#[test]
fn the_end_of_a_certificate_or_its_issuer_is_a_metric_and_a_health_check() {
    let dir = certificates();
    let (node, tls) = serve(dir.path(), HttpConfig::default());
    let get =
        |path| String::from_utf8(ask(&node, dir.path(), "localhost", &TLS13, path).unwrap().body).unwrap();
    let band = || {
        let health: serde_json::Value = serde_json::from_str(&get("/health")).unwrap();
        let mut checks = health["checks"].as_array().unwrap().iter();
        checks.find(|check| check["name"] == "certificate_used_ratio").unwrap()["band"].clone()
    };
    assert_eq!(band(), "healthy");
    let read = |name: &str| fs::read_to_string(dir.path().join("certs").join(name)).unwrap();
    // Clients ignore a certificate in the chain that they do not need.
    let chain = read("localhost.pem") + &dated("issuer", 2_000, 2_001, &read("localhost.key"));
    fs::write(dir.path().join("certs/localhost.pem"), chain).unwrap();
    tls.reload().unwrap();
    assert_eq!(band(), "critical");
    assert!(get("/metrics").contains("\ntensorchain_tls_certificate_expiry_timestamp_seconds 978307200"));
}

#[test]
fn a_handshake_holds_a_connection_slot_until_its_timeout() {
    let dir = certificates();
    let (node, _) = serve(dir.path(), HttpConfig { max_connections: 1, ..HttpConfig::default() });
    let stalled = connect(node.address);
    let refused = probe(&node, dir.path(), "localhost", &TLS13).unwrap();
    assert_eq!(refused.code_of(503).as_deref(), Some("too_many_connections"));
    drop(stalled);

    let config = HttpConfig { header_deadline: Duration::from_millis(100), ..HttpConfig::default() };
    let (node, _) = serve(dir.path(), config);
    for start in [&[][..], &[0x16, 3, 1]] {
        let mut stalled = connect(node.address);
        stalled.write_all(start).unwrap();
        assert_eq!(read_all(&mut stalled), b"");
    }
}

#[test]
fn the_command_line_manages_and_uses_tokens_over_tls() {
    let dir = certificates();
    let (node, _) = serve(dir.path(), HttpConfig::default());
    fs::write(dir.path().join("admin"), TOKEN).unwrap();
    let with = |token: &str, args: &str| {
        let all =
            format!("{args} --endpoint https://{} --ca-file certs/ca.pem --token-file {token}", node.address);
        run(dir.path(), &all.split(' ').collect::<Vec<_>>())
    };
    let (code, secret, stderr) = with("admin", "token create app --role write");
    assert!(code == 0 && stderr.contains("every node requires a token"), "{stderr}");
    fs::write(dir.path().join("app"), &secret).unwrap();
    assert_eq!(with("app", "put key value").0, 0);
    assert_eq!(with("app", "get key").1, "value");
    let (code, _, stderr) = with("app", "token list");
    assert!(code != 0 && stderr.contains("role admin"), "{stderr}");
    let listed = with("admin", "token list").1;
    assert!(listed.contains("app   write  2") && !listed.contains(secret.trim()), "{listed}");
    assert_eq!(with("admin", "token revoke app").1, "revoked app\n");
    let (code, _, stderr) = with("app", "get key");
    assert!(code != 0 && stderr.contains("token"), "{stderr}");

    let plain = node.get("/v1/kv/key");
    assert!(plain.status == 400 && plain.json()["error"]["message"].as_str().unwrap().contains("https://"));
}

#[test]
fn cert_keeps_keys_private_and_overwrites_nothing() {
    let dir = certificates();
    let files = || {
        let entries = fs::read_dir(dir.path().join("certs")).unwrap().map(|entry| entry.unwrap().path());
        entries
            .map(|path| (path.clone(), fs::read(path).unwrap()))
            .collect::<std::collections::BTreeMap<_, _>>()
    };
    for key in ["certs/ca.key", "certs/localhost.key"] {
        assert_eq!(fs::metadata(dir.path().join(key)).unwrap().permissions().mode() & 0o777, 0o600);
    }
    let refuses = |args: &[&str], code: i32, reason: &str| {
        let before = files();
        let (got, _, stderr) = run(dir.path(), args);
        assert!(got == code && stderr.contains(reason), "{args:?}: {got}: {stderr}");
        assert_eq!(files(), before, "{args:?}");
    };
    refuses(&["cert", "new", "localhost"], 1, "not overwritten");
    refuses(&["cert", "new", "new,other"], 2, "written twice");
    for host in ["new:8080", "../new", "a,,b", "0.0.0.0"] {
        refuses(&["cert", host], 2, "invalid value");
    }
    fs::copy(certificates().path().join("certs/ca.pem"), dir.path().join("certs/ca.pem")).unwrap();
    refuses(&["cert", "new"], 1, "was not created");
    fs::remove_file(dir.path().join("certs/ca.key")).unwrap();
    refuses(&["cert", "new"], 1, "ca.key");
}

#[test]
fn a_node_that_others_can_reach_needs_tls_and_a_token() {
    let dir = certificates();
    fs::write(dir.path().join("admin"), TOKEN).unwrap();
    let tls = "--tls-cert certs/localhost.pem --tls-key certs/localhost.key";
    for (flags, reason) in [
        ("--listen-http 0.0.0.0:0 --admin-token-file admin", "needs TLS"),
        (&format!("--listen-http 0.0.0.0:0 {tls}"), "needs a token"),
        ("--listen-http 0.0.0.0:0 --behind-proxy", "needs a token"),
        ("--listen-http 127.0.0.1:0 --behind-proxy", "needs a token"),
        ("--listen-http 127.0.0.1:0 --tls-cert certs/localhost.pem", "both"),
        ("--listen-http 127.0.0.1:0 --tls-cert certs/localhost.pem --tls-key certs/ca.key", "is not the key"),
    ] {
        let args = format!("node --data-dir data --listen-peer 127.0.0.1:0 {flags}");
        let (code, _, stderr) = run(dir.path(), &args.split(' ').collect::<Vec<_>>());
        assert!(code == 10 && stderr.contains(reason), "{flags}: {code}: {stderr}");
        assert!(!dir.path().join("data").exists(), "{flags}");
    }
}
