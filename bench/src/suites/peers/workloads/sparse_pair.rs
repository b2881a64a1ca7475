//! `sparse-one-pair`: cosine and Jaccard of one sparse pair at a time, both sides prepared.
//! Rows have unit length, so that a peer's inner product is the cosine.

use std::io;
use std::path::Path;

use tensor_kernels::{Kernels, Measure, PreparedSparse, SparseBatch, SparseVec};

use super::sparse_scores::{unit_length, write_csr};
use super::{Verdict, Workload, worse};
use crate::error::BenchError;
use crate::record::work::Work;
use crate::suites::peers::contender::{Contender, Resident};

/// Pairs of neighbouring rows: (0, 1), (2, 3), …
pub struct SparsePairWork {
    work: Work,
    /// The rows of which neighbours are pairs.
    pub rows: SparseBatch<'static>,
    vectors: Vec<SparseVec>,
}

impl SparsePairWork {
    pub fn new(work: Work, rows: &SparseBatch<'_>) -> Result<Self, BenchError> {
        let rows = unit_length(rows)?;
        let vector = |row| SparseVec::new(rows.dim(), rows.row(row).0.to_vec(), rows.row(row).1.to_vec());
        let vectors = (0..rows.rows()).map(vector).collect::<Result<_, _>>()?;
        Ok(Self { work, rows, vectors })
    }
}

impl Workload for SparsePairWork {
    fn work(&self) -> Work {
        self.work.clone()
    }

    fn write(&self, folder: &Path) -> io::Result<()> {
        write_csr(folder, &self.rows)
    }

    fn ours<'a>(&'a self, kernels: &'a Kernels) -> Result<Option<Box<dyn Contender + 'a>>, BenchError> {
        let prepared: Vec<_> = self.vectors.iter().cloned().map(PreparedSparse::new).collect();
        let run = move || {
            let mut scores = Vec::with_capacity(prepared.len());
            for [a, b] in prepared.as_chunks().0 {
                if let Ok(found) = kernels.prepared_pair(a, b) {
                    scores.extend([found.cosine, found.jaccard]);
                }
            }
            scores
        };
        Ok(Some(Box::new(Resident::new(kernels.level().name(), run, |scores: &Vec<f64>| scores.clone()))))
    }

    #[cfg(feature = "peers")]
    fn linked(&self, _threads: usize) -> Vec<super::Linked<'_>> {
        super::linked::sparse_pair(self)
    }

    fn check(&self, answer: &[f64]) -> Verdict {
        if answer.len() != self.vectors.len() / 2 * 2 {
            return Verdict::WRONG;
        }
        let mut worst = 0.0f64;
        for ([a, b], scores) in self.vectors.as_chunks().0.iter().zip(answer.as_chunks::<2>().0) {
            for (measure, score) in [Measure::Cosine, Measure::Jaccard].into_iter().zip(scores) {
                let Ok(expected) = a.measure(b, measure) else { return Verdict::WRONG };
                worst = worse(worst, (expected - score).abs());
            }
        }
        Verdict::of(worst)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::suites::peers::cases::named;

    #[test]
    fn a_wrong_score_is_seen() {
        let work = named::quick("sparse-one-pair");
        let kernels = Kernels::detect().unwrap();
        let mut answer = work.ours(&kernels).unwrap().unwrap().answer().unwrap();
        assert!(work.check(&answer).exact);
        answer[1] += 0.5;
        assert!(work.check(&answer).max_error > 0.4);
    }
}
