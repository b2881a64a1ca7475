//! SHA-256, with and without domain separation.
//!
//! Hashed and signed messages start with a tag that names their purpose, so bytes produced for one purpose are never
//! accepted for another.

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

fn digest<'a>(parts: impl Iterator<Item = &'a [u8]>) -> Hash {
    #[cfg(target_arch = "x86_64")]
    if lacks_sha_instructions() {
        let (mut context, mut hash) = (ring::digest::Context::new(&ring::digest::SHA256), Hash::default());
        parts.for_each(|part| context.update(part));
        hash.copy_from_slice(context.finish().as_ref());
        return hash;
    }
    parts.fold(Sha256::new(), Digest::chain_update).finalize().into()
}

/// As Intel's servers before Ice Lake do. There `sha2` has only portable code, and ring's assembly is faster.
#[cfg(target_arch = "x86_64")]
fn lacks_sha_instructions() -> bool {
    !std::arch::is_x86_feature_detected!("sha")
}

/// SHA-256 of a tag byte followed by two hashes, as in most tree nodes. Equal to [`sha256`] of the three, with the
/// padding precomputed for the fixed length.
#[must_use]
pub fn sha256_of_pair(tag: u8, left: &Hash, right: &Hash) -> Hash {
    let [hash] = sha256_of_pairs(tag, [[left, right]]);
    hash
}

/// [`sha256_of_pair`] of several. Their steps take turns, so that a processor works on one while another waits for a result.
pub(crate) fn sha256_of_pairs<const N: usize>(tag: u8, pairs: [[&Hash; 2]; N]) -> [Hash; N] {
    #[cfg(target_arch = "x86_64")]
    if lacks_sha_instructions() {
        return pairs.map(|[left, right]| sha256(&[&[tag], left, right]));
    }
    // FIPS 180-4, section 5.1.1: behind 65 bytes follow a one bit, zeros, and the length in bits as the last 8 bytes.
    let mut messages = [[[0; 64]; 2]; N];
    for (message, [left, right]) in messages.iter_mut().zip(pairs) {
        let bytes = message.as_flattened_mut();
        bytes[0] = tag;
        bytes[1..33].copy_from_slice(left);
        bytes[33..65].copy_from_slice(right);
        bytes[65] = 0x80;
        bytes[120..].copy_from_slice(&(65_u64 * 8).to_be_bytes());
    }
    let mut states = [INITIAL_STATE; N];
    for block in 0..2 {
        for (state, message) in states.iter_mut().zip(&messages) {
            compress256(state, &message[block..=block]);
        }
    }
    let mut hashes = [[0; 32]; N];
    for (bytes, word) in hashes.as_flattened_mut().as_chunks_mut().0.iter_mut().zip(states.as_flattened()) {
        *bytes = word.to_be_bytes();
    }
    hashes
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
