//! A hybrid logical clock. It stamps the CRDT store, never a block.
//!
//! Stamps follow the wall clock where they can, never go backwards, and are later than every stamp observed before.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// How far ahead of the local wall clock a received stamp may be, in milliseconds.
pub const MAX_AHEAD_MS: u64 = 60_000;

const COUNTER_BITS: u32 = 16;

/// 48 bits of milliseconds since the Unix epoch, then a 16-bit counter that carries into them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Stamp(pub u64);

impl Stamp {
    /// The first stamp of a millisecond.
    #[must_use]
    pub const fn from_millis(millis: u64) -> Self {
        Self(millis.saturating_mul(1 << COUNTER_BITS))
    }

    /// Milliseconds since the Unix epoch.
    #[must_use]
    pub const fn millis(self) -> u64 {
        self.0 >> COUNTER_BITS
    }

    /// Whether a node whose clock shows `now` would refuse this stamp.
    pub(crate) const fn is_far_ahead_of(self, now: Self) -> bool {
        self.millis().saturating_sub(now.millis()) > MAX_AHEAD_MS
    }

    /// The stamp after this one.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

/// A received stamp is more than [`MAX_AHEAD_MS`] ahead.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "a stamp is {ahead_ms} ms ahead of this node's clock (limit {MAX_AHEAD_MS}); synchronise the nodes' clocks"
)]
pub struct ClockError {
    /// How far ahead it is.
    pub ahead_ms: u64,
}

/// The clock of one node. The wall time is an argument, in milliseconds since the Unix epoch.
#[derive(Debug, Default)]
pub struct Clock {
    last: AtomicU64,
    refused: AtomicU64,
}

impl Clock {
    /// A clock that continues after `last`, the latest stamp in a reopened store.
    #[must_use]
    pub const fn after(last: Stamp) -> Self {
        Self { last: AtomicU64::new(last.0), refused: AtomicU64::new(0) }
    }

    /// A stamp later than all that this clock has issued or observed.
    pub fn now(&self, wall_ms: u64) -> Stamp {
        let advance = |last| Stamp(last).next().max(Stamp::from_millis(wall_ms));
        let last = self.last.update(Relaxed, Relaxed, |last| advance(last).0);
        advance(last)
    }

    /// Returns to the wall clock if that was set back so far that peers would refuse this clock's stamps.
    pub(crate) fn follow_correction(&mut self, wall_ms: u64) {
        if self.last().is_far_ahead_of(Stamp::from_millis(wall_ms)) {
            *self.last.get_mut() = 0;
        }
    }

    /// Moves the clock past a received stamp.
    ///
    /// # Errors
    /// The stamp is too far ahead. It is counted, and the clock does not move.
    pub fn observe(&self, stamp: Stamp, wall_ms: u64) -> Result<(), ClockError> {
        let ahead_ms = stamp.millis().saturating_sub(wall_ms);
        if ahead_ms > MAX_AHEAD_MS {
            self.refused.fetch_add(1, Relaxed);
            return Err(ClockError { ahead_ms });
        }
        self.last.fetch_max(stamp.0, Relaxed);
        Ok(())
    }

    /// The latest stamp issued or observed.
    #[must_use]
    pub fn last(&self) -> Stamp {
        Stamp(self.last.load(Relaxed))
    }

    /// How many stamps [`observe`](Self::observe) has refused.
    #[must_use]
    pub fn refused(&self) -> u64 {
        self.refused.load(Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn stamps_rise_when_the_wall_clock_stands_still_or_steps_back() {
        let clock = Clock::default();
        assert_eq!(clock.now(1_000), Stamp::from_millis(1_000));
        let stamps: Vec<_> = (0..70_000).map(|_| clock.now(500)).collect();
        assert!(stamps.is_sorted_by(|a, b| a < b));
        assert_eq!(clock.last().millis(), 1_001, "the counter carries into the milliseconds");
    }

    #[test]
    fn a_stamp_over_a_minute_ahead_is_refused_and_counted() {
        let clock = Clock::default();
        clock.observe(Stamp::from_millis(61_000), 1_000).unwrap();
        assert_eq!(clock.observe(Stamp::from_millis(61_001), 1_000), Err(ClockError { ahead_ms: 60_001 }));
        assert!(clock.observe(Stamp(u64::MAX), 1_000).is_err());
        assert_eq!((clock.now(1_000), clock.refused()), (Stamp::from_millis(61_000).next(), 2));
    }

    #[test]
    fn threads_never_get_the_same_stamp() {
        let clock = Clock::default();
        let stamps: BTreeSet<_> = std::thread::scope(|scope| {
            let take = || (0..1_000).map(|i| clock.now(i / 100)).collect::<Vec<_>>();
            [(); 4]
                .map(|()| scope.spawn(take))
                .into_iter()
                .flat_map(|thread| thread.join().unwrap())
                .collect()
        });
        assert_eq!(stamps.len(), 4_000);
    }
}
