//! Tests of vectors against regions, with the codebook searches on the accelerator.

use std::sync::{Mutex, PoisonError};

use super::Kernels;
use crate::accelerator::{Accelerator, Request};
use crate::conflict::check_regions::{Outside, Point, RecentEntries, Region, check_with_candidates};
use crate::run::Run;
use crate::types::KernelError;

impl Kernels {
    /// [`check_regions`](crate::check_regions), for which an accelerator proposes the codebook entries to try first.
    /// The result does not depend on its proposals. Regions without a codebook are always tested on the CPU.
    ///
    /// ```
    /// use tensor_kernels::{ConsensusCodebook, DeltaVector, Kernels, Metric, Point, RecentEntries, Region, SparseVec};
    /// let book = ConsensusCodebook::new(2, 0, vec![1, 0, 0, 1], 1)?;
    /// let x = DeltaVector::from_sparse(&SparseVec::from_dense(&[3.0, 4.0])?)?;
    /// let near = Region::NearEntry { book: &book, metric: Metric::Cosine, radius: "0.2".parse()? };
    /// let run = Kernels::detect()?.check_regions(&[(Point::at(&x), near)], &mut RecentEntries::default())?;
    /// assert_eq!(run.value, [None]); // its cosine with the second entry is 0.8
    /// # Ok::<(), tensor_kernels::KernelError>(())
    /// ```
    ///
    /// # Errors
    /// As [`check_regions`](crate::check_regions).
    pub fn check_regions(
        &self,
        checks: &[(Point<'_>, Region<'_>)],
        recent: &mut RecentEntries,
    ) -> Result<Run<Vec<Option<Outside>>>, KernelError> {
        let request = Request::CheckRegions { checks, hits: recent.hits(), misses: recent.misses() };
        // Both sides borrow it, but only one of them gets to use it.
        let recent = Mutex::new(recent);
        let decide = |candidates: &[Vec<u32>]| {
            let mut recent = recent.lock().unwrap_or_else(PoisonError::into_inner);
            check_with_candidates(checks, candidates, &mut recent)
        };

        let on_cpu = || self.run_here(|| decide(&[]));
        if checks.is_empty() {
            return on_cpu().transpose();
        }
        let on_device = |accelerator: &dyn Accelerator| {
            let candidates = accelerator.candidate_entries(checks)?;
            Ok(decide(&candidates))
        };
        self.run_accelerated(&request, on_device, on_cpu).transpose()
    }
}
