//! How well the integer form of a codebook explains vectors. For reports only: it uses floats.

use tensor_kernels::{ConsensusCodebook, DeltaBatch, DeltaVector, Kernels, Metric};

use super::{CodebookError, GlobalCodebook};
use crate::primitives::kernels::kernel_span;

/// The inner products of a non-zero vector x and an entry c.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Products {
    pub(crate) xx: f64,
    pub(crate) xc: f64,
    pub(crate) cc: f64,
}

impl Products {
    /// The factor s with which s·c reconstructs x.
    fn scale(self, metric: Metric) -> f64 {
        match metric {
            Metric::Cosine if self.xc > 0.0 => self.xc / self.cc,
            Metric::Cosine => 0.0,
            Metric::Dot | Metric::L2 => 1.0,
        }
    }

    /// ‖x − s·c‖ / ‖x‖.
    pub(crate) fn error(self, metric: Metric) -> f64 {
        let s = self.scale(metric);
        ((self.xx - 2.0 * s * self.xc + s * s * self.cc).max(0.0) / self.xx).sqrt()
    }
}

/// A vector's nearest entry and its error.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Fit {
    pub(crate) entry: usize,
    pub(crate) error: f64,
    products: Products,
}

/// A codebook with entries, prepared for lookups.
#[derive(Debug)]
pub(crate) struct Quantizer {
    kernels: Kernels,
    book: ConsensusCodebook,
    metric: Metric,
    /// The value of code 1.
    unit: f64,
}

impl Fit {
    /// The cosine of the vector and its entry.
    pub(super) fn cosine(self) -> f64 {
        let Products { xx, xc, cc } = self.products;
        if cc > 0.0 { xc / (xx * cc).sqrt() } else { 0.0 }
    }
}

impl Quantizer {
    pub(crate) fn new(codebook: &GlobalCodebook, kernels: &Kernels) -> Result<Self, CodebookError> {
        if codebook.is_empty() {
            return Err(CodebookError::Empty);
        }
        let book = codebook.to_consensus()?;
        let unit = libm::ldexp(1.0, book.exponent().into());
        Ok(Self { kernels: kernels.clone(), book, metric: codebook.metric(), unit })
    }

    /// The fit of each non-zero vector, in one kernel call.
    pub(crate) fn fit(&self, vectors: &[&DeltaVector]) -> Result<Vec<Fit>, CodebookError> {
        let batch = DeltaBatch::pack(self.book.dim(), vectors.iter().copied())?;
        let _span = kernel_span("quantize", batch.rows());
        let nearest = self.kernels.quantize_deltas(&self.book, &batch, self.metric)?.value;
        let fits = vectors.iter().zip(nearest).map(|(vector, nearest)| {
            let entry = nearest.ok_or(CodebookError::Empty)?.row as usize;
            let codes = self.codes(entry);
            let cc = f64::from(self.book.squared_norms()[entry]) * self.unit * self.unit;
            let mut products = Products { xx: 0.0, xc: 0.0, cc };
            for (&index, x) in vector.indices().iter().zip(vector.values().map(f64::from)) {
                products.xx += x * x;
                products.xc += x * f64::from(codes[index as usize]) * self.unit;
            }
            Ok(Fit { entry, error: products.error(self.metric), products })
        });
        fits.collect()
    }

    /// (x − s·c) / ‖x‖, whose norm is the error.
    pub(super) fn residual(&self, vector: &DeltaVector, fit: Fit) -> Vec<f32> {
        let (scale, norm) = (fit.products.scale(self.metric) * self.unit, fit.products.xx.sqrt());
        let pairs = vector.to_sparse().to_dense().into_iter().zip(self.codes(fit.entry));
        pairs.map(|(x, &code)| ((f64::from(x) - scale * f64::from(code)) / norm) as f32).collect()
    }

    fn codes(&self, entry: usize) -> &[i8] {
        self.book.entry(entry).unwrap_or_default()
    }
}
