//! Builds the prefix filter: inverted lists of only the rarest columns of each row.
//!
//! Order the columns rarest first, and let c be the first that two rows share. Their score comes from c and later
//! columns alone. So in both rows the part from c on has a norm of at least t times the row's, for a cosine of t (L2AP:
//! Anastasiu and Karypis, 2014), or at least t times its entries, for a Jaccard index of t (AllPairs: Bayardo, Ma and
//! Srikant, 2007). The columns of a row for which that holds are its *prefix*, and only they are indexed and probed.
//!
//! A posting also describes the rest of its row, after c, by its weight and by a 64-bit signature of its columns. With
//! these, `probe.rs` rules out most pairs without reading the row. Signs are ignored, so the filter passes every pair
//! whose cosine has a *magnitude* of t or more.

use std::borrow::Cow;

use rayon::prelude::*;

use crate::exact::{Comparison, ExactRows};
use crate::sparse::columns::Columns;
use crate::sparse::scan::LANES;
use crate::types::{Cancellation, Decimal, Similarity};

/// Taken off the threshold: 256 u, for u = 2⁻²⁴. Every bound is at most 1 relative to the rows' norms or lengths. It is
/// made of f64 sums of fewer than 2³² terms (8 u each), one f32 sum of at most 64 terms (64 u), and a few roundings.
const SLACK: f64 = 1.0 / (1 << 16) as f64;
/// Right rows of one task.
const ROWS_PER_TASK: usize = 2_048;
/// The rank of all columns that no pair shares. They come first, so they fill the prefix at no cost.
pub(super) const UNSHARED: u32 = 0;

/// Sixteen postings. A list begins and ends anywhere in a block.
#[derive(Clone, Default)]
#[repr(align(64))]
pub(super) struct Block {
    pub(super) row: [u32; LANES],
    /// See [`Entry::head`].
    pub(super) head: [f32; LANES],
    /// The weight of the row's later columns.
    pub(super) rest: [f32; LANES],
    /// The low and high halves of the signature: bit `rank % 64` is set for each later column.
    pub(super) signature: [[u32; LANES]; 2],
}

struct Posting {
    rank: u32,
    row: u32,
    head: f32,
    rest: f32,
    signature: u64,
}

/// One entry of a row, as the filter sees it.
pub(super) struct Entry {
    pub(super) rank: u32,
    /// Cosine: the magnitude of the value in the unit row. Jaccard: the row's part of the overlap that a pair needs,
    /// since shared / (a + b − shared) ≥ t means shared ≥ (a + b) · t / (1 + t).
    pub(super) head: f32,
    /// Cosine: the square of the head. Jaccard: 1.
    pub(super) weight: f64,
    /// The weight of the later entries.
    pub(super) rest: f64,
    pub(super) in_prefix: bool,
}

/// Rows whose columns are replaced by their ranks.
pub(super) struct RankedRows<'a> {
    indptr: &'a [usize],
    ranks: Vec<u32>,
    values: Cow<'a, [f32]>,
}

impl RankedRows<'_> {
    pub(super) fn rows(&self) -> usize {
        self.indptr.len() - 1
    }

    pub(super) fn row_len(&self, row: usize) -> usize {
        self.indptr[row + 1] - self.indptr[row]
    }
}

/// The postings of the right rows' prefixes, by column and then by row.
pub(crate) struct PrefixFilter<'a> {
    pub(super) similarity: Similarity,
    /// The threshold less [`SLACK`]; positive.
    pub(super) at_least: f64,
    pub(super) right: RankedRows<'a>,
    /// `None` in a self-join.
    left: Option<RankedRows<'a>>,
    /// Where the list of each rank starts, and where the last one ends.
    pub(super) starts: Vec<u32>,
    pub(super) blocks: Vec<Block>,
}

impl<'a> PrefixFilter<'a> {
    pub(crate) fn new<B: ExactRows>(
        job: &Comparison<'a, B>,
        similarity: Similarity,
        at_least: Decimal,
        cancellation: &Cancellation,
    ) -> Self {
        let (left, right, lists) = rank(job);
        let at_least = at_least.to_f64() - SLACK;
        let mut filter = Self { similarity, at_least, right, left, starts: Vec::new(), blocks: Vec::new() };
        let tasks = (0..filter.right.rows().div_ceil(ROWS_PER_TASK)).into_par_iter();
        let postings: Vec<_> =
            tasks.filter(|_| !cancellation.is_cancelled()).map(|task| filter.postings(task)).collect();

        let mut starts = vec![0u32; lists + 1];
        postings.iter().flatten().for_each(|posting| starts[posting.rank as usize + 1] += 1);
        (0..lists).for_each(|rank| starts[rank + 1] += starts[rank]);
        let mut blocks = vec![Block::default(); (starts[lists] as usize).div_ceil(LANES)];
        let mut ends = starts.clone();
        for posting in postings.into_iter().take_while(|_| !cancellation.is_cancelled()).flatten() {
            let end = &mut ends[posting.rank as usize];
            let (block, lane) = (&mut blocks[*end as usize / LANES], *end as usize % LANES);
            (block.row[lane], block.head[lane], block.rest[lane]) = (posting.row, posting.head, posting.rest);
            block.signature[0][lane] = posting.signature as u32;
            block.signature[1][lane] = (posting.signature >> 32) as u32;
            *end += 1;
        }
        // A cancelled call leaves postings unwritten, so its lists are made empty.
        if cancellation.is_cancelled() {
            starts.fill(0);
        }
        (filter.starts, filter.blocks) = (starts, blocks);
        filter
    }

    pub(super) fn left(&self) -> &RankedRows<'a> {
        self.left.as_ref().unwrap_or(&self.right)
    }

    /// The first right row that left row `i` is paired with.
    pub(super) const fn first_partner(&self, i: usize) -> usize {
        if self.left.is_none() { i + 1 } else { 0 }
    }

    /// The entries of a row that other rows may share, commonest column first. `keys` is a buffer.
    #[inline(always)]
    pub(super) fn entries<'k>(
        &self,
        rows: &RankedRows<'_>,
        row: usize,
        keys: &'k mut Vec<u64>,
    ) -> impl Iterator<Item = Entry> + use<'k> {
        let range = rows.indptr[row]..rows.indptr[row + 1];
        let (ranks, values) = (&rows.ranks[range.clone()], &rows.values[range]);
        let key = |(&rank, value): (&u32, &f32)| u64::from(rank) << 32 | u64::from(value.abs().to_bits());
        keys.clear();
        keys.extend(ranks.iter().zip(values).filter(|&(&rank, _)| rank != UNSHARED).map(key));
        keys.sort_unstable();
        let (t, is_cosine) = (self.at_least, self.similarity == Similarity::Cosine);
        let (factor, least) = if is_cosine {
            (
                values.iter().map(|&value| f64::from(value) * f64::from(value)).sum::<f64>().sqrt().recip(),
                t * t,
            )
        } else {
            (values.len() as f64 * t / (1.0 + t), values.len() as f64 * t)
        };
        keys.iter().rev().scan(0.0, move |sum, &key| {
            let head = if is_cosine { f64::from(f32::from_bits(key as u32)) * factor } else { factor };
            let (weight, rest) = (if is_cosine { head * head } else { 1.0 }, *sum);
            *sum += weight;
            Some(Entry {
                rank: (key >> 32) as u32,
                head: head as f32,
                weight,
                rest,
                in_prefix: *sum >= least,
            })
        })
    }

    fn postings(&self, task: usize) -> Vec<Posting> {
        let (mut postings, mut keys) = (Vec::new(), Vec::new());
        for row in (task * ROWS_PER_TASK..self.right.rows()).take(ROWS_PER_TASK) {
            let mut signature = 0;
            for Entry { rank, head, rest, in_prefix, .. } in self.entries(&self.right, row, &mut keys) {
                if in_prefix {
                    postings.push(Posting { rank, row: row as u32, head, rest: rest as f32, signature });
                }
                signature |= 1 << (rank % 64);
            }
        }
        postings
    }
}

/// Ranks the columns by the number of pairs that share them. Returns the left rows unless they are the right ones, the
/// right rows, and the number of ranks.
fn rank<'a, B: ExactRows>(job: &Comparison<'a, B>) -> (Option<RankedRows<'a>>, RankedRows<'a>, usize) {
    let indices = job.right.indices();
    let columns = Columns::new(indices.iter().max().map_or(0, |max| max + 1), indices);
    let (left, right) = ((!job.triangle).then(|| columns.of(job.left.indices())), columns.of(indices));
    let count = |used: &[u32]| columns.counts(used);
    let (left_counts, right_counts) = (left.as_deref().map(count), count(&right));
    let pairs = |column: usize| {
        let right = right_counts[column];
        let left = left_counts.as_ref().map_or(right.saturating_sub(1), |counts| counts[column]);
        (u64::from(left) * u64::from(right), column)
    };
    let mut shared: Vec<_> = (0..columns.count()).map(pairs).filter(|&(pairs, _)| pairs > 0).collect();
    shared.sort_unstable();
    let mut ranks = vec![UNSHARED; columns.count()];
    shared.iter().zip(UNSHARED + 1..).for_each(|(&(_, column), rank)| ranks[column] = rank);
    let ranked = |batch: &'a B, used: &[u32]| RankedRows {
        indptr: batch.indptr(),
        ranks: used.iter().map(|&column| ranks.get(column as usize).copied().unwrap_or(UNSHARED)).collect(),
        values: batch.scaled_values(),
    };
    (left.map(|left| ranked(job.left, &left)), ranked(job.right, &right), shared.len() + 1)
}
