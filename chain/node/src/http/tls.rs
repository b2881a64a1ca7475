//! TLS for the API: a certificate and its key from PEM files, which are read again while the node runs.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::Duration;

use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::ring::default_provider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::{ClientHello, ParsedCertificate, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::{CertificateError, RootCertStore, ServerConfig};
use tokio_rustls::TlsAcceptor;

/// How often the files are read. Their contents are compared, because modification times miss a swapped symlink.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum size of a PEM file.
const MAX_FILE_BYTES: u64 = 1 << 20;

/// Why a certificate or key file cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}: {reason}", file.display())]
pub struct TlsError {
    file: PathBuf,
    reason: String,
}

impl TlsError {
    fn new(file: &Path, reason: impl ToString) -> Self {
        Self { file: file.to_owned(), reason: reason.to_string() }
    }
}

/// The API's certificate. Clones share it.
#[derive(Debug, Clone)]
pub struct Tls {
    files: Arc<Files>,
    config: Arc<ServerConfig>,
}

#[derive(Debug)]
struct Files {
    cert: PathBuf,
    key: PathBuf,
    served: RwLock<Arc<CertifiedKey>>,
    /// The last failure that was logged, so that a bad file is reported once.
    reported: Mutex<Option<TlsError>>,
}

impl Files {
    fn served(&self) -> Arc<CertifiedKey> {
        Arc::clone(&self.served.read().unwrap_or_else(PoisonError::into_inner))
    }
}

impl ResolvesServerCert for Files {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.served())
    }
}

impl Tls {
    /// Reads a certificate chain, with the node's own certificate first, and its private key.
    ///
    /// # Errors
    /// A file cannot be read or is not PEM, or the key does not belong to the certificate.
    pub fn from_files(cert: &Path, key: &Path) -> Result<Self, TlsError> {
        let pair = load(cert, key)?;
        if is_expired(&pair) {
            // The node can still vote, and serves the renewed certificate as soon as it is there.
            tracing::warn!(file = %cert.display(), "the TLS certificate has expired; clients will refuse it");
        }
        let files = Arc::new(Files {
            cert: cert.to_owned(),
            key: key.to_owned(),
            served: RwLock::new(Arc::new(pair)),
            reported: Mutex::default(),
        });
        let mut config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
            .with_safe_default_protocol_versions()
            .map_err(|error| TlsError::new(cert, error))?
            .with_no_client_auth()
            .with_cert_resolver(Arc::clone(&files) as _);
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        Ok(Self { files, config: Arc::new(config) })
    }

    /// Reads the files again and returns whether the certificate changed. New connections get the new one. A
    /// running server calls this every second.
    ///
    /// # Errors
    /// As [`from_files`](Self::from_files), or the new certificate has expired. The old one stays in use.
    pub fn reload(&self) -> Result<bool, TlsError> {
        let Files { cert, key, served, .. } = &*self.files;
        let pair = load(cert, key)?;
        if pair.cert == self.files.served().cert {
            return Ok(false);
        }
        if is_expired(&pair) {
            return Err(TlsError::new(cert, "the certificate has expired"));
        }
        *served.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(pair);
        Ok(true)
    }

    /// Whether the certificate is valid for the host of a `HOST:PORT`.
    pub(crate) fn covers(&self, address: &str) -> bool {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
        let served = self.files.served();
        let cert = served.end_entity_cert().and_then(ParsedCertificate::try_from);
        let name = ServerName::try_from(host);
        cert.is_ok_and(|cert| name.is_ok_and(|name| verify_server_name(&cert, &name).is_ok()))
    }

    pub(super) fn acceptor(&self) -> TlsAcceptor {
        TlsAcceptor::from(Arc::clone(&self.config))
    }

    /// The settings for another protocol's listener, which gets every new certificate too.
    pub(super) fn config(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.config)
    }

    /// Reloads the files until it is dropped.
    pub(super) async fn keep_current(self) {
        loop {
            tokio::time::sleep(RELOAD_INTERVAL).await;
            let tls = self.clone();
            if let Err(error) = tokio::task::spawn_blocking(move || tls.reload_and_log()).await {
                tracing::error!(%error, "reloading the TLS certificate failed");
            }
        }
    }

    fn reload_and_log(&self) {
        let reloaded = self.reload();
        let mut reported = self.files.reported.lock().unwrap_or_else(PoisonError::into_inner);
        match &reloaded {
            Ok(true) => tracing::info!(file = %self.files.cert.display(), "loaded a new TLS certificate"),
            Err(error) if reported.as_ref() != Some(error) => {
                tracing::warn!(%error, "cannot load the new TLS certificate; keeping the old one");
            }
            _ => {}
        }
        *reported = reloaded.err();
    }
}

fn load(cert: &Path, key: &Path) -> Result<CertifiedKey, TlsError> {
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&read(cert)?).collect();
    let chain = chain.map_err(|error| TlsError::new(cert, format!("invalid PEM: {error}")))?;
    let own = chain.first().ok_or_else(|| TlsError::new(cert, "holds no PEM certificate"))?;
    ParsedCertificate::try_from(own).map_err(|error| TlsError::new(cert, error))?;
    // The parser's message could quote a line of the key.
    let secret = PrivateKeyDer::from_pem_slice(&read(key)?)
        .map_err(|_| TlsError::new(key, "holds no unencrypted PEM private key"))?;
    CertifiedKey::from_der(chain, secret, &default_provider()).map_err(|error| match error {
        rustls::Error::InconsistentKeys(_) => {
            TlsError::new(key, format!("is not the key of the certificate in {}", cert.display()))
        }
        error => TlsError::new(key, error),
    })
}

fn read(file: &Path) -> Result<Vec<u8>, TlsError> {
    let mut bytes = Vec::new();
    File::open(file)
        .and_then(|opened| opened.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes))
        .map_err(|error| TlsError::new(file, error))?;
    if bytes.len() as u64 > MAX_FILE_BYTES {
        return Err(TlsError::new(file, format!("is larger than {MAX_FILE_BYTES} bytes")));
    }
    Ok(bytes)
}

/// The verifier checks a certificate's dates before it looks for the issuer, so no CA is needed.
fn is_expired(pair: &CertifiedKey) -> bool {
    matches!(
        pair.end_entity_cert().and_then(|cert| verify(cert, &RootCertStore::empty())),
        Err(rustls::Error::InvalidCertificate(
            CertificateError::Expired | CertificateError::ExpiredContext { .. }
        ))
    )
}

fn verify(cert: &CertificateDer<'_>, roots: &RootCertStore) -> Result<(), rustls::Error> {
    let algorithms = default_provider().signature_verification_algorithms.all;
    let cert = ParsedCertificate::try_from(cert)?;
    verify_server_cert_signed_by_trust_anchor(&cert, roots, &[], UnixTime::now(), algorithms)
}

/// Whether a client that trusts the CA in `ca_pem` accepts the certificate's signature.
pub(crate) fn is_signed_by(cert_pem: &str, ca_pem: &str) -> bool {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(ca_pem.as_bytes()).flatten());
    CertificateDer::from_pem_slice(cert_pem.as_bytes()).is_ok_and(|cert| verify(&cert, &roots).is_ok())
}

/// Whether a certificate can name this host: a DNS name, possibly with a leading `*.`, or an IP address.
pub(crate) fn is_host(text: &str) -> bool {
    match text.strip_prefix("*.") {
        Some(domain) => matches!(ServerName::try_from(domain), Ok(ServerName::DnsName(_))),
        None => ServerName::try_from(text).is_ok(),
    }
}
