//! Peers from the Cargo registry, linked into this program: faer, ndarray (over matrixmultiply), NumKong and sprs.
//!
//! Products come from the library; what has to follow (top-k, classes, argmin) is the plainest fast loop, run on a
//! block of products while it is in cache. Threads share the work by blocks, one library call each.

mod blocks;
mod numkong;
mod products;
mod sprs;

use std::cell::RefCell;
use std::rc::Rc;

use bytemuck::Pod;
use tensor_kernels::AlignedBuf;

use super::Linked;
use super::classes::PairsWork;
use super::int8::Int8Work;
use super::nearest::NearestWork;
use super::sparse_pair::SparsePairWork;
use super::sparse_scores::SparseWork;
use crate::harness::named::TOP;
use crate::suites::peers::contender::{Contender, Resident};
use crate::suites::peers::dense_inputs::Typed;
use products::{Product, faer_product, ndarray_product};

/// The libraries that multiply matrices of f32.
const PRODUCTS: [(&str, Product); 2] =
    [("faer 0.24 matmul", faer_product), ("matrixmultiply 0.3 through ndarray", ndarray_product)];

fn boxed<'a, T: 'a>(
    run: impl FnMut() -> T + 'a,
    answer: impl Fn(&T) -> Vec<f64> + 'a,
) -> Box<dyn Contender + 'a> {
    Box::new(Resident::new("-", run, answer))
}

/// A peer that writes to memory that is kept, of the kind that our own output has: no run pays for fresh pages.
fn keeping<'a, E: Pod, T: 'a>(
    len: usize,
    mut run: impl FnMut(&mut [E]) -> T + 'a,
    answer: impl Fn(&[E], &T) -> Vec<f64> + 'a,
) -> Box<dyn Contender + 'a> {
    let out = Rc::new(RefCell::new(AlignedBuf::<E>::zeroed(len)));
    let written = Rc::clone(&out);
    boxed(move || run(&mut out.borrow_mut()), move |rest| answer(&written.borrow(), rest))
}

/// The linked peers for `search-one`, `search-batch` and `search-batch-int8`.
pub fn search<'a>(corpus: &'a Typed, queries: &'a Typed, threads: usize) -> Vec<Linked<'a>> {
    let rows = |found: &Vec<u32>| found.iter().map(|&row| f64::from(row)).collect();
    if let (Some(codes), Some(queries)) = (corpus.codes(), queries.codes()) {
        return numkong::search_codes(codes, queries, corpus.wide.dim(), threads)
            .map(|run| ("numkong linked 7.8, packed i8", boxed(run, rows)))
            .into_iter()
            .collect();
    }
    let corpus = &corpus.wide;
    let queries = &queries.wide;
    let mut peers: Vec<Linked<'_>> = Vec::new();
    for (name, product) in PRODUCTS {
        let run =
            move || blocks::nearest(corpus.values(), queries.values(), corpus.dim(), TOP, threads, product);
        peers.push((name, boxed(run, rows)));
    }
    if queries.rows() == 1 {
        let run = move || numkong::one_query(corpus.values(), queries.values(), threads);
        peers.push(("numkong linked 7.8, dot by dot", boxed(run, rows)));
    }
    peers
}

/// The linked peers for `classes` and `classes-int8`.
pub fn pairs(work: &PairsWork, threads: usize) -> Vec<Linked<'_>> {
    let rows = &work.rows;
    let count = work.rows.rows();
    let answer = move |square: &[u8], &(): &()| work.sampled(|row, at| f64::from(square[row * count + at]));
    if let Some(codes) = &work.codes {
        return numkong::code_classes(codes, rows.dim(), threads)
            .map(|run| ("numkong linked 7.8, packed i8", keeping(count * count, run, answer)))
            .into_iter()
            .collect();
    }
    let peer = |(name, product): (&'static str, Product)| -> Linked<'_> {
        let run =
            move |square: &mut [u8]| blocks::classes(rows.values(), rows.dim(), threads, product, square);
        (name, keeping(count * count, run, answer))
    };
    PRODUCTS.into_iter().map(peer).collect()
}

/// The linked peers for `sparse-even` and `sparse-zipf`.
pub fn sparse(work: &SparseWork, threads: usize) -> Vec<Linked<'_>> {
    let count = work.rows.rows();
    let answer = move |scores: &[f32], &(): &()| {
        work.sampled_scores(|row| scores[row * count..][..count].iter().map(|&s| f64::from(s)).collect())
    };
    let pairs = move |square: &mut [f32]| numkong::all_pairs(&work.rows, work.score, threads, square);
    let mut peers: Vec<Linked<'_>> =
        vec![("numkong linked 7.8, pair by pair", keeping(count * count, pairs, answer))];
    if let Some(run) = sprs::cosine(work) {
        peers.push(("sprs 0.11", boxed(run, |product: &sprs::Product| sprs::answer(work, product))));
    }
    peers
}

/// The linked peers for `nearest-centroid`.
pub fn nearest(work: &NearestWork, threads: usize) -> Vec<Linked<'_>> {
    let rows = &work.rows;
    let peer = |(name, product): (&'static str, Product)| -> Linked<'_> {
        let run = move || blocks::argmin(rows.values(), work.centroids(), rows.dim(), threads, product);
        (name, boxed(run, |ids: &Vec<u32>| ids.iter().map(|&id| f64::from(id)).collect()))
    };
    PRODUCTS.into_iter().map(peer).collect()
}

/// The linked peers for `int8-convert`.
pub fn int8(work: &Int8Work, threads: usize) -> Vec<Linked<'_>> {
    numkong::int8(work, threads).into_iter().collect()
}

/// The linked peers for `sparse-one-pair`.
pub fn sparse_pair(work: &SparsePairWork) -> Vec<Linked<'_>> {
    let scores = |scores: &Vec<f64>| scores.clone();
    vec![
        ("numkong linked 7.8", boxed(|| numkong::pairs(&work.rows), scores)),
        ("sprs 0.11", boxed(sprs::pairs(&work.rows), scores)),
    ]
}
