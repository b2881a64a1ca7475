//! Clients whose deltas often conflict with recent ones.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use tensor_chain::DEFAULT_EMBEDDING_DIM;
use tensor_client::text::Data;
use tensor_client::{ClientError, wire};
use tensor_tests::faults;

use crate::nodes::client;

const WRITERS: u64 = 16;
/// How many blocks behind the tip a write may begin. It is large enough for validation to use the accelerator.
const BEHIND: u64 = 64;

/// Writers at work.
pub struct Writers {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<(u64, u64)>>,
}

impl Writers {
    pub fn start(endpoints: &[String]) -> Self {
        let (stop, seed) = (Arc::new(AtomicBool::new(false)), faults::seed("DIVERGENCE_SEED"));
        let write = |writer: u64| {
            let (endpoints, stop) = (endpoints.to_vec(), Arc::clone(&stop));
            let random = ChaCha8Rng::seed_from_u64(seed ^ writer);
            thread::spawn(move || write_until(writer, random, &endpoints, &stop))
        };
        let threads = (0..WRITERS).map(write).collect();
        Self { stop, threads }
    }

    /// Writes that stood, and writes that were refused for their vector.
    pub fn stop(self) -> (u64, u64) {
        self.stop.store(true, Ordering::Relaxed);
        let counts = self.threads.into_iter().map(|thread| thread.join().unwrap());
        counts.fold((0, 0), |(stood, refused), (s, r)| (stood + s, refused + r))
    }
}

fn write_until(writer: u64, mut random: ChaCha8Rng, endpoints: &[String], stop: &AtomicBool) -> (u64, u64) {
    let (node, mut tip, mut stood, mut refused) = (client(endpoints), 0_u64, 0, 0);
    for n in 0.. {
        if stop.load(Ordering::Relaxed) {
            break;
        }
        let key = format!("{writer}-{n}");
        let mut batch =
            wire::WriteBatch::new(vec![wire::WriteOperation::Put { key, value: Data::of(b"value") }]);
        batch.begin_height = Some(tip.saturating_sub(u64::from(random.next_u32()) % BEHIND));
        batch.embedding = Some(wire::Vector::Dense(vector(&mut random)));
        match node.wait(node.client().commit_batch(&batch)) {
            Ok(commit) => (tip, stood) = (commit.height, stood + 1),
            Err(ClientError::Refused { problem: wire::Problem::DeltaConflict { with, .. }, .. }) => {
                (tip, refused) = (tip.max(with), refused + 1);
            }
            // A node that ends leaves writes without an answer.
            Err(_) => {}
        }
    }
    (stood, refused)
}

/// Three components: of two vectors with the same two large ones and another small one the cosine is 0.89, which is too
/// much.
fn vector(random: &mut ChaCha8Rng) -> Vec<f32> {
    let mut vector = vec![0.0; DEFAULT_EMBEDDING_DIM.get() as usize];
    for weight in [0.5, 1.0, 1.0] {
        let position = random.next_u32() as usize % vector.len();
        vector[position] = weight;
    }
    vector
}
