//! The work that stays on the CPU when an accelerator computes. It limits what any device can gain.

use std::cell::RefCell;
use std::time::Duration;

/// What an accelerator's calls cost one thread of the host, as measured on this machine.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
#[non_exhaustive]
pub struct HostCosts {
    /// Seconds to code one component of a row, and to add it to the checksums.
    pub coding_s: f64,
    /// Seconds to verify and compare the sums of one pair of deltas.
    pub verifying_s: f64,
    /// The most components that stay on the device. A larger corpus is coded again for every search.
    pub resident_values: f64,
}

/// Where one thread spent the time of a call.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct HostTimes {
    /// Turning rows into the device's format.
    pub coding: Duration,
    /// Computing checksums, and checking what the device returned.
    pub checksums: Duration,
    /// Copying to and from the driver's buffers.
    pub copying: Duration,
    /// Ranking candidates exactly, and everything else outside the driver.
    pub ranking: Duration,
    /// Inside wgpu and the driver, without the copies.
    pub driver: Duration,
}

/// A field of [`HostTimes`].
#[derive(Debug, Clone, Copy)]
#[cfg_attr(not(feature = "gpu"), expect(dead_code, reason = "only the GPU backend has phases"))]
pub(crate) enum Phase {
    Coding,
    Checksums,
    Copying,
    Ranking,
    Driver,
}

struct Profile {
    clock: fn() -> Duration,
    phase: Phase,
    since: Duration,
    times: HostTimes,
}

thread_local! {
    static PROFILE: RefCell<Option<Profile>> = const { RefCell::new(None) };
}

/// Makes a call, and divides the time that `clock` counts on this thread among the phases.
pub(crate) fn profile<T>(clock: fn() -> Duration, call: impl FnOnce() -> T) -> (T, HostTimes) {
    PROFILE.set(Some(Profile { clock, phase: Phase::Ranking, since: clock(), times: HostTimes::default() }));
    let value = Phase::Ranking.run(call);
    let times = PROFILE.take().map(|profile| profile.times).unwrap_or_default();
    (value, times)
}

impl Phase {
    /// Counts `work` for this phase if the thread is being profiled, except for the phases that it runs itself.
    pub(crate) fn run<T>(self, work: impl FnOnce() -> T) -> T {
        let outer = self.enter();
        let value = work();
        if let Some(outer) = outer {
            outer.enter();
        }
        value
    }

    /// Switches to this phase. Returns the one that ends, or `None` if the thread is not being profiled.
    fn enter(self) -> Option<Self> {
        PROFILE.with_borrow_mut(|profile| {
            let Profile { clock, phase, since, times } = profile.as_mut()?;
            let total = match phase {
                Self::Coding => &mut times.coding,
                Self::Checksums => &mut times.checksums,
                Self::Copying => &mut times.copying,
                Self::Ranking => &mut times.ranking,
                Self::Driver => &mut times.driver,
            };

            let now = clock();
            *total += now.saturating_sub(*since);
            *since = now;
            Some(std::mem::replace(phase, self))
        })
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn every_moment_counts_for_the_innermost_phase() {
        thread_local!(static NOW: Cell<u64> = const { Cell::new(100) });
        let spend = |seconds| NOW.set(NOW.get() + seconds);
        let call = || {
            spend(1);
            Phase::Coding.run(|| {
                spend(2);
                Phase::Driver.run(|| spend(4));
                spend(8);
            });
            spend(16);
        };
        let ((), times) = profile(|| Duration::from_secs(NOW.get()), call);
        let [ranking, coding, driver] = [17, 10, 4].map(Duration::from_secs);
        assert_eq!(times, HostTimes { ranking, coding, driver, ..HostTimes::default() });
    }
}
