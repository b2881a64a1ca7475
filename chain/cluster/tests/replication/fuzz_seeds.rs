//! The fuzzer's inputs for peer traffic are written by hand, so this keeps them valid.

#[path = "../../../../tests/fuzz/src/peer_seeds.rs"]
mod peer_seeds;

use tensor_chain::encoding::Encode;
use tensor_chain::replicated::ReplicatedEntry;
use tensor_cluster::fuzz_peer_decoders;

#[test]
fn seeds_are_accepted_and_no_cut_or_flipped_bit_causes_a_panic() {
    for seed in peer_seeds::all(&ReplicatedEntry::Session.to_bytes()) {
        assert!(fuzz_peer_decoders(&seed), "{seed:?}");
        assert!(!fuzz_peer_decoders(&[&seed[..], &[0xff; 3]].concat()), "{seed:?}");
        for at in 0..seed.len() {
            let _ = fuzz_peer_decoders(&seed[..at]);
            for bit in 0..8 {
                let mut flipped = seed.clone();
                flipped[at] ^= 1 << bit;
                let _ = fuzz_peer_decoders(&flipped);
            }
        }
    }
}
