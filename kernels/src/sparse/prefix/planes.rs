//! Tests a probe against a block of targets at once, by the mass of its columns that each of them lacks.
//!
//! A plane is one vector, with a bit for each target that has one of the plane's columns. Each target has a byte for its
//! sum. That starts at the mass which the pair needs beyond the filter's cutoff, and may grow to the mass which the probe
//! has beyond it. Columns that share a plane, rounding down and saturation can only lower a sum.

use bytemuck::{cast_slice, cast_slice_mut};

use super::lists::Member;
use super::repeats::RepeatPlanes;
use super::rows::{CodedEntry, MAGNITUDES};
use super::{PrefixFilter, least_probe_mass};
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::Level;
use crate::platform::prefetch::prefetch;
use crate::simd::{ByteSimd, with_integers};

/// So many of the widest vectors fill the first-level cache.
const PLANES: usize = 512;
/// Vectors of sums for a full block: one for each bit of a plane's bytes.
const MAX_VECTORS: usize = 8;
/// The sum of a target that is ruled out. It exceeds every limit.
pub(super) const EXCLUDED: u8 = u8::MAX;
/// Columns between two tests of whether any target is left.
const COLUMNS_PER_TEST: usize = 8;
/// How many rows ahead their entries are requested.
pub(super) const PREFETCH_DISTANCE: usize = 6;

/// The targets of a full block.
pub(super) fn block_len(level: Option<Level>) -> usize {
    const fn of<S: ByteSimd>(_: S) -> usize {
        MAX_VECTORS * S::BYTES
    }
    with_integers!(level, |simd| of(simd))
}

/// Requests the first lines of a suffix. Their number is fixed, which saves an unpredictable branch.
#[inline(always)]
pub(super) fn prefetch_suffix(member: &Member<'_>) {
    let suffix = member.tested_entries();
    for ahead in [0, 64, 128] {
        prefetch(suffix, ahead.min(size_of_val(suffix)));
    }
}

/// Rounds masses down to bytes.
pub(super) struct ByteScale {
    /// With 32 fractional bits.
    factor: u64,
    /// The byte of each magnitude's square, four times, because loading a word can broadcast it.
    squares: Box<[i32; MAGNITUDES as usize]>,
}

impl ByteScale {
    /// The finest scale on which this mass stays below [`EXCLUDED`].
    pub(super) fn new(greatest: u32) -> Self {
        let top = u64::from(EXCLUDED - 1);
        let mut scale = Self { factor: (top << 32) / top.max(greatest.into()), squares: Box::new([0; _]) };
        for magnitude in 0..MAGNITUDES {
            scale.squares[magnitude as usize] = i32::from_ne_bytes([scale.byte(magnitude * magnitude); 4]);
        }
        scale
    }

    #[inline(always)]
    fn byte(&self, mass: u32) -> u8 {
        ((u64::from(mass) * self.factor) >> 32).min(EXCLUDED.into()) as u8
    }
}

/// The positions of a probe and of a target that may share enough.
#[derive(Clone, Copy)]
pub(super) struct PlaneHit {
    pub(super) probe: u16,
    pub(super) target: u16,
}

/// A block of targets.
pub(super) struct TargetPlanes {
    bits: AlignedBuf<u8>,
    initial_sums: AlignedBuf<u8>,
    repeats: RepeatPlanes,
    len: usize,
    max_mass: u32,
}

impl TargetPlanes {
    pub(super) fn new(level: Option<Level>) -> Self {
        let bits = AlignedBuf::zeroed(PLANES * block_len(level) / 8);
        Self {
            bits,
            initial_sums: AlignedBuf::zeroed(block_len(level)),
            repeats: RepeatPlanes::new(block_len(level)),
            len: 0,
            max_mass: 0,
        }
    }

    /// Takes up to [`block_len`] targets.
    pub(super) fn fill(&mut self, filter: &PrefixFilter, targets: &[Member<'_>]) {
        self.len = targets.len();
        self.max_mass = targets.iter().map(|target| target.mass).max().unwrap_or(0);

        self.initial_sums.fill(EXCLUDED);
        for (sum, target) in self.initial_sums.iter_mut().zip(targets) {
            *sum = filter.scale.byte(least_probe_mass(target.cutoff, target.mass) - filter.cutoff);
        }
        with_integers!(filter.level, |simd| {
            set_bits(simd, &mut self.bits, targets);
            self.repeats.fill(simd, targets);
        });
    }

    /// Appends the hits of each probe. If the probes are the targets themselves, none hits itself.
    pub(super) fn find_hits(
        &mut self,
        filter: &PrefixFilter,
        probes: &[Member<'_>],
        are_targets: bool,
        hits: &mut Vec<PlaneHit>,
    ) {
        let vectors = self.len.div_ceil(self.initial_sums.len() / MAX_VECTORS);
        with_integers!(filter.level, |simd| match vectors {
            ..=1 => self.find_in::<_, 1>(simd, filter, probes, are_targets, hits),
            2..=4 => self.find_in::<_, 4>(simd, filter, probes, are_targets, hits),
            _ => self.find_in::<_, MAX_VECTORS>(simd, filter, probes, are_targets, hits),
        });
    }

    #[inline(always)]
    fn find_in<S: ByteSimd, const N: usize>(
        &mut self,
        simd: S,
        filter: &PrefixFilter,
        probes: &[Member<'_>],
        are_targets: bool,
        hits: &mut Vec<PlaneHit>,
    ) {
        let planes = &cast_slice::<_, S::Words>(&self.bits)[..PLANES];
        let initial_sums = &mut self.initial_sums[..N * S::BYTES];
        let PrefixFilter { scale, cutoff, .. } = filter;

        for (at, probe) in probes.iter().enumerate() {
            if let Some(next) = probes.get(at + PREFETCH_DISTANCE) {
                prefetch_suffix(next);
            }
            // The targets' sums already account for the filter's cutoff.
            let needed =
                if probe.cutoff == *cutoff { *cutoff } else { least_probe_mass(probe.cutoff, self.max_mass) };
            if probe.mass < needed {
                continue;
            }

            // A probe lacks nothing of itself, which would keep its loop from ending early.
            let own_sum = are_targets.then(|| std::mem::replace(&mut initial_sums[at], EXCLUDED));
            let mut sums = [simd.splat_byte(scale.byte(needed - cutoff)); N];
            for (vector, sum) in sums.iter_mut().enumerate() {
                *sum = simd.max_bytes(*sum, simd.load(initial_sums, vector));
            }
            if let Some(sum) = own_sum {
                initial_sums[at] = sum;
            }
            self.repeats.exclude(simd, probe, &mut sums);

            let limit = simd.splat_byte(scale.byte(probe.mass - cutoff));
            if add_lacking_mass(simd, planes, scale, probe.later(), limit, &mut sums) {
                list_hits(simd, sums, limit, at as u16, hits);
            }
        }
    }
}

#[inline(always)]
const fn plane_of(entry: CodedEntry) -> usize {
    entry.rank() as usize % PLANES
}

/// The byte and the bit of a target in a plane.
#[inline(always)]
pub(super) const fn target_bit<S: ByteSimd>(_: S, plane: usize, target: usize) -> (usize, u8) {
    (plane * S::BYTES + target % S::BYTES, 0x80 >> (target / S::BYTES))
}

#[inline(always)]
fn set_bits<S: ByteSimd>(simd: S, bits: &mut [u8], targets: &[Member<'_>]) {
    targets.iter().take(PREFETCH_DISTANCE).for_each(prefetch_suffix);
    let bits = &mut bits[..PLANES * S::BYTES];
    cast_slice_mut(bits).fill(simd.zero());

    for (at, target) in targets.iter().enumerate() {
        if let Some(next) = targets.get(at + PREFETCH_DISTANCE) {
            prefetch_suffix(next);
        }
        for &entry in target.later() {
            let (byte, bit) = target_bit(simd, plane_of(entry), at);
            bits[byte] |= bit;
        }
    }
}

/// Returns false as soon as all sums are seen to exceed the limit.
#[inline(always)]
fn add_lacking_mass<S: ByteSimd, const N: usize>(
    simd: S,
    planes: &[S::Words],
    scale: &ByteScale,
    entries: &[CodedEntry],
    limit: S::Words,
    sums: &mut [S::Words; N],
) -> bool {
    let (chunks, rest) = entries.as_chunks::<COLUMNS_PER_TEST>();
    for chunk in chunks {
        add_columns(simd, planes, scale, chunk, sums);

        let mut least = sums[0];
        for &sum in &sums[1..] {
            least = simd.min_bytes(least, sum);
        }
        if simd.bytes_at_most(least, limit) == 0 {
            return false;
        }
    }
    add_columns(simd, planes, scale, rest, sums);
    true
}

#[inline(always)]
fn add_columns<S: ByteSimd, const N: usize>(
    simd: S,
    planes: &[S::Words],
    scale: &ByteScale,
    entries: &[CodedEntry],
    sums: &mut [S::Words; N],
) {
    for &entry in entries {
        let mass = simd.splat(scale.squares[entry.magnitude() as usize]);
        let plane = planes[plane_of(entry)];
        for (bit, sum) in sums.iter_mut().enumerate() {
            *sum = simd.add_unless(*sum, mass, plane, bit);
        }
    }
}

#[inline(always)]
fn list_hits<S: ByteSimd, const N: usize>(
    simd: S,
    sums: [S::Words; N],
    limit: S::Words,
    probe: u16,
    hits: &mut Vec<PlaneHit>,
) {
    let mut masks = [0; N];
    let mut vectors = 0;
    for vector in 0..N {
        masks[vector] = simd.bytes_at_most(sums[vector], limit);
        vectors |= u32::from(masks[vector] != 0) << vector;
    }

    // One loop for all vectors has one unpredictable end.
    while vectors != 0 {
        let vector = vectors.trailing_zeros() as usize % N;
        let mask = &mut masks[vector];
        hits.push(PlaneHit { probe, target: (vector * S::BYTES) as u16 + mask.trailing_zeros() as u16 });
        *mask &= *mask - 1;
        vectors ^= u32::from(*mask == 0) << vector;
    }
}
