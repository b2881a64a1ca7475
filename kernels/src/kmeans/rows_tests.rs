//! Tests that rows which are converted as they are read give the bytes of their f32 copy at the scalar level.

use super::{DensePoints, KMeansFitOptions, KMeansJob, PointRows};
use crate::coding::tests::samples::{KINDS, Kind, sample, view};
use crate::platform::cpu_level::CpuLevel;
use crate::platform::isa::Level;
use crate::types::{ByteView, Cancellation, HalfKind, HalfView, Metric, SearchRows};

/// All that training and its centroids give, as text, which tells the signs of zeros apart.
fn outcome(level: CpuLevel, rows: SearchRows<'_>, options: &KMeansFitOptions<'_>) -> String {
    let job = |centroids| {
        KMeansJob::new(level, Cancellation::NONE, rows.into(), options.metric, centroids).unwrap()
    };
    let trained = job(None).fit(options, KMeansJob::train).unwrap();

    let job = job(Some(trained.codebook.view()));
    let predicted = job.predict().unwrap();
    assert_eq!(job.labels().unwrap(), predicted.assignments);

    let mut distances = vec![0.0; rows.rows() * trained.codebook.len()];
    job.transform(&mut distances).unwrap();
    format!("{trained:?} {predicted:?} {distances:?}")
}

fn check(rows: SearchRows<'_>, case: &str) {
    let pool = rayon::ThreadPoolBuilder::new().num_threads(3).build().unwrap();
    let copy = rows.gather(0..rows.rows());
    let weights = Vec::from_iter((0..rows.rows()).map(|row| (row % 11) as f32));
    for metric in [Metric::L2, Metric::Cosine] {
        for weights in [None, Some(&weights[..])] {
            let options = KMeansFitOptions { metric, weights, max_iterations: 5, ..KMeansFitOptions::new(3) };
            let expected = outcome(CpuLevel::Scalar, rows.view_of(&copy).into(), &options);
            for level in CpuLevel::available() {
                let is_same = pool.install(|| outcome(level, rows, &options)) == expected;
                assert!(is_same, "{case}, {level}, {metric}, {} columns", rows.dim());
            }
        }
    }
}

#[test]
fn selected_and_normalised_rows_are_clustered_like_their_copy() {
    for (kind, dim) in KINDS.into_iter().zip([67, 33].into_iter().cycle()) {
        check(view(&sample(kind, 130, dim), dim).into(), &format!("{kind:?}"));
    }
}

#[test]
fn narrow_rows_are_clustered_like_their_copy() {
    for (rows, dim) in [(40, 5), (1_200, 33), (200, 67)] {
        let mut values = sample(Kind::Uniform, rows, dim);
        values[7 * dim..][..dim].fill(-0.0);

        let halves = Vec::from_iter(values.iter().map(|&x| half::f16::from_f32(x).to_bits()));
        check(HalfView::from_bits(HalfKind::F16, &halves, rows, dim).unwrap().into(), "f16");
        let codes = Vec::from_iter(values.iter().map(|&x| (x * 129.0) as i8));
        check(ByteView::new(&codes, rows, dim).unwrap().into(), "int8");
        check(ByteView::unsigned(bytemuck::cast_slice(&codes), rows, dim).unwrap().into(), "uint8");
    }
}

#[test]
fn inverse_norms_give_the_bits_of_the_division() {
    const DIM: usize = 37;

    for kind in KINDS {
        let values = sample(kind, 150, DIM);
        let rows = view(&values, DIM);
        let divided = DensePoints::new(rows, Metric::Cosine).unwrap();
        for level in Level::all() {
            let points = DensePoints::new(PointRows::new(Some(level), rows.into()), Metric::Cosine).unwrap();
            assert!(points.view().direct().is_none());
            assert_eq!(points.exponent(), divided.exponent());
            for row in 0..rows.rows() {
                let whole = points.view().row(row);
                for (column, expected) in divided.row(row).iter().enumerate() {
                    assert_eq!(whole[column].to_bits(), expected.to_bits(), "{kind:?}");
                    assert_eq!(points.view().value(row, column).to_bits(), expected.to_bits(), "{kind:?}");
                }
            }
        }
    }
}

#[test]
fn hints_change_no_prediction() {
    const DIM: usize = 70;
    const K: usize = 600;

    let values = sample(Kind::Tenths, K + 1_000, DIM);
    let (centroids, rows) = values.split_at(K * DIM);
    let rows = view(rows, DIM).into();
    let centroids = Some(view(centroids, DIM));
    let job = KMeansJob::new(CpuLevel::best(), Cancellation::NONE, rows, Metric::Cosine, centroids).unwrap();

    let expected = job.predict().unwrap();
    let mut hints = expected.assignments.clone();
    hints[500..].reverse();
    assert_eq!(job.predict_from(super::predict::Hints { labels: &hints, earlier: None }).unwrap(), expected);
}
