//! Suggests `--recall` as soon as the pace of an exact run shows that it will take over a minute.

use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread;
use std::time::{Duration, Instant};

use tensor_datasets::tasks::Pace;
use tensor_kernels::{Control, RecallTarget};

use crate::config::Config;
use crate::notice;

const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
/// Small, because the address space may be limited.
const STACK_BYTES: usize = 128 << 10;

/// A thread that follows the progress, until it has made the suggestion or this is dropped.
pub(super) struct RecallHint {
    _running: Sender<()>,
}

impl RecallHint {
    pub(super) fn start(config: &Config, control: &Control, target: RecallTarget) -> Self {
        let (running, finished) = mpsc::channel();
        if config.verbosity >= 0 {
            let config = config.clone();
            let control = control.clone();
            let watcher = thread::Builder::new().stack_size(STACK_BYTES);
            // Without the thread, only the suggestion is lost.
            let _ = watcher.spawn(move || {
                if turns_out_long(&control, &finished) {
                    suggest(&config, target);
                }
            });
        }
        Self { _running: running }
    }
}

/// Returns as soon as that is known.
fn turns_out_long(control: &Control, finished: &Receiver<()>) -> bool {
    let began = Instant::now();
    let mut pace = Pace::default();
    while finished.recv_timeout(SAMPLE_INTERVAL) == Err(RecvTimeoutError::Timeout) {
        if pace.is_long(began.elapsed(), control.fraction()) {
            return true;
        }
    }
    false
}

fn suggest(config: &Config, target: RecallTarget) {
    let recall = target.recall();
    let message = format!(
        "this exact run will take over a minute; --recall {recall} finds about that share of the results, and is \
         usually much faster"
    );
    notice::info(config, message);
}
