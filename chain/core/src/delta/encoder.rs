//! Computes a delta vector from key writes when the caller supplies none, by signed feature hashing (Weinberger et al.,
//! *Feature Hashing for Large Scale Multitask Learning*, 2009).
//!
//! Operations with related keys or words get similar vectors, which is what similarity search and drift need. XXH3
//! picks the bucket and sign. The rest is integer arithmetic, except for a final scaling that rounds each sum to f32
//! once, so equal operations give equal bytes on every machine. A computed delta is only a heuristic. It is used for
//! search and drift and never to reject a transaction, so deliberate hash collisions do no harm.

use std::num::NonZeroU32;

use tensor_kernels::{DeltaVector, KernelError, SparseVec};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::delta::tokenizer::for_each_word;

/// The default dimension of a chain's embeddings.
pub const DEFAULT_EMBEDDING_DIM: NonZeroU32 = NonZeroU32::new(128).unwrap();

/// Words of a value are taken from its first bytes only, so that cost is bounded.
const WORDS_FROM: usize = 4_096;
/// A normalised operation has length 1.0 in units of 2^-24.
const UNIT_BITS: u32 = 24;

/// Dimensions up to which every component has a counter of its own; more would not stay in the fastest cache.
const MOST_COUNTERS: u32 = 2_048;

/// What a feature says about its operation; equal bytes of different kinds are different features.
#[derive(Clone, Copy)]
enum Feature {
    Key = 0,
    KeyWord = 1,
    Value = 2,
    ValueWord = 3,
}

/// Deterministically maps operations to vectors of dimension `dim`.
///
/// ```
/// use tensor_chain::OperationEncoder;
/// let encoder = OperationEncoder::default();
/// let ann = encoder.encode([("users:1", &b"name=Ann city=Oslo"[..])])?;
/// let bob = encoder.encode([("users:2", &b"name=Bob city=Oslo"[..])])?;
/// let log = encoder.encode([("metrics/cpu", &b"\x07\x00"[..])])?;
/// let cosine = |a: &tensor_kernels::DeltaVector, b| a.to_sparse().cosine_similarity(b);
/// assert!(cosine(&ann, &bob.to_sparse())? > cosine(&ann, &log.to_sparse())?);
/// # Ok::<(), tensor_kernels::KernelError>(())
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OperationEncoder {
    dim: NonZeroU32,
}

impl Default for OperationEncoder {
    fn default() -> Self {
        Self::new(DEFAULT_EMBEDDING_DIM)
    }
}

impl OperationEncoder {
    /// Creates an encoder for vectors of dimension `dim`.
    #[must_use]
    pub const fn new(dim: NonZeroU32) -> Self {
        Self { dim }
    }

    /// Dimension of the encoded vectors.
    #[must_use]
    pub const fn dim(&self) -> u32 {
        self.dim.get()
    }

    /// Returns the sum of the operations' unit vectors. Each operation is a key and the bytes written (empty for a
    /// deletion). Order does not matter, and an empty input gives the zero vector.
    ///
    /// The features of an operation are its whole key, the words of the key, its whole value, and the words in the
    /// first 4 KiB of the value. A word is a run of letters and digits. Each feature adds +1 or −1 to one bucket, and
    /// the result is normalized to length 1.
    ///
    /// # Errors
    /// The sum has more non-zero buckets, or larger values, than a [`DeltaVector`] can hold. Neither can happen with
    /// the operations of one block.
    pub fn encode<'a>(
        &self,
        operations: impl IntoIterator<Item = (&'a str, &'a [u8])>,
    ) -> Result<DeltaVector, KernelError> {
        self.encode_each(operations.into_iter())
    }

    /// As [`encode`](Self::encode), for values that are made one at a time.
    pub(crate) fn encode_each<'a>(
        &self,
        operations: impl Iterator<Item = (&'a str, impl AsRef<[u8]>)>,
    ) -> Result<DeltaVector, KernelError> {
        let mut counts = Sums::new(self.dim());
        let mut units = operations.map(|(key, value)| self.unit(key, value.as_ref(), &mut counts));
        let mut sum = units.next().unwrap_or_default();
        // Most changesets have one operation, and nothing to add up.
        if let Some(second) = units.next() {
            let mut sums = Sums::new(self.dim());
            [sum, second].into_iter().chain(units).for_each(|unit| sums.extend(unit));
            sum = sums.take();
        }
        // Rounding to f32 and scaling by a power of two are the same on every machine.
        let scale = 1.0 / (1_u32 << UNIT_BITS) as f32;
        let buckets = sum.iter().map(|&(bucket, _)| bucket).collect();
        let values = sum.iter().map(|&(_, sum)| sum as f32 * scale).collect();
        DeltaVector::from_sparse(&SparseVec::new(self.dim(), buckets, values)?)
    }

    /// The unit vector of an operation. `counts` is zero before and afterwards.
    fn unit(&self, key: &str, value: &[u8], counts: &mut Sums) -> Vec<(u32, i64)> {
        self.count_features(key.as_bytes(), [Feature::Key, Feature::KeyWord], usize::MAX, counts);
        if !value.is_empty() {
            self.count_features(value, [Feature::Value, Feature::ValueWord], WORDS_FROM, counts);
        }
        // At most a few thousand features: the squared norm stays below 2^26, and shifted below 2^58.
        let mut unit = counts.take();
        let squared_norm: u64 = unit.iter().map(|(_, count)| count.unsigned_abs().pow(2)).sum();
        let norm = (squared_norm << 32).isqrt().max(1); // in units of 2^-16
        // count · one / norm, such that the division for each count has 32 bits, which is several times as fast.
        let one = 1_u64 << (UNIT_BITS + 16);
        let (quotient, remainder) = (one / norm, one % norm);
        let scaled = |count: u64| (count * quotient + count * remainder / norm).cast_signed();
        // Nearly all counts are small.
        let [once, twice, thrice] = [1, 2, 3].map(scaled);
        let small = [-thrice, -twice, -once, 0, once, twice, thrice];
        for (_, part) in &mut unit {
            let known = small.get((*part + 3) as usize).copied();
            *part = known.unwrap_or_else(|| part.signum() * scaled(part.unsigned_abs()));
        }
        unit
    }

    /// Adds +1 or −1 to the bucket of a key or value, and to that of each word in its first `head` bytes.
    #[inline(always)] // so that the seeds are constants
    fn count_features(&self, bytes: &[u8], [whole, word]: [Feature; 2], head: usize, counts: &mut Sums) {
        counts.extend([self.hash(whole, bytes)]);
        for_each_word(
            &bytes[..bytes.len().min(head)],
            #[inline(always)]
            |bytes| counts.extend([self.hash(word, bytes)]),
        );
    }

    /// Bucket and sign of a feature, from the two ends of its hash.
    #[inline(always)]
    fn hash(&self, kind: Feature, bytes: &[u8]) -> (u32, i64) {
        let uniform = xxh3_64_with_seed(bytes, kind as u64);
        // The high half of a 64 × 32 bit product: uniform over 0..dim, and below dim.
        let bucket = ((u128::from(uniform) * u128::from(self.dim())) >> 64) as u32;
        (bucket, if uniform & 1 == 0 { 1 } else { -1 })
    }
}

/// What each bucket was given. A part is at most 2^24, so no real number of operations overflows.
#[expect(
    clippy::large_enum_variant,
    reason = "one or two on the stack, instead of an allocation for each write"
)]
enum Sums {
    /// By bucket, and a bit for each that was given a part: a short write has a handful.
    Counters { sums: Vec<i64>, used: [u64; MOST_COUNTERS as usize / 64] },
    /// As they came, for dimensions of which few have a part.
    Parts(Vec<(u32, i64)>),
}

impl Sums {
    fn new(dim: u32) -> Self {
        match dim {
            ..=MOST_COUNTERS => Self::Counters { sums: vec![0; dim as usize], used: [0; _] },
            _ => Self::Parts(Vec::new()),
        }
    }

    #[inline(always)]
    fn extend(&mut self, more: impl IntoIterator<Item = (u32, i64)>) {
        match self {
            Self::Counters { sums, used } => {
                let sums = sums.as_mut_slice();
                for (bucket, part) in more {
                    // Every bucket is below the dimension.
                    sums[bucket as usize] += part;
                    used[bucket as usize / 64] |= 1 << (bucket % 64);
                }
            }
            Self::Parts(parts) => parts.extend(more),
        }
    }

    /// Each bucket that does not cancel, ascending, with its sum. All are zero afterwards.
    fn take(&mut self) -> Vec<(u32, i64)> {
        match self {
            Self::Counters { sums, used } => {
                let used = &mut used[..sums.len().div_ceil(64)];
                let mut taken = vec![(0, 0); used.iter().map(|bits| bits.count_ones() as usize).sum()];
                let (sums, mut len) = (sums.as_mut_slice(), 0);
                for (first, mut bits) in (0..).step_by(64).zip(used.iter_mut().map(std::mem::take)) {
                    while bits != 0 {
                        let bucket = first + bits.trailing_zeros();
                        let sum = std::mem::take(&mut sums[bucket as usize]);
                        // The next one overwrites a sum that has cancelled, which a branch would mispredict.
                        taken[len] = (bucket, sum);
                        len += usize::from(sum != 0);
                        bits &= bits - 1;
                    }
                }
                taken.truncate(len);
                taken
            }
            Self::Parts(parts) => {
                parts.sort_unstable_by_key(|(bucket, _)| *bucket);
                parts.dedup_by(|next, sum| {
                    let same = next.0 == sum.0;
                    sum.1 = if same { sum.1.saturating_add(next.1) } else { sum.1 };
                    same
                });
                parts.retain(|(_, sum)| *sum != 0);
                std::mem::take(parts)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    fn encode(operations: &[(&str, &[u8])]) -> DeltaVector {
        OperationEncoder::default().encode(operations.iter().copied()).unwrap()
    }

    fn norm(delta: &DeltaVector) -> f64 {
        delta.values().map(|value| f64::from(value).powi(2)).sum::<f64>().sqrt()
    }

    /// Pins the bytes: a change here breaks every chain that was ever written.
    #[test]
    fn known_answer() {
        let delta = encode(&[("users:1", b"name=Joe")]);
        // Buckets and signs as another implementation of XXH3 has them.
        assert_eq!(delta.indices(), [21, 42, 54, 69, 93, 123]);
        assert_eq!(delta.codes(), [-26_755, 26_755, 26_755, -26_755, -26_755, 26_755]); // 2^16 / √6
        assert_eq!(delta.exponent(), -16);
    }

    #[test]
    fn no_operations_and_empty_values_are_fine() {
        assert!(encode(&[]).is_zero());
        assert!(!encode(&[("k", b"")]).is_zero());
    }

    #[test]
    fn kinds_are_distinct_features() {
        assert_ne!(encode(&[("a", b"b")]), encode(&[("b", b"a")]));
    }

    #[test]
    fn only_the_head_of_a_long_value_is_split_into_words() {
        let long = "word ".repeat(300_000);
        assert!((norm(&encode(&[("k", long.as_bytes())])) - 1.0).abs() < 1e-3);
    }

    proptest! {
        #[test]
        fn each_operation_has_length_one_or_zero(
            key in ".{1,40}", value in proptest::collection::vec(any::<u8>(), 0..200), dim in 1u32..300,
        ) {
            let encoder = OperationEncoder::new(NonZeroU32::new(dim).unwrap());
            let length = norm(&encoder.encode([(key.as_str(), &value[..])]).unwrap());
            prop_assert!(length == 0.0 || (length - 1.0).abs() < 1e-2, "{length}");
        }

        #[test]
        fn counting_and_sorting_come_to_the_same(
            parts in proptest::collection::vec((0u32..40, -3i64..=3), 0..60),
        ) {
            let (mut counters, mut listed) = (Sums::new(40), Sums::Parts(Vec::new()));
            // Twice: what has been taken is gone.
            for parts in [&parts[..], &parts[..parts.len() / 2]] {
                counters.extend(parts.iter().copied());
                listed.extend(parts.iter().copied());
                let mut expected = BTreeMap::<u32, i64>::new();
                parts.iter().for_each(|&(bucket, part)| *expected.entry(bucket).or_default() += part);
                expected.retain(|_, sum| *sum != 0);
                let expected: Vec<_> = expected.into_iter().collect();
                prop_assert_eq!(counters.take(), &expected[..]);
                prop_assert_eq!(listed.take(), expected);
            }
        }

        #[test]
        fn order_of_operations_does_not_matter(
            operations in proptest::collection::vec(("[a-c:]{1,6}", "[a-c ]{0,9}"), 0..8), turn in 0usize..8,
        ) {
            let parts: Vec<_> = operations.iter().map(|(k, v)| (k.as_str(), v.as_bytes())).collect();
            let mut turned = parts.clone();
            turned.rotate_left(turn.min(parts.len()));
            prop_assert_eq!(encode(&parts), encode(&turned));
        }
    }
}
