//! Requests about collections and documents. [`Ledger`](crate::Ledger) also writes, deletes and drops them.

use http::Method;

use crate::client::{Client, json_body};
use crate::endpoint::encoded;
use crate::error::ClientError;
use crate::request::Request;
use crate::wire::{self, When};

impl Client {
    /// Creates a collection, unless it exists with the same dimension and metric.
    pub async fn create_collection(
        &self,
        name: &str,
        new: wire::NewCollection,
    ) -> Result<wire::Collection, ClientError> {
        self.json(&Request { method: Method::PUT, ..json_body(path(name, ""), &new) }).await
    }

    /// Returns a collection, now or in an earlier state.
    pub async fn collection(&self, name: &str, at: Option<&When>) -> Result<wire::Collection, ClientError> {
        self.look_up(&path(name, ""), [("at", at.map(When::to_string))]).await
    }

    /// Returns the collections with their sizes, now or in an earlier state.
    pub async fn collections(&self, at: Option<&When>) -> Result<wire::Collections, ClientError> {
        self.search(self.question("/v1/collections", [("at", at.map(When::to_string))])).await
    }

    /// Returns the exact nearest documents of each query.
    pub async fn search_documents(
        &self,
        collection: &str,
        search: &wire::DocumentSearch,
    ) -> Result<wire::NearDocuments, ClientError> {
        self.search(self.posted_read(&path(collection, "/search"), search)).await
    }

    /// Returns one page of documents, by id.
    pub async fn list_documents(
        &self,
        collection: &str,
        selection: &wire::DocumentSelection,
    ) -> Result<wire::DocumentPage, ClientError> {
        self.search(self.posted_read(&path(collection, "/list"), selection)).await
    }

    /// Returns the number of documents that pass a filter.
    pub async fn count_documents(
        &self,
        collection: &str,
        selection: &wire::DocumentSelection,
    ) -> Result<wire::DocumentCount, ClientError> {
        self.search(self.posted_read(&path(collection, "/count"), selection)).await
    }
}

fn path(collection: &str, action: &str) -> String {
    format!("/v1/collections/{}{action}", encoded(collection))
}
