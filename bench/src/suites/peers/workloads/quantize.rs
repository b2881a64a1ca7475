//! Quantisation to one byte per component. Libraries choose their scales differently, so an answer is the decoded
//! values.

use std::io;
use std::path::Path;

use tensor_kernels::{Int8Mode, Kernels};

use super::{Verdict, Workload, worse};
use crate::error::BenchError;
use crate::harness::inputs::Dense;
use crate::record::work::Work;
use crate::suites::peers::contender::{Contender, Resident};
use crate::suites::peers::exchange;

pub struct QuantizeWork {
    work: Work,
    rows: Dense,
    /// The rows after the scalar backend has coded and decoded them.
    expected: Vec<f32>,
}

impl QuantizeWork {
    /// `input` describes the rows.
    pub fn new(id: &str, input: &str, rows: Dense) -> Result<Self, BenchError> {
        let oracle = Kernels::scalar()?;
        let expected = oracle
            .int8_dequantize(&oracle.int8_quantize(rows.view()?, Int8Mode::Symmetric).value)
            .value
            .to_vec();
        Ok(Self {
            work: Work::new(id, format!("{input}, to int8"), (rows.rows() as f64, "rows")),
            rows,
            expected,
        })
    }
}

impl Workload for QuantizeWork {
    fn work(&self) -> Work {
        self.work.clone()
    }

    fn family(&self) -> Option<&'static str> {
        Some("everyday/quantize")
    }

    fn allows_approximate_peers(&self) -> bool {
        true
    }

    fn write(&self, folder: &Path) -> io::Result<()> {
        exchange::write(folder, "rows", self.rows.values(), Some(self.rows.dim()))
    }

    fn ours<'a>(&'a self, kernels: &'a Kernels) -> Result<Option<Box<dyn Contender + 'a>>, BenchError> {
        let rows = self.rows.view()?;
        let quantize = move || kernels.int8_quantize(rows, Int8Mode::Symmetric).value;
        Ok(Some(Box::new(Resident::new(kernels.level().name(), quantize, move |codes| {
            kernels.int8_dequantize(codes).value.iter().copied().map(f64::from).collect()
        }))))
    }

    /// Any answer must be within one step of the input, at the scale of the largest value. The error is that from the
    /// oracle.
    fn check(&self, answer: &[f64]) -> Verdict {
        let values = self.rows.values();
        let distance =
            |from: &[f32]| answer.iter().zip(from).map(|(a, &b)| (a - f64::from(b)).abs()).fold(0.0, worse);
        let step = f64::from(values.iter().map(|value| value.abs()).fold(0.0, f32::max)) / 127.0;
        if answer.len() != values.len() || distance(values) > step {
            return Verdict::WRONG;
        }
        Verdict::of(distance(&self.expected))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_rounding_is_inexact_and_more_than_a_step_is_wrong() {
        let work = QuantizeWork::new("", "", Dense::copy([&[127.0, 3.25][..]].into_iter(), 2)).unwrap();
        assert!(work.check(&[127.0, 3.0]).exact);
        assert_eq!(work.check(&[127.0, 3.5]).max_error, 0.5);
        assert_eq!((work.check(&[127.0, 2.0]), work.check(&[127.0])), (Verdict::WRONG, Verdict::WRONG));
    }
}
