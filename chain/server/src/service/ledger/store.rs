//! The service as the [`Store`] on which the routes create, drop, update and delete by filter.

use std::sync::Arc;

use tensor_chain::Changeset;
use tensor_client::answers::document_writes::Store;
use tensor_client::wire::{self, Problem, Refused, When};
use tensor_cluster::api::Write;

use super::keys::{self, KeyRange};
use super::{Past, View, documents, latest};
use crate::service::Service;
use crate::service::refusal::{Refusal, invalid, of_write};

/// Reads and writes with the rights of the current request.
pub(crate) struct ServiceStore(pub(crate) Arc<Service>);

impl Store for ServiceStore {
    type Error = Refusal;

    fn is_conflict(error: &Refusal) -> bool {
        matches!(error.problem, Problem::KeyConflict { .. } | Problem::BeginOutOfRange { .. })
            || matches!(error.cause.as_deref(), Some(Refused::Aborted { .. } | Refused::Pruned { .. }))
    }

    fn is_no_collection(error: &Refusal) -> bool {
        matches!(error.cause.as_deref(), Some(Refused::NoCollection { .. }))
    }

    async fn latest(&self) -> Result<When, Refusal> {
        let cut = latest(&self.0).await?;
        Ok(if let [height] = cut.heights() { When::Height(height.0) } else { When::Time(cut.to_string()) })
    }

    async fn collection(&self, name: &str) -> Result<wire::Collection, Refusal> {
        documents::collection(&self.0, name, &View::default()).await
    }

    async fn value(&self, key: &str, at: Option<&When>) -> Result<Option<Vec<u8>>, Refusal> {
        Ok(keys::read(&self.0, key, &view(at)?, false).await?.found().map(|(_, value)| value))
    }

    async fn keys(&self, prefix: &str, after: Option<String>, limit: usize) -> Result<wire::Keys, Refusal> {
        let range = KeyRange { prefix: prefix.to_owned(), after, limit, skips_documents: false };
        Ok(keys::list(&self.0, range, &View::default()).await?.1)
    }

    async fn documents(
        &self,
        name: &str,
        mut selection: wire::DocumentSelection,
    ) -> Result<wire::DocumentPage, Refusal> {
        let view = view(selection.at.take().as_ref())?;
        documents::list(&self.0, name, &selection, &view).await
    }

    async fn commit(&self, changeset: Changeset, begin: Option<&When>) -> Result<wire::Receipt, Refusal> {
        let cut = if let Some(Past::Token(cut)) = view(begin)?.at { Some(cut) } else { None };
        let verdict = self.0.commit_transaction(Write { changeset, session: None }, cut, 0).await?;
        Ok(verdict.map_err(|error| of_write(error, None))?.into_receipt())
    }
}

fn view(at: Option<&When>) -> Result<View, Refusal> {
    let at =
        at.map(|at| Past::try_from(at.to_string()).map_err(|reason| invalid("at", reason))).transpose()?;
    Ok(View { at, ..View::default() })
}
