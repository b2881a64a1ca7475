//! The bytes that pushes and walks take.

use std::sync::Arc;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use tensor_chain::GlobalCodebook;
use tensor_gossip::clock::Stamp;
use tensor_gossip::crdt::{Basis, Dot, Entry, Operation, ReplicaId, Vector};

use super::network::{NOW_MS, Network};

const KIB: usize = 1 << 10;
const DIM: usize = 384;

/// Overwrites some of `keys` registers, half of them on each side, and holds one walk to 8 KiB + d × (value + 1 KiB).
#[expect(clippy::print_stdout, reason = "the figures are the result")]
fn check_repair_cost(keys: u64) {
    let network = Network::new(2, 1);
    let register = |n| {
        let dot = Dot { replica: ReplicaId(1), sequence: n + 1 };
        (format!("k{n}"), Entry::default().write(&Operation::Set(vec![0; 16]), dot, Stamp(1)).unwrap())
    };
    for node in &network.nodes {
        node.store.merge((0..keys).map(register).collect(), NOW_MS).unwrap();
    }
    for (differing, value) in
        [(0, 0), (1, 100), (10, 100), (100, 100), (1_000, 100), (10, 20_000), (10, 20_000)]
    {
        for n in 0..differing {
            network.write(n % 2, &format!("k{n}"), Operation::Set(vec![1; value]));
        }
        let bytes = network.measure_walk(0, 1);
        println!("{differing} of {keys} keys differ, values of {value} bytes: {bytes} bytes");
        assert!(network.converged());
        assert!(bytes <= 8 * KIB + differing * (value + KIB));
    }
}

#[test]
fn a_repair_costs_a_kibibyte_for_each_key_beyond_its_value() {
    check_repair_cost(5_000);
}

#[test]
#[ignore = "builds two stores of a million keys"]
fn a_repair_costs_no_more_among_a_million_keys() {
    check_repair_cost(1_000_000);
}

#[test]
fn one_append_does_not_resend_the_log() {
    let network = Network::new(2, 1);
    (0..200).for_each(|_| network.write(0, "log", Operation::Append(vec![0; KIB])));
    assert!(network.measure_walk(0, 1) > 200 * KIB);
    (0..2).for_each(|node| network.write(node, "log", Operation::Append(vec![1; KIB])));
    assert!(network.measure_walk(0, 1) < 8 * KIB);
    assert!(network.converged());
}

fn uniform(rng: &mut ChaCha8Rng) -> Vec<f32> {
    (0..DIM).map(|_| rng.next_u32() as f32 / u32::MAX as f32 - 0.5).collect()
}

/// Pushes `vectors` as patterns. Returns their size as dense f32 over all the bytes that moved, keys and
/// timestamps included.
fn push_ratio(vectors: &[Vec<f32>], ours: Option<&Arc<Basis>>, theirs: Option<&Arc<Basis>>) -> f64 {
    let network = Network::new(2, 1);
    network.nodes[0].replicator.set_basis(ours.cloned());
    network.nodes[1].replicator.set_basis(theirs.cloned());
    network.walk(0, 1);
    for (n, values) in vectors.iter().enumerate() {
        let vector = Vector::round(values, None, ours.map(Arc::as_ref)).unwrap();
        assert!(vector.values().iter().zip(values).all(|(stored, x)| (stored - x).abs() < 0.004));
        network.write(
            0,
            &n.to_string(),
            Operation::Pattern { vector, confidence: 1.0, citations: Vec::new() },
        );
    }
    let bytes = network.push(0);
    assert!(network.converged());
    let statistics = network.nodes[0].replicator.statistics();
    assert!(statistics.vector_dense_bytes as f64 > 3.5 * statistics.vector_bytes as f64, "{statistics:?}");
    (vectors.len() * DIM * size_of::<f32>()) as f64 / bytes as f64
}

#[test]
fn vectors_travel_compressed_and_arrive_whatever_the_peer_has_as_codebook() {
    let rng = &mut ChaCha8Rng::seed_from_u64(1);
    let scattered: Vec<_> = (0..50).map(|_| uniform(rng)).collect();
    let ratio = push_ratio(&scattered, None, None);
    assert!(ratio > 3.3, "{ratio}");

    // Each differs from its centroid in a tenth of the components.
    let near = |n: usize| {
        let mut values = scattered[n % 4].clone();
        values.iter_mut().zip(uniform(rng)).skip(n % 10).step_by(10).for_each(|(x, noise)| *x += noise / 4.0);
        values
    };
    let clustered: Vec<_> = (0..50).map(near).collect();
    let basis = |centroids: &[Vec<f32>]| {
        Arc::new(Basis::new(GlobalCodebook::from_centroids(centroids.to_vec()).unwrap()))
    };
    let (ours, other) = (basis(&scattered[..4]), basis(&scattered[4..8]));
    let ratio = push_ratio(&clustered, Some(&ours), Some(&ours));
    assert!(ratio > 8.0, "{ratio}");
    for theirs in [None, Some(&other)] {
        assert!(push_ratio(&clustered, Some(&ours), theirs) < 4.0);
    }
}
