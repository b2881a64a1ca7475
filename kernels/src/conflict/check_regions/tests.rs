//! Regions against their definitions, computed component by component in exact arithmetic.

use proptest::prelude::*;

use super::*;
use crate::exact::Dyadic;
use crate::types::SparseVec;

const DIM: usize = 9;

fn vector(dense: &[f32]) -> DeltaVector {
    DeltaVector::from_sparse(&SparseVec::from_dense(dense).unwrap()).unwrap()
}

fn decimal(text: &str) -> Decimal {
    text.parse().unwrap()
}

fn outside(point: Point<'_>, region: Region<'_>) -> Option<Outside> {
    check_regions(&[(point, region)], &mut RecentEntries::default()).unwrap()[0]
}

#[test]
fn a_point_on_the_bound_is_inside_and_one_code_further_is_outside() {
    let on = vector(&[24_000.0, 32_000.0]);
    let off = vector(&[24_000.0, 32_001.0]);
    let right = vector(&[1.0, 0.0]);
    let ones = vector(&[1.0, 1.0]);
    let book = &ConsensusCodebook::new(2, 6, vec![-5, 0, 125, 0], 0).unwrap(); // (8,000, 0)
    let below = &ConsensusCodebook::new(2, 8, vec![0, 125], 0).unwrap(); // (0, 32,000)
    for region in [
        Region::Ball { radius: 40_000.0 },
        Region::Cone { axis: &right, min_cosine: decimal("0.6") },
        Region::Box { lower: &[], upper: &[32_000.0] },
        Region::Box { lower: &[24_000.0], upper: &[24_000.0, 32_000.0] },
        Region::HalfSpace { normal: &ones, offset: 56_000.0 },
        Region::NearEntry { book, metric: Metric::Cosine, radius: decimal("0.4") },
        Region::NearEntry { book: below, metric: Metric::L2, radius: decimal("24000") },
        Region::Reconstructed { book, metric: Metric::Cosine, max_error: decimal("0.8") },
    ] {
        assert_eq!(outside(Point::at(&on), region), None, "{region:?}");
        let Outside { value, bound, .. } = outside(Point::at(&off), region).unwrap();
        assert!(value != bound && (value - bound).abs() <= 1e-4 * bound, "{region:?}: {value}");
    }
    let region = Region::Reconstructed { book: below, metric: Metric::L2, max_error: decimal("0.6") };
    assert_eq!(outside(Point::at(&on), region), None);
    assert!(outside(Point::at(&vector(&[24_001.0, 32_000.0])), region).is_some());
}

#[test]
fn a_step_between_the_largest_and_the_smallest_scale_is_not_rounded() {
    let large = vector(&[1e9]);
    let radius = f64::from(vector(&[1e9]).to_sparse().values()[0]);
    let tiny = vector(&[1e-30]);
    let negative = vector(&[-1e-30]);
    let one = vector(&[1.0]);
    for region in [
        Region::Ball { radius },
        Region::Box { lower: &[], upper: &[radius] },
        Region::HalfSpace { normal: &one, offset: radius },
    ] {
        assert_eq!(outside(Point::step(&tiny, &large).unwrap(), region), None, "{region:?}");
        assert!(outside(Point::step(&negative, &large).unwrap(), region).is_some(), "{region:?}");
    }
}

#[test]
fn recent_entries_are_counted_and_may_be_stale() {
    let book = &ConsensusCodebook::new(2, 0, vec![1, 0, 0, 1], 0).unwrap();
    let small = &ConsensusCodebook::new(2, 0, vec![1, 0], 0).unwrap();
    let near = |book| Region::NearEntry { book, metric: Metric::Cosine, radius: decimal("0.01") };
    let up = vector(&[0.1, 2.0]);
    let mut recent = RecentEntries::default();
    let found =
        check_regions(&[book, book, book, small].map(|book| (Point::at(&up), near(book))), &mut recent);
    assert_eq!(found.unwrap().iter().map(Option::is_none).collect::<Vec<_>>(), [true, true, true, false]);
    assert_eq!((recent.hits(), recent.misses()), (2, 2));
}

#[test]
fn the_fast_path_decides_new_vectors_when_more_entries_are_in_use_than_a_list_holds() {
    const ENTRIES: usize = 100;
    let codes = (0..ENTRIES * ENTRIES).map(|at| i8::from(at / ENTRIES == at % ENTRIES)).collect();
    let book = &ConsensusCodebook::new(ENTRIES as u32, 0, codes, 0).unwrap();
    let region = Region::NearEntry { book, metric: Metric::Cosine, radius: decimal("0.05") };
    let mut recent = RecentEntries::default();
    for noise in [0.01, -0.02, 0.03] {
        for entry in 0..ENTRIES {
            let mut dense = [noise; ENTRIES];
            dense[entry] = 1.0;
            assert_eq!(check_regions(&[(Point::at(&vector(&dense)), region)], &mut recent).unwrap(), [None]);
        }
    }
    assert_eq!((recent.hits(), recent.misses()), (200, 100));
}

#[test]
fn long_vectors_of_the_largest_codes_do_not_overflow() {
    let book = &ConsensusCodebook::new(2_000, 0, vec![127; 2_000], 0).unwrap();
    let region = Region::Reconstructed { book, metric: Metric::Cosine, max_error: decimal("0") };
    assert_eq!(outside(Point::at(&vector(&[32_639.0; 2_000])), region), None);
}

#[test]
fn invalid_checks_are_errors() {
    let x = vector(&[1.0, 2.0]);
    let long = vector(&[1.0, 2.0, 3.0]);
    let book = &ConsensusCodebook::new(2, 0, vec![1, 0], 0).unwrap();
    let radius = decimal("1");
    assert!(Point::step(&x, &long).is_err());
    for region in [
        Region::Ball { radius: f64::NAN },
        Region::Cone { axis: &long, min_cosine: radius },
        Region::Box { lower: &[0.0; 3], upper: &[] },
        Region::Box { lower: &[], upper: &[f64::INFINITY] },
        Region::HalfSpace { normal: &long, offset: 0.0 },
        Region::NearEntry { book, metric: Metric::Dot, radius },
        Region::NearEntry { book: &ConsensusCodebook::empty(2), metric: Metric::L2, radius },
    ] {
        assert!(
            check_regions(&[(Point::at(&x), region)], &mut RecentEntries::default()).is_err(),
            "{region:?}"
        );
    }
}

/// Small integers make ties common. Scales far apart make f64 lose terms.
fn any_vector() -> impl Strategy<Value = DeltaVector> {
    let component = |zeros| prop_oneof![zeros => Just(0), 4 => -2_i16..=2, 1 => -32_000_i16..32_000];
    let components = prop_oneof![Just(0), Just(40)]
        .prop_flat_map(move |zeros| prop::collection::vec(component(zeros), DIM));
    (components, prop_oneof![3 => Just(0), 1 => -60..14]).prop_map(|(components, exponent)| {
        vector(&components.iter().map(|&code| libm::ldexpf(f32::from(code), exponent)).collect::<Vec<_>>())
    })
}

fn exactly(vector: &DeltaVector) -> Vec<Dyadic> {
    let mut dense = vec![Dyadic::integer(0); DIM];
    vector
        .indices()
        .iter()
        .zip(vector.values())
        .for_each(|(&at, value)| dense[at as usize] = Dyadic::from_f32(value));
    dense
}

fn minus(a: &[Dyadic], b: &[Dyadic]) -> Vec<Dyadic> {
    a.iter().zip(b).map(|(a, b)| a.clone() - b.clone()).collect()
}

fn dot(a: &[Dyadic], b: &[Dyadic]) -> Dyadic {
    a.iter().zip(b).map(|(a, b)| a.clone() * b.clone()).sum()
}

/// Whether cos · |cos| · 10⁸ ≥ `least`.
fn cosine_at_least(a: &[Dyadic], b: &[Dyadic], least: i32) -> bool {
    let product = dot(a, b);
    let norms = dot(a, a) * dot(b, b);
    match norms.signum() {
        0 => least <= 0,
        _ => {
            product.squared() * Dyadic::integer(product.signum() * 100_000_000)
                >= norms * Dyadic::integer(least)
        }
    }
}

proptest! {
    #[test]
    fn every_region_agrees_with_its_definition_whatever_was_matched_before(
        vectors in prop::collection::vec((any_vector(), any_vector()), 1..4),
        axis in any_vector(),
        codes in prop::collection::vec(-2_i8..=2, 4 * DIM),
        bounds in prop::collection::vec((-3_i8..=3).prop_map(f64::from), DIM),
        t in prop_oneof![0..=10_000, (0..=4).prop_map(|quarters| quarters * 2_500)],
    ) {
        let book = &ConsensusCodebook::new(DIM as u32, -1, codes.clone(), 0).unwrap();
        let half = |code: &i8| Dyadic::from_f32(f32::from(*code) / 2.0);
        let entries: Vec<Vec<_>> = codes.chunks(DIM).map(|entry| entry.iter().map(half).collect()).collect();
        let (number, scale, of) = (Dyadic::from_f64, Dyadic::integer(100_000_000), Decimal::from_ten_thousandths);
        let (bound, signed) = (bounds[0], 2 * t - 10_000);
        let mut recent = RecentEntries::with_capacity(2);
        let points = vectors.iter().flat_map(|(to, from)| {
            [(Point::at(to), exactly(to)), (Point::step(from, to).unwrap(), minus(&exactly(to), &exactly(from)))]
        });
        for (point, x) in points {
            let any = |is_close: &dyn Fn(&[Dyadic]) -> bool| entries.iter().any(|entry| is_close(entry));
            let distance = |entry: &[Dyadic]| dot(&minus(&x, entry), &minus(&x, entry)) * scale.clone();
            for (region, inside) in [
                (Region::Ball { radius: bound }, bound >= 0.0 && dot(&x, &x) <= number(bound * bound)),
                (Region::Cone { axis: &axis, min_cosine: of(signed) }, cosine_at_least(&x, &exactly(&axis), signed * signed.abs())),
                (Region::Box { lower: &[bound], upper: &[] }, x.iter().all(|x| *x >= number(bound))),
                (Region::Box { lower: &[], upper: &[bound] }, x.iter().all(|x| *x <= number(bound))),
                (Region::Box { lower: &[], upper: &bounds }, x.iter().zip(&bounds).all(|(x, &bound)| *x <= number(bound))),
                (Region::HalfSpace { normal: &axis, offset: bound }, dot(&x, &exactly(&axis)) <= number(bound)),
                (
                    Region::NearEntry { book, metric: Metric::Cosine, radius: of(2 * t) },
                    any(&|entry| cosine_at_least(&x, entry, -signed * signed.abs())),
                ),
                (
                    Region::NearEntry { book, metric: Metric::L2, radius: of(4 * t) },
                    any(&|entry| distance(entry) <= Dyadic::integer(4 * t).squared()),
                ),
                (
                    Region::Reconstructed { book, metric: Metric::Cosine, max_error: of(t) },
                    t == 10_000 || any(&|entry| cosine_at_least(&x, entry, 100_000_000 - t * t)),
                ),
                (
                    Region::Reconstructed { book, metric: Metric::L2, max_error: of(t) },
                    any(&|entry| distance(entry) <= Dyadic::integer(t * t) * dot(&x, &x)),
                ),
            ] {
                let found = check_regions(&[(point, region)], &mut recent).unwrap()[0];
                prop_assert_eq!(found.is_none(), inside, "{:?}", region);
                prop_assert_eq!(found, outside(point, region));
                prop_assert!(found.is_none_or(|found| found.value.is_finite()));
            }
        }
    }
}
