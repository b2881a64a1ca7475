//! SHA-256, with and without domain separation.
//!
//! Hashed and signed messages start with a tag that names their purpose, so bytes produced for one purpose are never
//! accepted for another.

use std::sync::LazyLock;

use sha2::block_api::compress256;
use sha2::{Digest, Sha256};

/// A SHA-256 digest.
pub type Hash = [u8; 32];

/// A domain separation tag, prepended to a message as `tensor-chain/v1/<name>\0`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Domain(&'static str);

impl Domain {
    /// Creates the domain `name`, which must be unique in the program and contain no zero byte.
    #[must_use]
    pub const fn new(name: &'static str) -> Self {
        Self(name)
    }

    /// SHA-256 of the tag followed by the concatenated parts. Parts are not length-prefixed, so at most one may vary in
    /// length, unless they are self-delimiting.
    #[must_use]
    pub fn hash(self, parts: &[&[u8]]) -> Hash {
        digest([PREFIX, self.0.as_bytes(), &[0]].iter().chain(parts).copied())
    }

    /// [`hash`](Self::hash) of `prefix` followed by each of the bodies.
    pub(crate) fn hash_each(self, prefix: &[u8], bodies: &[&[u8]]) -> Vec<Hash> {
        sha256_of_each(&self.message(prefix), bodies)
    }

    /// The bytes to sign: the tag followed by `message`.
    #[must_use]
    pub fn message(self, message: &[u8]) -> Vec<u8> {
        [PREFIX, self.0.as_bytes(), &[0], message].concat()
    }
}

const PREFIX: &[u8] = b"tensor-chain/v1/";

/// SHA-256 of the concatenated parts, without a tag. For keys, and for trees that use their own tags.
#[must_use]
pub fn sha256(parts: &[&[u8]]) -> Hash {
    digest(parts.iter().copied())
}

/// SHA-256 of `prefix` followed by each of the bodies. Many at once take a fraction of the time.
pub(crate) fn sha256_of_each(prefix: &[u8], bodies: &[&[u8]]) -> Vec<Hash> {
    static KERNEL: LazyLock<tensor_kernels::Sha256> = LazyLock::new(tensor_kernels::Sha256::detect);
    // A message with more than a quarter of the blocks would leave most lanes idle.
    let blocks = |body: &[u8]| (prefix.len() + body.len() + 9).div_ceil(64);
    let total: usize = bodies.iter().map(|body| blocks(body)).sum();
    let is_long = |body: &[u8]| 4 * blocks(body) > total;
    if !bodies.iter().any(|body| is_long(body)) {
        return KERNEL.digests(prefix, bodies);
    }
    let short: Vec<_> = bodies.iter().copied().filter(|body| !is_long(body)).collect();
    let mut short = sha256_of_each(prefix, &short).into_iter();
    let hash = |&body: &&[u8]| if is_long(body) { Some(sha256(&[prefix, body])) } else { short.next() };
    bodies.iter().filter_map(hash).collect()
}

fn digest<'a>(parts: impl Iterator<Item = &'a [u8]>) -> Hash {
    #[cfg(all(target_arch = "x86_64", feature = "ring"))]
    if lacks_sha_instructions() {
        let (mut context, mut hash) = (ring::digest::Context::new(&ring::digest::SHA256), Hash::default());
        parts.for_each(|part| context.update(part));
        hash.copy_from_slice(context.finish().as_ref());
        return hash;
    }
    parts.fold(Sha256::new(), Digest::chain_update).finalize().into()
}

/// As Intel's servers before Ice Lake do. There `sha2` has only portable code, and ring's assembly is faster.
#[cfg(all(target_arch = "x86_64", feature = "ring"))]
fn lacks_sha_instructions() -> bool {
    !std::arch::is_x86_feature_detected!("sha")
}

/// SHA-256 of a tag byte followed by two hashes, as in most tree nodes. Equal to [`sha256`] of the three, with the
/// padding precomputed for the fixed length.
#[must_use]
pub fn sha256_of_pair(tag: u8, left: &Hash, right: &Hash) -> Hash {
    #[cfg(all(target_arch = "x86_64", feature = "ring"))]
    if lacks_sha_instructions() {
        return sha256(&[&[tag], left, right]);
    }
    // FIPS 180-4, section 5.1.1: behind 65 bytes follow a one bit, zeros, and the length in bits as the last 8 bytes.
    let mut message = [[0; 64]; 2];
    let bytes = message.as_flattened_mut();
    bytes[0] = tag;
    bytes[1..33].copy_from_slice(left);
    bytes[33..65].copy_from_slice(right);
    bytes[65] = 0x80;
    bytes[120..].copy_from_slice(&(65_u64 * 8).to_be_bytes());
    let (mut state, mut hash) = (INITIAL_STATE, Hash::default());
    compress256(&mut state, &message);
    hash.copy_from_slice(state.map(u32::to_be_bytes).as_flattened());
    hash
}

/// [`sha256_of_pair`] of each pair.
pub(crate) fn sha256_of_pairs<'p>(tag: u8, pairs: impl Iterator<Item = &'p [Hash; 2]>) -> Vec<Hash> {
    sha256_of_each(&[tag], &pairs.map(|pair| pair.as_flattened()).collect::<Vec<_>>())
}

/// FIPS 180-4, section 5.3.3.
const INITIAL_STATE: [u32; 8] =
    [0x6a09_e667, 0xbb67_ae85, 0x3c6e_f372, 0xa54f_f53a, 0x510e_527f, 0x9b05_688c, 0x1f83_d9ab, 0x5be0_cd19];

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn long_and_short_messages_keep_their_order(lens in proptest::collection::vec(prop_oneof![9 => 0..200_usize, 1 => 0..9_000_usize], 0..30)) {
            let bytes: Vec<u8> = (0..9_030_u32).map(|at| (at * at % 251) as u8).collect();
            let bodies: Vec<_> = lens.iter().enumerate().map(|(at, &len)| &bytes[at..][..len]).collect();
            let expected: Vec<_> = bodies.iter().map(|body| sha256(&[b"tag", body])).collect();
            prop_assert_eq!(sha256_of_each(b"tag", &bodies), expected);
        }

        #[test]
        fn a_pair_is_hashed_as_its_bytes(tag: u8, left: Hash, right: Hash) {
            let expected: Hash = Sha256::digest([&[tag][..], &left, &right].concat()).into();
            prop_assert_eq!([sha256_of_pair(tag, &left, &right), sha256(&[&[tag], &left, &right])], [expected; 2]);
        }
    }

    #[test]
    fn the_standard_vectors() {
        let hex = |hash: Hash| hash.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
        assert_eq!(hex(sha256(&[])), "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855");
        assert_eq!(
            hex(sha256(&[b"a", b"bc"])),
            "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
        );
    }

    #[test]
    fn a_tag_is_a_prefix() {
        let domain = Domain::new("test");
        assert_eq!(domain.hash(&[b"x", b"yz"]), sha256(&[b"tensor-chain/v1/test\0xyz"]));
        assert_eq!(domain.message(b"xyz"), b"tensor-chain/v1/test\0xyz");
        assert_ne!(domain.hash(&[b"x"]), Domain::new("other").hash(&[b"x"]));
    }
}
