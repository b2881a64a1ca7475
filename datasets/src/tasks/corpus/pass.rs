//! One pass over all shards: divides the budget, and turns each shard's batches into jobs.

use std::sync::Arc;

use tensor_kernels::Control;

use super::error::check_cancelled;
use super::frame::Framing;
use super::scheduler::{self, Collect, Limits, Stream};
use super::{Corpus, CorpusError};
use crate::files::tables::shards::{Batch, BatchSink, Shard, TextColumns};
use crate::files::{Compression, Reading};
use crate::memory::fits_in_memory;

/// Small enough to stay in a core's cache from its decompression to its hashing.
const BATCH_BYTES: usize = 256 << 10;
/// A reader has up to three open files, and macOS allows a process 256.
pub(super) const MAX_READERS: usize = 32;
/// What a reader holds beside its decoder: buffers, the batch that it fills, and perhaps a compressor.
const READER_BYTES: u64 = 5 << 20;
/// The share of the budget for the readers, and again for the batches. The rest is the allocator's slack.
const BUDGET_SHARE: f64 = 0.4;
/// A job that needs more asks the system first, so that a shortage is an error and not an abort.
const CHECKED_JOB_BYTES: u64 = 32 << 20;
/// The input bytes that justify one more thread.
const THREAD_BYTES: u64 = 4 << 10;

/// The bytes that a job needs for each byte of its batch. Hashing holds the text as it was read, unescaped and folded,
/// and each word's hash, shingle and slot in a table.
pub(super) const HASHING_GROWTH: u64 = 12;
pub(super) const COPYING_GROWTH: u64 = 4;

pub(super) struct Pass<'a> {
    corpus: &'a Corpus,
    control: &'a Control,
    growth: u64,
    limits: Limits,
}

impl Corpus {
    pub(super) fn threads(&self) -> usize {
        self.resources.threads.count().min((self.bytes() / THREAD_BYTES) as usize + 1)
    }

    /// How to compress an output that is made of so many of the corpus's bytes. It gets that share of the threads.
    pub(super) fn shared_framing(&self, compression: Compression, bytes: u64) -> Framing {
        let share = bytes as f64 / self.bytes().max(1) as f64;
        let memory = self.resources.budget as f64 * BUDGET_SHARE * share;
        Framing::shared(compression, (self.threads() as f64 * share).ceil() as usize, memory as u64)
    }

    /// What a copy of its table may use. It has no batches.
    #[must_use]
    pub fn reading(&self, control: &Control) -> Reading {
        let decoder_memory = (2.0 * BUDGET_SHARE * self.resources.budget as f64) as u64;
        Reading { threads: self.resources.threads, decoder_memory, control: control.clone() }
    }

    /// The readers that so many bytes allow.
    fn readers(&self, memory: u64) -> usize {
        let decoder = self.shards().iter().map(|shard| shard.decoder_memory).max().unwrap_or(0);
        (memory / decoder.saturating_add(READER_BYTES)).clamp(1, MAX_READERS as u64) as usize
    }

    fn limits(&self, growth: u64) -> Limits {
        let memory = (self.resources.budget as f64 * BUDGET_SHARE) as u64;
        let readers = self.readers(memory);
        let jobs = (memory / (growth * BATCH_BYTES as u64)) as usize;
        let threads = self.threads().min(readers + jobs);
        Limits { threads, readers, memory }
    }
}

impl<'a> Pass<'a> {
    pub(super) fn new(corpus: &'a Corpus, control: &'a Control, growth: u64) -> Self {
        control.begin(corpus.bytes());
        Self { corpus, control, growth, limits: corpus.limits(growth) }
    }

    /// Gives the readers the memory of the batches too, for a pass that has none.
    pub(super) fn without_batches(mut self) -> Self {
        self.limits.readers = self.corpus.readers(2 * self.limits.memory);
        self.limits.threads = self.corpus.threads().min(self.limits.readers);
        self
    }

    /// Makes each shard end before the next one begins.
    pub(super) const fn in_order(mut self) -> Self {
        self.limits.readers = 1;
        self
    }

    /// Calls `visit` for each shard. Its jobs use buffers `B` and give results `T`.
    pub(super) fn run<B: Default, T: Send, R: Send>(
        &self,
        visit: impl Fn(&mut Reader<'_, '_, 'a, B, T>) -> Result<R, CorpusError> + Sync,
    ) -> Result<Vec<R>, CorpusError> {
        scheduler::run(self.limits, self.corpus.shards().len(), |stream| {
            check_cancelled(self.control)?;
            let index = stream.index;
            let shard = &self.corpus.shards()[index];
            let mut reader =
                Reader { index, shard, batch_bytes: BATCH_BYTES, pass: self, stream, bytes_read: 0 };
            let result = visit(&mut reader);

            // A change explains any other error.
            shard.check_unchanged()?;
            let result = result?;
            reader.advance_to(shard.bytes())?;
            Ok(result)
        })
    }
}

/// Reads one shard.
pub(super) struct Reader<'r, 's, 'a, B, T> {
    pub(super) index: usize,
    pub(super) shard: &'a Shard,
    pub(super) batch_bytes: usize,
    pass: &'r Pass<'a>,
    stream: &'r mut Stream<'s, 'a, B, T>,
    bytes_read: u64,
}

type Process<'a, B, T> = dyn Fn(&mut B, Batch) -> Result<T, CorpusError> + Send + Sync + 'a;

impl<'a, B: Default + 'a, T: 'a> Reader<'_, '_, 'a, B, T> {
    /// Waits for the right to hold a long line before [`read`](Self::read) begins.
    pub(super) fn admit_long_line(&mut self) -> Result<(), CorpusError> {
        self.stream.overdraw(&mut |_| Ok(()))
    }

    /// Has any thread `process` each batch, and this one `collect` the results in order. Returns the number of rows.
    ///
    /// Only Parquet and Arrow need `columns`.
    pub(super) fn read(
        &mut self,
        columns: Option<&TextColumns>,
        process: impl Fn(&mut B, Batch) -> Result<T, CorpusError> + Send + Sync + 'a,
        mut collect: impl FnMut(T) -> Result<(), CorpusError>,
    ) -> Result<usize, CorpusError> {
        let shard = self.shard;
        let mut sink = Sink { reader: self, process: Arc::new(process), collect: &mut collect };
        let rows = match columns {
            Some(columns) => shard.read(columns, &mut sink),
            None => shard.read_lines(&mut sink),
        };
        // An error in a batch comes before that of the reader.
        self.stream.drain(&mut collect)?;
        rows
    }
}

impl<B, T> Reader<'_, '_, '_, B, T> {
    /// Reports the position in the file, and fails if the job is cancelled.
    pub(super) fn advance_to(&mut self, bytes_read: u64) -> Result<(), CorpusError> {
        let step = bytes_read.saturating_sub(self.bytes_read);
        self.bytes_read += step;
        self.pass.control.advance(step);
        check_cancelled(self.pass.control)
    }
}

struct Sink<'k, 'r, 's, 'a, B, T> {
    reader: &'k mut Reader<'r, 's, 'a, B, T>,
    process: Arc<Process<'a, B, T>>,
    collect: &'k mut Collect<'k, T>,
}

impl<'a, B: Default + 'a, T: 'a> BatchSink for Sink<'_, '_, '_, 'a, B, T> {
    type Error = CorpusError;

    fn batch_bytes(&self) -> usize {
        self.reader.batch_bytes
    }

    fn admit_long_line(&mut self) -> Result<(), CorpusError> {
        self.reader.stream.overdraw(self.collect)
    }

    fn push(&mut self, batch: Batch, bytes_read: u64) -> Result<(), CorpusError> {
        let memory = batch.memory as u64 * self.reader.pass.growth;
        let process = Arc::clone(&self.process);
        let shard = self.reader.shard;
        let job = move |buffers: &mut B| {
            if memory > CHECKED_JOB_BYTES && !fits_in_memory(memory) {
                return Err(CorpusError::Resources(shard.shortage(&batch, memory)));
            }
            process(buffers, batch)
        };
        self.reader.stream.submit(Box::new(job), memory, self.collect)?;
        self.reader.advance_to(bytes_read)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use tensor_kernels::Threads;

    use super::*;
    use crate::files::Dialect;
    use crate::tasks::corpus::Resources;

    fn readers(window_log: u32, budget: u64) -> usize {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a.jsonl.zst");
        // A frame to skip comes first, as `pzstd` writes it.
        let mut file = std::fs::File::create(&path).unwrap();
        file.write_all(b"\x50\x2a\x4d\x18\x04\0\0\0size").unwrap();
        let mut encoder = zstd::Encoder::new(file, 1).unwrap();
        encoder.window_log(window_log).unwrap();
        encoder.write_all(b"{}\n").unwrap();
        encoder.finish().unwrap();

        let resources = Resources { threads: Threads::Auto, budget, scratch: folder.path().to_owned() };
        Corpus::open(&[path], &Dialect::default(), resources).unwrap().limits(HASHING_GROWTH).readers
    }

    #[test]
    fn the_windows_of_the_decoders_and_the_open_files_limit_the_readers() {
        assert_eq!(readers(21, 200 << 20), 11);
        assert_eq!(readers(25, 200 << 20), 2);
        assert_eq!(readers(25, 1 << 20), 1);
        assert_eq!(readers(21, 1 << 40), MAX_READERS);
    }
}
