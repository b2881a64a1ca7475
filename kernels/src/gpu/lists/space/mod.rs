//! Rounds rows to float16, and bounds what that and the device's arithmetic can do to a key.
//!
//! # Keys
//! The nearer of two partners has the greater [key](key_of). Let x be a row, or its unit vector for a cosine, m the centre,
//! and a = (x − m) / unit. Every metric's key is then (a·b + o(a) + o(b)) · unit², plus a constant:
//!
//! | metric | key | o(a) | constant |
//! |---|---|---|---|
//! | distance | −d² / 2 | −‖a‖² / 2 | 0 |
//! | cosine | cos − 1, which is −d² / 2 of the unit vectors | the same; for a zero row 1 / (2 unit²) less | 0 |
//! | dot product | the product | a·m / unit | m·m |
//!
//! Centring keeps a common mean from using up the precision.
//!
//! # The bound
//! The device has â, with e = ‖a − â‖ and n = ‖a‖ + e. Its value for a·b + o(a) + o(b) is off by at most ρ(a) + ρ(b), where
//! ρ is the sum of these terms. Each follows from pq ≤ (p²/λ + λq²) / 2, which holds for any λ > 0.
//!
//! | cause | error of a pair | term of ρ |
//! |---|---|---|
//! | rounding to float16 | e·n′ + n·e′ | (e²/λ + λn²) / 2 |
//! | the sum of `dim` exact products, in any order. Vulkan lets each addition truncate, and a matrix unit may align its terms to the greatest first, which loses as much again | dim · 2⁻²² · n·n′ | dim · 2⁻²³ · n² |
//! | three more operations in f32, on the product, an offset and two widths | 2⁻²³ of each result | 2⁻²⁰ (n² + \|o\| + the terms above) |
//! | the host's f64 sums and unit vectors, and those of the exact score | | 4γ (n² + ‖m‖² / unit²) |
//!
//! So a row's offset is o + ρ, and its width 2ρ. The bound is a sum, so one long row spoils only its own pairs.

#[cfg(test)]
mod tests;

use pulp::{Simd, WithSimd};
use tensor_shaders::lists::{BLOCK, Terms, UNREACHABLE, half_at};

use crate::coding::sample::{Sample, median};
use crate::coding::selection::RowSelection;
use crate::coding::{fetch, wide};
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::Level;
use crate::types::{Metric, SearchRows, Threshold};

/// The most rows, and the most components, from which the centre is taken.
const SAMPLE_ROWS: usize = 63;
const SAMPLE_VALUES: usize = 1 << 18;
/// The usual ‖a‖. Rows that are 3,000 times as long still fit float16, and few components are too small for it.
const TYPICAL_LENGTH: f64 = 16.0;
/// Rows beyond either limit are outliers.
const MAX_LENGTH: f64 = 60_000.0;
const MAX_OFFSET: f64 = 1e25;
/// An outlier is stored as zeros. With these terms every list takes it, and it raises no need.
pub(super) const OUTLIER: Terms = Terms { offset: 1e30, width: 1e37 };
/// Needs stay between the offset of padding and that of an outlier.
const MIN_NEED: f64 = -1e38;
const MAX_NEED: f64 = 1e29;
/// Smaller components become zero, since a device may treat subnormal float16 values so.
const MIN_NORMAL: f32 = 1.0 / 16_384.0;

/// λ: the bound is tightest where this is e/n.
const BALANCE: f64 = 1.0 / 4_096.0;
const SUM_ERROR: f64 = 1.0 / (1 << 23) as f64;
const F32_ERROR: f64 = 1.0 / (1 << 20) as f64;
/// Covers results that are too small for f32.
const UNDERFLOW: f64 = 1e-30;

/// The key of a score.
pub(in crate::gpu) fn key_of(metric: Metric, score: f64) -> f64 {
    match metric {
        Metric::Dot => score,
        Metric::Cosine => score - 1.0,
        Metric::L2 => -score * score / 2.0,
    }
}

/// What all rows of one comparison share.
#[derive(Debug)]
pub(in crate::gpu) struct Space {
    level: Level,
    metric: Metric,
    dim: usize,
    centre: AlignedBuf<f64>,
    centre_square: f64,
    unit: f64,
    /// The usual ‖x‖.
    typical_length: f64,
}

/// What the host keeps of a packed row.
#[derive(Debug, Clone, Copy)]
pub(in crate::gpu) struct PackedRow {
    pub terms: Terms,
    /// The power of two by which the row was multiplied.
    pub factor: f64,
}

impl PackedRow {
    pub fn is_outlier(&self) -> bool {
        self.terms == OUTLIER
    }
}

/// Whether a row may be multiplied by a factor of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::gpu) enum Role {
    /// It is compared with other partners of the same row, so it must keep its length.
    Partner,
    /// It only asks. For a dot product it gets the usual length, near which the bound is tight.
    Query,
}

impl Space {
    /// Centres on the median of each column of a sample, which outliers do not move.
    pub fn new(level: Level, metric: Metric, rows: SearchRows<'_>) -> Self {
        Self::around(level, metric, rows, |column| median(column.collect()))
    }

    /// The space of cosines around the origin, in which negating a row negates its products.
    pub fn by_magnitude(level: Level, rows: SearchRows<'_>) -> Self {
        Self::around(level, Metric::Cosine, rows, |_| 0.0)
    }

    fn around(
        level: Level,
        metric: Metric,
        rows: SearchRows<'_>,
        centre_of: impl Fn(&mut dyn Iterator<Item = f64>) -> f64,
    ) -> Self {
        let dim = rows.dim();
        let stride = wide::padded(dim);
        let count = SAMPLE_ROWS.min(SAMPLE_VALUES.div_ceil(stride));
        let selection = RowSelection::all(rows.rows());
        let as_units = metric == Metric::Cosine;
        let (vectors, _) = level.dispatch(Sample { level, rows, selection, count, as_units });

        let mut centre = wide::vector(dim);
        for (column, centre) in centre[..dim].iter_mut().enumerate() {
            *centre = centre_of(&mut vectors[column..].iter().step_by(stride).copied());
        }

        // Rows that equal the point say nothing about the scale.
        let typical_distance = |point: &[f64]| {
            let square = |x: &[f64]| x.iter().zip(point).map(|(x, m)| (x - m) * (x - m)).sum::<f64>();
            let squares =
                Vec::from_iter(vectors.chunks_exact(stride).map(square).filter(|&square| square > 0.0));
            (!squares.is_empty()).then(|| median(squares).sqrt())
        };
        let typical_length = typical_distance(&wide::vector(dim)).unwrap_or(1.0);
        let unit = typical_distance(&centre).unwrap_or(typical_length) / TYPICAL_LENGTH;
        let centre_square = centre.iter().map(|m| m * m).sum();
        Self { level, metric, dim, centre, centre_square, unit, typical_length }
    }

    pub const fn metric(&self) -> Metric {
        self.metric
    }

    /// Blocks of a packed row.
    pub(super) const fn blocks(&self) -> usize {
        self.dim.div_ceil(BLOCK)
    }

    /// A key that every partner within the threshold has, or exceeds.
    pub fn floor(&self, threshold: Option<Threshold>) -> f64 {
        let Some(threshold) = threshold else { return f64::NEG_INFINITY };
        let threshold = threshold.clamped();
        let key = key_of(self.metric, if self.metric == Metric::L2 { threshold.max(0.0) } else { threshold });
        key - tolerance(key)
    }

    /// The need of a row that wants the partners whose key is at least `floor`.
    pub(super) fn need(&self, row: PackedRow, floor: f64) -> f32 {
        if row.is_outlier() {
            return UNREACHABLE;
        }
        let value =
            (floor * row.factor - self.constant()) / (self.unit * self.unit) - f64::from(row.terms.offset);
        (value.clamp(MIN_NEED, MAX_NEED) as f32).next_down()
    }

    /// The greatest key of a partner for which the device has this value. It undoes [`need`](Self::need).
    pub(super) fn key(&self, row: PackedRow, value: f64) -> f64 {
        ((value + f64::from(row.terms.offset)) * self.unit * self.unit + self.constant()) / row.factor
    }

    fn constant(&self) -> f64 {
        if self.metric == Metric::Dot { self.centre_square } else { 0.0 }
    }
}

/// More than the few roundings between a score and its key.
pub(super) fn tolerance(key: f64) -> f64 {
    key.abs() / (1u64 << 40) as f64
}

/// Packs one row after the other.
pub(in crate::gpu) struct Packer<'a> {
    space: &'a Space,
    rows: SearchRows<'a>,
    role: Role,
    scratch: Vec<f32>,
    vector: AlignedBuf<f64>,
    halves: Vec<u16>,
}

impl<'a> Packer<'a> {
    pub fn new(space: &'a Space, rows: SearchRows<'a>, role: Role) -> Self {
        let vector = wide::vector(space.dim);
        let halves = vec![0; space.blocks() * BLOCK];
        Self {
            space,
            rows: rows.for_metric(space.metric),
            role,
            scratch: vec![0.0; space.dim],
            vector,
            halves,
        }
    }

    /// Writes a row to its place among 16, which hold zeros.
    pub fn pack(&mut self, row: usize, place: usize, out: &mut [u16]) -> PackedRow {
        let packed = self.space.level.dispatch(Round { packer: self, row });
        if !packed.is_outlier() {
            let blocks = self.space.blocks();
            for (block, halves) in self.halves.as_chunks::<BLOCK>().0.iter().enumerate() {
                out[half_at(place, block * BLOCK, blocks)..][..BLOCK].copy_from_slice(halves);
            }
        }
        packed
    }
}

struct Round<'p, 'a> {
    packer: &'p mut Packer<'a>,
    row: usize,
}

impl WithSimd for Round<'_, '_> {
    type Output = PackedRow;

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) -> PackedRow {
        let Packer { space, rows, role, scratch, vector, halves } = self.packer;
        wide::widen(fetch::row(space.level, *rows, self.row, scratch), vector);

        // Centre the row.
        let is_scaled = space.metric == Metric::Dot && *role == Role::Query;
        let own_square =
            if is_scaled || space.metric == Metric::Cosine { wide::dot(simd, vector, vector) } else { 1.0 };
        let inverse_length = if own_square > 0.0 { own_square.sqrt().recip() } else { 1.0 };
        let factor =
            if is_scaled { nearest_power_of_two(space.typical_length * inverse_length) } else { 1.0 };
        let scale = if space.metric == Metric::Cosine { inverse_length } else { factor };
        let inverse_unit = space.unit.recip();
        for (x, centre) in vector.iter_mut().zip(space.centre.iter()) {
            *x = (*x * scale - centre) * inverse_unit;
        }

        let square = wide::dot(simd, vector, vector);
        let offset = match space.metric {
            Metric::Dot => wide::dot(simd, vector, &space.centre) * inverse_unit,
            Metric::Cosine if own_square == 0.0 => -(square + inverse_unit * inverse_unit) / 2.0,
            Metric::Cosine | Metric::L2 => -square / 2.0,
        };

        // Round it, and leave what is lost in the vector.
        for (x, half) in vector.iter_mut().zip(halves.iter_mut()) {
            let rounded;
            (*half, rounded) = to_half(*x as f32);
            *x -= f64::from(rounded);
        }
        let lost = wide::dot(simd, vector, vector).sqrt();

        let magnitude = match space.metric {
            Metric::Dot => space.centre_square,
            Metric::Cosine => 1.0,
            Metric::L2 => 0.0,
        };
        let terms = terms(space.dim, square.sqrt(), lost, offset, magnitude * inverse_unit * inverse_unit);
        PackedRow { terms, factor }
    }
}

/// The terms of a centred row of this length. `magnitude` is the square of what the host's sums had beside the row.
fn terms(dim: usize, length: f64, lost: f64, offset: f64, magnitude: f64) -> Terms {
    let square = (length + lost).powi(2);
    let of_rounding = (lost * lost / BALANCE + BALANCE * square) / 2.0;
    let of_sums = dim as f64 * SUM_ERROR * square;
    let of_host = 4.0 * wide::gamma(dim) * (square + magnitude);
    let of_products = of_rounding + of_sums + of_host;
    let error = of_products + F32_ERROR * (square + offset.abs() + of_products) + UNDERFLOW;

    // False for a NaN too, which an infinite component leaves.
    let fits = length <= MAX_LENGTH && offset.abs() + error <= MAX_OFFSET;
    if !fits {
        return OUTLIER;
    }
    let upper = ((offset + error) as f32).next_up();
    Terms { offset: upper, width: ((f64::from(upper) - offset + error) as f32).next_up() }
}

/// The bits of the nearest normal float16 or zero, and its value. The result is arbitrary beyond the range of float16.
#[inline(always)]
fn to_half(value: f32) -> (u16, f32) {
    const DROPPED_BITS: u32 = 13;
    const EXPONENT_SHIFT: u32 = (127 - 15) << 10;
    const SIGN: u32 = 1 << 31;

    let bits = value.to_bits().wrapping_add(1 << (DROPPED_BITS - 1)) >> DROPPED_BITS << DROPPED_BITS;
    let half = (bits & SIGN) >> 16 | ((bits & !SIGN) >> DROPPED_BITS).wrapping_sub(EXPONENT_SHIFT);
    if value.abs() < MIN_NORMAL { (0, 0.0) } else { (half as u16, f32::from_bits(bits)) }
}

#[inline(always)]
fn nearest_power_of_two(value: f64) -> f64 {
    const EXPONENT: u64 = 0x7ff << 52;
    f64::from_bits((value * std::f64::consts::SQRT_2).to_bits() & EXPONENT)
}
