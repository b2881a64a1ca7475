//! systemd notifications for a service of type `notify`. They do nothing outside systemd.

use sd_notify::NotifyState;
use tokio::time::interval;

fn tell(state: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(state) {
        tracing::warn!(%error, "cannot notify systemd");
    }
}

/// Reports that the node is listening. Does not wait for a leader, because nodes started one after another
/// would wait for each other.
pub fn ready(status: &str) {
    tell(&[NotifyState::Ready, NotifyState::Status(status)]);
}

/// Reports that the node is about to stop.
pub fn stopping() {
    tell(&[NotifyState::Stopping]);
}

/// Pings the systemd watchdog at half its timeout, and never returns. If the runtime hangs, the pings stop
/// and systemd kills the process.
pub async fn keep_alive() -> Result<(), crate::exit::Failure> {
    let Some(within) = sd_notify::watchdog_enabled().filter(|within| !within.is_zero()) else {
        return std::future::pending().await;
    };
    let mut often = interval(within / 2);
    loop {
        often.tick().await;
        tell(&[NotifyState::Watchdog]);
    }
}
