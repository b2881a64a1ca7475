//! Holds back commit decisions at a shard's leader, so that a cut can be taken under load.
//!
//! The gate is in memory and only helps progress: a cut is checked, so a gate that is lost with its leader costs a
//! retry. Holds and decisions are served in arrival order, and each waits only for the other kind, so neither starves.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tensor_chain::NodeId;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

/// A hold that is not renewed ends after this time, in case its node has crashed.
pub(super) const HOLD_LEASE: Duration = Duration::from_secs(1);

/// The node that asked for a hold, and its number there.
pub(super) type HoldId = (NodeId, u64);

#[derive(Debug)]
pub(super) struct Gate {
    lease: Duration,
    queue: Mutex<Queue>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct Queue {
    last_ticket: u64,
    /// The ticket and expiry of each.
    holds: BTreeMap<HoldId, (u64, Instant)>,
    /// The tickets of decisions that are waiting or in flight.
    decisions: BTreeSet<u64>,
}

/// Lets one decision through. Later holds wait until it is dropped.
#[derive(Debug)]
pub(crate) struct Pass<'g> {
    gate: &'g Gate,
    ticket: u64,
}

impl Queue {
    fn ticket(&mut self) -> u64 {
        self.last_ticket += 1;
        self.last_ticket
    }
}

impl Gate {
    pub(super) fn new(lease: Duration) -> Self {
        Self { lease, queue: Mutex::default(), changed: Notify::new() }
    }

    /// Waits for the holds that came earlier.
    pub(super) async fn pass(&self) -> Pass<'_> {
        let pass = {
            let mut queue = self.queue();
            let ticket = queue.ticket();
            queue.decisions.insert(ticket);
            Pass { gate: self, ticket }
        };
        self.wait_until(|queue| queue.holds.values().all(|&(hold, _)| hold > pass.ticket)).await;
        pass
    }

    /// Starts or renews a hold, and waits for the decisions that came earlier.
    pub(super) async fn hold(&self, id: HoldId) {
        let ticket = self.renew(id, None);
        self.wait_until(|queue| queue.decisions.first().is_none_or(|&decision| decision > ticket)).await;
        // The wait may have used up the lease.
        self.renew(id, Some(ticket));
    }

    pub(super) fn release(&self, id: HoldId) {
        self.queue().holds.remove(&id);
        self.changed.notify_waiters();
    }

    fn renew(&self, id: HoldId, ticket: Option<u64>) -> u64 {
        let mut queue = self.queue();
        let known = ticket.or_else(|| queue.holds.get(&id).map(|&(ticket, _)| ticket));
        let ticket = known.unwrap_or_else(|| queue.ticket());
        queue.holds.insert(id, (ticket, Instant::now() + self.lease));
        ticket
    }

    async fn wait_until(&self, is_ready: impl Fn(&Queue) -> bool) {
        loop {
            let changed = self.changed.notified();
            if is_ready(&self.queue()) {
                return;
            }
            // Nobody announces that a lease has expired.
            let _ = timeout(HOLD_LEASE / 10, changed).await;
        }
    }

    /// The queue, without expired holds.
    fn queue(&self) -> MutexGuard<'_, Queue> {
        let mut queue = self.queue.lock().unwrap_or_else(PoisonError::into_inner);
        queue.holds.retain(|_, (_, expiry)| *expiry > Instant::now());
        queue
    }
}

impl Drop for Pass<'_> {
    fn drop(&mut self) {
        self.gate.queue().decisions.remove(&self.ticket);
        self.gate.changed.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn holds_and_decisions_take_turns_in_arrival_order() {
        let gate = Gate::new(Duration::from_secs(3_600));
        let node = NodeId::default();
        let first = gate.pass().await;
        let (mut hold, mut second) = (pin!(gate.hold((node, 1))), pin!(gate.pass()));
        let mut later_hold = pin!(gate.hold((node, 2)));
        assert!(hold.as_mut().now_or_never().is_none());
        assert!(second.as_mut().now_or_never().is_none());
        assert!(later_hold.as_mut().now_or_never().is_none());

        drop(first);
        assert!(hold.now_or_never().is_some());
        assert!(gate.hold((node, 1)).now_or_never().is_some(), "a renewal keeps its place");
        assert!(second.as_mut().now_or_never().is_none());

        gate.release((node, 1));
        let second = second.now_or_never().expect("the later hold does not delay it");
        assert!(later_hold.as_mut().now_or_never().is_none());
        drop(second);
        assert!(later_hold.now_or_never().is_some());
    }

    #[tokio::test]
    async fn a_hold_that_is_not_renewed_expires() {
        let gate = Gate::new(HOLD_LEASE);
        let began = Instant::now();
        gate.hold((NodeId::default(), 1)).await;
        gate.pass().await;
        assert!(began.elapsed() >= HOLD_LEASE);
    }
}
