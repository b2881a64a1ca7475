//! Rounding, and the two encodings of a vector.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tensor_chain::GlobalCodebook;
use tensor_chain::encoding::{Decode, Encode, Reader, Writer};

use super::*;

fn random(seed: u64, scale: f32) -> Vec<f32> {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    (0..384).map(|_| scale * rng.random_range(-1.0..1.0_f32)).collect()
}

fn basis(seeds: std::ops::Range<u64>) -> Basis {
    Basis::new(GlobalCodebook::from_centroids(seeds.map(|seed| random(seed, 1.0)).collect()).unwrap())
}

fn near_centroid(seed: u64) -> Vec<f32> {
    random(seed, 1.0).iter().zip(random(99, 0.02)).map(|(x, noise)| x + noise).collect()
}

#[test]
fn rounding_keeps_the_tolerance_and_states_its_error() {
    let basis = basis(0..4);
    for values in [random(7, 1.0), random(7, 1e38), random(7, 1e-42), near_centroid(2), vec![0.0; 3]] {
        for tolerance in [0.0, 1e-4, 0.02, 10.0] {
            let vector = Vector::round(&values, Some(tolerance), Some(&basis)).unwrap();
            let error = vector.values().iter().zip(&values).map(|(a, b)| (a - b).abs()).fold(0.0, f32::max);
            assert_eq!((vector.error(), vector.values().len()), (error, values.len()));
            assert!(error <= tolerance);
        }
    }
}

#[test]
fn a_vector_takes_a_quarter_by_default_and_less_near_a_centroid() {
    let plain = Vector::round(&random(7, 1.0), None, None).unwrap();
    assert!(plain.wire_bytes() <= 402 && plain.error() <= 0.004, "{}", plain.wire_bytes());
    let near = Vector::round(&near_centroid(2), Some(0.02), Some(&basis(0..4))).unwrap();
    assert!(near.wire_bytes() <= 4 * 384 / 8, "{}", near.wire_bytes());
}

#[test]
fn a_vector_is_the_same_with_its_codebook_another_or_none() {
    let (ours, later) = (basis(0..4), basis(4..8));
    let vector = Vector::round(&near_centroid(2), Some(0.02), Some(&ours)).unwrap();
    let [mut a] = replicas();
    let entry = a.write(Operation::Pattern { vector, confidence: 1.0, citations: Vec::new() });
    let [short, inline] = [&ours, &later].map(|basis| {
        let mut writer = Writer::new();
        entry.encode_against(&mut writer, Some(basis));
        let bytes = writer.into_bytes();
        assert_eq!(Entry::decode_against(&mut Reader::new(&bytes), Some(basis)).unwrap(), entry);
        bytes
    });
    assert!(short.len() + 384 < inline.len() && Entry::from_bytes(&short).is_err());
    assert_eq!(inline, entry.to_bytes());
    assert_eq!(Entry::from_bytes(&inline), Ok(entry));
}

#[test]
fn bad_vectors_are_refused() {
    assert_eq!(Vector::round(&[], None, None), Err(CrdtError::Dimension(0)));
    assert_eq!(Vector::round(&vec![0.0; 8_193], None, None), Err(CrdtError::Dimension(8_193)));
    for bad in [f32::NAN, f32::INFINITY] {
        assert!(Vector::round(&[1.0, bad], None, None).is_err());
        assert!(Vector::round(&[1.0], Some(bad), None).is_err());
    }
    assert!(Vector::round(&[1.0], Some(-1.0), None).is_err());
}
