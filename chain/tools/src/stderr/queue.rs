//! A bounded queue of lines, and the thread that writes them in order.
//!
//! When it overflows, the oldest lines are dropped, so the one that explains an exit always has room. The gap is then at
//! the front, where the writer reports it before the next line.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Write};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

/// Linux's `PIPE_BUF`: writes up to this size are not interleaved with those of other processes.
const BATCH_BYTES: usize = 4_096;
/// How often a full output is tried again, if the parent process has made it non-blocking.
const RETRY_INTERVAL: Duration = Duration::from_millis(2);

/// Makes the line, with its newline, that stands for a number of dropped ones.
pub(crate) type DescribeGap = fn(u64) -> String;

pub(super) struct LineQueue(Arc<Shared>);

#[derive(Default)]
struct Shared {
    capacity_bytes: usize,
    state: Mutex<State>,
    line_pushed: Condvar,
    batch_finished: Condvar,
}

#[derive(Default)]
struct State {
    lines: VecDeque<Vec<u8>>,
    bytes: usize,
    /// The sequence number of the newest line.
    pushed: u64,
    /// The writer is done with all lines up to this sequence number.
    finished: u64,
    dropped: u64,
}

/// The lines of one write.
#[derive(Default)]
struct Batch {
    text: Vec<u8>,
    lines: u64,
    /// The sequence number of its last line.
    last: u64,
    /// All lines that were dropped before its first one.
    dropped_before: u64,
}

impl LineQueue {
    /// Starts the writer's thread, which lives as long as the process.
    pub(super) fn start(
        output: impl Write + Send + 'static,
        capacity_bytes: usize,
        describe_gap: DescribeGap,
    ) -> io::Result<Self> {
        let shared = Arc::new(Shared { capacity_bytes, ..Shared::default() });
        let queue = Self(Arc::clone(&shared));
        let write = move || shared.write_forever(Blocking(output), describe_gap);
        thread::Builder::new().name("log writer".to_owned()).spawn(write)?;
        Ok(queue)
    }

    /// Adds a line. This never waits for the output.
    pub(super) fn push(&self, line: Vec<u8>) {
        let mut state = self.0.lock();
        // Before the push, so that a line above the capacity does not evict the others by itself.
        state.shrink_to(self.0.capacity_bytes);
        state.bytes += line.len();
        state.pushed += 1;
        state.lines.push_back(line);
        let was_empty = state.lines.len() == 1;
        drop(state);

        if was_empty {
            self.0.line_pushed.notify_one();
        }
    }

    pub(super) fn dropped(&self) -> u64 {
        self.0.lock().dropped
    }

    /// Waits until the lines so far are written, or until the timeout.
    pub(super) fn flush(&self, timeout: Duration) {
        let last = self.0.lock().pushed;
        self.0.wait_for_line(last, timeout);
    }

    /// Waits for the lines so far, unless a write takes `stall_timeout`. After `backlog_timeout` it drops all but the
    /// newest ones.
    pub(super) fn drain(&self, stall_timeout: Duration, backlog_timeout: Duration) {
        let began = Instant::now();
        let last = self.0.lock().pushed;
        loop {
            let next = self.0.lock().finished + 1;
            if next > last || !self.0.wait_for_line(next, stall_timeout) {
                return;
            }
            if began.elapsed() >= backlog_timeout {
                self.0.lock().shrink_to(BATCH_BYTES);
            }
        }
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether the writer was done with that line in time.
    fn wait_for_line(&self, number: u64, timeout: Duration) -> bool {
        let waited =
            self.batch_finished.wait_timeout_while(self.lock(), timeout, |state| state.finished < number);
        waited.is_ok_and(|(_, outcome)| !outcome.timed_out())
    }

    fn wait_for_batch(&self) -> Batch {
        let waited = self.line_pushed.wait_while(self.lock(), |state| state.lines.is_empty());
        waited.unwrap_or_else(PoisonError::into_inner).take_batch()
    }

    fn write_forever(&self, mut output: impl Write, describe_gap: DescribeGap) {
        let mut reported = 0;
        loop {
            let batch = self.wait_for_batch();

            let gap = batch.dropped_before - reported;
            if gap > 0 && output.write_all(describe_gap(gap).as_bytes()).is_ok() {
                reported += gap;
            }
            let written = output.write_all(&batch.text);

            let mut state = self.lock();
            // An error does not end the thread: a named pipe can get another reader.
            if written.is_err() {
                state.dropped += batch.lines;
            }
            state.finished = batch.last;
            self.batch_finished.notify_all();
        }
    }
}

impl State {
    /// Drops the oldest lines until the rest fit, but never the newest.
    fn shrink_to(&mut self, bytes: usize) {
        while self.bytes > bytes
            && self.lines.len() > 1
            && let Some(line) = self.lines.pop_front()
        {
            self.bytes -= line.len();
            self.dropped += 1;
        }
    }

    /// Removes the oldest line, and those after it that fit into the same write.
    fn take_batch(&mut self) -> Batch {
        let mut batch = Batch { dropped_before: self.dropped, ..Batch::default() };
        while let Some(line) = self.lines.pop_front_if(|line| batch.has_room_for(line)) {
            batch.text.extend_from_slice(&line);
            batch.lines += 1;
        }

        self.bytes -= batch.text.len();
        batch.last = self.pushed - self.lines.len() as u64;
        batch
    }
}

impl Batch {
    fn has_room_for(&self, line: &[u8]) -> bool {
        self.lines == 0 || self.text.len() + line.len() <= BATCH_BYTES
    }
}

/// Waits for room in an output that would refuse the write instead.
struct Blocking<W>(W);

impl<W: Write> Write for Blocking<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        loop {
            match self.0.write(bytes) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => thread::park_timeout(RETRY_INTERVAL),
                outcome => return outcome,
            }
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Receiver, Sender, channel};

    use super::*;

    const LONG: Duration = Duration::from_secs(60);

    /// An output that shows each write to the test, and blocks until the test decides its outcome.
    struct Output {
        writes: Sender<String>,
        outcomes: Receiver<io::Result<()>>,
    }

    impl Write for Output {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.writes.send(String::from_utf8_lossy(bytes).into_owned()).map_err(io::Error::other)?;
            self.outcomes.recv().map_err(io::Error::other)??;
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    struct Reader {
        writes: Receiver<String>,
        outcomes: Sender<io::Result<()>>,
    }

    impl Reader {
        /// Ends the blocked write, and returns the text of the next one.
        fn next_after(&self, outcome: io::Result<()>) -> String {
            self.outcomes.send(outcome).unwrap();
            self.writes.recv_timeout(LONG).unwrap()
        }
    }

    /// A queue that is blocked in the write of the line "first".
    fn stalled(capacity_bytes: usize) -> (LineQueue, Reader) {
        let (write_sender, writes) = channel();
        let (outcomes, outcome_receiver) = channel();
        let output = Output { writes: write_sender, outcomes: outcome_receiver };
        let queue = LineQueue::start(output, capacity_bytes, |lines| format!("dropped {lines}\n")).unwrap();
        queue.push("first\n".into());
        assert_eq!(writes.recv_timeout(LONG).unwrap(), "first\n");
        (queue, Reader { writes, outcomes })
    }

    #[test]
    fn a_burst_arrives_in_order_and_in_writes_of_whole_lines() {
        let (queue, reader) = stalled(1 << 20);
        let lines: Vec<_> = (0..100_000).map(|number| format!("{number}\n")).collect();
        lines.iter().for_each(|line| queue.push(line.as_str().into()));

        let mut received = String::new();
        while !received.ends_with("99999\n") {
            let text = reader.next_after(Ok(()));
            assert!(text.len() <= BATCH_BYTES && text.ends_with('\n'));
            received += &text;
        }
        assert!(received == lines.concat());
        assert_eq!(queue.dropped(), 0);
    }

    #[test]
    fn the_oldest_lines_are_dropped_and_reported_once_in_their_place() {
        let (queue, reader) = stalled(4);
        (0..10).for_each(|number| queue.push(format!("{number}\n").into()));
        assert_eq!(queue.dropped(), 7);

        assert_eq!(reader.next_after(Ok(())), "dropped 7\n");
        assert_eq!(reader.next_after(Ok(())), "7\n8\n9\n");
        queue.push("longer than the queue\n".into());
        assert_eq!(reader.next_after(Ok(())), "longer than the queue\n");
    }

    #[test]
    fn a_write_that_would_block_is_repeated_and_one_that_fails_is_counted() {
        let (queue, reader) = stalled(100);
        queue.push("second\n".into());

        assert_eq!(reader.next_after(Err(ErrorKind::WouldBlock.into())), "first\n");
        assert_eq!(reader.next_after(Err(ErrorKind::BrokenPipe.into())), "dropped 1\n");
        assert_eq!(reader.next_after(Ok(())), "second\n");
    }

    #[test]
    fn a_flush_gives_up_on_a_stalled_reader_and_drops_nothing() {
        let (queue, reader) = stalled(100);
        queue.push("last\n".into());

        queue.flush(Duration::ZERO);
        queue.drain(Duration::ZERO, Duration::ZERO);
        assert_eq!(reader.next_after(Ok(())), "last\n");
    }
}
