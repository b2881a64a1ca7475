//! The memory that a call may use. The kernels know what they need, and their caller knows what is available.
//!
//! Without a budget, a kernel asks only whether the system grants an allocation. That does not see the limit of a
//! container, in which using the memory gets the process killed.

use super::KernelError;
use crate::platform::memory::is_available;

/// Smaller needs are not checked against the budget, because reading it can take longer than the call.
const MIN_CHECKED_BYTES: usize = 1 << 20;
/// Left free for the allocations that an estimate does not count.
const HEADROOM: u64 = 32 << 20;

/// How many more bytes the process can use at present.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AvailableMemory {
    /// What the system, or the process's container, can still provide.
    pub physical: u64,
    /// What a `ulimit` still lets the process map.
    pub address_space: u64,
}

impl AvailableMemory {
    /// For limits that do not exist, or are not known.
    pub const UNLIMITED: Self = Self { physical: u64::MAX, address_space: u64::MAX };
}

/// Asks the caller for the [`AvailableMemory`] whenever a kernel is about to allocate much.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct MemoryBudget(Option<fn() -> AvailableMemory>);

impl MemoryBudget {
    pub(crate) const NONE: Self = Self(None);

    pub(crate) const fn new(available: fn() -> AvailableMemory) -> Self {
        Self(Some(available))
    }

    fn available(self) -> AvailableMemory {
        self.0.map_or(AvailableMemory::UNLIMITED, |available| available())
    }

    /// The most that a call should plan to use.
    pub(crate) fn usable(self) -> u64 {
        let AvailableMemory { physical, address_space } = self.available();
        physical.min(address_space).saturating_sub(HEADROOM)
    }

    /// Whether there is room for a structure that only saves time.
    pub(crate) fn allows(self, bytes: usize) -> bool {
        (bytes < MIN_CHECKED_BYTES || bytes as u64 <= self.usable()) && is_available(bytes)
    }

    /// Refuses work that needs at least `bytes`, unless they are available. An upper bound would refuse work that fits.
    pub(crate) fn require(self, what: &'static str, bytes: usize) -> Result<(), KernelError> {
        if bytes < MIN_CHECKED_BYTES {
            return Ok(());
        }

        let needed = bytes as u64;
        let AvailableMemory { physical, address_space } = self.available();
        // The allocator may already hold enough addresses.
        if needed > physical || (needed > address_space && !is_available(bytes)) {
            return Err(KernelError::OverBudget { what, needed, available: physical.min(address_space) });
        }
        Ok(())
    }

    /// Refuses work that allocates up to `bytes`, unless the system grants them. A failed allocation would abort the
    /// process.
    pub(crate) fn require_address_space(self, what: &'static str, bytes: usize) -> Result<(), KernelError> {
        if is_available(bytes) {
            return Ok(());
        }
        // The budget gives the fuller message.
        self.require(what, bytes)?;
        Err(KernelError::OutOfMemory { what, bytes })
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    const BUDGET: MemoryBudget =
        MemoryBudget::new(|| AvailableMemory { physical: 100 << 20, ..AvailableMemory::UNLIMITED });

    #[test]
    fn only_optional_work_leaves_headroom() {
        assert!(BUDGET.allows(68 << 20) && !BUDGET.allows(69 << 20));
        assert_eq!(BUDGET.require("it", 100 << 20), Ok(()));
    }

    #[test]
    fn a_lack_of_addresses_refuses_only_what_the_allocator_refuses() {
        let budget = MemoryBudget::new(|| AvailableMemory { address_space: 0, ..AvailableMemory::UNLIMITED });
        assert!(budget.allows(1_000) && !budget.allows(2 << 20));
        assert_eq!(budget.require("it", 2 << 20), Ok(()));
        assert_matches!(
            budget.require("it", usize::MAX / 2),
            Err(KernelError::OverBudget { available: 0, .. })
        );
    }

    #[test]
    fn a_refusal_names_the_need_and_what_is_available() {
        let refusal = BUDGET.require("k-means", 3 << 29).unwrap_err();
        assert_eq!(
            refusal.to_string(),
            "not enough memory for k-means: it needs 1.5 GiB, and 100 MiB are available"
        );

        // Rounding does not make them look equal.
        let refusal = BUDGET.require("k-means", (100 << 20) + 1).unwrap_err();
        assert!(refusal.to_string().contains("needs 101 MiB, and 100 MiB"), "{refusal}");
    }

    #[test]
    fn without_a_budget_only_the_system_refuses() {
        let bytes = usize::MAX / 2;
        assert_eq!(MemoryBudget::NONE.require("it", bytes), Ok(()));
        assert_eq!(
            MemoryBudget::NONE.require_address_space("it", bytes),
            Err(KernelError::OutOfMemory { what: "it", bytes })
        );
    }
}
