//! The last write of every key that exists at a height.
//!
//! A block has many values, so blocks are read where they still exist, and the other keys one by one. The horizon may
//! rise meanwhile. That only moves keys from the first way to the second, as long as it does not pass the height.
//! A damaged block moves all remaining keys there, since a read by key needs only the live value.

use std::collections::{BTreeMap, HashMap};
use std::mem;
use std::ops::RangeInclusive;

use tensor_client::wire::OperationName;
use tensor_tools::progress::Progress;

use super::writes::{ReadError, Write, Writes};
use crate::exit::Failure;

/// Calls `take` with those of the last writes whose operation is wanted. `heights` go from the horizon to the
/// exported state. `progress` starts a bar.
pub(super) fn read(
    writes: &Writes<'_>,
    heights: RangeInclusive<u64>,
    is_wanted: impl Fn(OperationName) -> bool,
    progress: impl Fn(&'static str, usize) -> Progress,
    mut take: impl FnMut(Write) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let (mut horizon, height) = heights.into_inner();
    let last = loop {
        let heights = horizon + 1..=height;
        let mut last = HashMap::new();
        let read = writes.read(heights.clone(), false, &progress("reading", heights.count()), |write| {
            match write.operation {
                OperationName::Delete => last.remove(&write.key),
                operation => last.insert(write.key, ((write.height, write.position), operation)),
            };
            Ok(())
        });
        match read {
            Ok(()) => break last,
            Err(error) => horizon = last_skipped_block(error, height)?,
        }
    };

    let mut by_key = if horizon == 0 { Vec::new() } else { writes.keys_at(height)? };
    by_key.retain(|key| !last.contains_key(key));
    let wanted = last.into_iter().filter(|(_, (_, operation))| is_wanted(*operation));
    let mut by_place: BTreeMap<_, _> = wanted.map(|(key, (place, _))| (place, key)).collect();
    loop {
        writes.read_state(&by_key, height, &progress("exporting", by_key.len()), |write| {
            if is_wanted(write.operation) { take(write) } else { Ok(()) }
        })?;
        let mut heights: Vec<u64> = by_place.keys().map(|&(height, _)| height).collect();
        heights.dedup();
        let bar = progress("exporting", heights.len());
        let read = writes.read(heights, true, &bar, |write| {
            by_place.remove(&(write.height, write.position)).map_or(Ok(()), |_| take(write))
        });
        let Err(error) = read else { return Ok(()) };
        let above = by_place.split_off(&(last_skipped_block(error, height)? + 1, 0));
        by_key = mem::replace(&mut by_place, above).into_values().collect();
    }
}

/// The height up to which values are read by key after this error, in an export of the state at `height`.
fn last_skipped_block(error: ReadError, height: u64) -> Result<u64, Failure> {
    match error {
        ReadError::Pruned { horizon } => Ok(horizon),
        ReadError::Unreadable(failure) => {
            tracing::warn!(
                cause = failure.message(),
                "cannot read a block: exporting the live values by key"
            );
            Ok(height)
        }
        ReadError::Failed(failure) => Err(failure),
    }
}

#[cfg(test)]
mod tests {

    use tensor_chain::Height;
    use tensor_client::Ledger;

    use super::super::writes::Value;
    use super::*;

    const HEIGHT: u64 = 50;
    const KEYS: u64 = 40;

    /// The heights of the rows, if the chain is pruned to `first` after its horizon was read, and to `then` at the
    /// first row.
    fn exported(first: u64, then: u64) -> Result<Vec<u64>, Failure> {
        let dir = tempfile::tempdir().unwrap();
        let writes = Writes { ledger: Ledger::open(dir.path()).unwrap(), prefix: "" };
        let chain = writes.ledger.chain().unwrap();
        for height in 1..=HEIGHT + 5 {
            chain.put((height % KEYS).to_string(), height.to_string()).unwrap();
        }
        chain.prune(Height(first), None).unwrap();
        let mut heights = Vec::new();
        let take = |write: Write| {
            if heights.is_empty() {
                chain.prune(Height(then), None).unwrap();
            }
            assert_eq!(write.key, (write.height % KEYS).to_string());
            assert!(
                matches!(write.value, Some(Value::Bytes(value)) if value == write.height.to_string().as_bytes())
            );
            heights.push(write.height);
            Ok(())
        };
        read(&writes, 0..=HEIGHT, |_| true, |_, _| Progress::hidden(), take)?;
        heights.sort_unstable();
        Ok(heights)
    }

    #[test]
    fn pruning_meanwhile_loses_and_repeats_no_key() {
        for (first, then) in [(1, 30), (25, 25), (25, 35), (25, HEIGHT), (HEIGHT, HEIGHT)] {
            assert_eq!(
                exported(first, then).unwrap(),
                Vec::from_iter(HEIGHT - KEYS + 1..=HEIGHT),
                "{first}, {then}"
            );
        }
    }

    #[test]
    fn pruning_the_exported_state_is_an_error() {
        for first in [1, 25, HEIGHT + 1] {
            let said = format!("{:?}", exported(first, HEIGHT + 1).unwrap_err());
            assert!(said.contains("pruned"), "{said}");
        }
    }
}
