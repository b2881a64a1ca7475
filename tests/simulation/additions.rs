//! Additions to a few shared vectors under a contract, and what must hold for them at the end of a run.
//!
//! Deltas are small integers, so nothing is rounded and the checks need none of the kernels. Each changeset also puts a
//! key of its own, by which it is found in the chain.

use std::collections::{BTreeMap, BTreeSet};

use tensor_chain::addition::Addition;
use tensor_chain::contract::{Contract, Rule, Shape, Subject};
use tensor_chain::{Changeset, DEFAULT_EMBEDDING_DIM, Height, Operation, TensorChain};
use tensor_kernels::{DeltaVector, SparseVec};

use crate::random::Random;

const PREFIX: &str = "sum/";
const KEYS: usize = 2;
/// Components that additions change.
const WIDTH: usize = 4;
/// The contract keeps every component within this of zero. It is so small that many additions would cross it.
const BOUND: i32 = 4;

type Vector = [i32; WIDTH];

/// An addition as its client sent it.
#[derive(Debug, Clone)]
pub struct Added {
    /// The key that only this changeset puts.
    pub marker: String,
    key: String,
    delta: Vector,
    /// The greatest height that the client had seen.
    seen: Height,
    /// Whether the client was told that it violates the contract.
    pub violates: bool,
}

/// The changeset that installs the contract on a chain that has none.
pub fn contract() -> Changeset {
    let shape = Shape::Box { lower: vec![f64::from(-BOUND)], upper: vec![f64::from(BOUND)] };
    let mut contract = Contract::default();
    contract.insert(Rule::new("bound", PREFIX, Subject::Vector, shape).unwrap()).unwrap();
    contract.to_changeset().unwrap()
}

/// Whether a key holds a sum.
pub fn is_sum(key: &str) -> bool {
    key.starts_with(PREFIX)
}

impl Added {
    pub fn draw(random: &mut Random, seen: Height, unique: &[u8]) -> Self {
        let mut delta = [0; WIDTH];
        for _ in 0..2 {
            delta[random.index(WIDTH)] = [-3, -2, -1, 1, 2, 3][random.index(6)];
        }
        let marker = format!("added-{}", String::from_utf8_lossy(unique));
        Self { marker, key: format!("{PREFIX}{}", random.index(KEYS)), delta, seen, violates: false }
    }

    /// With a begin height, it is compared with the additions since.
    pub fn changeset(&self, has_begin: bool) -> Changeset {
        let put = Operation::Put { key: self.marker.clone(), data: self.marker.clone().into_bytes() };
        let steps = vec![Addition::new(&self.key, encoded(self.delta)).into(), put.into()];
        Changeset::from_steps(has_begin.then_some(self.seen), BTreeSet::new(), steps, None).unwrap()
    }

    /// The sum, if the contract allows it.
    fn to(&self, vector: Vector) -> Option<Vector> {
        let sum: Vector = std::array::from_fn(|index| vector[index] + self.delta[index]);
        sum.iter().all(|component| component.abs() <= BOUND).then_some(sum)
    }
}

fn encoded(vector: Vector) -> DeltaVector {
    let mut dense = vector.map(|component| component as f32).to_vec();
    dense.resize(DEFAULT_EMBEDDING_DIM.get() as usize, 0.0);
    DeltaVector::from_sparse(&SparseVec::from_dense(&dense).unwrap()).unwrap()
}

/// An addition in the chain: its height, its marker and the result that the block shows.
type Applied = (Height, String, DeltaVector);

/// Checks the additions against the blocks and the last state of a chain.
pub fn check(chain: &TensorChain, sent: &[Added]) -> Result<(), String> {
    let (mut log, mut last) = (Vec::new(), BTreeMap::new());
    for block in chain.iter() {
        let block = block.map_err(|error| error.to_string())?;
        for operations in block.changesets.iter().map(Changeset::transactions) {
            let Some(sum) = operations.iter().find(|operation| is_sum(operation.key())) else { continue };
            let marker = operations.iter().find(|operation| !is_sum(operation.key()));
            let (Operation::Embed { key, vector }, Some(marker)) = (sum, marker) else {
                return Err(format!("Atomicity: nobody sent {operations:?}"));
            };
            log.push((block.header.height, marker.key().to_owned(), vector.clone()));
            last.insert(key.clone(), sum.written().map(|value| value.to_vec()));
        }
    }
    for (key, expected) in last {
        if chain.get(&key).map_err(|error| error.to_string())? != expected {
            return Err(format!("SumOfAdditions: {key} does not hold the result of its last addition"));
        }
    }
    check_log(&log, sent)
}

fn check_log(log: &[Applied], sent: &[Added]) -> Result<(), String> {
    let mut sums = BTreeMap::<&str, Vec<(Height, Vector)>>::new();
    for added in sent {
        sums.insert(&added.key, vec![(Height(0), [0; WIDTH])]);
    }
    for (height, marker, result) in log {
        let added = sent.iter().find(|added| added.marker == *marker);
        let added = added.ok_or_else(|| format!("SumOfAdditions: nobody sent {marker}"))?;
        let history = sums.get_mut(added.key.as_str()).unwrap();
        let before = history.last().unwrap().1;
        let Some(sum) = added.to(before) else {
            return Err(format!("ContractHolds: {added:?} was added to {before:?} at height {height}"));
        };
        if *result != encoded(sum) {
            return Err(format!("SumOfAdditions: {before:?} and {added:?} gave {result:?} at {height}"));
        }
        history.push((*height, sum));
    }
    for added in sent.iter().filter(|added| added.violates) {
        // It met the sum that its client could have seen, or a later one.
        let history = &sums[added.key.as_str()];
        let seen = history.partition_point(|(height, _)| *height <= added.seen) - 1;
        if history[seen..].iter().all(|(_, sum)| added.to(*sum).is_some()) {
            return Err(format!("RefusalHasCause: the contract allows {added:?} on every sum since"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn added(marker: &str, by: i32) -> Added {
        let (marker, key) = (marker.to_owned(), format!("{PREFIX}0"));
        Added { marker, key, delta: [by, 0, 0, 0], seen: Height(1), violates: false }
    }

    /// The invariant that fails if 3 is added first, and `second` then gives `result` or is refused.
    fn violated(second: i32, result: Option<i32>) -> Option<String> {
        let sent = [added("a", 3), Added { violates: result.is_none(), ..added("b", second) }];
        let applied =
            |height, marker: &str, sum| (Height(height), marker.to_owned(), encoded([sum, 0, 0, 0]));
        let log: Vec<_> =
            [applied(1, "a", 3)].into_iter().chain(result.map(|sum| applied(2, "b", sum))).collect();
        check_log(&log, &sent).err().map(|why| why.split(':').next().unwrap().to_owned())
    }

    #[test]
    fn wrong_sums_and_missed_or_invented_refusals_are_found() {
        assert_eq!(violated(1, Some(4)), None);
        assert_eq!(violated(2, None), None);
        assert_eq!(violated(1, Some(1)).unwrap(), "SumOfAdditions");
        assert_eq!(violated(2, Some(5)).unwrap(), "ContractHolds");
        assert_eq!(violated(1, None).unwrap(), "RefusalHasCause");
    }
}
