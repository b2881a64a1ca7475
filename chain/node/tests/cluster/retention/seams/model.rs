//! What must survive a sequence, and the faults that directories and clusters have in common.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Output;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use tempfile::TempDir;
use tensor_chain::{TensorChain, TensorStore};

use crate::clocks::Clocks;
use crate::disk::files_below;
use crate::process::{tensorchain, through_program};
use crate::retention::flip;
use crate::strace::{Fault, injecting};

pub type Values = BTreeMap<String, String>;

#[derive(Clone)]
pub struct Backup {
    pub values: Values,
    /// Whether a byte of its folder has been flipped since it was last called sound.
    pub is_damaged: bool,
}

pub struct Model {
    pub values: Values,
    pub backups: BTreeMap<PathBuf, Backup>,
    /// What has happened, for the report of a failure.
    pub steps: Vec<String>,
    random: ChaCha8Rng,
    /// Those of the commands.
    clocks: Clocks,
    dir: TempDir,
    names: u32,
}

impl Model {
    pub fn new(seed: u32) -> Self {
        Self {
            values: Values::new(),
            backups: BTreeMap::new(),
            steps: Vec::new(),
            random: ChaCha8Rng::seed_from_u64(seed.into()),
            clocks: Clocks::new(),
            dir: tempfile::tempdir().unwrap(),
            names: 0,
        }
    }

    pub fn below(&mut self, bound: u64) -> u64 {
        self.random.next_u64() % bound
    }

    pub fn pick<T: Clone>(&mut self, among: &[T]) -> T {
        among[self.below(among.len() as u64) as usize].clone()
    }

    pub fn one_in(&mut self, cases: u64) -> bool {
        self.below(cases) == 0
    }

    pub fn shuffled<T, const N: usize>(&mut self, mut items: [T; N]) -> [T; N] {
        for last in (1..N).rev() {
            items.swap(last, self.below(last as u64 + 1) as usize);
        }
        items
    }

    pub fn new_path(&mut self, name: &str) -> String {
        self.names += 1;
        format!("{}/{name}-{}", self.dir.path().display(), self.names)
    }

    /// Draws a put or a deletion, and applies it to the values. Short values live in the index, and long ones do not.
    pub fn write(&mut self) -> (String, Option<String>) {
        let key = format!("key-{}", self.below(8));
        let len = self.pick(&[0, 1, 40, 40]);
        let value = (len > 0).then(|| format!("<{}>", self.below(1_000_000)).repeat(len));
        self.values.remove(&key);
        self.values.extend(value.clone().map(|value| (key.clone(), value)));
        self.steps.push(format!("{} {key}", if value.is_some() { "put" } else { "delete" }));
        (key, value)
    }

    /// Draws a new horizon, mostly near the tip.
    pub fn horizon(&mut self, old: u64, tip: u64) -> u64 {
        tip.saturating_sub(self.pick(&[0, 0, 1, 4])).max(old + 1).min(tip)
    }

    pub fn saved(&mut self, path: &str) {
        self.backups.insert(path.into(), Backup { values: self.values.clone(), is_damaged: false });
    }

    pub fn sound_backups(&self) -> Vec<(PathBuf, Values)> {
        let sound = self.backups.iter().filter(|(_, backup)| !backup.is_damaged);
        sound.map(|(path, backup)| (path.clone(), backup.values.clone())).collect()
    }

    /// Draws a backup to go on from, and takes its values.
    pub fn go_back(&mut self) -> Option<PathBuf> {
        let sound = self.sound_backups();
        if sound.is_empty() {
            return None;
        }

        let (path, values) = self.pick(&sound);
        self.values = values;
        self.steps.push(format!("go on from {}", path.display()));
        Some(path)
    }

    /// Flips a byte of a segment, a base or a backup's own file below a directory, often near one of its ends.
    pub fn damage(&mut self, dir: &Path) {
        let holds_data = |file: &PathBuf| {
            let name = file.file_name().unwrap().to_str().unwrap();
            (name.starts_with("base-")
                || name.starts_with("blocks") && name.ends_with(".log")
                || name.ends_with(".snapshot"))
                && file.metadata().unwrap().len() > 0
        };
        let files: Vec<_> =
            dir.exists().then(|| files_below(dir)).into_iter().flatten().filter(holds_data).collect();
        if files.is_empty() {
            return;
        }
        let file = self.pick(&files);
        let len = file.metadata().unwrap().len();
        let near = self.below(16);
        let anywhere = self.below(len);
        let position = self.pick(&[near, len - 1 - near, anywhere, anywhere]);
        self.steps.push(format!("flip byte {position} of {len} in {}", file.display()));
        flip(&file, position);
        self.backups.iter_mut().for_each(|(path, backup)| backup.is_damaged |= path.starts_with(dir));
    }

    /// Draws by how many seconds a clock is wrong.
    pub fn clock_error(&mut self) -> i32 {
        let days = self.pick(&[-400, 0, 40]);
        self.steps.push(format!("shift a clock by {days} days"));
        days * 86_400
    }

    pub fn shift_clock(&mut self) {
        let seconds = self.clock_error();
        self.clocks.shift_all(seconds);
    }

    /// Draws a kill or a full disk at one of the calls that change files.
    pub fn fault(&mut self) -> Vec<String> {
        const RENAMES: &str = "?rename,?renameat,renameat2";
        let fault = self.pick(&[Fault::Kill, Fault::Enospc]);
        let (calls, most) = self.pick(&[(RENAMES, 3), (RENAMES, 6), ("fsync", 12), ("?unlink,unlinkat", 3)]);
        let nth = 1 + self.below(most) as u32;
        self.steps.push(format!("{fault:?} at call {nth} of {calls}"));
        injecting(fault, calls, nth, &[])
    }

    pub fn run_through(&self, through: &[String], args: &[&str]) -> Output {
        let mut command = tensorchain(args);
        command.args(["--output", "json"]).envs(self.clocks.env());
        through_program(command, through).output().unwrap()
    }

    /// Runs a command, mostly under a fault. If that stops it, it is repeated without one.
    pub fn run(&mut self, args: &[&str]) -> Output {
        self.steps.push(args.join(" "));
        let fault = (self.below(3) > 0).then(|| self.fault());
        let first = fault.map(|fault| self.run_through(&fault, args));
        first.filter(|first| first.status.success()).unwrap_or_else(|| self.run_through(&[], args))
    }
}

/// The answer of a command that must have succeeded.
#[track_caller]
pub fn answer(output: &Output) -> serde_json::Value {
    assert!(output.status.success(), "{output:?}");
    serde_json::from_slice(&output.stdout).unwrap()
}

pub fn says(output: &Output, text: &str) -> bool {
    !output.status.success() && String::from_utf8_lossy(&output.stderr).contains(text)
}

/// Opens and verifies the chain in a directory without changing it.
pub fn open(dir: &Path) -> TensorChain {
    let chain = TensorChain::new(TensorStore::open_read_only(dir).unwrap(), "reader");
    chain.initialize().unwrap();
    chain.verify_full().unwrap();
    chain
}

pub fn values_in(dir: &Path) -> Values {
    let chain = open(dir);
    let entry = |key: String| (key.clone(), String::from_utf8(chain.get(&key).unwrap().unwrap()).unwrap());
    chain.list("key-", None, 100).unwrap().into_iter().map(entry).collect()
}
