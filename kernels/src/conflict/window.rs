//! Conflicts of new deltas with dense rows of a window, and with each other.
//!
//! Without keys, two non-zero deltas conflict if |cos| ≥ t or if their Jaccard index reaches its own threshold. The
//! Jaccard index is counted in bits. The cosine is bounded after each band of 64 columns, and a tile of pairs is left
//! as soon as none of them can reach t. At t = 0.95, one band usually rules out a pair of unrelated embeddings.
//!
//! # The bound
//! A row w keeps its own codes, and n = ‖w‖. A new delta q is scaled to c = round(s·q), where s gives its longest band
//! the norm 8,192. Let S = s·‖q‖ ≥ 8,191. Each code is off by at most ½ + 2⁻¹¹, so r = ‖c − s·q‖ ≤ 0.501·√nnz < S / 15.
//!
//! A band of c has a norm below 8,197, and one of w at most 8 · 32,639. By Cauchy–Schwarz, no partial sum of a band's
//! product reaches 2³¹. With P the product of the bands so far, and q′ and w′ the remaining columns,
//!
//! S·n·|cos| ≤ |P| + r·n + s·‖q′‖·‖w′‖, and after the last band S·n·|cos| ≥ |P| − r·n.
//!
//! Both sides are computed in f32, with one rounding for each of the B bands and fewer than 16 others. No term exceeds
//! (S + r)·n, so (B + 16)·2⁻²³·S is added to r. A pair between the two bounds is decided in integers.

use std::array::from_fn;
use std::ops::Range;

use bytemuck::cast;

use crate::exact::{cosine_magnitude_below, jaccard_at_least};
use crate::platform::isa::{Level, compiled_for};
use crate::platform::pool::map_tasks;
use crate::simd::{IntegerSimd, with_integers};
use crate::types::deltas::delta_panels::{BAND, BandedDelta, DeltaPanels, LANES, Panel};
use crate::types::{DeltaVector, Segment, Thresholds};

/// The norm of a new delta's longest band after scaling.
const BAND_NORM: f64 = 8_192.0;
/// Adding it rounds an f32 to an integer, and leaves that integer's two's complement in the low bits.
const ROUNDER: f32 = (3 << 22) as f32;
/// More than the rounding of a scaled code, ½ + 2⁻¹¹.
const CODE_ERROR: f64 = 0.501;
/// More than the roundings in f32 besides those of the bands.
const OTHER_ROUNDINGS: usize = 16;
/// The greatest Jaccard index, in ten-thousandths. A threshold above it turns that rule off.
const MAX_JACCARD: i32 = 10_000;
/// New deltas in a tile. Their sums fill half the registers of AVX2.
const TILE_DELTAS: usize = 4;
/// The most vectors of a panel that a tile multiplies at once.
const TILE_VECTORS: usize = 2;
/// New deltas in a task. Their first bands stay in the nearest cache while the window passes.
const TASK_DELTAS: usize = 128;

/// For each delta, the first row from its own start on that it conflicts with.
pub(crate) fn first_conflicts(
    level: Option<Level>,
    threads: usize,
    segments: &[&Segment<DeltaPanels>],
    deltas: &[(&DeltaVector, u64)],
    thresholds: &Thresholds,
) -> Vec<Option<u64>> {
    let last_row = segments.last().and_then(|segment| segment.numbers.last());
    let end = last_row.map_or(0, |last| last + 1);
    let mut order: Vec<usize> = (0..deltas.len()).filter(|&at| deltas[at].1 < end).collect();
    // Deltas that start at about the same row share a tile.
    order.sort_unstable_by_key(|&at| deltas[at].1);

    let parts = segments.chunks(segments.len().div_ceil(threads).max(1));
    let tasks = parts.flat_map(|part| order.chunks(TASK_DELTAS).map(move |batch| (part, batch)));
    let found = map_tasks(threads, tasks, |(part, batch)| {
        let mut probes = DeltaProbe::all(level, batch.iter().map(|&at| (at, deltas[at].0)), thresholds);
        let mut found = Vec::new();
        for segment in part {
            for probe in &mut probes {
                probe.rows = segment.position_of(deltas[probe.id].1)..segment.numbers.len();
            }
            WindowScan { panels: &segment.rows, thresholds, is_first_enough: true }.run(level, &mut probes);

            // A probe with a hit is finished: later segments have only later rows.
            for probe in &probes {
                if let Some(&hit) = probe.hits.last() {
                    found.push((probe.id, segment.numbers[hit]));
                }
            }
            probes.retain(|probe| probe.hits.is_empty());
        }
        found
    });

    let mut first = vec![None; deltas.len()];
    // The tasks are in the order of the window.
    for (at, row) in found.concat() {
        first[at].get_or_insert(row);
    }
    first
}

/// The pairs (earlier, later) that conflict, ascending.
pub(crate) fn conflicts_within(
    level: Option<Level>,
    threads: usize,
    deltas: &[&DeltaVector],
    thresholds: &Thresholds,
) -> Vec<(u32, u32)> {
    let mut panels = DeltaPanels::new(deltas.first().map_or(0, |delta| delta.dim()));
    for delta in deltas {
        panels.push(delta);
    }

    let found = map_tasks(threads, (0..deltas.len()).step_by(TASK_DELTAS), |start| {
        let batch = deltas.iter().copied().enumerate().skip(start).take(TASK_DELTAS);
        let mut probes = DeltaProbe::all(level, batch, thresholds);
        for probe in &mut probes {
            probe.rows = probe.id + 1..deltas.len();
        }
        WindowScan { panels: &panels, thresholds, is_first_enough: false }.run(level, &mut probes);

        let mut pairs = Vec::new();
        for DeltaProbe { id, mut hits, .. } in probes {
            // Both rules may have found a row.
            hits.sort_unstable();
            hits.dedup();
            pairs.extend(hits.into_iter().map(|row| (id as u32, row as u32)));
        }
        pairs
    });
    found.concat()
}

/// A new delta that is not zero, prepared for scans.
struct DeltaProbe {
    /// Its position in the caller's list.
    id: usize,
    delta: BandedDelta,
    bands: Vec<ScaledBand>,
    /// S·t − r: below this product with a unit row, there is no conflict.
    possible_from: f32,
    /// S·t + r: from this product on, there is one.
    certain_from: f32,
    /// The rows that it is still to be compared with.
    rows: Range<usize>,
    /// Rows that it conflicts with. If the first one is enough, each is below those before it.
    hits: Vec<usize>,
}

struct ScaledBand {
    /// c, two codes to a word.
    pairs: [i32; BAND / 2],
    /// s·‖q′‖.
    tail: f32,
}

impl DeltaProbe {
    fn all<'d>(
        level: Option<Level>,
        deltas: impl Iterator<Item = (usize, &'d DeltaVector)>,
        thresholds: &Thresholds,
    ) -> Vec<Self> {
        let prepare = |(id, delta)| {
            compiled_for(
                level.map(Level::narrowed),
                #[inline(always)]
                || Self::new(id, delta, thresholds.conflict.to_f64()),
            )
        };
        deltas.filter(|(_, delta)| !delta.is_zero()).map(prepare).collect()
    }

    #[inline(always)]
    fn new(id: usize, delta: &DeltaVector, threshold: f64) -> Self {
        let delta = BandedDelta::new(delta);
        let longest = delta.squares.iter().copied().max().unwrap_or(1);
        let scale = (BAND_NORM / (longest as f64).sqrt()) as f32;

        let mut bands = Vec::with_capacity(delta.codes.len());
        for (codes, tail) in delta.codes.iter().zip(delta.tails()) {
            let mut scaled = [0; BAND];
            for (scaled, &code) in scaled.iter_mut().zip(codes) {
                *scaled = (f32::from(code) * scale + ROUNDER).to_bits() as i16;
            }
            bands.push(ScaledBand { pairs: cast(scaled), tail: (f64::from(scale) * tail) as f32 });
        }

        let norm = f64::from(scale) * (delta.summary.squared_norm as f64).sqrt();
        let roundings = (bands.len() + OTHER_ROUNDINGS) as f64 * f64::from(f32::EPSILON) * norm;
        let error = CODE_ERROR * f64::from(delta.summary.nnz).sqrt() + roundings;
        let possible_from = (norm * threshold - error) as f32;
        let certain_from = (norm * threshold + error) as f32;
        Self { id, delta, bands, possible_from, certain_from, rows: 0..0, hits: Vec::new() }
    }

    /// Its rows in a panel.
    #[inline(always)]
    fn rows_in(&self, panel: usize) -> Range<usize> {
        self.rows.start.max(panel * LANES)..self.rows.end.min((panel + 1) * LANES)
    }
}

/// A comparison of probes with the rows of some panels.
#[derive(Clone, Copy)]
struct WindowScan<'a> {
    panels: &'a DeltaPanels,
    thresholds: &'a Thresholds,
    is_first_enough: bool,
}

impl WindowScan<'_> {
    fn run(self, level: Option<Level>, probes: &mut [DeltaProbe]) {
        with_integers!(level, |simd| self.with(simd, probes));
    }

    #[inline(always)]
    fn with(self, simd: impl IntegerSimd, probes: &mut [DeltaProbe]) {
        if self.thresholds.structural.ten_thousandths() <= MAX_JACCARD {
            for probe in probes.iter_mut() {
                self.by_positions(probe);
            }
        }

        let open = || probes.iter().map(|probe| &probe.rows).filter(|rows| !rows.is_empty());
        let start = open().map(|rows| rows.start).min().unwrap_or(0);
        let end = open().map(|rows| rows.end).max().unwrap_or(0);
        let (tiles, rest) = probes.as_chunks_mut::<TILE_DELTAS>();
        for panel in start / LANES..end.div_ceil(LANES) {
            for probes in tiles.iter_mut() {
                self.by_cosine(simd, panel, probes);
            }
            for probe in rest.iter_mut() {
                self.by_cosine(simd, panel, std::array::from_mut(probe));
            }
        }
    }

    /// The Jaccard rule, exactly.
    #[inline(always)]
    fn by_positions(self, probe: &mut DeltaProbe) {
        for row in probe.rows.clone() {
            let mut shared = 0;
            for (own, other) in probe.delta.positions.iter().zip(self.panels.positions(row)) {
                shared += u64::from((own & other).count_ones());
            }
            let union = u64::from(probe.delta.summary.nnz + self.panels.summaries[row].nnz) - shared;
            if jaccard_at_least(shared, union, self.thresholds.structural) && self.record_hit(probe, row) {
                return;
            }
        }
    }

    /// The cosine rules, for `R` probes and one panel.
    #[inline(always)]
    fn by_cosine<const R: usize>(self, simd: impl IntegerSimd, number: usize, probes: &mut [DeltaProbe; R]) {
        if probes.iter().all(|probe| probe.rows_in(number).is_empty()) {
            return;
        }

        let norms = &self.panels.norms[number];
        let mut products = [[0.0_f32; LANES]; R];
        for (band, panels) in self.panels.bands.iter().enumerate() {
            let panel = &panels[number];
            let scaled: [_; R] = from_fn(|r| &probes[r].bands[band]);
            let sums = band_products(simd, panel, scaled);

            // The sign bit survives only if no pair of the tile can reach the threshold.
            let mut signs = [u32::MAX; LANES];
            for r in 0..R {
                for lane in 0..LANES {
                    products[r][lane] += sums[r][lane] as f32;
                    let most = products[r][lane].abs() + scaled[r].tail * panel.tails[lane];
                    signs[lane] &= (most - probes[r].possible_from * norms[lane]).to_bits();
                }
            }
            if signs.iter().fold(u32::MAX, |all, sign| all & sign) >> 31 == 1 {
                return;
            }
        }

        for (probe, products) in probes.iter_mut().zip(products) {
            self.decide(probe, number, products);
        }
    }

    /// Records the conflicts of a probe in a panel, from its products with all columns.
    #[inline(never)]
    fn decide(self, probe: &mut DeltaProbe, panel: usize, products: [f32; LANES]) {
        for row in probe.rows_in(panel) {
            let product = products[row % LANES].abs();
            let norm = self.panels.norms[panel][row % LANES];
            let is_certain = product >= probe.certain_from * norm;
            let is_possible = product >= probe.possible_from * norm;
            let conflicts = is_certain || (is_possible && self.conflicts_exactly(probe, row));
            if conflicts && self.record_hit(probe, row) {
                return;
            }
        }
    }

    fn conflicts_exactly(self, DeltaProbe { delta, .. }: &DeltaProbe, row: usize) -> bool {
        let codes = self.panels.codes(row).zip(delta.codes.as_flattened());
        let dot = codes.map(|(a, &b)| i64::from(a) * i64::from(b)).sum();
        let own = delta.summary.squared_norm;
        let other = self.panels.summaries[row].squared_norm;
        other > 0 && !cosine_magnitude_below(dot, own, other, self.thresholds.conflict)
    }

    /// Records a conflict, and returns whether later rows no longer matter.
    #[inline(always)]
    fn record_hit(self, probe: &mut DeltaProbe, row: usize) -> bool {
        probe.hits.push(row);
        if self.is_first_enough {
            probe.rows.end = row;
        }
        self.is_first_enough
    }
}

/// The dot product of each band with each lane of the panel.
#[inline(always)]
#[expect(clippy::needless_range_loop, reason = "indices of registers")]
fn band_products<S: IntegerSimd, const R: usize>(
    simd: S,
    panel: &Panel,
    bands: [&ScaledBand; R],
) -> [[i32; LANES]; R] {
    let vectors = S::LINE_VECTORS.min(TILE_VECTORS);
    let mut products = [[0; LANES]; R];
    for part in 0..S::LINE_VECTORS / vectors {
        let mut sums = [[simd.zero(); TILE_VECTORS]; R];
        for step in 0..BAND / 2 {
            for r in 0..R {
                for v in 0..vectors {
                    let lanes = simd.load(&panel.pairs[step], part * vectors + v);
                    sums[r][v] = simd.dot2(sums[r][v], lanes, simd.splat(bands[r].pairs[step]));
                }
            }
        }

        for r in 0..R {
            for v in 0..vectors {
                simd.store(&mut products[r], part * vectors + v, sums[r][v]);
            }
        }
    }
    products
}
