//! Wall clocks that jump, by way of a library that the linker's C compiler builds.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::process::Command;

use tempfile::TempDir;

pub struct Clocks {
    dir: TempDir,
    shift: File,
}

impl Clocks {
    pub fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("clocks.c"), include_str!("clocks.c")).unwrap();
        let args = ["-shared", "-fPIC", "-o", "clocks.so", "clocks.c", "-ldl"];
        assert!(Command::new("cc").args(args).current_dir(&dir).status().unwrap().success());
        let clocks = Self { shift: File::create(dir.path().join("shift")).unwrap(), dir };
        clocks.shift(0, 0);
        clocks
    }

    /// What a node needs in its environment.
    pub fn env(&self) -> [(&'static str, &'static str); 2] {
        let path = |name| &*self.dir.path().join(name).display().to_string().leak();
        [("LD_PRELOAD", path("clocks.so")), ("CLOCK_SHIFT", path("shift"))]
    }

    /// Makes the clocks of all processes with this environment wrong by so much.
    pub fn shift_all(&self, seconds: i32) {
        self.shift(u32::MAX, seconds);
    }

    /// Makes one process's clock wrong by so much, and all others right.
    pub fn shift(&self, pid: u32, seconds: i32) {
        self.shift.write_all_at(&[pid.to_ne_bytes(), seconds.to_ne_bytes()].concat(), 0).unwrap();
    }
}
