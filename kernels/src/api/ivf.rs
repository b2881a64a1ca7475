//! Trains the IVF lists of an index, and assigns its rows, on the accelerator where that is chosen.

use std::cell::RefCell;

use super::Kernels;
use super::dispatch::Offer;
use super::kmeans::{Stopped, train_on};
use crate::accelerator::{Accelerator, Request};
use crate::kmeans::{KMeans, KMeansFitOptions};
use crate::planner::Context;
use crate::planner::ivf::{Offload, fit_on_cpu};
use crate::run::Fallback;
use crate::types::{Cancellation, Codebook, DenseView, KernelError};

// The callers are on the pool already.
impl Offload for Kernels {
    fn fit(
        &self,
        context: Context<'_>,
        sample: &mut [f32],
        dim: usize,
        options: &KMeansFitOptions<'_>,
    ) -> Result<KMeans, KernelError> {
        let rows = sample.len() / dim;
        let sample = RefCell::new(sample);
        let on_device = |accelerator: &dyn Accelerator| {
            let sample = sample.borrow();
            let view = DenseView::from_checked(&sample, rows, dim);
            Stopped::split(train_on(accelerator, context.cancellation, view, options))
        };
        let on_cpu = || self.run_here(|| fit_on_cpu(context, &mut sample.borrow_mut(), dim, options));
        let request = Request::KMeans { rows, dim, k: options.k, max_iterations: options.max_iterations };
        self.run_offer(Offer::of(&request), on_device, on_cpu).value
    }

    fn labels(&self, book: &Codebook, rows: DenseView<'_>, on_cpu: &dyn Fn() -> Vec<u32>) -> Vec<u32> {
        let on_device = |accelerator: &dyn Accelerator| {
            let nearest = accelerator.quantize(book, rows, Cancellation::NONE)?.into_iter().flatten();
            let labels: Vec<u32> =
                nearest.map(|entry| entry.row).filter(|&label| (label as usize) < book.len()).collect();
            if labels.len() == rows.rows() { Ok(labels) } else { Err(Fallback::Mismatch) }
        };
        self.run_offer(Offer::of(&Request::Quantize(book, rows)), on_device, || self.run_here(on_cpu)).value
    }
}
