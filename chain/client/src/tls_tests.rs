//! Tests of `https://` endpoints and tokens, against servers that give one fixed response.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use rustls::ServerConfig;
use rustls::pki_types::PrivateKeyDer;
use tempfile::NamedTempFile;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

use crate::socket::Stream;
use crate::wire::{Leader, Problem, ProblemBody, Refused};
use crate::{Client, ClientConfig, ClientError, Credentials, Found};

struct Ca {
    issuer: Issuer<'static, KeyPair>,
    file: NamedTempFile,
}

impl Ca {
    fn new(name: &str) -> Self {
        let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        let file = NamedTempFile::new().unwrap();
        std::fs::write(file.path(), params.self_signed(&key).unwrap().pem()).unwrap();
        Self { issuer: Issuer::new(params, key), file }
    }

    fn credentials(&self) -> Credentials {
        Credentials::default().with_ca_file(self.file.path()).unwrap().with_token("secret".to_owned())
    }

    fn acceptor(&self, host: &str, last_year: i32) -> Option<TlsAcceptor> {
        let (mut params, key) =
            (CertificateParams::new([host.to_owned()]).unwrap(), KeyPair::generate().unwrap());
        params.not_after = rcgen::date_time_ymd(last_year, 1, 1);
        let certificate = params.signed_by(&key, &self.issuer).unwrap().der().clone();
        let config = ServerConfig::builder_with_provider(Arc::new(crate::tls::crypto_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![certificate], PrivateKeyDer::Pkcs8(key.serialize_der().into()));
        config.ok().map(|config| TlsAcceptor::from(Arc::new(config)))
    }

    fn valid(&self) -> Option<TlsAcceptor> {
        self.acceptor("127.0.0.1", 4000)
    }
}

struct Server {
    address: String,
    /// The number of the connection and the text of each request.
    requests: Arc<Mutex<Vec<(usize, String)>>>,
}

impl Server {
    /// An empty `status` closes the connection instead of responding.
    async fn start(tls: Option<TlsAcceptor>, status: &'static str, body: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = Self { address: listener.local_addr().unwrap().to_string(), requests: Arc::default() };
        let response =
            format!("HTTP/1.1 {status}\r\nx-height: 3\r\ncontent-length: {}\r\n\r\n{body}", body.len());
        let requests = Arc::clone(&server.requests);
        tokio::spawn(async move {
            for number in 0..usize::MAX {
                let (socket, _) = listener.accept().await.unwrap();
                let (tls, response, requests) = (tls.clone(), response.clone(), Arc::clone(&requests));
                tokio::spawn(async move {
                    let mut stream: Box<dyn Stream> = match tls {
                        Some(tls) => Box::new(tls.accept(socket).await.ok()?),
                        None => Box::new(socket),
                    };
                    let mut buffer = [0; 4096];
                    while let Ok(len @ 1..) = stream.read(&mut buffer).await {
                        requests
                            .lock()
                            .unwrap()
                            .push((number, String::from_utf8_lossy(&buffer[..len]).into_owned()));
                        if status.is_empty() {
                            break;
                        }
                        stream.write_all(response.as_bytes()).await.ok()?;
                        stream.flush().await.ok()?;
                    }
                    Some(())
                });
            }
        });
        server
    }

    fn requests(&self) -> Vec<(usize, String)> {
        self.requests.lock().unwrap().clone()
    }
}

/// Its deadline is an hour, so a request that ends at all has not waited for it.
fn client(servers: &[&Server], credentials: Credentials) -> Client {
    let config = ClientConfig { deadline: Duration::from_secs(3_600), ..ClientConfig::default() };
    let endpoints = servers.iter().map(|server| format!("https://{}", server.address));
    Client::with_credentials(endpoints, config, credentials).unwrap()
}

async fn get(client: &Client) -> Result<Found, ClientError> {
    timeout(Duration::from_secs(60), client.get("k")).await.unwrap()
}

#[tokio::test]
async fn requests_carry_the_token_and_share_a_connection_also_after_a_redirect() {
    let ca = Ca::new("ca");
    let leader = Server::start(ca.valid(), "200 OK", "value").await;
    let named = Leader { node: "ab".to_owned(), http_address: leader.address.clone() };
    let body = serde_json::to_string(&ProblemBody::from(Problem::NotLeader { leader: named })).unwrap();
    let follower = Server::start(ca.valid(), "307 Temporary Redirect", &body).await;
    let client = client(&[&follower], ca.credentials());
    for _ in 0..3 {
        assert_eq!(
            get(&client).await.unwrap(),
            Found { value: Some(b"value".to_vec()), height: 3, shard: None }
        );
    }
    assert_eq!((follower.requests().len(), leader.requests().len()), (1, 3));
    for (connection, request) in leader.requests() {
        assert!(
            connection == 0 && request.contains("authorization: Bearer secret\r\n"),
            "{connection}: {request}"
        );
    }
    assert!(!format!("{:?}", client.admin("secret")).contains("secret"));
}

#[tokio::test]
async fn a_bad_certificate_fails_at_once_with_a_remedy_unless_another_node_has_a_good_one() {
    let ca = Ca::new("ca");
    let good = Server::start(ca.valid(), "200 OK", "value").await;
    for (tls, remedy) in [
        (Ca::new("other").valid(), "--ca-file"),
        (ca.acceptor("node.invalid", 4000), "use a name"),
        (ca.acceptor("127.0.0.1", 2000), "renew"),
        (None, "http://"),
    ] {
        let bad = Server::start(tls, "200 OK", "value").await;
        let error = get(&client(&[&bad], ca.credentials())).await.unwrap_err();
        assert!(error.is_tls_failure() && error.to_string().contains(remedy), "{error}");
        get(&client(&[&bad, &good], ca.credentials())).await.unwrap();
        assert!(bad.requests().iter().all(|(_, request)| !request.contains("secret")));
    }
    let error = get(&client(&[&good], Credentials::default())).await.unwrap_err();
    assert!(error.is_tls_failure() && error.to_string().contains("--ca-file"), "{error}");
}

#[tokio::test]
async fn a_refused_token_is_not_retried() {
    let ca = Ca::new("ca");
    let forbidden = Refused::Forbidden { needs: "write".to_owned() };
    let body = serde_json::to_string(&ProblemBody::from(forbidden.clone())).unwrap();
    for (status, body, expected) in [
        ("403 Forbidden", body.as_str(), Some(forbidden)),
        ("401 Unauthorized", "a proxy's page", Some(Refused::Unauthenticated)),
        ("403 Forbidden", "a proxy's page", None),
    ] {
        let server = Server::start(ca.valid(), status, body).await;
        let error = get(&client(&[&server], ca.credentials())).await.unwrap_err();
        assert!(error.problem().is_some(), "{error}");
        assert_eq!((error.refused(), server.requests().len()), (expected, 1));
    }
}

#[tokio::test]
async fn a_write_without_a_response_is_sent_once() {
    let ca = Ca::new("ca");
    let server = Server::start(ca.valid(), "", "").await;
    assert!(client(&[&server], ca.credentials()).delete("k").await.unwrap_err().is_unknown());
    assert_eq!(server.requests().len(), 1);
}

#[tokio::test]
async fn a_token_is_not_sent_in_the_clear_beyond_loopback() {
    // 0.0.0.0 reaches this test's own server, but is not a loopback address.
    let server = Server::start(None, "200 OK", "value").await;
    let endpoints = [format!("http://{}", server.address.replace("127.0.0.1", "0.0.0.0"))];
    let credentials = Credentials::default().with_token("secret".to_owned());
    let with_token = Client::with_credentials(&endpoints, ClientConfig::default(), credentials).unwrap();
    let with_ca = Ca::new("ca").credentials().with_optional_token("secret".to_owned());
    let admin =
        Client::with_credentials(&endpoints, ClientConfig::default(), with_ca).unwrap().admin("secret");
    for error in [get(&with_token).await.unwrap_err(), admin.snapshot().await.unwrap_err()] {
        assert!(error.is_tls_failure() && error.to_string().contains("https://"), "{error}");
    }
    assert!(server.requests().is_empty());

    // A request that can do without the token is sent, but no admin request.
    let optional = Credentials::default().with_optional_token("secret".to_owned());
    let plain = Client::with_credentials(&endpoints, ClientConfig::default(), optional).unwrap();
    get(&plain).await.unwrap();
    assert!(plain.admin("secret").snapshot().await.unwrap_err().is_tls_failure());
    let has_token = server.requests().into_iter().map(|(_, request)| request.contains("Bearer secret"));
    assert_eq!(has_token.collect::<Vec<_>>(), [false]);
}

#[test]
fn an_unusable_ca_file_is_named_with_the_cause() {
    let file = NamedTempFile::new().unwrap();
    for (content, cause) in [
        (String::new(), "no PEM certificate"),
        ("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n".to_owned(), "invalid certificate"),
        ("-----BEGIN CERTIFICATE-----\nAAAA\n".to_owned(), "invalid PEM"),
        ("x".repeat(5 << 20), "exceeds the limit"),
    ] {
        std::fs::write(file.path(), content).unwrap();
        let message = Credentials::default().with_ca_file(file.path()).unwrap_err().to_string();
        assert!(message.contains(cause) && message.contains(file.path().to_str().unwrap()), "{message}");
    }
}
