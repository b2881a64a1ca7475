//! Packs a corpus for the int8 scan: the tail of each row as signed bytes under one scale, and the error of that.
//!
//! A tail t (see [`frame`](super::frame)) is `scale · (codes + rest)`. The length of the rest is measured and rounded
//! up; it tells the scan how far an integer product can be from the true one.

use std::sync::OnceLock;

use pulp::{Simd, WithSimd};
use rayon::prelude::*;

use super::frame::{Frame, Head};
use super::picks::Picks;
use super::terms::{Basis, PanelTerms};
use super::{bounds, fetch, wide};
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::Level;
use crate::simd::rounding::{AHEAD, Rounded, greatest_magnitude, round};
use crate::simd::tile::{BytePanels, SIDE};
use crate::types::{ByteView, Metric, SearchRows, Watch};

/// What is known of a coded tail t.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Coded {
    /// The value of one code step; NaN if the tail is outside the range of the error bounds (see [`bounds`]).
    pub(super) scale: f32,
    /// At least ‖t / scale − codes‖.
    pub(super) rest: f32,
    /// ‖t‖ / scale, within a relative λ (see [`terms`](super::terms)).
    pub(super) length: f32,
}

impl Coded {
    const UNKNOWN: Self = Self { scale: f32::NAN, rest: 0.0, length: 0.0 };
}

/// A corpus as panels of bytes.
#[derive(Debug)]
pub(crate) struct CodedPanels {
    pub(super) frame: Frame,
    pub(super) panels: BytePanels,
    /// By panel.
    pub(super) coded: Vec<[Coded; SIDE]>,
    /// By metric and panel; computed by the first search with that metric.
    terms: [OnceLock<Vec<PanelTerms>>; 3],
}

impl CodedPanels {
    /// Packs the picked rows; they become rows 0, 1, … Naming the metric of the first search saves it a pass over the rows.
    /// Progress counts rows, which is little beside a search.
    pub(crate) fn pack(
        level: Level,
        rows: SearchRows<'_>,
        picks: Picks<'_>,
        metric: Option<Metric>,
        watch: &Watch,
    ) -> Self {
        let frame = Frame::find(level, rows, picks);
        let basis = metric.map(|metric| Basis::new(&frame, rows.dim(), metric));
        let (panels, known) = BytePanels::pack_panels(picks.len(), rows.dim(), |panel, codes, depth| {
            if watch.is_cancelled() {
                return ([Coded::UNKNOWN; SIDE], None);
            }
            watch.advance(panel.len() as u64);
            let picks = picks.part(panel);
            let (heads, coded) =
                level.dispatch(EncodePanel { level, frame: &frame, rows, picks, codes, depth });
            (
                coded,
                basis.as_ref().map(|basis| Box::new(PanelTerms::new(basis, &heads[..picks.len()], &coded))),
            )
        });
        let (coded, terms): (_, Vec<_>) = known.into_iter().unzip();
        let packed = Self { frame, panels, coded, terms: Default::default() };
        if let (Some(metric), Some(terms)) = (metric, terms.into_iter().map(|terms| Some(*terms?)).collect())
        {
            packed.slot(metric).get_or_init(|| terms);
        }
        packed
    }

    /// The picked ones of these `rows`, as [`pack`](Self::pack) gives them but without coding them again. Only searches by
    /// this metric are fast.
    pub(super) fn gather(
        &self,
        level: Level,
        rows: SearchRows<'_>,
        picks: Picks<'_>,
        metric: Metric,
    ) -> Self {
        let picked: Vec<usize> = picks.iter().collect();
        let all = self.terms(level, rows, Picks::all(rows.rows()), metric);
        let panel = |rows: &[usize]| {
            let mut coded = [Coded::default(); SIDE];
            coded.iter_mut().zip(rows).for_each(|(coded, row)| *coded = self.coded[row / SIDE][row % SIDE]);
            (coded, PanelTerms::gather(metric, all, rows, &coded))
        };
        let (coded, terms) = picked.par_chunks(SIDE).map(panel).unzip();
        let (frame, panels) = (self.frame.clone(), self.panels.gather(&picked));
        let gathered = Self { frame, panels, coded, terms: Default::default() };
        gathered.slot(metric).get_or_init(|| terms);
        gathered
    }

    /// Bytes of memory that it takes.
    pub(crate) fn bytes(&self) -> usize {
        let metrics = self.terms.iter().filter(|terms| terms.get().is_some()).count();
        let terms = metrics * PanelTerms::bytes(self.frame.len());
        self.panels.panels() * (self.panels.panel_bytes() + size_of::<[Coded; SIDE]>() + terms)
    }

    /// What each panel adds to every pair. The packed rows are the `picks` of `rows`.
    pub(super) fn terms(
        &self,
        level: Level,
        rows: SearchRows<'_>,
        picks: Picks<'_>,
        metric: Metric,
    ) -> &[PanelTerms] {
        let slot = self.slot(metric);
        if let Some(known) = slot.get() {
            return known;
        }
        let basis = Basis::new(&self.frame, rows.dim(), metric);
        let terms = |(panel, coded): (usize, &[Coded; SIDE])| {
            let picks = picks.part(panel * SIDE..(panel + 1) * SIDE);
            let heads = level.dispatch(Heads { level, frame: &self.frame, rows, picks });
            PanelTerms::new(&basis, &heads[..picks.len()], coded)
        };
        // Not under the lock: a thread that waits for its part of the work may take up another search of this corpus.
        let computed = self.coded.par_iter().enumerate().map(terms).collect();
        slot.get_or_init(|| computed)
    }

    const fn slot(&self, metric: Metric) -> &OnceLock<Vec<PanelTerms>> {
        match metric {
            Metric::Dot => &self.terms[0],
            Metric::Cosine => &self.terms[1],
            Metric::L2 => &self.terms[2],
        }
    }
}

/// The heads of the rows of one panel. They are computed again for each metric, because storing them in f64 would take
/// more memory than all other terms together.
struct Heads<'a> {
    level: Level,
    frame: &'a Frame,
    rows: SearchRows<'a>,
    picks: Picks<'a>,
}

impl WithSimd for Heads<'_> {
    type Output = [Head; SIDE];

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) -> Self::Output {
        let Self { level, frame, rows, picks } = self;
        let mut heads = [Head::default(); SIDE];
        if frame.len() > 0 {
            let (mut room, mut vector) = (rows.room(), wide::vector(rows.dim()));
            for (row, head) in picks.iter().zip(&mut heads) {
                wide::widen(fetch::row(level, rows, row, &mut room), &mut vector);
                *head = frame.head(simd, &vector);
            }
        }
        heads
    }
}

/// Codes the rows of one panel, `depth` bytes apart.
struct EncodePanel<'a> {
    level: Level,
    frame: &'a Frame,
    rows: SearchRows<'a>,
    picks: Picks<'a>,
    codes: &'a mut [i8],
    depth: usize,
}

impl WithSimd for EncodePanel<'_> {
    type Output = ([Head; SIDE], [Coded; SIDE]);

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) -> Self::Output {
        let Self { level, frame, rows, picks, codes, depth } = self;
        let (mut room, mut encoder) = (rows.room(), Encoder::new(frame, rows.dim(), Steps::UpTo(127.0)));
        let (mut heads, mut coded) = ([Head::default(); SIDE], [Coded::default(); SIDE]);
        for (at, codes) in codes.chunks_exact_mut(depth).enumerate() {
            if matches!(picks, Picks::Listed(_)) && at + 1 < picks.len() {
                fetch::prefetch_row(rows, picks.row(at + 1));
            }
            let row = picks.row(at);
            let codes = &mut codes[..rows.dim()];
            (heads[at], coded[at]) = match rows {
                SearchRows::Bytes(bytes) => (Head::default(), copy_codes(bytes, row, codes)),
                _ => encoder.encode(simd, fetch::row(level, rows, row, &mut room), codes),
            };
        }
        (heads, coded)
    }
}

/// A row of bytes is its own codes. Under a scale its values are products rounded to f32, each within 2⁻²⁴ of itself.
#[inline(always)]
fn copy_codes(rows: ByteView<'_>, row: usize, codes: &mut [i8]) -> Coded {
    codes.copy_from_slice(rows.row(row));
    // Fewer than 2¹⁷ squares of at most 2¹⁴ do not wrap.
    let square = codes.iter().fold(0i32, |sum, &code| sum.wrapping_add(i32::from(code) * i32::from(code)));
    let length = f64::from(square).sqrt() as f32;
    match rows.scale(row) {
        None => Coded { scale: 1.0, rest: 0.0, length },
        Some(scale) if scale == 0.0 || square == 0 => Coded::default(),
        Some(scale) if bounds::is_ordinary((scale * length).powi(2)) => {
            Coded { scale, rest: length * f32::EPSILON, length }
        }
        Some(_) => Coded::UNKNOWN,
    }
}

/// How the scale of a tail is chosen.
#[derive(Clone, Copy)]
pub(super) enum Steps {
    /// The greatest magnitude gets this code.
    UpTo(f32),
    /// The scale is 1: the tail is known to consist of signed bytes.
    Integers,
}

/// Splits vectors and codes their tails.
pub(super) struct Encoder<'a> {
    frame: &'a Frame,
    steps: Steps,
    vector: AlignedBuf<f64>,
    tail: Vec<f32>,
}

impl<'a> Encoder<'a> {
    pub(super) fn new(frame: &'a Frame, dim: usize, steps: Steps) -> Self {
        let room = if frame.len() == 0 { 0 } else { dim };
        Self { frame, steps, vector: wide::vector(room), tail: vec![0.0; room] }
    }

    /// Writes the codes of a vector's tail, and returns its head with what is known of the codes.
    ///
    /// # Error bound
    /// Each rest x − scale · code is one fused operation, so it is off by at most u of itself. The sum of their squares
    /// is off by a relative γ as in [`bounds`], and by at most dim · 2⁻¹⁴⁹ where squares underflow. The factor
    /// 1 + 2(dim + 32)u and the term 2⁻⁷⁴ · √dim cover both, and the division by the scale, for dim below 2¹⁷.
    #[inline(always)]
    pub(super) fn encode<S: Simd>(&mut self, simd: S, values: &[f32], codes: &mut [i8]) -> (Head, Coded) {
        let (head, tail, precise_square) = if self.frame.len() == 0 {
            (Head::default(), values, None)
        } else {
            wide::widen(values, &mut self.vector);
            let (head, square) = self.frame.split(simd, &mut self.vector);
            for (out, &value) in self.tail.iter_mut().zip(&self.vector[..]) {
                *out = value as f32;
            }
            (head, &self.tail[..], Some(square))
        };
        let (scale, inverse) = match self.steps {
            Steps::UpTo(most) => {
                let greatest = greatest_magnitude(simd, tail, AHEAD);
                (greatest / most, most / greatest)
            }
            Steps::Integers => (1.0, 1.0),
        };
        let Rounded { square, rest, .. } = round(simd, tail, (scale, inverse), codes);
        if precise_square == Some(0.0) || !bounds::is_ordinary(square) {
            codes.fill(0);
            let is_zero = precise_square.map_or_else(|| values.iter().all(|&x| x == 0.0), |sum| sum == 0.0);
            return (head, if is_zero { Coded::default() } else { Coded::UNKNOWN });
        }
        let dim = values.len() as f32;
        let rest = rest.sqrt() * (1.0 + (dim + 32.0) * f32::EPSILON) + dim.sqrt() / (1u128 << 74) as f32;
        let length = precise_square.unwrap_or(square.into()).sqrt() / f64::from(scale);
        (head, Coded { scale, rest: (rest / scale).next_up(), length: length as f32 })
    }
}
