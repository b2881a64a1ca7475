//! The clock for all membership timers. It slows down while this node is overloaded, so that the node does not suspect
//! peers whose responses it has not yet read.

use std::time::Duration;

const MAX_SLOWNESS: u32 = 3;

#[derive(Debug)]
pub(super) struct LocalClock {
    real: Duration,
    local: Duration,
    slowness: u32,
}

impl LocalClock {
    pub(super) const fn new(real: Duration) -> Self {
        Self { real, local: Duration::ZERO, slowness: 0 }
    }

    pub(super) const fn now(&self) -> Duration {
        self.local
    }

    pub(super) const fn slowness(&self) -> u32 {
        self.slowness
    }

    /// The real time at which this clock will show `local`.
    pub(super) fn real_time_of(&self, local: Duration) -> Duration {
        self.real + local.saturating_sub(self.local) * (1 + self.slowness)
    }

    /// Advances to `real`. If that is more than `tolerance` after the timer that was `due`, the node was
    /// stalled, and the time since then does not count.
    pub(super) fn advance(&mut self, real: Duration, due: Duration, tolerance: Duration) {
        if real > self.real_time_of(due) + tolerance {
            self.local = self.local.max(due);
            self.slow_down();
        } else {
            self.local += real.saturating_sub(self.real) / (1 + self.slowness);
        }
        self.real = self.real.max(real);
    }

    pub(super) fn slow_down(&mut self) {
        self.slowness = MAX_SLOWNESS.min(self.slowness + 1);
    }

    pub(super) const fn recover(&mut self) {
        self.slowness = self.slowness.saturating_sub(1);
    }
}
