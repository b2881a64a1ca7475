//! The whole hashes of small sets of shingles, which tell a shared shingle from a collision of columns.

/// The most shingles of a set that keeps their 64-bit hashes.
///
/// Unrelated sets of `a` and `b` shingles share `k` columns with a chance of at most `C(a, k) C(b, k) k! / 2^(32 k)`.
/// If one has more than 32, a Jaccard index of 0.1 needs `k >= 4`. Among the 5e17 pairs of a billion rows, the chance
/// of any such pair is then below 1e-11. With a limit of 16, two collisions would do, and some would be expected.
pub(crate) const SMALL_SET: usize = 32;

/// How many hashes two ascending lists share.
pub(crate) fn shared_hashes(a: &[u64], b: &[u64]) -> usize {
    let mut in_a = 0;
    let mut in_b = 0;
    let mut shared = 0;
    while let (Some(left), Some(right)) = (a.get(in_a), b.get(in_b)) {
        shared += usize::from(left == right);
        in_a += usize::from(left <= right);
        in_b += usize::from(right <= left);
    }
    shared
}
