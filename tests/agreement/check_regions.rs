//! `check_regions`: the same verdicts on every backend, and whatever an accelerator proposes.

use std::sync::Arc;

use tensor_kernels::devices::{Opened, Request};
use tensor_kernels::{
    Accelerator, BackendKind, ConsensusCodebook, DeltaVector, Fallback, Kernels, Metric, Point,
    RecentEntries, Region, SparseVec, check_regions,
};
use tensor_tests::every_backend;

/// Proposes the same lists whatever it is asked.
#[derive(Debug)]
struct Proposing(Vec<Vec<u32>>);

impl Accelerator for Proposing {
    fn name(&self) -> String {
        "a mock".to_owned()
    }

    fn accepts(&self, _: &Request<'_>) -> Result<(), Fallback> {
        Ok(())
    }

    fn open(&self) -> Result<Opened, Fallback> {
        Err(Fallback::Absent)
    }

    fn candidate_entries(&self, _: &[(Point<'_>, Region<'_>)]) -> Result<Vec<Vec<u32>>, Fallback> {
        Ok(self.0.clone())
    }
}

#[test]
fn no_backend_and_no_proposal_changes_a_verdict() {
    let book = &ConsensusCodebook::new(2, 0, vec![5, 0, 0, 5, -5, 0], 1).unwrap();
    let vector = |dense: [f32; 2]| DeltaVector::from_sparse(&SparseVec::from_dense(&dense).unwrap()).unwrap();
    let vectors = [[3.0, 4.0], [4.0, 4.0], [-4.0, 3.0], [0.0, -1.0]].map(vector);
    let near = Region::NearEntry { book, metric: Metric::Cosine, radius: "0.2".parse().unwrap() };
    let checks = vectors.each_ref().map(|vector| (Point::at(vector), near));
    let expected = check_regions(&checks, &mut RecentEntries::default()).unwrap();
    assert_eq!(expected.iter().map(Option::is_none).collect::<Vec<_>>(), [true, false, true, false]);

    let check = |kernels: &Kernels| kernels.check_regions(&checks, &mut RecentEntries::default()).unwrap();
    for kernels in every_backend().unwrap() {
        assert_eq!(check(kernels).value, expected, "{kernels:?}");
    }
    for lists in [vec![], vec![vec![0]; 4], vec![vec![3, u32::MAX]; 9], vec![vec![2, 2, 1]]] {
        let run = check(&Kernels::scalar().unwrap().with_accelerator(Arc::new(Proposing(lists))));
        assert_eq!((run.info.backend, &run.value), (BackendKind::Gpu, &expected));
    }
}
