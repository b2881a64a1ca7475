//! Tests of the types: examples, the laws of the join, and vectors.

mod examples;
mod laws;
mod vectors;

use tensor_tests::allocation::Counting;

use super::*;
use crate::clock::Clock;

/// Serves the decoder tests of every module.
#[global_allocator]
static ALLOCATOR: Counting = Counting;

/// One key on one replica.
#[derive(Debug)]
struct Replica {
    last: Dot,
    clock: Clock,
    wall_ms: u64,
    entry: Entry,
}

fn replicas<const N: usize>() -> [Replica; N] {
    std::array::from_fn(|i| Replica {
        last: Dot { replica: ReplicaId(i as u64), sequence: 0 },
        clock: Clock::default(),
        wall_ms: 1_000,
        entry: Entry::default(),
    })
}

impl Replica {
    fn try_write(&mut self, operation: &Operation) -> Result<Entry, CrdtError> {
        self.last.sequence += 1;
        let delta = self.entry.write(operation, self.last, self.clock.now(self.wall_ms))?;
        self.entry.join(&delta);
        Ok(delta)
    }

    fn write(&mut self, operation: Operation) -> Entry {
        self.try_write(&operation).unwrap()
    }

    fn value(&self) -> Option<Value> {
        self.entry.value()
    }
}

fn sync(a: &mut Replica, b: &mut Replica) {
    a.entry.join(&b.entry);
    b.entry.join(&a.entry);
    assert_eq!(a.entry, b.entry);
}

fn pattern(values: &[f32], confidence: f64, citations: &[&str]) -> Operation {
    let vector = Vector::round(values, Some(0.0), None).unwrap();
    Operation::Pattern { vector, confidence, citations: citations.iter().map(|&text| text.into()).collect() }
}
