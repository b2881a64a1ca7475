//! The list of the pairs of dense rows that are not orthogonal. An answer has (left, right, whether they conflict) for
//! each.

use std::io;
use std::path::Path;

use tensor_kernels::{AlignedBuf, ConflictClass, ConflictPair, Decimal, Kernels, ThresholdsBuilder};

use super::{Verdict, Workload, position};
use crate::error::BenchError;
use crate::harness::inputs::Dense;
use crate::record::work::Work;
use crate::suites::peers::contender::{Contender, Resident};
use crate::suites::peers::exchange;
use crate::suites::peers::oracle::{dot, sampled, unit_rows};

/// Rows whose pairs are checked.
const CHECKED: usize = 64;

pub struct ConflictListWork {
    work: Work,
    rows: Dense,
    thresholds: ThresholdsBuilder,
}

impl ConflictListWork {
    /// `input` describes the rows.
    pub fn new(id: &str, input: &str, rows: &Dense, orthogonal: Decimal) -> Self {
        let variant = format!("{input}, pairs that are not orthogonal at {orthogonal}");
        let work = Work::new(id, variant, (rows.rows() as f64, "rows"));
        Self {
            work,
            rows: unit_rows(rows),
            thresholds: ThresholdsBuilder { orthogonal, ..ThresholdsBuilder::default() },
        }
    }

    fn limits(&self) -> [f64; 2] {
        [self.thresholds.orthogonal, self.thresholds.conflict].map(Decimal::to_f64)
    }

    /// The error of a wrong class is the distance of its cosine from the range of that class.
    fn error(&self, answer: &[f64]) -> Option<f64> {
        let (triples, []) = answer.as_chunks::<3>() else { return None };
        let rows = &self.rows;
        let count = rows.rows();
        let mut classes = vec![0u8; count * count];
        for &[left, right, conflicts] in triples {
            let left = position(left)?;
            let right = position(right)?;
            if left >= right || right >= count || classes[left * count + right] != 0 {
                return None;
            }
            classes[left * count + right] = 1 + u8::from(conflicts == 1.0);
        }

        let [low, high] = self.limits();
        let pairs =
            sampled(count, CHECKED).flat_map(|left| (left + 1..count).map(move |right| (left, right)));
        let errors = pairs.map(|(left, right)| {
            let a = rows.row(left);
            let b = rows.row(right);
            let size = dot(a, b).abs() / (dot(a, a) * dot(b, b)).sqrt().max(f64::MIN_POSITIVE);
            let (from, to) =
                [(0.0, low), (low, high), (high, 2.0)][usize::from(classes[left * count + right])];
            (from - size).max(size - to)
        });
        Some(errors.fold(0.0, f64::max))
    }
}

impl Workload for ConflictListWork {
    fn work(&self) -> Work {
        self.work.clone()
    }

    fn family(&self) -> Option<&'static str> {
        Some("everyday/conflicts")
    }

    fn write(&self, folder: &Path) -> io::Result<()> {
        exchange::write(folder, "limits", &self.limits().map(|limit| limit as f32), None)?;
        exchange::write(folder, "rows", self.rows.values(), Some(self.rows.dim()))
    }

    /// As Python's `conflicts` does it: the classes of all pairs, then four words for each listed one, on huge pages.
    fn ours<'a>(&'a self, kernels: &'a Kernels) -> Result<Option<Box<dyn Contender + 'a>>, BenchError> {
        let thresholds = ThresholdsBuilder { structural: "1.0001".parse()?, ..self.thresholds }.build()?;
        let rows = self.rows.view()?;
        let list = move || {
            let matrix = kernels.cosine_classes(rows, &thresholds).value;
            let all = rows.rows() * rows.rows().saturating_sub(1) / 2;
            let count = all - matrix.count(ConflictClass::Orthogonal) as usize;
            let mut found = AlignedBuf::<u64>::zeroed(4 * count);
            let mut at = 0;
            let (slots, _) = found.as_chunks_mut();
            matrix.for_each_pair(|ConflictPair { left, right, class, rule }| {
                slots[at] = [left.into(), right.into(), class as u64, rule.number().into()];
                at += 1;
            });
            found
        };
        Ok(Some(Box::new(Resident::new(kernels.level().name(), list, |found| {
            let flat = |&[left, right, class, _]: &[u64; 4]| {
                [left as f64, right as f64, f64::from(class != ConflictClass::LowConflict as u64)]
            };
            found.as_chunks().0.iter().flat_map(flat).collect()
        }))))
    }

    fn check(&self, answer: &[f64]) -> Verdict {
        self.error(answer).map_or(Verdict::WRONG, Verdict::of)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_a_repeated_and_a_misclassified_pair_are_seen() {
        let rows = Dense::copy([1.0, 0.0, 0.8, 0.6, 0.0, 1.0].chunks(2), 2);
        let work = ConflictListWork::new("", "", &rows, "0.1".parse().unwrap());
        let answer = work.ours(&Kernels::detect().unwrap()).unwrap().unwrap().answer().unwrap();
        assert_eq!(answer, [0.0, 1.0, 1.0, 1.0, 2.0, 0.0]);
        assert!(work.check(&answer).exact && work.check(&answer[..3]).max_error > 0.49);
        assert!(work.check(&[0.0, 1.0, 0.0, 1.0, 2.0, 0.0]).max_error > 0.09);
        assert_eq!(work.check(&answer.repeat(2)), Verdict::WRONG);
    }
}
