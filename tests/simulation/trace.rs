//! The trace of a run: a hash of all events, and a log of the notable ones.

use std::collections::VecDeque;
use std::fmt;
use std::fs::File;
use std::io::{LineWriter, Write};

use sha2::{Digest, Sha256};

/// Trace lines that are kept for diagnosing a failure.
const KEPT: usize = 300;

pub struct Trace {
    hash: Sha256,
    lines: VecDeque<String>,
    /// Everything, if `SIM_TRACE` names a file. Written line by line: messages in progress keep the network alive, so
    /// this may never be dropped.
    file: Option<LineWriter<File>>,
}

impl Trace {
    pub fn new() -> Self {
        let file = std::env::var_os("SIM_TRACE").map(|path| LineWriter::new(File::create(path).unwrap()));
        Self { hash: Sha256::default(), lines: VecDeque::new(), file }
    }

    pub fn line(&mut self, now: u64, line: fmt::Arguments<'_>) {
        let line = format!("{now:>6} {line}");
        self.bytes(line.as_bytes());
        if self.lines.len() == KEPT {
            self.lines.pop_front();
        }
        self.lines.push_back(line);
    }

    pub fn bytes(&mut self, bytes: &[u8]) {
        self.hash.update((bytes.len() as u64).to_le_bytes());
        self.hash.update(bytes);
        if let Some(file) = &mut self.file {
            writeln!(file, "{}", bytes.escape_ascii()).unwrap();
        }
    }

    pub fn hash(&self) -> String {
        self.hash.clone().finalize().iter().take(16).map(|byte| format!("{byte:02x}")).collect()
    }

    pub fn lines(&self) -> String {
        self.lines.iter().map(|line| format!("{line}\n")).collect()
    }
}
