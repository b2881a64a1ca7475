//! `sha256`: every level gives the digests of the reference, which is the `sha2` crate.

use proptest::prelude::*;
use tensor_tests::every_backend;

fn bytes(len: usize) -> Vec<u8> {
    (0..len as u64).map(|at| (at.wrapping_mul(at).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 56) as u8).collect()
}

fn agreed(prefix: &[u8], bodies: &[&[u8]]) -> Vec<[u8; 32]> {
    let backends = every_backend().unwrap();
    let expected = backends[0].sha256(prefix, bodies).value;
    for kernels in &backends[1..] {
        assert!(kernels.sha256(prefix, bodies).value == expected, "{kernels:?}, prefix of {}", prefix.len());
    }
    expected
}

#[test]
fn the_standard_vector() {
    let hex: String = agreed(b"a", &[&b"bc"[..]; 17])[16].iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(hex, "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");
}

#[test]
fn every_length_of_prefix_and_body_up_to_three_blocks() {
    let bytes = bytes(400);
    let bodies: Vec<_> = (0..200).map(|len| &bytes[len..][..len]).collect();
    for prefix in 0..=130 {
        agreed(&bytes[7..][..prefix], &bodies);
    }
}

#[test]
fn every_count_of_equally_long_messages() {
    let bytes = bytes(200);
    for (count, len) in (0..=35).flat_map(|count| [0, 54, 55, 63, 64, 119].map(|len| (count, len))) {
        assert_eq!(agreed(&[1], &(0..count).map(|at| &bytes[at..][..len]).collect::<Vec<_>>()).len(), count);
    }
}

proptest! {
    #[test]
    fn any_mix_of_lengths(
        prefix in 0..70_usize,
        lens in proptest::collection::vec(prop_oneof![8 => 0..140_usize, 1 => 0..3_000_usize], 0..60),
    ) {
        let bytes = bytes(3_100);
        agreed(&bytes[..prefix], &lens.iter().enumerate().map(|(at, &len)| &bytes[at..][..len]).collect::<Vec<_>>());
    }
}
