//! The nearest rows of packed bits by Hamming distance. An answer has the rows of each query, nearest first.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use tensor_kernels::{BitMetric, BitView, DenseView, KernelError, Kernels};

use super::{Verdict, Workload, position};
use crate::error::BenchError;
use crate::record::work::Work;
use crate::suites::peers::contender::{Contender, Resident};
use crate::suites::peers::dense_inputs::uniform;
use crate::suites::peers::exchange;
use crate::suites::peers::oracle::sampled;

const TOP: usize = 10;
/// Queries that are answered by brute force. Our own answer is the reference for the others, so a peer checks it there.
const CHECKED: usize = 16;

pub struct HammingWork {
    work: Work,
    rows: Vec<u8>,
    queries: Vec<u8>,
    width: usize,
    /// Queries in a call.
    batch: usize,
    /// The distances of each query's nearest rows. Any choice among tied rows is right.
    reference: Vec<Vec<u32>>,
}

impl HammingWork {
    /// Hashes the rows and the queries of the file `name` to `bits` bits each.
    pub fn new(
        id: &str,
        name: &str,
        sides: [DenseView<'_>; 2],
        bits: usize,
        batch: usize,
    ) -> Result<Self, BenchError> {
        let [count, asked] = sides.map(|side| side.rows());
        let width = bits / 8;
        let variant = format!("{name}, {count} x {bits} bits, top {TOP}, batch of {batch}");
        let work = Work::new(id, variant, (asked as f64, "queries"));
        let [rows, queries] = sides.map(|side| projected_signs(side, width));
        let mut search = Self { work, rows, queries, width, batch, reference: Vec::new() };
        let mut candidates = search.run(&Kernels::detect()?)?;
        sampled(asked, CHECKED).for_each(|query| candidates[query] = (0..count).collect());
        for (query, rows) in candidates.iter().enumerate() {
            let mut distances = search.distances(query, rows);
            distances.sort_unstable();
            distances.truncate(TOP);
            search.reference.push(distances);
        }
        Ok(search)
    }

    fn run(&self, kernels: &Kernels) -> Result<Vec<Vec<usize>>, KernelError> {
        let view = |bytes| BitView::new(bytes, bytes.len() / self.width, self.width);
        let rows = view(&self.rows)?;
        let mut found = Vec::new();
        for queries in self.queries.chunks(self.batch * self.width) {
            let lists = kernels.search_bits(rows, view(queries)?, BitMetric::Hamming, Some(TOP), None)?.value;
            found.extend(lists.iter().map(|list| list.iter().map(|near| near.row as usize).collect()));
        }
        Ok(found)
    }

    fn distances(&self, query: usize, rows: &[usize]) -> Vec<u32> {
        let query = &self.queries[query * self.width..][..self.width];
        let distance = |row: &usize| {
            query.iter().zip(&self.rows[row * self.width..]).map(|(a, b)| (a ^ b).count_ones()).sum()
        };
        rows.iter().map(distance).collect()
    }
}

/// The signs of sparse random projections: each bit says which of two random components of the row is greater.
fn projected_signs(rows: DenseView<'_>, width: usize) -> Vec<u8> {
    let pick = |bit| [11, 12].map(|seed| (uniform(bit, seed) * rows.dim() as f64) as usize);
    let compared = Vec::from_iter((0..8 * width).map(pick));
    let mut bytes = Vec::new();
    for row in rows.iter() {
        let append = |byte: u8, &[a, b]: &[usize; 2]| byte << 1 | u8::from(row[a] > row[b]);
        bytes.extend(compared.chunks(8).map(|eight| eight.iter().fold(0, append)));
    }
    bytes
}

impl Workload for HammingWork {
    fn work(&self) -> Work {
        self.work.clone()
    }

    fn family(&self) -> Option<&'static str> {
        Some("bits/hamming")
    }

    fn write(&self, folder: &Path) -> io::Result<()> {
        exchange::write(folder, "rows", &self.rows, Some(self.width))?;
        exchange::write(folder, "queries", &self.queries, Some(self.width))?;
        exchange::write(folder, "batch", &[exchange::integer(self.batch)], None)
    }

    fn ours<'a>(&'a self, kernels: &'a Kernels) -> Result<Option<Box<dyn Contender + 'a>>, BenchError> {
        Ok(Some(Box::new(Resident::new(
            kernels.level().name(),
            move || self.run(kernels),
            |found| found.iter().flatten().flatten().map(|&row| row as f64).collect(),
        ))))
    }

    fn check(&self, answer: &[f64]) -> Verdict {
        let count = self.rows.len() / self.width;
        let top = count.clamp(1, TOP);
        let is_right = |(query, list): (usize, &[f64])| {
            let rows: Vec<_> =
                list.iter().filter_map(|&row| position(row)).filter(|&row| row < count).collect();
            BTreeSet::from_iter(&rows).len() == top && self.distances(query, &rows) == self.reference[query]
        };
        let is_complete = answer.len() == top * self.reference.len();
        if is_complete && answer.chunks(top).enumerate().all(is_right) {
            Verdict::of(0.0)
        } else {
            Verdict::WRONG
        }
    }
}

#[cfg(test)]
mod tests {
    use tensor_datasets::generate::{Distribution, dense_rows};

    use super::*;

    #[test]
    fn a_missing_a_repeated_and_a_farther_row_are_seen() {
        let rows = dense_rows(Distribution::Gaussian, 40, 32, 1).unwrap();
        let work = HammingWork::new("", "", [rows.view(); 2], 256, 7).unwrap();
        let answer = work.ours(&Kernels::detect().unwrap()).unwrap().unwrap().answer().unwrap();
        assert!(work.check(&answer).exact);
        assert!(
            answer.iter().step_by(TOP).copied().eq((0..40).map(f64::from)),
            "each row finds itself first"
        );
        let farther = (0..40).map(f64::from).find(|row| !answer[..TOP].contains(row)).unwrap();
        for first in [&[][..], &[answer[1]], &[farther], &[40.0]] {
            assert_eq!(work.check(&[first, &answer[1..]].concat()), Verdict::WRONG, "{first:?}");
        }
    }
}
