//! Codebook checks on the device: it proposes every entry that passes and few others, and the verdicts are the CPU's.

use tensor_kernels::{
    Accelerator, ConsensusCodebook, DeltaVector, Fallback, Metric, Point, RecentEntries, Region, SparseVec,
    check_regions,
};

use crate::rows::scattered;
use crate::{by_gpu, kernels, shared};

const ENTRIES: usize = 70;

fn vector(dense: &[f32]) -> DeltaVector {
    DeltaVector::from_sparse(&SparseVec::from_dense(dense).unwrap()).unwrap()
}

/// A codebook whose entries have a norm of about 4, and for each entry a vector near it, the later ones less so.
pub fn book_and_vectors() -> (ConsensusCodebook, Vec<DeltaVector>) {
    const DIM: usize = 49;
    let mut draw = scattered(4);
    let mut code = || draw().to_le_bytes()[1].cast_signed().max(-127);
    let codes: Vec<i8> = (0..ENTRIES * DIM).map(|_| code()).collect();
    let near = |(id, entry): (usize, &[i8])| {
        let moved = |&own: &i8| (f32::from(own) + f32::from(code()) * id as f32 / 100.0) / 128.0;
        vector(&entry.iter().map(moved).collect::<Vec<_>>())
    };
    let vectors = codes.chunks(DIM).enumerate().map(near).collect();
    (ConsensusCodebook::new(DIM as u32, -7, codes, 1).unwrap(), vectors)
}

pub fn regions(book: &ConsensusCodebook) -> [Region<'_>; 4] {
    let decimal = |text: &str| text.parse().unwrap();
    [
        Region::NearEntry { book, metric: Metric::Cosine, radius: decimal("0.05") },
        Region::NearEntry { book, metric: Metric::L2, radius: decimal("1.5") },
        Region::Reconstructed { book, metric: Metric::Cosine, max_error: decimal("0.3") },
        Region::Reconstructed { book, metric: Metric::L2, max_error: decimal("0.3") },
    ]
}

#[test]
fn the_entry_that_passes_is_proposed_and_no_far_one() {
    let Some(gpu) = shared() else { return };
    let (book, vectors) = book_and_vectors();
    let tiny = vector(&[1e-9; 49]);
    for region in regions(&book) {
        let point = |(id, vector)| match id % 2 {
            0 => Point::at(vector),
            _ => Point::step(&tiny, vector).unwrap(),
        };
        let checks: Vec<_> = vectors.iter().enumerate().map(|one| (point(one), region)).collect();
        let expected = check_regions(&checks, &mut RecentEntries::default()).unwrap();
        let inside = expected.iter().filter(|outside| outside.is_none()).count();
        assert!((20..50).contains(&inside), "{inside} inside");

        for (id, candidates) in (0..).zip(gpu.candidate_entries(&checks).unwrap()) {
            let may_be_empty = expected[id as usize].is_some();
            assert!(candidates == [id] || (may_be_empty && candidates.is_empty()), "{id}: {candidates:?}");
        }
        let run = kernels(gpu.clone()).check_regions(&checks, &mut RecentEntries::default());
        assert_eq!(by_gpu(run.unwrap()), expected);
    }
}

#[test]
fn points_on_the_bound_of_several_codebooks_among_other_checks() {
    let Some(gpu) = shared() else { return };
    let (x, zero) = (vector(&[3.0, 4.0]), DeltaVector::zero(2));
    let book = &ConsensusCodebook::new(2, 0, vec![0, 0, -1, 0, 3, 0], 1).unwrap();
    let other = &ConsensusCodebook::new(2, 0, vec![0, 4], 1).unwrap();
    let decimal = |text: &str| text.parse().unwrap();
    let by_distance = Region::NearEntry { book, metric: Metric::L2, radius: decimal("4") };
    let checks = [
        (Point::at(&x), Region::NearEntry { book, metric: Metric::Cosine, radius: decimal("0.4") }),
        (Point::at(&x), Region::Ball { radius: 4.0 }),
        (Point::at(&x), Region::Reconstructed { book: other, metric: Metric::L2, max_error: decimal("0.6") }),
        (Point::at(&zero), by_distance),
        (Point::at(&x), by_distance),
    ];
    assert_eq!(gpu.candidate_entries(&checks).unwrap(), [vec![2], vec![], vec![0], vec![], vec![2]]);
    let (kernels, recent) = (kernels(gpu), &mut RecentEntries::default());
    let found = by_gpu(kernels.check_regions(&checks, recent).unwrap());
    assert_eq!(found.iter().map(Option::is_none).collect::<Vec<_>>(), [true, false, true, true, true]);

    assert_eq!(
        kernels.check_regions(&checks[1..2], recent).unwrap().info.fallback,
        Some(Fallback::NoVersion)
    );
    let wide = vector(&[1.0; 3]);
    let invalid = [checks[0], (Point::at(&wide), by_distance)];
    assert_eq!(
        kernels.check_regions(&invalid, recent).unwrap_err(),
        check_regions(&invalid, recent).unwrap_err()
    );
}
