//! The bands keep every wanted row, also where all roundings go the same way, and rule out most others.

use std::sync::Arc;

use super::codes::{LOSS_UNIT, band_word, base_word, storable_step};
use super::{BAND, Banded, CodedCentroids, Codes, Encoder, Members, Profile, Projection, bands};
use crate::coding::tests::samples::{real_square, view};
use crate::dense::search::DenseSearch;
use crate::kmeans::draws::Draws;
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::Level;
use crate::types::{Bytes, Cancellation, Codebook, DenseView, Metric, SearchSpec};

/// Codes the rows as one list, whose centroid has this value in every column.
fn with_bands<T>(
    level: Level,
    rows: DenseView<'_>,
    centroid: f32,
    projection: Option<Projection>,
    test: impl FnOnce(Banded<'_>) -> T,
) -> T {
    let count = rows.rows() as u32;
    let dim = rows.dim();
    let book =
        Codebook::new(Metric::L2, 2, dim, [vec![centroid; dim], vec![-centroid; dim]].concat()).unwrap();
    let centroids = &CodedCentroids::new(&book);
    let members = &Members::new(vec![count, 0], (0..count).collect());
    let projection = Arc::new(
        projection.unwrap_or_else(|| Projection::fit(level, centroids, rows.into(), Cancellation::NONE)),
    );
    let mut blocks = AlignedBuf::zeroed(Codes::blocks_for(members) * Codes::block_bytes(dim));
    Encoder { level, rows: rows.into(), centroids, members, projection: &projection, known: None }.encode(
        0,
        &mut blocks,
        Cancellation::NONE,
    );
    let codes = &Codes { projection, profile: Profile::TYPICAL, blocks: Bytes::Memory(blocks) };
    test(Banded { centroids, members, codes, guard: None })
}

/// Along the axes, vectors with one value in all columns make each inequality of the bound an equation. A row is alone
/// in its panel, so that no other keeps that open.
#[test]
fn a_row_is_found_at_exactly_its_distance() {
    // One band; tails; columns outside the bands; rows along their centroid; directions that are too short.
    let cases =
        [(64, 0.0, 1.0), (192, 0.0, 1.0), (136, 0.0, 1.0), (128, 1.0, 1.0), (127, 1.0, 1.0), (64, 0.0, 0.97)];
    for (level, (dim, centroid, length)) in Level::all().flat_map(|level| cases.map(|case| (level, case))) {
        let depth = bands(dim) * BAND;
        let width = dim.max(bands(dim) * BAND);
        let axes =
            Vec::from_iter((0..depth * width).map(|at| if at / width == at % width { length } else { 0.0 }));
        let queries = Vec::from_iter((-12..12).flat_map(|step| vec![step as f32 * 0.173 + 0.05; dim]));
        for row in (0..24).map(|step| vec![1.0 + step as f32 / 127.9; dim]) {
            let limits = Vec::from_iter(
                queries.chunks(dim).map(|query| Some(real_square(1.0, query, &row).sqrt() * (1.0 + 1e-12))),
            );
            let spec = SearchSpec { limits: &limits, ..SearchSpec::new(Metric::L2, None, None) };
            let found =
                with_bands(level, view(&row, dim), centroid, Some(Projection::round(dim, &axes)), |banded| {
                    DenseSearch::new(level, view(&row, dim).into(), spec, 1, Cancellation::NONE).by_bands(
                        view(&queries, dim).into(),
                        banded,
                        None,
                    )
                });
            assert_eq!(found.concat().len(), 24, "{dim} columns of {}, {centroid}, {length}", row[0]);
        }
    }
}

/// A query far shorter than [`MIN_LENGTH`](super::fixed::MIN_LENGTH) is rounded to zeros, which loses its products.
#[test]
fn a_query_that_is_too_short_for_fixed_point_finds_its_row() {
    let axes = Vec::from_iter((0..BAND * BAND).map(|at| (at / BAND == at % BAND).into()));
    for (level, exponent) in Level::all().flat_map(|level| (40..60).map(move |exponent| (level, exponent))) {
        let query = [2.7e-17; BAND];
        let row = [0.5_f32.powi(exponent); BAND];
        let limits = [Some(real_square(1.0, &query, &row).sqrt() * (1.0 + 1e-12))];
        let spec = SearchSpec { limits: &limits, ..SearchSpec::new(Metric::L2, None, None) };
        let query = view(&query, BAND);
        let row = view(&row, BAND);
        let found = with_bands(level, row, 0.0, Some(Projection::round(BAND, &axes)), |banded| {
            DenseSearch::new(level, row.into(), spec, 1, Cancellation::NONE).by_bands(
                query.into(),
                banded,
                None,
            )
        });
        assert_eq!(found[0].len(), 1, "2^-{exponent}");
    }
}

#[test]
fn stored_terms_are_rounded_up() {
    for x in (0..400).map(|at| at as f32 / 99.9) {
        let word = band_word(storable_step(x), x, x).cast_unsigned();
        assert!((word >> 11 & 0x3F) as f32 * LOSS_UNIT >= x && f32::from_bits(word) >= x, "{x}");
        assert!(f32::from_bits(base_word(-x, 255).cast_unsigned()) >= -x, "{x}");
    }
}

#[test]
fn a_falling_spectrum_needs_few_columns_and_a_flat_one_all() {
    for (level, (decay, depths)) in
        Level::all().flat_map(|level| [(level, (0.95_f32, 0.25..0.8)), (level, (1.0, 0.95..1.01))])
    {
        let mut draws = Draws::new(3);
        let values =
            Vec::from_iter((0..8_000 * 256).map(|at| (draws.unit() - 0.5) as f32 * decay.powi(at % 256)));
        let rows = view(&values, 256);
        let profile = with_bands(level, rows, 0.0, None, |banded| {
            Profile::measure(level, rows.into(), banded, Cancellation::NONE)
        });
        assert!(
            depths.contains(&profile.depth) && depths.contains(&Profile::guess(rows.into()).depth),
            "{profile:?}"
        );
        assert!(profile.survivors < 1_600.0, "{profile:?}");
    }
}
