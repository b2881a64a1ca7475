//! The options with which a device is opened.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// Resource limits and the fault callback of a device.
#[derive(Clone)]
pub struct Options {
    /// Bytes of device memory that all buffers together may take. The default, 0, follows the card: half of its own memory
    /// if Vulkan reports that, and otherwise 2 GiB.
    pub memory_bytes: u64,
    /// Maximum bytes of rows in one buffer; larger batches are split. Default: the adapter's limit, often only 128 MiB.
    pub buffer_bytes: u64,
    /// How long one submission may take. Default: 10 s. A software driver has six times as long, and then two more
    /// minutes to stop working, because the process could not exit safely before.
    pub timeout: Duration,
    /// Fewer pairs than these are left to the CPU. Default: 1,024, those of one workgroup.
    pub least_pairs: u64,
    /// Maximum pairs that one tile may list before it is split; at least 1,024. Default: 2²². The list of a
    /// join holds from 2¹² to 2²⁰.
    pub list_entries: usize,
    /// Maximum 16-byte products in one submission. Default: what the device does in 30 ms at the rate measured when it
    /// is opened, from 2²⁵ to 2³⁸. That is far below the timeout at which an operating system resets a device.
    pub work: Option<u64>,
    /// Called once, with a one-line message, when a fault disables the device.
    pub on_fault: Option<Arc<OnFault>>,
    /// Whether to use the matrix units, for tests. By default they are used if that is faster.
    #[doc(hidden)]
    pub matrices: Option<bool>,
    /// Modifies what is read from the device, so that tests can inject wrong results.
    #[doc(hidden)]
    pub tamper: Option<Arc<Tamper>>,
}

/// Receives the message of a fault.
type OnFault = dyn Fn(&str) + Send + Sync;
/// Changes the words of each readback of a submission.
type Tamper = dyn Fn(&mut Vec<Vec<u32>>) + Send + Sync;

impl Default for Options {
    fn default() -> Self {
        Self {
            memory_bytes: 0,
            buffer_bytes: u64::MAX,
            timeout: Duration::from_secs(10),
            least_pairs: 1 << 10,
            list_entries: 1 << 22,
            work: None,
            on_fault: None,
            matrices: None,
            tamper: None,
        }
    }
}

impl Options {
    /// The limit on memory, unless it follows the card.
    pub(in crate::gpu) fn memory_limit(&self) -> Option<u64> {
        (self.memory_bytes > 0).then_some(self.memory_bytes)
    }
}

impl fmt::Debug for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { memory_bytes, buffer_bytes, timeout, least_pairs, list_entries, work, .. } = self;
        f.debug_struct("Options")
            .field("memory_bytes", memory_bytes)
            .field("buffer_bytes", buffer_bytes)
            .field("timeout", timeout)
            .field("least_pairs", least_pairs)
            .field("list_entries", list_entries)
            .field("work", work)
            .finish_non_exhaustive()
    }
}
