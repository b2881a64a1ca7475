//! Post-processing of a peer's matrix product, block by block: top ten, conflict classes or nearest centroid. The loops
//! are compiled for the processor's SIMD level, as a user's own would be.

use pulp::Arch;

use super::products::Product;
use crate::suites::peers::workloads::classes::LIMITS;

/// Rows of one product.
pub const BLOCK: usize = 128;

/// Rows of the corpus in one product: few enough for its scores to stay in cache.
pub const PANEL: usize = 4_096;

/// Splits `items` into as many shares as threads and joins what `work` makes of them, in order.
pub fn spread<I: Sync, T: Send>(
    items: &[I],
    unit: usize,
    threads: usize,
    work: impl Fn(&[I]) -> Vec<T> + Sync,
) -> Vec<T> {
    let share = (items.len() / unit).div_ceil(threads).max(1) * unit;
    if threads == 1 || items.len() <= share {
        return work(items);
    }
    std::thread::scope(|scope| {
        let running: Vec<_> = items.chunks(share).map(|part| scope.spawn(|| work(part))).collect();
        running.into_iter().filter_map(|thread| thread.join().ok()).flatten().collect()
    })
}

/// The rows of the `k` best products of each query, best first.
pub fn nearest(
    corpus: &[f32],
    queries: &[f32],
    dim: usize,
    k: usize,
    threads: usize,
    product: Product,
) -> Vec<u32> {
    if queries.len() == dim {
        return one(corpus, queries, dim, k, threads, product);
    }
    spread(queries, dim, threads, |share| {
        let mut scores = vec![0.0; BLOCK * PANEL];
        let mut found = Vec::new();
        for part in share.chunks(BLOCK * dim) {
            let mut best = vec![Best::new(k); part.len() / dim];
            for (panel, corpus) in corpus.chunks(PANEL * dim).enumerate() {
                let width = corpus.len() / dim;
                let out = &mut scores[..best.len() * width];
                product(part, corpus, dim, out);
                offer(&mut best, out, panel * PANEL);
            }
            found.extend(best.iter().flat_map(Best::rows));
        }
        found
    })
}

/// One query: threads share the corpus.
fn one(corpus: &[f32], query: &[f32], dim: usize, k: usize, threads: usize, product: Product) -> Vec<u32> {
    let scores = spread(corpus, dim, threads, |share| {
        let mut scores = vec![0.0; share.len() / dim];
        product(query, share, dim, &mut scores);
        scores
    });
    top(&scores, k)
}

/// Positions of the `k` greatest scores, greatest first.
pub fn top<T: Copy + PartialOrd>(scores: &[T], k: usize) -> Vec<u32> {
    let mut best = [Best::new(k)];
    offer(&mut best, scores, 0);
    best[0].rows().collect()
}

/// The `k` greatest scores so far, greatest first, and the rows that have them.
#[derive(Clone)]
pub struct Best<T> {
    k: usize,
    found: Vec<(T, u32)>,
}

/// Adds a line of scores to what each query has found; `first` is the row of the first one.
pub fn offer<T: Copy + PartialOrd>(best: &mut [Best<T>], scores: &[T], first: usize) {
    let width = scores.len() / best.len();
    Arch::new().dispatch(|| {
        for (best, scores) in best.iter_mut().zip(scores.chunks_exact(width)) {
            best.add(scores, first);
        }
    });
}

impl<T: Copy + PartialOrd> Best<T> {
    pub fn new(k: usize) -> Self {
        Self { k, found: Vec::with_capacity(k + 1) }
    }

    pub fn rows(&self) -> impl Iterator<Item = u32> {
        self.found.iter().map(|&(_, row)| row)
    }

    /// The least score that still counts, once there are enough.
    fn worst(&self) -> Option<T> {
        if self.found.len() < self.k { None } else { self.found.last().map(|&(score, _)| score) }
    }

    /// A chunk is looked at only if its maximum can enter.
    #[inline(always)]
    fn add(&mut self, scores: &[T], first: usize) {
        const LANES: usize = 32;
        for (chunk, values) in scores.chunks(LANES).enumerate() {
            if let Some(worst) = self.worst() {
                // Without an early exit the compiler makes lanes of this.
                if !values.iter().fold(false, |any, &value| any | (value > worst)) {
                    continue;
                }
            }
            for (lane, &score) in values.iter().enumerate() {
                if self.worst().is_none_or(|worst| score > worst) {
                    let at = self.found.partition_point(|&(other, _)| other >= score);
                    self.found.insert(at, (score, (first + chunk * LANES + lane) as u32));
                    self.found.truncate(self.k);
                }
            }
        }
    }
}

/// Deals items out in turn, so that threads get equal areas of a triangle.
pub fn deal<I>(items: impl Iterator<Item = I>, threads: usize) -> Vec<Vec<I>> {
    let mut hands: Vec<Vec<I>> = (0..threads).map(|_| Vec::new()).collect();
    items.enumerate().for_each(|(at, item)| hands[at % threads].push(item));
    hands
}

/// The square of classes of all pairs; only the part right of the diagonal is filled.
pub fn classes(rows: &[f32], dim: usize, threads: usize, product: Product, square: &mut [u8]) {
    let count = rows.len() / dim;
    let blocks = square.chunks_mut(BLOCK * count).enumerate();
    let hands = deal(blocks.map(|(block, lines)| (block * BLOCK, lines)), threads);
    std::thread::scope(|scope| {
        for hand in hands {
            scope.spawn(|| {
                let mut products = vec![0.0; BLOCK * count];
                for (first, lines) in hand {
                    let height = lines.len() / count;
                    let out = &mut products[..height * (count - first)];
                    product(&rows[first * dim..][..height * dim], &rows[first * dim..], dim, out);
                    Arch::new().dispatch(|| {
                        let products = out.chunks_exact(count - first);
                        for (line, products) in lines.chunks_exact_mut(count).zip(products) {
                            for (class, &cosine) in line[first..].iter_mut().zip(products) {
                                *class = class_of(cosine);
                            }
                        }
                    });
                }
            });
        }
    });
}

/// How many of the limits the size of a cosine reaches.
#[inline(always)]
pub fn class_of(cosine: f32) -> u8 {
    u8::from(cosine.abs() >= LIMITS[0]) + u8::from(cosine.abs() >= LIMITS[1])
}

/// The nearest centroid of each row: the greatest x·c − ‖c‖²/2.
pub fn argmin(rows: &[f32], centroids: &[f32], dim: usize, threads: usize, product: Product) -> Vec<u32> {
    let halves: Vec<f32> =
        centroids.chunks_exact(dim).map(|c| c.iter().map(|x| x * x).sum::<f32>() / 2.0).collect();
    spread(rows, dim, threads, |share| {
        let mut products = vec![0.0; BLOCK * halves.len()];
        let mut found = Vec::with_capacity(share.len() / dim);
        for part in share.chunks(BLOCK * dim) {
            let out = &mut products[..part.len() / dim * halves.len()];
            product(part, centroids, dim, out);
            Arch::new().dispatch(|| {
                for line in out.chunks_exact_mut(halves.len()) {
                    line.iter_mut().zip(&halves).for_each(|(score, half)| *score -= half);
                    // The maximum in lanes first, then its place.
                    let mut lanes = [f32::NEG_INFINITY; 16];
                    let (chunks, rest) = line.as_chunks::<16>();
                    for chunk in chunks {
                        lanes
                            .iter_mut()
                            .zip(chunk)
                            .for_each(|(lane, &x)| *lane = if x > *lane { x } else { *lane });
                    }
                    let most = lanes.iter().chain(rest).copied().fold(f32::NEG_INFINITY, f32::max);
                    found.push(line.iter().position(|&score| score >= most).unwrap_or(0) as u32);
                }
            });
        }
        found
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_best_come_first_wherever_they_lie() {
        let mut scores: Vec<f32> = (0..100u8).map(|x| f32::from(x % 50)).collect();
        scores[97] = 1_000.0;
        assert_eq!(top(&scores, 3), [97, 49, 99]);
        assert_eq!(top(&scores[..2], 3), [1, 0]);
    }

    #[test]
    fn shares_come_back_in_order() {
        let items: Vec<u32> = (0..22).collect();
        for threads in [1, 2, 3, 8] {
            assert_eq!(spread(&items, 2, threads, <[u32]>::to_vec), items);
        }
    }
}
