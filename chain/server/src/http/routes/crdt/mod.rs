//! The routes of the CRDT store beside the ledger. This node serves them alone; only a checkpoint needs others.

pub(super) mod logs;
pub(super) mod reads;
pub(super) mod search;
pub(super) mod status;
pub(super) mod writes;

mod values;

use axum::response::{IntoResponse, Response};
use serde::Serialize;
use tensor_client::wire::{self, LEDGER_HEADER, Problem};
use tensor_gossip::crdt::{CrdtError, MAX_DIM};
use tensor_gossip::service::Gossip;

use crate::service::Service;
use crate::service::refusal::Refusal;

/// A JSON response that says that it does not come from the ledger.
#[derive(Debug)]
pub(super) struct Local<T>(T);

impl<T: Serialize> IntoResponse for Local<T> {
    fn into_response(self) -> Response {
        ([(LEDGER_HEADER, "false")], axum::Json(self.0)).into_response()
    }
}

impl Service {
    /// Without gossip, its routes do not exist.
    pub(super) fn gossip(&self) -> Result<&Gossip, Refusal> {
        self.upstream.gossip().ok_or(Refusal::from(Problem::NoSuchRoute))
    }
}

/// The components of a pattern's or a query's vector. The dimension is checked before it is allocated.
fn components(vector: wire::Vector) -> Result<Vec<f32>, Refusal> {
    let vector = vector.into_sparse()?;
    match vector.dim() as usize {
        1..=MAX_DIM => Ok(vector.to_dense()),
        dim => Err(CrdtError::Dimension(dim).into()),
    }
}
