//! The bodies with operations, parsed so that each operation is encoded before the next one is read.
//!
//! A document's metadata takes far more memory as a JSON value than in its stored form.

use std::fmt;

use serde::Deserialize;
use serde::de::{Deserializer, Visitor};
use tensor_chain::Changeset;
use tensor_chain::addition::Step;
use tensor_client::wire::{Problem, Vector, WriteBatch, WriteOperation};

use crate::http::metered::COMPACTED;

/// A [`WriteBatch`].
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Batch {
    #[serde(default)]
    pub(super) begin_height: Option<u64>,
    #[serde(default)]
    pub(super) reads: Vec<String>,
    pub(super) ops: Vec<ParsedStep>,
    #[serde(default)]
    pub(super) embedding: Option<Vector>,
}

impl Batch {
    pub(super) fn into_changeset(self) -> Result<Changeset, Problem> {
        let mut head = WriteBatch::new(Vec::new());
        (head.begin_height, head.reads, head.embedding) = (self.begin_height, self.reads, self.embedding);
        head.into_changeset_of(self.ops.into_iter().map(|ParsedStep(step)| step.map_err(|problem| *problem)))
    }
}

/// [`WriteBatches`](tensor_client::wire::WriteBatches).
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Batches {
    pub(super) batches: Vec<Batch>,
}

/// A [`Tx`](tensor_client::wire::Tx).
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Tx {
    #[serde(default)]
    pub(super) begin: Option<String>,
    #[serde(default)]
    pub(super) reads: Vec<String>,
    pub(super) ops: Vec<ParsedStep>,
    #[serde(default)]
    pub(super) embedding: Option<Vector>,
    #[serde(default)]
    pub(super) priority: Option<u8>,
}

/// An invalid operation refuses only its own batch.
pub(super) struct ParsedStep(Result<Step, Box<Problem>>);

impl<'de> Deserialize<'de> for ParsedStep {
    fn deserialize<D: Deserializer<'de>>(parser: D) -> Result<Self, D::Error> {
        parser.deserialize_newtype_struct(COMPACTED, StepVisitor)
    }
}

struct StepVisitor;

impl<'de> Visitor<'de> for StepVisitor {
    type Value = ParsedStep;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an operation")
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, parser: D) -> Result<ParsedStep, D::Error> {
        Ok(ParsedStep(WriteOperation::deserialize(parser)?.into_step().map_err(Box::new)))
    }
}
