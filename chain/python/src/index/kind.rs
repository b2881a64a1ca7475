//! The same operations on an index of dense rows, of sparse rows and of bits.

use std::time::Duration;

use tensor_kernels::searching::Probing;
use tensor_kernels::{BitIndex, Kernels, Query, RowType, Run, RunInfo, SparseBatch, SparseIndex};

use super::filter::Among;
use crate::error::{Error, Result};
use crate::rows::Rows;
use crate::search::{Lists, in_batches};

/// A slow search of bits reads this many bytes of rows in a nanosecond.
const BIT_BYTES_PER_NS: u64 = 8;
/// Making bit planes takes as long as this many such searches.
const TRANSPOSING_QUERIES: usize = 8;

#[derive(Debug)]
pub(super) enum Kind {
    Dense(Box<tensor_kernels::Index>),
    Sparse(SparseIndex),
    Bits(BitIndex),
}

/// The same expression for all kinds of index.
macro_rules! either {
    ($kind:expr, $index:ident => $body:expr) => {
        match $kind {
            Kind::Dense($index) => $body,
            Kind::Sparse($index) => $body,
            Kind::Bits($index) => $body,
        }
    };
}
pub(super) use either;

impl Kind {
    pub(super) const fn row_type(&self) -> RowType {
        match self {
            Self::Dense(index) => index.row_type(),
            Self::Sparse(_) => RowType::Float32,
            Self::Bits(_) => RowType::UInt8,
        }
    }

    pub(super) const fn dim(&self) -> usize {
        match self {
            Self::Dense(index) => index.dim(),
            Self::Sparse(index) => index.dim() as usize,
            Self::Bits(index) => index.width(),
        }
    }

    pub(super) fn prepared_bytes(&self) -> usize {
        match self {
            Self::Dense(index) => index.prepared_bytes(),
            Self::Sparse(_) => 0,
            Self::Bits(index) => index.prepared_bytes(),
        }
    }

    pub(super) fn dense(&self) -> Result<&tensor_kernels::Index> {
        if let Self::Dense(index) = self { Ok(index) } else { Err(needs_dense()) }
    }

    pub(super) fn dense_mut(&mut self) -> Result<&mut tensor_kernels::Index> {
        if let Self::Dense(index) = self { Ok(index) } else { Err(needs_dense()) }
    }

    pub(super) fn is_refresh_due(&self) -> bool {
        matches!(self, Self::Dense(index) if index.is_refresh_due())
    }

    /// Runs a call that reads borrowed rows or the attachment, unless their file is damaged, or is modified before it
    /// ends.
    pub(super) fn guarded<T>(&self, call: impl FnOnce() -> Result<T>) -> Result<T> {
        let Self::Dense(index) = self else { return call() };
        index.check_files()?;
        let result = call();
        index.check_files()?;
        index.check_damage()?;
        result
    }

    pub(super) fn attachment(&self) -> &[u8] {
        match self {
            Self::Dense(index) => index.attachment(),
            Self::Sparse(index) => index.attachment(),
            Self::Bits(_) => &[],
        }
    }

    /// An index of bits has no attachment.
    pub(super) fn attach(&mut self, bytes: &[u8]) {
        match self {
            Self::Dense(index) => index.attach(bytes),
            Self::Sparse(index) => index.attach(bytes),
            Self::Bits(_) => {}
        }
    }

    pub(super) fn contains(&self, id: u64) -> bool {
        either!(self, index => index.contains(id))
    }

    pub(super) fn ids(&self) -> Vec<u64> {
        match self {
            Self::Dense(index) => index.ids().collect(),
            Self::Sparse(index) => index.iter().map(|(id, _)| id).collect(),
            Self::Bits(index) => index.iter().map(|(id, _)| id).collect(),
        }
    }

    pub(super) fn highest_id(&self) -> Option<u64> {
        match self {
            Self::Dense(index) => index.ids().max(),
            _ => self.ids().into_iter().max(),
        }
    }

    /// `None` if the request is invalid.
    pub(super) fn expected_time(
        &self,
        kernels: &Kernels,
        queries: Rows<'_>,
        request: Request<'_>,
    ) -> Option<Duration> {
        Some(match self {
            Self::Dense(index) => index.expected_time(kernels, queries.count, &request.query().ok()?),
            // The first search also indexes the rows, which costs about as much as eight queries.
            Self::Sparse(index) => Duration::from_nanos(
                index.len().saturating_mul(queries.work() + 8 * queries.dim.min(4096)) as u64 / 5,
            ),
            // The first search also transposes the rows.
            Self::Bits(index) => {
                let has_planes = 2 * index.prepared_bytes() > index.len() * index.width();
                let passes = queries.count + if has_planes { 0 } else { TRANSPOSING_QUERIES };
                let bytes = (index.len() * index.width()).saturating_mul(passes);
                Duration::from_nanos(bytes as u64 / BIT_BYTES_PER_NS)
            }
        })
    }

    /// A search with a recall also sets `probing`.
    pub(super) fn search(
        &self,
        kernels: &Kernels,
        queries: Rows<'_>,
        request: Request<'_>,
        probing: &mut Option<Probing>,
    ) -> Result<(Lists, Option<RunInfo>)> {
        let Request { metric, k, threshold, recall, among } = request;
        let rows = either!(self, index => index.len());

        match self {
            Self::Dense(index) => {
                let mut query = request.query()?;
                in_batches(kernels, queries.count, rows, k, |kernels, range, k| {
                    query.k = k;
                    let Run { value, info } =
                        index.query(kernels, queries.searchable_part(range)?, &query)?;
                    *probing = value.probing;
                    Ok(Run { value: value.nearest, info })
                })
            }
            _ if recall.is_some() => Err(needs_dense()),
            Self::Bits(index) => {
                let metric = metric.parse().map_err(Error::value)?;
                let threshold = threshold.map(str::parse).transpose()?;
                let all = queries.bits()?;
                in_batches(kernels, queries.count, rows, k, |kernels, range, k| {
                    Ok(index.search(
                        kernels,
                        all.slice(range),
                        metric,
                        k,
                        threshold,
                        among.map(Among::filter),
                    )?)
                })
            }
            Self::Sparse(index) => {
                let metric = metric.parse().map_err(Error::value)?;
                let all = queries.sparse()?;
                let threshold = threshold.map(str::parse).transpose()?;
                let allows = among.map(Among::predicate);
                in_batches(kernels, queries.count, rows, k, |kernels, range, k| {
                    let indptr = &all.indptr()[range.start..=range.end];
                    let span = indptr[0]..indptr[range.len()];
                    let indptr: Vec<usize> = indptr.iter().map(|end| end - span.start).collect();
                    let indices = &all.indices()[span.clone()];
                    let values = &all.values()[span];
                    let batch = SparseBatch::view(all.dim(), &indptr, indices, values)?;
                    Ok(match &allows {
                        None => index.search(kernels, &batch, metric, k, threshold)?,
                        Some(allows) => {
                            index.search_filtered(kernels, &batch, metric, k, threshold, allows)?
                        }
                    })
                })
            }
        }
    }
}

/// What a search is asked for. Each kind of rows reads the metric differently.
#[derive(Clone, Copy)]
pub(super) struct Request<'a> {
    pub(super) metric: &'a str,
    pub(super) k: Option<usize>,
    pub(super) threshold: Option<&'a str>,
    pub(super) recall: Option<f64>,
    pub(super) among: Option<Among<'a>>,
}

impl<'a> Request<'a> {
    fn query(self) -> Result<Query<'a>> {
        let mut query = Query::new(self.metric.parse().map_err(Error::value)?);
        query.k = self.k;
        query.recall = self.recall;
        query.filter = self.among.map(Among::filter);
        query.threshold = self.threshold.map(str::parse).transpose()?;
        Ok(query)
    }
}

fn needs_dense() -> Error {
    Error::value("a packed or sparse index cannot be prepared or trained, and its search is always exact")
}
