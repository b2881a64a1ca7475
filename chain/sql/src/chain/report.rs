//! The statements that read one chain: their columns, and how each is answered.

use std::collections::BTreeSet;

use tensor_chain::{Block, ChainError, DeltaQuery, MAX_NEAREST, Operation, TensorChain, VectorError};
use tensor_kernels::SparseVec;

use super::codebooks;
use crate::database::{Question, Report, block_row};
use crate::error::{Error, Result, SqlState};
use crate::local;
use crate::table::Table;
use crate::value::Type::{Float8, Int8, Int8Array, Text, TextArray, Vector};
use crate::value::{Column, Row, Type, Value};

pub(super) type Fields = &'static [(&'static str, Type)];

pub(super) const HEIGHT: Fields = &[("height", Int8)];
pub(super) const VERIFY: Fields =
    &[("verified_blocks", Int8), ("operations", Int8), ("height", Int8), ("hash", Text)];
pub(super) const SIMILAR_BLOCKS: Fields = &[("height", Int8), ("hash", Text), ("similarity", Float8)];
pub(super) const SIMILAR_TRANSACTIONS: Fields =
    &[("height", Int8), ("position", Int8), ("keys", TextArray), ("similarity", Float8)];
/// What `CHAIN TIP` shows after the columns of `blocks`.
pub(super) const TIP: Fields = &[("finalized_height", Int8)];
/// What `CHAIN BLOCK` shows after the columns of `blocks`.
pub(super) const BLOCK: Fields =
    &[("keys", TextArray), ("codebook_epoch", Int8), ("codes", Int8Array), ("delta", Vector)];

pub(super) fn columns(fields: Fields) -> Vec<Column> {
    fields.iter().map(|&(name, ty)| Column::new(name, ty)).collect()
}

pub(super) fn block_columns(more: Fields) -> Vec<Column> {
    [Table::Blocks.columns(), columns(more)].concat()
}

impl Report {
    /// Computes the rows. It blocks. `finalized` is the height of the last block that is final.
    ///
    /// # Errors
    /// An argument does not fit the chain, a codebook is needed and missing, or the chain is invalid or unreadable.
    pub fn answer(&self, chain: &TensorChain, finalized: Option<u64>) -> Result<Vec<Row>> {
        let row = match &self.0 {
            Question::Height => vec![chain.height().0.into()],
            Question::Tip => {
                [block_row(local::summary(&local::block(chain, chain.height().0)?)), vec![finalized.into()]]
                    .concat()
            }
            Question::Block { height } => block(&local::block(chain, *height)?)?,
            Question::Verify => {
                let report = chain.verify()?;
                let (height, hash) = (report.height.0, report.tip_hash.to_string());
                let verified = report.blocks.saturating_sub(chain.horizon().0);
                vec![verified.into(), report.transactions.into(), height.into(), hash.into()]
            }
            Question::SimilarBlocks { vector, k } => return similar_blocks(chain, vector, limit(*k)?),
            Question::SimilarTransactions { vector, k } => {
                return similar_transactions(chain, vector, limit(*k)?);
            }
            Question::Drift { from, to } => codebooks::drift(chain, *from, *to)?,
            Question::GlobalCodebook => codebooks::global(chain)?,
            Question::LocalCodebook { domain } => return codebooks::local(chain, domain),
            Question::Transitions { from, to } => codebooks::transitions(chain, *from, *to)?,
        };
        Ok(vec![row])
    }
}

fn block(block: &Block) -> Result<Row> {
    let keys: BTreeSet<_> = block.transactions().map(Operation::key).collect();
    let codes = block.header.quantized_codes.iter().map(|&code| Value::Int(code.into()));
    let delta = block.header.delta.to_sparse().map_err(ChainError::from)?;
    let mut row = block_row(local::summary(block));
    row.extend([
        Value::Array(keys.into_iter().map(Value::from).collect()),
        block.header.codebook_epoch.into(),
        Value::Array(codes.collect()),
        Value::Vector(delta.to_dense()),
    ]);
    Ok(row)
}

fn limit(k: u64) -> Result<usize> {
    usize::try_from(k).ok().filter(|&k| k <= MAX_NEAREST).ok_or_else(|| {
        Error::new(
            SqlState::PROGRAM_LIMIT_EXCEEDED,
            format!("LIMIT is {k}: at most {MAX_NEAREST} is allowed"),
        )
    })
}

fn similar_blocks(chain: &TensorChain, vector: &[f32], k: usize) -> Result<Vec<Row>> {
    let (got, expected) = (vector.len(), local::dimension(chain)?);
    if got != expected {
        return Err(VectorError::Dimension { got, expected }.into());
    }
    let found = chain.similar(&SparseVec::from_dense(vector).map_err(ChainError::from)?, k)?.into_iter();
    Ok(found
        .map(|near| vec![near.height.0.into(), near.hash.to_string().into(), near.score.into()])
        .collect())
}

fn similar_transactions(chain: &TensorChain, vector: &[f32], k: usize) -> Result<Vec<Row>> {
    let found = chain.similar_deltas(&DeltaQuery::new(vector.to_vec(), k))?.into_iter().map(|near| {
        let keys = Value::Array(near.keys.into_iter().map(Value::from).collect());
        vec![near.height.0.into(), Value::Int(near.position.into()), keys, near.score.into()]
    });
    Ok(found.collect())
}
