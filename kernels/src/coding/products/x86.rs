//! The inner loops on x86-64. A panel's sixteen lanes are `V` vectors.

#![expect(clippy::needless_range_loop, reason = "indices of registers")]

use bytemuck::{Zeroable, cast, cast_slice, pod_read_unaligned};

use super::{Dots, Kernel, Product};
use crate::coding::Segment;
use crate::platform::isa::Level;
use crate::platform::prefetch::prefetch;
use crate::simd::tile::madd::{Madd, load, store};
use crate::simd::tile::vnni::Dpbusd;

pub(super) fn multiply(level: Level, product: &Product<'_>, out: &mut [Dots]) {
    let is_band = product.panel.len() == 16 && product.upcoming.is_empty() && product.ahead == 0;
    match level {
        Level::Avx2(token) if product.is_half => {
            token.vectorize(RunKernel(Wrapping::<_, 1>(token), product, out))
        }
        Level::Avx2(token) if is_band => token.vectorize(OneSegment::<_, 2, 4>(token, product, out)),
        Level::Avx512(token) if is_band => token.vectorize(OneSegment::<_, 1, 1>(token, product, out)),
        Level::Avx2(token) => token.vectorize(RunKernel(Wrapping::<_, 2>(token), product, out)),
        Level::Avx512(token) => token.vectorize(RunKernel(Wrapping::<_, 1>(token), product, out)),
        Level::AvxVnni(_, token) => with_vnni::<_, 2>(token, product, out),
        Level::CascadeLake(_, token) => with_vnni::<_, 1>(token, product, out),
        Level::Avx512Vnni(_, token) => with_vnni::<_, 1>(token.vnni(), product, out),
        Level::Amx(_, token) => with_vnni::<_, 1>(token.ice_lake().vnni(), product, out),
    }
}

fn with_vnni<S: Dpbusd, const V: usize>(token: S, product: &Product<'_>, out: &mut [Dots]) {
    token.run(RunKernel(Vnni::<S, V>(token), product, out));
}

struct RunKernel<'a, K>(K, &'a Product<'a>, &'a mut [Dots]);

impl<K: Kernel> pulp::NullaryFnOnce for RunKernel<'_, K> {
    type Output = ();

    #[inline(always)]
    fn call(self) {
        let Self(kernel, product, out) = self;
        product.run(kernel, out);
    }
}

/// `pmaddubsw` and a wrapping addition. The [quantizer](crate::coding::quantizer) makes them exact within a
/// segment.
#[derive(Clone, Copy)]
pub(in crate::coding) struct Wrapping<S, const V: usize>(pub(crate) S);

impl<S: Madd, const V: usize> Kernel for Wrapping<S, V> {
    const HOLDS_EIGHT: bool = V == 1;

    #[inline(always)]
    fn times<const R: usize>(self, rows: [&[Segment]; R], product: &Product<'_>, out: &mut [Dots; R]) {
        let Self(simd) = self;
        let mut totals = [[S::Words::zeroed(); V]; R];
        for (segment, quads) in product.panel.chunks(16).enumerate() {
            let mut sums = totals;
            for r in 0..R {
                sums[r] = [load::<S>(&[rows[r][segment].start; 16], 0); V];
            }
            for quad in 0..quads.len().min(16) {
                let lanes = &quads[quad];
                prefetch(lanes, product.ahead);
                for r in 0..R {
                    for v in 0..V {
                        let pairs = simd.pairs(load::<S>(lanes, v), rows[r][segment].quads[quad]);
                        sums[r][v] = simd.add_pairs(sums[r][v], pairs);
                    }
                }
            }
            for r in 0..R {
                for v in 0..V {
                    totals[r][v] = simd.add_halves(totals[r][v], sums[r][v]);
                }
            }
        }

        for r in 0..R {
            out[r][..V * S::LANES].copy_from_slice(cast_slice(&totals[r]));
        }
    }
}

/// [`Wrapping`] for `R` rows of one segment at a time, on which its loops would spend a third of the instructions.
/// AVX-512 holds the whole panel in registers.
struct OneSegment<'a, S, const V: usize, const R: usize>(S, &'a Product<'a>, &'a mut [Dots]);

impl<S: Madd, const V: usize, const R: usize> pulp::NullaryFnOnce for OneSegment<'_, S, V, R> {
    type Output = ();

    #[inline(always)]
    fn call(self) {
        let Self(simd, product, out) = self;
        let Product { segments, list, .. } = *product;
        let panel: [[S::Words; V]; 16] = pod_read_unaligned(cast_slice(product.panel));
        let (groups, rest) = list.as_chunks::<R>();

        for (&rows, out) in groups.iter().zip(out.as_chunks_mut::<R>().0) {
            let mut sums = [[S::Words::zeroed(); V]; R];
            for r in 0..R {
                sums[r] = [load::<S>(&[segments[rows[r] as usize].start; 16], 0); V];
            }
            for quad in 0..16 {
                for r in 0..R {
                    for v in 0..V {
                        let pairs = simd.pairs(panel[quad][v], segments[rows[r] as usize].quads[quad]);
                        sums[r][v] = simd.add_pairs(sums[r][v], pairs);
                    }
                }
            }
            for r in 0..R {
                for v in 0..V {
                    store::<S>(&mut out[r], v, simd.add_halves(S::Words::zeroed(), sums[r][v]));
                }
            }
        }

        Product { list: rest, ..*product }.run(Wrapping::<S, V>(simd), &mut out[R * groups.len()..]);
    }
}

/// `vpdpbusd`.
#[derive(Clone, Copy)]
pub(in crate::coding) struct Vnni<S, const V: usize>(pub(crate) S);

impl<S: Dpbusd, const V: usize> Kernel for Vnni<S, V> {
    const HOLDS_EIGHT: bool = V == 1;

    #[inline(always)]
    fn times<const R: usize>(self, rows: [&[Segment]; R], product: &Product<'_>, out: &mut [Dots; R]) {
        let Self(simd) = self;
        let mut sums = [[S::Words::zeroed(); V]; R];
        for r in 0..R {
            sums[r] = [simd.splat(rows[r][product.stride - 1].start); V];
        }

        for (segment, quads) in product.panel.chunks(16).enumerate() {
            let mut words = [&[0; 16]; R];
            for r in 0..R {
                words[r] = &rows[r][segment].quads;
            }
            for (quad, lanes) in (0..16).zip(quads) {
                prefetch(lanes, product.ahead);
                let lanes: [S::Words; V] = pod_read_unaligned(cast_slice(lanes));
                for r in 0..R {
                    for v in 0..V {
                        sums[r][v] = simd.dot4(sums[r][v], lanes[v], simd.splat(words[r][quad]));
                    }
                }
            }
        }

        for r in 0..R {
            out[r] = cast(sums[r]);
        }
    }
}
