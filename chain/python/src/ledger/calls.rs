//! Calls whose arguments and results cross to Python as the JSON of the HTTP API.

use serde::{Deserialize, Serialize};
use tensor_client::text::hex;
use tensor_client::wire::{self, Refused};
use tensor_client::{Ledger, LedgerError};

/// In JSON, an object whose only key names the call.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Call {
    Add(String, wire::Add),
    Contract(()),
    PutRule(wire::Rule),
    RemoveRule(String),
    CheckContract(wire::ContractQuery),
    Codebook(String, Option<wire::VectorKind>),
    TrainCodebook(wire::TrainQuery),
    InstallCodebook(wire::CodebookFile),
    CreateCollection(String, wire::NewCollection),
    Collection(String, Option<wire::When>),
    Collections(Option<wire::When>),
    DropCollection(String),
    Leftovers(()),
    DeleteLeftovers(String),
    UpdateDocument(String, wire::DocumentUpdate),
    PutDocuments(String, Vec<(String, wire::NewDocument)>),
    SearchDocuments(String, wire::DocumentSearch),
    ListDocuments(String, wire::DocumentSelection),
    CountDocuments(String, wire::DocumentSelection),
    DeleteDocuments(String, serde_json::Map<String, serde_json::Value>),
    /// Whether a collection has an id in the state of a transaction, which spans all shards.
    HasDocument(String, String, wire::When),
    /// A key and a document. It returns the value in hexadecimal, for a transaction.
    EncodeDocument(String, wire::NewDocument),
    ProveAt(String, wire::When),
    /// The key, the write and its idempotency key.
    CrdtWrite(String, wire::CrdtWrite, String),
    CrdtGet(String),
    CrdtDelete(String),
    CrdtList(String, Option<String>),
    CrdtNearest(wire::PatternQuery),
    CrdtResolve(String, Option<String>),
}

impl Call {
    pub(super) fn run(self, ledger: &Ledger) -> Result<serde_json::Result<String>, LedgerError> {
        match self {
            Self::Add(key, addition) if addition.begin_height.is_some() => json(ledger.add(&key, &addition)),
            Self::Add(key, addition) => json(ledger.on_shard(None).add(&key, &addition)),
            Self::Contract(()) => json(ledger.contract()),
            Self::PutRule(rule) => json(ledger.put_rule(&rule)),
            Self::RemoveRule(name) => json(ledger.remove_rule(&name)),
            Self::CheckContract(query) => json(ledger.check_contract(&query)),
            Self::Codebook(prefix, kind) => {
                match ledger.codebook(&wire::Scope::new(None, None, prefix, kind)) {
                    Err(error) if error.refused() == Some(Refused::NoCodebook) => json(Ok(())),
                    codebook => json(codebook),
                }
            }
            Self::TrainCodebook(query) => json(ledger.train_codebook(&query)),
            Self::InstallCodebook(codebook) => json(ledger.install_codebook(&codebook)),
            Self::CreateCollection(name, new) => json(ledger.create_collection(&name, new)),
            Self::Collection(name, at) => match ledger.collection(&name, at.as_ref()) {
                Err(error) if matches!(error.refused(), Some(Refused::NoCollection { .. })) => json(Ok(())),
                collection => json(collection),
            },
            Self::Collections(at) => json(ledger.collections(at.as_ref())),
            Self::DropCollection(name) => json(ledger.drop_collection(&name)),
            Self::Leftovers(()) => json(ledger.leftovers()),
            Self::DeleteLeftovers(name) => json(ledger.delete_leftovers(&name)),
            Self::UpdateDocument(name, update) => json(ledger.update_document(&name, &update)),
            Self::PutDocuments(name, documents) => json(ledger.put_documents(&name, documents)),
            Self::SearchDocuments(name, search) => json(ledger.search_documents(&name, &search)),
            Self::ListDocuments(name, selection) => json(ledger.list_documents(&name, &selection)),
            Self::CountDocuments(name, selection) => json(ledger.count_documents(&name, &selection)),
            Self::DeleteDocuments(name, filter) => json(ledger.delete_documents(&name, &filter)),
            Self::HasDocument(name, id, at) => {
                let mut selection = wire::DocumentSelection::new(serde_json::json!({ "$id": id }));
                selection.at = Some(at);
                match ledger.on_shard(None).list_documents(&name, &selection) {
                    Err(error) if matches!(error.refused(), Some(Refused::NoCollection { .. })) => {
                        json(Ok(false))
                    }
                    page => json(page.map(|page| !page.documents.is_empty())),
                }
            }
            Self::EncodeDocument(key, document) => {
                json(Ok(hex(&document.into_operation(key)?.written().unwrap_or_default())))
            }
            Self::ProveAt(key, at) => json(ledger.prove_at(&key, &at).map(|proof| proof.to_string())),
            Self::CrdtWrite(key, write, id) => {
                json(ledger.ask(|client| client.crdt_write(&key, &write, Some(&id))))
            }
            Self::CrdtGet(key) => json(ledger.ask(|client| client.crdt_get(&key))),
            Self::CrdtDelete(key) => json(ledger.ask(|client| client.crdt_delete(&key))),
            Self::CrdtList(prefix, after) => {
                json(ledger.ask(|client| client.crdt_list(&prefix, after.as_deref())))
            }
            Self::CrdtNearest(query) => json(ledger.ask(|client| client.crdt_nearest(&query))),
            Self::CrdtResolve(key, keep) => {
                json(ledger.ask(|client| client.crdt_resolve(&key, keep.as_deref())))
            }
        }
    }
}

fn json(result: Result<impl Serialize, LedgerError>) -> Result<serde_json::Result<String>, LedgerError> {
    Ok(serde_json::to_string(&result?))
}
