//! Lets a busy leader wait for the clients of its last entry before it proposes the next.
//!
//! The signature, the fsyncs and the messages of an entry cost the same however few writes it has. Without the wait,
//! the clients split into groups that each get an entry of their own.

use std::time::Duration;

use tokio::time::Instant;

/// With fewer concurrent writes than this, latency matters more than the cost of an entry.
const BUSY_WRITES: usize = 4;
/// The longest wait, however slow the last entry was.
const LONGEST: Duration = Duration::from_millis(10);

/// How many writes the next entry waits for, and until when.
#[derive(Debug, Clone, Copy)]
pub(super) struct Linger {
    pub(super) writes: usize,
    pub(super) until: Instant,
}

impl Linger {
    /// The wait after an entry that `took` so long and ended while `active` writes were queued or in flight. It follows
    /// the entry's time, so that a fast machine waits less.
    pub(super) fn after(active: usize, took: Duration) -> Option<Self> {
        (active >= BUSY_WRITES)
            .then(|| Self { writes: active, until: Instant::now() + LONGEST.min(2 * took) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_busy_leader_waits_and_never_long() {
        let wait = |active, took_ms| {
            let linger = Linger::after(active, Duration::from_millis(took_ms))?;
            Some((linger.writes, (linger.until - Instant::now()).as_millis()))
        };
        assert_eq!(wait(1, 2), None);
        assert_eq!(wait(3, 2), None);
        assert_eq!(wait(4, 2), Some((4, 4)));
        assert_eq!(wait(500, 3_000), Some((500, 10)));
    }
}
