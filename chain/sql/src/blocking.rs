//! Keeps long computations from stalling the runtime's other tasks. On a node, those include Raft's heartbeats.

use tokio::runtime::{Handle, RuntimeFlavor};

/// Runs `work` on this thread. If it `is_long`, another thread takes over this one's tasks meanwhile.
pub(crate) fn compute<T>(is_long: bool, work: impl FnOnce() -> T) -> T {
    let can_hand_over =
        || Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread);
    if is_long && can_hand_over() { tokio::task::block_in_place(work) } else { work() }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn other_tasks_run_during_long_work() {
        let task = tokio::spawn(async {
            let (sender, receiver) = mpsc::channel();
            tokio::spawn(async move { sender.send(()) });
            super::compute(true, || receiver.recv_timeout(Duration::from_secs(10)))
        });
        assert_eq!(task.await.unwrap(), Ok(()));
    }
}
