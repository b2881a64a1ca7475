//! Refuses an allocation that would abort the process or get it killed.

use std::fs;
use std::io;
use std::path::Path;

use tensor_kernels::Threads;
use tensor_kernels::internal::working_memory::AvailableMemory;

/// Smaller allocations are not checked.
pub(crate) const SMALL: u64 = 1 << 20;
/// Left free for decoding and for the error message.
const HEADROOM: u64 = 32 << 20;
/// The stack of a thread, which counts against a `ulimit`.
const STACK_BYTES: u64 = 2 << 20;

/// Whether `bytes` more can be allocated and used. Ask before a large allocation, whose failure ends the process.
///
/// On Linux this checks available memory and cgroup limits; elsewhere, only that the system grants the allocation.
#[must_use]
pub fn fits_in_memory(bytes: u64) -> bool {
    if bytes < SMALL {
        return true;
    }
    available_without_swap().is_none_or(|free| bytes.saturating_add(HEADROOM) <= free)
        && fits_in_address_space(bytes)
}

/// The kernels' memory budget. It counts swap, because a kernel refuses only what cannot run at all.
pub(crate) fn available_memory() -> AvailableMemory {
    AvailableMemory {
        physical: available(&["MemAvailable:", "SwapFree:"]).unwrap_or(u64::MAX),
        address_space: below_ulimit().unwrap_or(u64::MAX),
    }
}

/// The bytes that a job can plan with at present, after some headroom.
#[derive(Debug, Clone, Copy)]
pub struct FreeMemory {
    /// What the process can allocate.
    pub own: u64,
    /// What that and the page cache can take together. No `ulimit` restricts the cache.
    pub with_cache: u64,
    /// What is missing even for the headroom.
    pub deficit: u64,
}

impl FreeMemory {
    /// Where the system does not say, there is no limit.
    #[must_use]
    pub fn now() -> Self {
        let physical = available_without_swap().unwrap_or(u64::MAX);
        let own = physical.min(below_ulimit().unwrap_or(u64::MAX));
        Self {
            own: own.saturating_sub(HEADROOM),
            with_cache: physical.saturating_sub(HEADROOM),
            deficit: HEADROOM.saturating_sub(own),
        }
    }
}

/// As many of the `threads` as half of the free memory allows, if each holds so many `bytes`. One always runs.
#[doc(hidden)]
#[must_use]
pub fn affordable_threads(threads: Threads, bytes: u64) -> Threads {
    let affordable = FreeMemory::now().own / 2 / (bytes + STACK_BYTES);
    Threads::from_count(affordable.clamp(1, threads.count() as u64) as usize)
}

/// A warning before a method that reads mapped rows of so many bytes at random, if the page cache cannot hold them.
#[must_use]
pub fn random_access_warning(bytes: u64) -> Option<String> {
    let free = (bytes >= SMALL).then(available_without_swap).flatten().filter(|&free| free < bytes)?;
    Some(format!(
        "the mapped rows take {} MiB, and {} MiB of memory are available; this method reads them at random, so it may \
         read the file many times over",
        bytes.div_ceil(1 << 20),
        free >> 20
    ))
}

/// A clause for a refusal, which names a need that [does not fit](fits_in_memory) and what is available.
#[must_use]
pub fn describe_shortage(bytes: u64) -> String {
    let needed = format!("another {} MiB are needed", bytes.div_ceil(1 << 20));
    let free = available_without_swap().into_iter().chain(below_ulimit()).min();
    match free.map(|free| free.saturating_sub(HEADROOM)) {
        Some(usable) if usable < bytes => format!("{needed}, and {} MiB are available", usable >> 20),
        _ => format!("{needed} and not available"),
    }
}

/// Whether the system grants `bytes` more, which a `ulimit` can prevent. No page is touched.
pub(crate) fn fits_in_address_space(bytes: u64) -> bool {
    if bytes < SMALL {
        return true;
    }
    if let Some(free) = below_ulimit() {
        // An allocator can keep a probe's addresses for the next probe, and deny them to small allocations.
        return bytes.saturating_add(HEADROOM) <= free;
    }
    let mut probe = Vec::<u8>::new();
    let granted =
        usize::try_from(bytes.saturating_add(HEADROOM)).is_ok_and(|n| probe.try_reserve_exact(n).is_ok());
    // Without a use, the optimiser may remove the allocation and assume that it succeeded.
    std::hint::black_box(&probe);
    granted
}

/// [`fits_in_memory`], for code that returns I/O errors.
pub(crate) fn check_memory(bytes: u64) -> io::Result<()> {
    if fits_in_memory(bytes) {
        return Ok(());
    }
    Err(io::Error::new(io::ErrorKind::OutOfMemory, shortage(bytes, "split the file")))
}

pub(crate) fn shortage(bytes: u64, remedy: &str) -> String {
    format!("too large for memory: {}; {remedy}", describe_shortage(bytes))
}

fn available_without_swap() -> Option<u64> {
    available(&["MemAvailable:"])
}

/// The sum of these fields of Linux's memory statistics, within the limits of this process's cgroups; `None` on other
/// systems.
fn available(fields: &[&str]) -> Option<u64> {
    let statistics = fs::read_to_string("/proc/meminfo").ok()?;
    let kibibytes: u64 = fields.iter().map(|name| field(&statistics, name)).sum::<Option<_>>()?;
    let system = kibibytes.saturating_mul(1_024);
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let path = |marker| groups.lines().find_map(|line| Some(line.split_once(marker)?.1)).unwrap_or("");
    let v2_root = Path::new("/sys/fs/cgroup");
    let v1_root = Path::new("/sys/fs/cgroup/memory");
    let v2 = Path::new(path("0::/"))
        .ancestors()
        .map(|group| room(&v2_root.join(group), "memory.max", ["anon", "shmem"]));
    let v1 = Path::new(path(":memory:/"))
        .ancestors()
        .map(|group| room(&v1_root.join(group), "memory.limit_in_bytes", ["total_rss", "total_shmem"]));
    Some(v2.chain(v1).flatten().fold(system, u64::min))
}

/// Bytes that this process may still map under `ulimit -v` and `-d`; `None` without these limits, or without Linux.
fn below_ulimit() -> Option<u64> {
    let limits = fs::read_to_string("/proc/self/limits").ok()?;
    let room = |&(limit, used): &(&str, &str)| {
        let limit = field(&limits, limit)?;
        Some(limit.saturating_sub(1_024 * field(&fs::read_to_string("/proc/self/status").ok()?, used)?))
    };
    [("Max address space", "VmSize:"), ("Max data size", "VmData:")].iter().filter_map(room).min()
}

/// A cgroup's limit less its anonymous memory and its files on a tmpfs. The page cache does not count, because it is
/// reclaimed.
fn room(group: &Path, limit: &str, [anonymous, shared]: [&str; 2]) -> Option<u64> {
    let limit: u64 = fs::read_to_string(group.join(limit)).ok()?.trim().parse().ok()?;
    let used = fs::read_to_string(group.join("memory.stat")).ok()?;
    Some(limit.saturating_sub(field(&used, anonymous)?).saturating_sub(field(&used, shared).unwrap_or(0)))
}

fn field(text: &str, name: &str) -> Option<u64> {
    text.lines().find_map(|line| {
        line.strip_prefix(name)?.strip_prefix([' ', '\t'])?.split_whitespace().next()?.parse().ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_on_a_tmpfs_count_against_a_cgroup() {
        let group = tempfile::tempdir().unwrap();
        fs::write(group.path().join("memory.max"), "1000\n").unwrap();
        fs::write(group.path().join("memory.stat"), "anon 100\nfile 700\nshmem_thp 0\nshmem 300\n").unwrap();
        assert_eq!(room(group.path(), "memory.max", ["anon", "shmem"]), Some(600));
    }
}
