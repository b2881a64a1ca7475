//! [`Credentials`]: which nodes a client trusts, and how it identifies itself.

use std::fmt;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use crate::endpoint::Endpoint;
use crate::tls::Trust;

/// Limit of a CA file. A bundle of all public CAs has about 200 KiB.
const MAX_CA_FILE_BYTES: u64 = 4 << 20;

/// The CAs that a client trusts and the token that it sends. The default is the system's CAs and no token.
///
/// ```no_run
/// # fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
/// use tensor_client::{Client, ClientConfig, Credentials};
/// let credentials = Credentials::default().with_ca_file("ca.pem".as_ref())?.with_token(token);
/// let client = Client::with_credentials(["https://node1.example:8080"], ClientConfig::default(), credentials)?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct Credentials {
    trust: Option<Trust>,
    token: Option<String>,
    /// Whether a request goes without the token where that would be exposed.
    is_token_optional: bool,
}

/// A CA file cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("CA file {}: {reason}", path.display())]
#[non_exhaustive]
pub struct CaFileError {
    /// The file.
    pub path: PathBuf,
    /// What is wrong with it.
    pub reason: String,
}

impl Credentials {
    /// Trusts the CAs in this PEM file instead of the system's.
    ///
    /// # Errors
    /// The file cannot be read, exceeds 4 MiB, or holds no certificate or an invalid one.
    pub fn with_ca_file(self, path: &Path) -> Result<Self, CaFileError> {
        let failed = |reason| CaFileError { path: path.to_owned(), reason };
        let mut pem = Vec::new();
        let read = File::open(path).and_then(|file| file.take(MAX_CA_FILE_BYTES + 1).read_to_end(&mut pem));
        if read.map_err(|error| failed(error.to_string()))? as u64 > MAX_CA_FILE_BYTES {
            return Err(failed(format!("it exceeds the limit of {MAX_CA_FILE_BYTES} bytes")));
        }
        Ok(Self { trust: Some(Trust::of_pem(&pem).map_err(failed)?), ..self })
    }

    /// Sends this bearer token with every request. A request to an `http://` endpoint that is not loopback then
    /// fails without being sent.
    #[must_use]
    pub fn with_token(self, token: String) -> Self {
        Self { token: Some(token), is_token_optional: false, ..self }
    }

    /// Like [`with_token`](Self::with_token), but a request to such an endpoint is sent without the token.
    #[must_use]
    pub fn with_optional_token(self, token: String) -> Self {
        Self { token: Some(token), is_token_optional: true, ..self }
    }

    pub(crate) const fn trust(&self) -> Option<&Trust> {
        self.trust.as_ref()
    }

    pub(crate) fn token_for(&self, endpoint: &Endpoint) -> Option<&str> {
        self.token.as_deref().filter(|_| endpoint.is_confidential() || !self.is_token_optional)
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials")
            .field("has_ca_file", &self.trust.is_some())
            .field("has_token", &self.token.is_some())
            .finish_non_exhaustive()
    }
}
