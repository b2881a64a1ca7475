//! Trains and installs codebooks, and compares the history with them.

use http::Method;
use tensor_chain::codebooks;

use crate::admin::Admin;
use crate::client::{Client, json_body};
use crate::error::ClientError;
use crate::request::Request;
use crate::wire::{self, Scope};

impl Client {
    /// Returns the installed codebook, and how the vectors of `scope` use its entries.
    ///
    /// # Errors
    /// [`NoCodebook`](wire::Refused::NoCodebook); the range is invalid; no node responds before the deadline.
    pub async fn codebook(&self, scope: &Scope) -> Result<wire::Codebook, ClientError> {
        self.search(self.question("/v1/codebook", params(scope))).await
    }

    /// Returns what one node has learned of the residuals under a key prefix. Nodes may differ.
    ///
    /// # Errors
    /// [`NoCodebook`](wire::Refused::NoCodebook), or no node responds before the deadline.
    pub async fn local_codebook(&self, prefix: &str) -> Result<wire::LocalCodebook, ClientError> {
        self.search(self.question("/v1/codebook", [("local", Some(prefix.to_owned()))])).await
    }

    /// Checks the successive vectors of each key: both must have a cosine of `min_similarity` (default 0.8) with some
    /// entry, and be at most `max_step` (default 1) apart. The scope's kind is not used.
    ///
    /// # Errors
    /// A limit is out of range or has more than four decimals; otherwise as [`codebook`](Self::codebook).
    pub async fn analyze_codebook(
        &self,
        scope: &Scope,
        min_similarity: Option<f64>,
        max_step: Option<f64>,
    ) -> Result<wire::Analysis, ClientError> {
        let [from, to, prefix, _] = params(scope);
        let params = [from, to, prefix, param("min_similarity", min_similarity), param("max_step", max_step)];
        self.search(self.question("/v1/codebook/analysis", params)).await
    }

    /// Returns the error against the installed codebook in at most `points` points, and its first lasting change.
    ///
    /// # Errors
    /// `points` is not from 1 to 10,000; otherwise as [`codebook`](Self::codebook).
    pub async fn drift_series(&self, scope: &Scope, points: usize) -> Result<wire::DriftSeries, ClientError> {
        let [from, to, prefix, kind] = params(scope);
        let params = [from, to, prefix, kind, param("points", Some(points))];
        self.search(self.question("/v1/drift/series", params)).await
    }
}

impl Admin {
    /// Installs a codebook as the next epoch.
    ///
    /// # Errors
    /// It is empty, too large or of another dimension than the chain's; [`ClientError::Unknown`] if it may have been
    /// installed.
    pub async fn install_codebook(
        &self,
        codebook: &wire::CodebookFile,
    ) -> Result<wire::Installed, ClientError> {
        self.client.json(&self.authorized(Method::PUT, json_body("/v1/codebook".to_owned(), codebook))).await
    }

    /// Trains a codebook on the chain's history, and installs it if the query says so.
    ///
    /// # Errors
    /// The query is invalid or selects no vectors; [`ClientError::Unknown`] if the codebook may have been installed.
    pub async fn train_codebook(&self, query: &wire::TrainQuery) -> Result<wire::Trained, ClientError> {
        let request =
            Request { is_read: !query.install, ..json_body("/v1/codebook/train".to_owned(), query) };
        self.client.search(self.authorized(Method::POST, request)).await
    }
}

fn params(scope: &Scope) -> [(&'static str, Option<String>); 4] {
    [
        param("from", scope.from),
        param("to", scope.to),
        param("prefix", Some(&scope.prefix).filter(|prefix| !prefix.is_empty())),
        param("kind", scope.kind.map(codebooks::VectorKind::from)),
    ]
}

fn param(name: &'static str, value: Option<impl ToString>) -> (&'static str, Option<String>) {
    (name, value.map(|value| value.to_string()))
}
