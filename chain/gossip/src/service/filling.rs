//! Fills a store that replaces a lost one. Only a peer whose own store is whole can end that state.

use std::sync::Arc;

use super::messages::Request;
use super::tasks::every;
use super::{Gossip, GossipError, Shared, lock};

impl Gossip {
    /// Declares that the store replaces a lost one. `on_filled` is called once it has all that a whole store has.
    #[doc(hidden)]
    pub fn await_filling(&self, on_filled: impl FnOnce() + Send + 'static) {
        *lock(&self.shared.on_filled) = Some(Box::new(on_filled));
        self.shared.tasks.spawn(fill(Arc::clone(&self.shared)));
    }

    /// Whether the store replaces a lost one, and no peer has filled it yet.
    #[doc(hidden)]
    #[must_use]
    pub fn is_unfilled(&self) -> bool {
        self.shared.confirm_filled().is_err()
    }
}

impl Shared {
    pub(super) fn confirm_filled(&self) -> Result<(), GossipError> {
        if lock(&self.on_filled).is_some() { Err(GossipError::Diverged { node: self.me() }) } else { Ok(()) }
    }
}

async fn fill(shared: Arc<Shared>) {
    let mut timer = every(shared.config.repair_interval);
    loop {
        timer.tick().await;
        for node in shared.others() {
            // A node that does not know the question is in the middle of a rolling upgrade.
            let answer = shared.ask(node, Request::ConfirmFilled).await;
            let is_whole = matches!(answer, Ok(()) | Err(GossipError::Unsupported { .. }));
            if is_whole && shared.synchronise(node).await.is_ok() {
                let report = |shared: &Shared| {
                    let on_filled = lock(&shared.on_filled).take();
                    on_filled.map(|on_filled| on_filled())
                };
                // It fails only if the node is stopping, and the next start then repeats the walk.
                let _ = shared.blocking(report).await;
                return;
            }
        }
    }
}
