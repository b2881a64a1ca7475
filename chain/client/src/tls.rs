//! The client's side of TLS: which CAs it trusts, the handshake, and what a failed one means.

use std::fmt::Display;
use std::io;
use std::sync::{Arc, OnceLock};

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{CertificateError, ClientConfig, Error, RootCertStore};
use tokio_rustls::TlsConnector;

use crate::socket::Stream;

/// A failure that only a change of configuration can fix. It travels inside the I/O error of connecting.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Misconfigured(pub(crate) String);

/// The CAs that a node's certificate may come from.
#[derive(Debug, Clone)]
pub(crate) struct Trust(Arc<ClientConfig>);

impl Trust {
    /// Trusts the certificates in a PEM file, and no others.
    pub(crate) fn of_pem(pem: &[u8]) -> Result<Self, String> {
        let mut roots = RootCertStore::empty();
        for certificate in CertificateDer::pem_slice_iter(pem) {
            let certificate = certificate.map_err(|error| format!("invalid PEM: {error}"))?;
            roots.add(certificate).map_err(|error| format!("invalid certificate: {error}"))?;
        }
        if roots.is_empty() { Err("it holds no PEM certificate".to_owned()) } else { Self::of(roots) }
    }

    /// Trusts the system's CAs. They are read once, when the first `https://` endpoint needs them.
    fn system() -> Result<Self, String> {
        static SYSTEM: OnceLock<Result<Trust, String>> = OnceLock::new();
        let load = || {
            let (found, mut roots) = (rustls_native_certs::load_native_certs(), RootCertStore::empty());
            roots.add_parsable_certificates(found.certs);
            if roots.is_empty() {
                let cause = found.errors.first().map_or_else(String::new, |error| format!(" ({error})"));
                return Err(format!("the system has no CA certificates{cause}; give a CA file (--ca-file)"));
            }
            Self::of(roots)
        };
        SYSTEM.get_or_init(load).clone()
    }

    fn of(roots: RootCertStore) -> Result<Self, String> {
        let mut config = ClientConfig::builder_with_provider(Arc::new(crypto_provider()))
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .with_root_certificates(roots)
            .with_no_client_auth();
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        Ok(Self(Arc::new(config)))
    }
}

/// Does the handshake and checks that the certificate is for `host`. Without `trust`, uses the system's CAs.
pub(crate) async fn connect(
    trust: Option<&Trust>,
    host: &str,
    socket: impl Stream + 'static,
) -> io::Result<Box<dyn Stream>> {
    let Trust(config) = trust.cloned().map_or_else(Trust::system, Ok).map_err(failure)?;
    let name =
        ServerName::try_from(host.to_owned()).map_err(|error| failure(format!("{host:?}: {error}")))?;
    match TlsConnector::from(config).connect(name, socket).await {
        Ok(stream) => Ok(Box::new(stream)),
        Err(error) => {
            let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<Error>());
            let explained = cause.and_then(|cause| Some(failure(format!("{cause}; {}", remedy(cause)?))));
            Err(explained.unwrap_or(error))
        }
    }
}

fn failure(reason: impl Display) -> io::Error {
    io::Error::other(Misconfigured(reason.to_string()))
}

/// What the user can do about a failed handshake, or `None` if a retry may succeed.
fn remedy(error: &Error) -> Option<&'static str> {
    Some(match error {
        Error::InvalidCertificate(
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
        ) => "use a name that is in the node's certificate, or give the node a certificate for this name",
        Error::InvalidCertificate(
            CertificateError::Expired
            | CertificateError::ExpiredContext { .. }
            | CertificateError::NotValidYet
            | CertificateError::NotValidYetContext { .. },
        ) => "renew the node's certificate, or correct this machine's clock",
        Error::InvalidCertificate(_) => "give the CA that signed the node's certificate (--ca-file)",
        Error::InvalidMessage(_) => "a node without TLS needs an http:// endpoint",
        Error::PeerIncompatible(_) => "the server must offer TLS 1.2 or 1.3",
        _ => return None,
    })
}

#[expect(deprecated, reason = "it has no post-quantum key exchange, but we already build ring for hashing")]
pub(crate) fn crypto_provider() -> rustls::crypto::CryptoProvider {
    rustls::crypto::ring::default_provider()
}
