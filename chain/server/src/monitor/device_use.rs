//! Each kernel operation's share of calls on the GPU, for the status and the metrics.

use std::collections::BTreeMap;

use tensor_client::wire::DeviceUse;
use tensor_kernels::Fallback;

/// Groups the dispatch counts of the kernels by operation.
pub(crate) fn by_operation(
    counts: &BTreeMap<(&'static str, Option<Fallback>), u64>,
) -> BTreeMap<&'static str, DeviceUse> {
    let mut operations = BTreeMap::<_, DeviceUse>::new();
    for (&(operation, fallback), &calls) in counts {
        let used = operations.entry(operation).or_default();
        match fallback {
            None => used.on_device = calls,
            Some(reason) => _ = used.on_cpu.insert(reason.name().to_owned(), calls),
        }
        used.share = used.on_device as f64 / (used.on_device + used.on_cpu.values().sum::<u64>()) as f64;
    }
    operations
}
