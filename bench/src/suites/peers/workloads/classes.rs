//! The conflict classes of all pairs of dense rows, from f32 or int8.
//!
//! The class of a pair is 0, 1 or 2: how many of [`LIMITS`] the size of its cosine reaches.

use std::cell::RefCell;
use std::io;
use std::path::Path;
use std::rc::Rc;

use tensor_kernels::{ByteView, ClassMatrix, ConflictClass, CosineRows, Kernels, Thresholds};

use super::{Verdict, Workload};
use crate::error::BenchError;
use crate::harness::inputs::Dense;
use crate::record::work::Work;
use crate::suites::peers::contender::{Contender, Resident};
use crate::suites::peers::exchange;
use crate::suites::peers::oracle::{codes_of, dot, sampled, unit_rows, widened};

/// Where a pair stops being orthogonal, and where it starts to conflict: the default thresholds.
pub const LIMITS: [f32; 2] = [0.1, 0.7];

/// The same for the oracle.
const EXACT_LIMITS: [f64; 2] = [0.1, 0.7];

/// How many rows of the answer are checked.
const CHECKED: usize = 64;

/// Rows, and what peers are given: the rows at unit length, which spares them the scaling, or their codes.
pub struct PairsWork {
    work: Work,
    /// Rows at unit length; codes as f32, exactly.
    pub rows: Dense,
    pub codes: Option<Vec<i8>>,
}

impl PairsWork {
    pub fn floats(work: Work, rows: &Dense) -> Self {
        Self { work, rows: unit_rows(rows), codes: None }
    }

    pub fn codes(work: Work, rows: &Dense) -> Result<Self, BenchError> {
        let codes = codes_of(&unit_rows(rows))?;
        Ok(Self { work, rows: widened(&codes, rows.dim()), codes: Some(codes) })
    }

    /// The caller's rows, which `input` describes.
    pub fn of_rows(id: &str, input: &str, rows: &Dense) -> Self {
        let work = Work {
            variant: format!("{input}, classes of all pairs"),
            ..Work::dense_pairs(id, rows.rows(), rows.dim(), "f32")
        };
        Self::floats(work, rows)
    }

    /// The classes of the sampled rows, 0 on the diagonal and left of it.
    pub fn sampled(&self, class: impl Fn(usize, usize) -> f64) -> Vec<f64> {
        let count = self.rows.rows();
        let class = |row, at| if at > row { class(row, at) } else { 0.0 };
        sampled(count, CHECKED)
            .flat_map(|row| (0..count).map(move |at| (row, at)))
            .map(|(r, a)| class(r, a))
            .collect()
    }
}

/// A class as peers give it; those that need more than the cosine do not occur.
fn number(class: Option<ConflictClass>) -> f64 {
    match class {
        Some(ConflictClass::Orthogonal) => 0.0,
        Some(ConflictClass::LowConflict) => 1.0,
        Some(ConflictClass::Conflicting) => 2.0,
        _ => f64::NAN,
    }
}

impl Workload for PairsWork {
    fn work(&self) -> Work {
        self.work.clone()
    }

    /// The peers are the same at every width.
    fn family(&self) -> Option<&'static str> {
        Some(if self.codes.is_some() { "w3i/128" } else { "w3/128" })
    }

    fn write(&self, folder: &Path) -> io::Result<()> {
        let dim = Some(self.rows.dim());
        match &self.codes {
            Some(codes) => exchange::write(folder, "rows", codes, dim)?,
            None => exchange::write(folder, "rows", self.rows.values(), dim)?,
        }
        let rows: Vec<i64> = sampled(self.rows.rows(), CHECKED).map(exchange::integer).collect();
        exchange::write(folder, "sampled", &rows, None)?;
        exchange::write(folder, "limits", &LIMITS, None)
    }

    fn ours<'a>(&'a self, kernels: &'a Kernels) -> Result<Option<Box<dyn Contender + 'a>>, BenchError> {
        let rows = match &self.codes {
            Some(codes) => CosineRows::Bytes(ByteView::new(codes, self.rows.rows(), self.rows.dim())?),
            None => CosineRows::F32(self.rows.view()?),
        };
        // Peers keep their output too.
        let classes = Rc::new(RefCell::new(ClassMatrix::orthogonal(self.rows.rows())?));
        let kept = Rc::clone(&classes);
        let classify =
            move || kernels.cosine_classes_into(rows, &Thresholds::default(), &mut kept.borrow_mut()).is_ok();
        Ok(Some(Box::new(Resident::new(kernels.level().name(), classify, move |&done: &bool| {
            if !done {
                return Vec::new();
            }
            let classes = classes.borrow();
            self.sampled(|row, at| number(classes.class_of(row, at)))
        }))))
    }

    #[cfg(feature = "peers")]
    fn linked(&self, threads: usize) -> Vec<super::Linked<'_>> {
        super::linked::pairs(self, threads)
    }

    /// The error of a wrong class is how far its cosine lies from the limit it was put on the wrong side of.
    fn check(&self, answer: &[f64]) -> Verdict {
        let count = self.rows.rows();
        let norms: Vec<f64> =
            (0..count).map(|row| dot(self.rows.row(row), self.rows.row(row)).sqrt()).collect();
        let checked = sampled(count, CHECKED);
        if answer.len() != checked.clone().count() * count {
            return Verdict::WRONG;
        }
        let mut worst = 0.0f64;
        for (line, left) in answer.chunks_exact(count).zip(checked) {
            for right in left + 1..count {
                let size =
                    (dot(self.rows.row(left), self.rows.row(right)) / (norms[left] * norms[right])).abs();
                let class = EXACT_LIMITS.iter().filter(|&&limit| size >= limit).count();
                if !(0.0..=2.0).contains(&line[right]) {
                    return Verdict::WRONG;
                }
                if line[right] != class as f64 {
                    let distance = EXACT_LIMITS.iter().map(|&limit| (size - limit).abs());
                    worst = worst.max(distance.fold(f64::INFINITY, f64::min));
                }
            }
        }
        Verdict::of(worst)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::harness::inputs::points;

    #[test]
    fn a_wrong_class_is_seen() {
        let rows = points(300, 128).unwrap();
        let floats = PairsWork::of_rows("", "", &rows);
        let codes = PairsWork::codes(floats.work(), &rows).unwrap();
        for work in [floats, codes] {
            let class = |left: usize, right: usize| {
                let a = work.rows.row(left);
                let b = work.rows.row(right);
                let cosine = (dot(a, b) / (dot(a, a) * dot(b, b)).sqrt()).abs();
                f64::from(u8::from(cosine >= EXACT_LIMITS[0]) + u8::from(cosine >= EXACT_LIMITS[1]))
            };
            let mut answer = work.sampled(class);
            assert!(work.check(&answer).max_error < 1e-12);
            for class in 0..3 {
                assert!(answer.contains(&f64::from(class)), "the input has every class");
            }
            answer[5] = (answer[5] + 1.0) % 3.0;
            assert!(!work.check(&answer).exact);
            assert!(!work.check(&answer[1..]).exact);
        }
    }
}
