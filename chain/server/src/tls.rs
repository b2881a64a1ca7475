//! TLS for the API: a certificate and its key from PEM files, which are read again while the node runs.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, RwLock};
use std::time::Duration;

use rustls::Error::InvalidCertificate;
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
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
/// The share of its lifetime after which a certificate is overdue for renewal.
pub(crate) const OVERDUE: f64 = 0.9;

/// When a certificate is valid, in seconds since 1970.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Validity {
    from: u64,
    pub(crate) until: u64,
}

impl Validity {
    /// The verifier checks a certificate's dates before anything else, and its errors name them.
    fn of(cert: &CertificateDer<'_>) -> Option<Self> {
        let at = |seconds| {
            verify(cert, &RootCertStore::empty(), UnixTime::since_unix_epoch(Duration::from_secs(seconds)))
        };
        let from = match at(0) {
            Err(InvalidCertificate(CertificateError::NotValidYetContext { not_before, .. })) => {
                not_before.as_secs()
            }
            _ => 0,
        };
        match at(u64::MAX) {
            Err(InvalidCertificate(CertificateError::ExpiredContext { not_after, .. })) => {
                Some(Self { from, until: not_after.as_secs() })
            }
            _ => None,
        }
    }

    /// The share of the lifetime that has passed: 1 or more once it has expired, and 1 before it begins.
    pub(crate) fn used(self) -> f64 {
        let passed = UnixTime::now().as_secs().checked_sub(self.from);
        passed.map_or(1.0, |passed| passed as f64 / self.until.saturating_sub(self.from).max(1) as f64)
    }

    /// Why clients refuse the certificate now, if they do.
    fn fault(self) -> Option<&'static str> {
        let now = UnixTime::now().as_secs();
        (now > self.until).then_some("has expired").or((now < self.from).then_some("is not valid yet"))
    }
}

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
    /// The same for what is wrong with the dates of the served certificate.
    reported_dates: Mutex<Option<&'static str>>,
    /// The `HOST:PORT` that clients are sent to.
    advertised: OnceLock<String>,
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
        let files = Arc::new(Files {
            cert: cert.to_owned(),
            key: key.to_owned(),
            served: RwLock::new(Arc::new(pair)),
            reported: Mutex::default(),
            reported_dates: Mutex::default(),
            advertised: OnceLock::new(),
        });
        let mut config = ServerConfig::builder_with_provider(Arc::new(crypto_provider()))
            .with_safe_default_protocol_versions()
            .map_err(|error| TlsError::new(cert, error))?
            .with_no_client_auth()
            .with_cert_resolver(Arc::clone(&files) as _);
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        let tls = Self { files, config: Arc::new(config) };
        // No error: the node can still vote, and serves the renewed certificate as soon as it is there.
        tls.log_dates();
        Ok(tls)
    }

    /// Reads the files again and returns whether the certificate changed. New connections get the new one. A
    /// running server calls this every second.
    ///
    /// # Errors
    /// As [`from_files`](Self::from_files), or the new certificate is not valid now, or names other hosts. The
    /// old one stays in use.
    pub fn reload(&self) -> Result<bool, TlsError> {
        let Files { cert, key, served, .. } = &*self.files;
        let pair = load(cert, key)?;
        let old = self.files.served();
        if pair.cert == old.cert {
            return Ok(false);
        }
        let fault = |pair: &CertifiedKey| Validity::of(pair.cert.first()?)?.fault();
        if let Some(fault) = fault(&pair) {
            return Err(TlsError::new(cert, format!("the certificate {fault}")));
        }
        // A certificate that no client accepts is not worth keeping.
        if let (None, Some(lost)) = (fault(&old), self.lost_names(&old, &pair)) {
            return Err(TlsError::new(
                cert,
                format!("the certificate {lost}; to change hosts, restart the node"),
            ));
        }
        *served.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(pair);
        Ok(true)
    }

    /// How clients that accept `old` would fail with `new`, as far as this node can know.
    fn lost_names(&self, old: &CertifiedKey, new: &CertifiedKey) -> Option<String> {
        match self.files.advertised.get() {
            Some(address) if covers(new, address) => None,
            Some(address) if covers(old, address) => {
                Some(format!("does not name the advertised address {address}"))
            }
            _ => {
                let (old, new) = (names(old), names(new));
                let keeps_one = old.is_empty() || old.iter().any(|name| new.contains(name));
                (!keeps_one).then(|| "names none of the hosts of the one in use".to_owned())
            }
        }
    }

    /// Notes the `HOST:PORT` that clients are sent to, and returns whether the certificate is valid for it.
    pub fn advertise(&self, address: &str) -> bool {
        covers(&self.files.served(), self.files.advertised.get_or_init(|| address.to_owned()))
    }

    /// The validity of the served certificate, or of one of its issuers in the same file if that ends sooner.
    pub(crate) fn validity(&self) -> Option<Validity> {
        self.files.served().cert.iter().filter_map(Validity::of).min_by_key(|validity| validity.until)
    }

    pub(crate) fn acceptor(&self) -> TlsAcceptor {
        TlsAcceptor::from(Arc::clone(&self.config))
    }

    /// The settings for another protocol's listener, which gets every new certificate too.
    pub(crate) fn config(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.config)
    }

    /// Reloads the files until it is dropped.
    pub(crate) async fn keep_current(self) {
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
        self.log_dates();
    }

    fn log_dates(&self) {
        let overdue = |validity: Validity| (validity.used() >= OVERDUE).then_some("expires soon");
        let fault = self.validity().and_then(|validity| validity.fault().or(overdue(validity)));
        let mut reported = self.files.reported_dates.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(fault) = fault.filter(|_| fault != *reported) {
            tracing::warn!(file = %self.files.cert.display(), "the TLS certificate {fault}; replace it");
        }
        *reported = fault;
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
    CertifiedKey::from_der(chain, secret, &crypto_provider()).map_err(|error| match error {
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

fn check_name(pair: &CertifiedKey, host: &str) -> Result<(), rustls::Error> {
    let name = ServerName::try_from(host).map_err(|_| rustls::Error::UnsupportedNameType)?;
    verify_server_name(&ParsedCertificate::try_from(pair.end_entity_cert()?)?, &name)
}

/// Whether a certificate is valid for the host of a `HOST:PORT`.
fn covers(pair: &CertifiedKey, address: &str) -> bool {
    check_name(pair, address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']))
        .is_ok()
}

/// The hosts of a certificate, as the verifier lists them when it refuses another.
fn names(pair: &CertifiedKey) -> Vec<String> {
    match check_name(pair, "invalid") {
        Err(InvalidCertificate(CertificateError::NotValidForNameContext { presented, .. })) => presented,
        _ => Vec::new(),
    }
}

fn verify(cert: &CertificateDer<'_>, roots: &RootCertStore, now: UnixTime) -> Result<(), rustls::Error> {
    let algorithms = crypto_provider().signature_verification_algorithms.all;
    let cert = ParsedCertificate::try_from(cert)?;
    verify_server_cert_signed_by_trust_anchor(&cert, roots, &[], now, algorithms)
}

/// Whether a client that trusts the CA in `ca_pem` accepts the certificate's signature.
pub fn is_signed_by(cert_pem: &str, ca_pem: &str) -> bool {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(ca_pem.as_bytes()).flatten());
    CertificateDer::from_pem_slice(cert_pem.as_bytes())
        .is_ok_and(|cert| verify(&cert, &roots, UnixTime::now()).is_ok())
}

/// Whether a certificate can name this host: a DNS name, possibly with a leading `*.`, or an IP address.
pub fn is_host(text: &str) -> bool {
    match text.strip_prefix("*.") {
        Some(domain) => matches!(ServerName::try_from(domain), Ok(ServerName::DnsName(_))),
        None => ServerName::try_from(text).is_ok(),
    }
}

#[expect(deprecated, reason = "it has no post-quantum key exchange, but we already build ring for hashing")]
fn crypto_provider() -> rustls::crypto::CryptoProvider {
    rustls::crypto::ring::default_provider()
}
