//! Rules out rows of a panel for a group of queries, band after band, with sums of 16 bits.
//!
//! For the codes c of a row and c′ of a query, each with its tail, v = ⌈‖c‖²/2⌉ + ⌈‖c′‖²/2⌉ − c·c′ exceeds ‖c − c′‖²/2 by at
//! most 1. It is computed modulo 2¹⁶ and compared with a limit. Since v is not negative, wrapping only makes a row look
//! nearer. Sums that may wrap need no widening, which saves a third of the instructions without VNNI. Every form rules
//! out the same rows.

#[cfg(target_arch = "aarch64")]
mod arm;
#[cfg(target_arch = "x86_64")]
mod x86;

use bytemuck::{Pod, Zeroable};

use super::codes::PANELS;
use super::projection::{BAND, Coded};
use crate::platform::isa::Level;
use crate::simd::stream::prefetch;
use crate::simd::tile::SIDE;

/// The most queries that pass over a panel together. Their sums stay in the first-level cache.
pub(super) const GROUP: usize = 64;
const QUADS: usize = BAND / 4;

/// One word for each row of a panel.
#[derive(Debug, Clone, Copy, Zeroable, Pod)]
#[repr(C, align(64))]
struct Words([i32; SIDE]);

/// One band of 32 rows.
#[derive(Debug, Clone, Copy, Zeroable, Pod)]
#[repr(C)]
pub(super) struct Band {
    /// Four codes in each word, raised by [`CLIP`](super::projection::CLIP) to unsigned bytes.
    quads: [Words; QUADS],
    /// ⌈‖c‖²/2⌉ in the low half, and the tail in the high one.
    terms: Words,
}

impl Band {
    #[inline(always)]
    pub(super) fn set(&mut self, lane: usize, raised: [i32; QUADS], coded: &Coded) {
        for (words, quad) in self.quads.iter_mut().zip(raised) {
            words.0[lane] = quad;
        }
        self.terms.0[lane] = coded.half_square & 0xFFFF | coded.tail << 16;
    }
}

/// One band of a query.
#[derive(Debug, Clone, Copy, Zeroable)]
pub(super) struct Probe {
    quads: [i32; QUADS],
    /// ⌈‖c′‖²/2⌉, plus what raising the codes of the rows adds to their products.
    term: i32,
    /// What the terms of the rows are multiplied by: 1 in the low half, and minus the tail in the high one.
    factors: i32,
    /// A row with a greater v is ruled out.
    limit: i32,
    /// Of the query and of any row together.
    rounding: f32,
}

impl Probe {
    /// A probe that rules out nothing yet.
    pub(super) fn new(coded: &Coded, rounding_of_rows: f32) -> Self {
        // Arm multiplies signed bytes, so its forms lower the codes again.
        let raised_by = if cfg!(target_arch = "aarch64") { 0 } else { super::projection::CLIP };
        Self {
            quads: bytemuck::cast(coded.codes),
            term: coded.half_square + i32::from(raised_by) * coded.sum,
            factors: 1 | -coded.tail << 16,
            limit: 0xFFFF,
            rounding: (coded.rounding + rounding_of_rows).next_up(),
        }
    }

    /// From now on rules out only rows that are more than `reach` steps away.
    #[inline(always)]
    pub(super) fn set_reach(&mut self, reach: f64) {
        let farthest = reach + f64::from(self.rounding);
        self.limit = (farthest * farthest / 2.0 + 1.0).min(65_535.0) as i32;
    }
}

/// A query, and by bits the rows of a panel that it has not ruled out.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Open {
    pub(super) query: u32,
    pub(super) rows: u32,
}

impl Open {
    #[inline(always)]
    pub(super) fn lanes(self) -> impl Iterator<Item = u32> {
        let rest = |&rows: &u32| Some(rows & rows.wrapping_sub(1));
        std::iter::successors(Some(self.rows), rest).take_while(|&rows| rows != 0).map(u32::trailing_zeros)
    }
}

/// The state of a group of queries on its way through a panel.
pub(super) struct Sieve {
    open: [Open; GROUP],
    len: usize,
    sums: [Words; GROUP],
    left: [Open; GROUP],
    /// Bands of a panel that have been multiplied with a query.
    pub(super) products: usize,
}

/// What a group passes through.
#[derive(Clone, Copy)]
pub(super) struct Pass<'a> {
    pub(super) bands: &'a [[Band; PANELS]],
    pub(super) panel: usize,
    /// By band and query.
    pub(super) probes: &'a [Probe],
    /// A query with no more open rows than this leaves: their fine codes cost less than another band.
    pub(super) few: u32,
    /// Bytes from a band to the one that will probably be needed in its place.
    pub(super) ahead: usize,
}

impl Sieve {
    pub(super) fn new() -> Box<Self> {
        let open = [Open::default(); GROUP];
        Box::new(Self { open, len: 0, sums: Zeroable::zeroed(), left: open, products: 0 })
    }

    /// Adds one of at most [`GROUP`] queries, unless it has no rows.
    #[inline(always)]
    pub(super) fn push(&mut self, open: Open) {
        self.open[self.len % GROUP] = open;
        self.len += usize::from(open.rows != 0);
    }

    /// Starts with the first `len` of these queries.
    #[inline(always)]
    pub(super) const fn fill(&mut self, open: &[Open; GROUP], len: usize) {
        (self.open, self.len) = (*open, len);
    }

    /// Removes all queries, and returns those that have rows left.
    pub(super) fn sift(&mut self, level: Level, pass: Pass<'_>) -> &[Open] {
        #[cfg(target_arch = "aarch64")]
        let left = arm::sift(level, self, pass);
        #[cfg(target_arch = "x86_64")]
        let left = x86::sift(level, self, pass);
        &self.left[..left]
    }
}

/// How an instruction set sums and compares.
trait Form: Copy {
    type Vector: Pod;

    /// Adds the product of each word of `rows` with one quad of a query.
    fn add(self, sums: Self::Vector, rows: Self::Vector, quad: i32) -> Self::Vector;

    /// By bits, the rows whose v is within the limit.
    fn near(self, sums: Self::Vector, terms: Self::Vector, probe: &Probe) -> u32;
}

/// [`Sieve::sift`] with `Q` queries at a time, where a panel is `V` vectors wide. Returns how many are left.
struct Sift<'a, F, const Q: usize, const V: usize> {
    form: F,
    sieve: &'a mut Sieve,
    pass: Pass<'a>,
}

impl<F: Form, const Q: usize, const V: usize> pulp::NullaryFnOnce for Sift<'_, F, Q, V> {
    type Output = usize;

    #[inline(always)]
    fn call(self) -> usize {
        let Self { form, sieve, pass } = self;
        let (queries, mut len, mut left) = (pass.probes.len() / pass.bands.len(), sieve.len, 0);
        for (index, band) in pass.bands.iter().enumerate() {
            let few = if index + 1 == pass.bands.len() { u32::MAX } else { pass.few };
            let (band, probes) = (&band[pass.panel], &pass.probes[index * queries..][..queries]);
            let mut step = Step {
                form,
                sieve,
                band,
                probes,
                is_first: index == 0,
                few,
                ahead: pass.ahead,
                kept: 0,
                left,
            };
            for first in (0..len / Q).map(|at| at * Q) {
                step.run::<Q, V>(first);
            }
            for first in len / Q * Q..len {
                step.run::<1, V>(first);
            }
            let multiplied = len;
            (len, left) = (step.kept, step.left);
            sieve.products += multiplied;
            if len == 0 {
                break;
            }
        }
        sieve.len = 0;
        left
    }
}

/// One band of a [`Sift`].
struct Step<'a, F> {
    form: F,
    sieve: &'a mut Sieve,
    band: &'a Band,
    probes: &'a [Probe],
    is_first: bool,
    few: u32,
    ahead: usize,
    kept: usize,
    left: usize,
}

impl<F: Form> Step<'_, F> {
    /// Adds the products of quad `at`.
    #[inline(always)]
    fn add<const Q: usize, const V: usize>(
        &self,
        sums: &mut [[F::Vector; V]; Q],
        words: &Words,
        (probes, at): ([&Probe; Q], usize),
    ) {
        let rows: [F::Vector; V] = bytemuck::cast(*words);
        if Q == 1 {
            // One query leaves the processor waiting for memory.
            prefetch(&words.0[0], self.ahead);
            prefetch(&words.0[SIDE / 2], self.ahead);
        }
        for q in 0..Q {
            for v in 0..V {
                sums[q][v] = self.form.add(sums[q][v], rows[v], probes[q].quads[at]);
            }
        }
    }

    /// Takes `Q` queries from `first` on through the band, and moves those that stay to the front.
    #[inline(always)]
    fn run<const Q: usize, const V: usize>(&mut self, first: usize) {
        let (form, sieve) = (self.form, &*self.sieve);
        let (mut open, mut probes) = ([Open::default(); Q], [&self.probes[0]; Q]);
        let mut sums = [[F::Vector::zeroed(); V]; Q];
        for q in 0..Q {
            open[q] = sieve.open[(first + q) % GROUP];
            probes[q] = &self.probes[open[q].query as usize];
            if !self.is_first {
                sums[q] = bytemuck::cast(sieve.sums[(first + q) % GROUP]);
            }
        }
        // Four quads a turn, since the compiler does not unroll so large a body by itself.
        for (turn, quads) in self.band.quads.as_chunks::<4>().0.iter().enumerate() {
            self.add(&mut sums, &quads[0], (probes, 4 * turn));
            self.add(&mut sums, &quads[1], (probes, 4 * turn + 1));
            self.add(&mut sums, &quads[2], (probes, 4 * turn + 2));
            self.add(&mut sums, &quads[3], (probes, 4 * turn + 3));
        }
        if Q == 1 {
            prefetch(&self.band.terms.0[0], self.ahead);
            prefetch(&self.band.terms.0[SIDE / 2], self.ahead);
        }
        let (sieve, terms): (_, [F::Vector; V]) = (&mut *self.sieve, bytemuck::cast(self.band.terms));
        for q in 0..Q {
            let mut near = 0;
            for v in 0..V {
                near |= form.near(sums[q][v], terms[v], probes[q]) << (v * SIDE / V);
            }
            // No branch could be predicted here.
            let open = Open { rows: open[q].rows & near, ..open[q] };
            let stays = open.rows.count_ones() > self.few;
            sieve.open[self.kept % GROUP] = open;
            sieve.sums[self.kept % GROUP] = bytemuck::cast(sums[q]);
            sieve.left[self.left % GROUP] = open;
            self.kept += usize::from(stays);
            self.left += usize::from(!stays & (open.rows != 0));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::projection::CLIP;
    use super::*;
    use crate::kmeans::draws::Draws;

    /// Three bands of codes up to `most`, with any tails.
    fn vector(draws: &mut Draws, most: i8) -> Vec<Coded> {
        let (mut square, mut sum) = (0, 0);
        let band = |_| {
            let codes = [(); BAND].map(|()| (draws.below(3) as i8 - 1) * most);
            square += codes.iter().map(|&code| i32::from(code).pow(2)).sum::<i32>();
            sum += codes.iter().map(|&code| i32::from(code)).sum::<i32>();
            let tail = draws.below(most as u64 * 5) as i32;
            Coded { codes, tail, half_square: (square + tail * tail + 1) / 2, sum, rounding: 0.0 }
        };
        (0..3).map(band).collect()
    }

    /// Whether every band leaves the row, by the definition of v.
    fn is_left(row: &[Coded], query: &[Coded], limit: i32) -> bool {
        let mut dot = 0;
        row.iter().zip(query).all(|(row, query)| {
            dot += row.codes.iter().zip(query.codes).map(|(&a, b)| i32::from(a) * i32::from(b)).sum::<i32>();
            (row.half_square + query.half_square - dot - row.tail * query.tail) % 65_536 <= limit
        })
    }

    #[test]
    fn every_form_leaves_the_rows_of_the_definition() {
        let mut draws = Draws::new(3);
        for (most, reach, queries) in [(CLIP, 330.0, GROUP), (CLIP, 250.0, 7), (12, 195.0, 13), (1, 15.5, 1)]
        {
            let rows: Vec<_> = (0..SIDE).map(|_| vector(&mut draws, most)).collect();
            let queries: Vec<_> = (0..queries).map(|_| vector(&mut draws, most)).collect();
            let (mut bands, mut probes) = ([[Band::zeroed(); PANELS]; 3], Vec::new());
            for (band, panels) in bands.iter_mut().enumerate() {
                for (lane, row) in rows.iter().enumerate() {
                    let raised = row[band].codes.map(|code| code.wrapping_add(CLIP));
                    panels[5].set(lane, bytemuck::cast(raised), &row[band]);
                }
                probes.extend(queries.iter().map(|query| Probe::new(&query[band], 0.0)));
            }
            probes.iter_mut().for_each(|probe| probe.set_reach(reach));
            let open = |(query, coded): (u32, &Vec<Coded>)| {
                let left = (1..SIDE).filter(|&lane| is_left(&rows[lane], coded, probes[0].limit));
                Open { query, rows: left.map(|lane| 1 << lane).sum() }
            };
            let expected: Vec<Open> = (0..).zip(&queries).map(open).filter(|open| open.rows != 0).collect();
            let count: u32 = expected.iter().map(|open| open.rows.count_ones()).sum();
            assert!((1..31 * queries.len() as u32).contains(&count), "{most}: {count}");

            let pass = Pass { bands: &bands, panel: 5, probes: &probes, few: 0, ahead: 0 };
            let check = |name: &str, sift: &dyn Fn(&mut Sieve) -> usize| {
                let mut sieve = Sieve::new();
                (0..queries.len() as u32).for_each(|query| sieve.push(Open { query, rows: !1 }));
                let left = sift(&mut sieve);
                assert_eq!(sieve.left[..left], expected, "{name}, codes up to {most}");
            };
            for level in Level::all() {
                check(&level.cpu_level().to_string(), &|sieve| sieve.sift(level, pass).len());
            }
            #[cfg(target_arch = "x86_64")]
            for (name, model) in x86::MODELS {
                check(name, &|sieve| model(sieve, pass));
            }
        }
    }
}
