//! int8 quantization with one scale per row, and dequantization.

use std::cell::RefCell;
use std::io;
use std::path::Path;
use std::rc::Rc;

use tensor_kernels::{AlignedBuf, Int8Mode, Int8Rows, Kernels};

use super::{Verdict, Workload, worse};
use crate::error::BenchError;
use crate::harness::inputs::Dense;
use crate::record::work::Work;
use crate::suites::peers::contender::{Contender, Resident};
use crate::suites::peers::exchange;

const MODE: Int8Mode = Int8Mode::Symmetric;

/// The named workloads check one row in this many.
const STEP: usize = 97;

/// The call that is timed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Conversion {
    /// From f32 to int8, into a reused buffer. An answer is [`Int8Work::sampled_codes`].
    QuantizeInto,
    /// From int8 to f32, into a reused buffer. An answer is [`Int8Work::sampled`].
    DequantizeInto,
    /// From f32 to int8, into new memory. Libraries choose their own scales, so an answer is all decoded values.
    Quantize,
}

pub struct Int8Work {
    work: Work,
    pub conversion: Conversion,
    pub rows: Dense,
    /// The rows as the oracle quantises them.
    pub codes: Int8Rows,
}

impl Int8Work {
    pub fn new(work: Work, conversion: Conversion, rows: Dense) -> Result<Self, BenchError> {
        let codes = Kernels::scalar()?.int8_quantize(rows.view()?, MODE).value;
        Ok(Self { work, conversion, rows, codes })
    }

    /// Quantizes the caller's rows, which `input` describes.
    pub fn of_rows(id: &str, input: &str, rows: Dense) -> Result<Self, BenchError> {
        let work = Work::new(id, format!("{input}, to int8"), (rows.rows() as f64, "rows"));
        Self::new(work, Conversion::Quantize, rows)
    }

    /// Every [`STEP`]th row.
    pub fn sampled<T: Copy + Into<f64>>(&self, values: &[T]) -> Vec<f64> {
        values.chunks_exact(self.rows.dim()).step_by(STEP).flatten().map(|&value| value.into()).collect()
    }

    /// Every [`STEP`]th row, then every scale.
    pub fn sampled_codes(&self, codes: &[i8], scales: &[f32]) -> Vec<f64> {
        let mut answer = self.sampled(codes);
        answer.extend(scales.iter().copied().map(f64::from));
        answer
    }

    /// Whether decoded values are within one quantization step of the input, at the scale of the largest value.
    fn is_within_a_step(&self, decoded: &[f64]) -> bool {
        let largest = self.rows.values().iter().map(|value| value.abs()).fold(0.0, f32::max);
        largest_difference(decoded, self.rows.values()) <= f64::from(largest) / f64::from(i8::MAX)
    }
}

pub fn scales(codes: &Int8Rows) -> Vec<f32> {
    codes.scales().iter().map(|scale| scale.scale).collect()
}

/// Infinite if the lengths differ.
fn largest_difference<T: Copy + Into<f64>>(answer: &[f64], expected: &[T]) -> f64 {
    if answer.len() != expected.len() {
        return f64::INFINITY;
    }
    answer.iter().zip(expected).map(|(got, &expected)| (got - expected.into()).abs()).fold(0.0, worse)
}

impl Workload for Int8Work {
    fn work(&self) -> Work {
        self.work.clone()
    }

    fn family(&self) -> Option<&'static str> {
        (self.conversion == Conversion::Quantize).then_some("everyday/quantize")
    }

    fn allows_approximate_peers(&self) -> bool {
        self.conversion == Conversion::Quantize
    }

    fn write(&self, folder: &Path) -> io::Result<()> {
        let dim = Some(self.rows.dim());
        if self.conversion == Conversion::DequantizeInto {
            exchange::write(folder, "codes", self.codes.codes(), dim)?;
            exchange::write(folder, "scales", &scales(&self.codes), None)
        } else {
            exchange::write(folder, "rows", self.rows.values(), dim)
        }
    }

    fn ours<'a>(&'a self, kernels: &'a Kernels) -> Result<Option<Box<dyn Contender + 'a>>, BenchError> {
        let isa = kernels.level().name();
        let rows = self.rows.view()?;
        Ok(Some(match self.conversion {
            Conversion::QuantizeInto => {
                let codes = Rc::new(RefCell::new(Int8Rows::zeroed(MODE, rows.rows(), rows.dim())?));
                let written = Rc::clone(&codes);
                let run = move || kernels.int8_quantize_into(rows, &mut codes.borrow_mut());
                Box::new(Resident::new(isa, run, move |_: &_| {
                    let codes = written.borrow();
                    self.sampled_codes(codes.codes(), &scales(&codes))
                }))
            }
            Conversion::DequantizeInto => {
                let values = Rc::new(RefCell::new(AlignedBuf::<f32>::zeroed(self.codes.codes().len())));
                let written = Rc::clone(&values);
                let run = move || kernels.int8_dequantize_into(&self.codes, &mut values.borrow_mut());
                Box::new(Resident::new(isa, run, move |_: &_| self.sampled(&written.borrow())))
            }
            Conversion::Quantize => {
                let run = move || kernels.int8_quantize(rows, MODE).value;
                Box::new(Resident::new(isa, run, move |codes| {
                    kernels.int8_dequantize(codes).value.iter().copied().map(f64::from).collect()
                }))
            }
        }))
    }

    #[cfg(feature = "peers")]
    fn linked(&self, threads: usize) -> Vec<super::Linked<'_>> {
        super::linked::int8(self, threads)
    }

    fn check(&self, answer: &[f64]) -> Verdict {
        let Ok(oracle) = Kernels::scalar() else { return Verdict::WRONG };
        let decoded = || oracle.int8_dequantize(&self.codes).value;
        let error = match self.conversion {
            Conversion::QuantizeInto => {
                largest_difference(answer, &self.sampled_codes(self.codes.codes(), &scales(&self.codes)))
            }
            Conversion::DequantizeInto => largest_difference(answer, &self.sampled(&decoded())),
            Conversion::Quantize if self.is_within_a_step(answer) => largest_difference(answer, &decoded()),
            Conversion::Quantize => f64::INFINITY,
        };
        Verdict::of(error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::suites::peers::cases::named;

    #[test]
    fn our_answers_pass_and_wrong_ones_do_not() {
        let kernels = Kernels::detect().unwrap();
        for id in ["int8-convert/quantize", "int8-convert/dequantize"] {
            let work = named::quick(id);
            let mut answer = work.ours(&kernels).unwrap().unwrap().answer().unwrap();
            assert!(work.check(&answer).exact);
            answer[3] += 1.0;
            assert!(work.check(&answer).max_error >= 0.99);
            assert!(!work.check(&answer[1..]).exact);
        }
    }

    #[test]
    fn other_rounding_is_inexact_and_more_than_a_step_is_wrong() {
        let work = Int8Work::of_rows("", "", Dense::copy([&[127.0, 3.25][..]].into_iter(), 2)).unwrap();
        assert!(work.check(&[127.0, 3.0]).exact);
        assert_eq!(work.check(&[127.0, 3.5]).max_error, 0.5);
        assert_eq!((work.check(&[127.0, 2.0]), work.check(&[127.0])), (Verdict::WRONG, Verdict::WRONG));
    }
}
