//! A temporary working directory in which the binary runs on generated files. The tests of `tensorchain` use it too.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;
use tensor_datasets::files::{write_npy, write_npz};
use tensor_kernels::{DenseView, SparseBatch, SparseVec};

pub(crate) struct Workdir(TempDir);

impl Workdir {
    pub(crate) fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub(crate) fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::write(self.path(name), content).unwrap();
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    /// The names in the directory, sorted.
    pub(crate) fn names(&self) -> Vec<String> {
        let entries = fs::read_dir(self.0.path()).unwrap();
        let mut names: Vec<_> =
            entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names
    }

    /// Saves the rows as the dense `STEM.npy` and the sparse `STEM.npz`.
    pub(crate) fn matrix<const DIM: usize>(&self, stem: &str, rows: &[[f32; DIM]]) {
        let create = |extension| File::create(self.path(&format!("{stem}.{extension}"))).unwrap();
        write_npy(&mut create("npy"), DenseView::new(rows.as_flattened(), rows.len(), DIM).unwrap()).unwrap();
        let sparse: Vec<_> = rows.iter().map(|row| SparseVec::from_dense(row).unwrap()).collect();
        write_npz(create("npz"), &SparseBatch::from_rows(DIM as u32, &sparse).unwrap()).unwrap();
    }

    /// The binary with these space-separated arguments, and with `home` below this directory as its home.
    pub(crate) fn command(&self, args: &str) -> Command {
        let mut command = Command::new(crate::PROGRAM);
        for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("TENSORCHAIN_")) {
            command.env_remove(name);
        }
        command.env("HOME", self.path("home")).args(args.split(' ')).current_dir(self.0.path());
        command
    }

    /// The exit code, stdout and stderr.
    pub(crate) fn run(&self, args: &str) -> (i32, String, String) {
        let output = self.command(args).output().unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
    }

    /// Stderr of a command that must exit with code 1 under a `ulimit` such as `-f 1`.
    pub(crate) fn fails_under(&self, limit: &str, args: &str) -> String {
        let (code, stderr) = self.run_under(limit, args);
        assert_eq!(code, Some(1), "{args}: {stderr}");
        stderr
    }

    /// The exit code, unless a signal ended the command, and stderr.
    pub(crate) fn run_under(&self, limit: &str, args: &str) -> (Option<i32>, String) {
        let (binary, mut shell) = (self.command(args), Command::new("sh"));
        shell.arg("-c").arg(format!("trap '' XFSZ; ulimit {limit} && exec \"$0\" \"$@\""));
        shell.arg(binary.get_program()).args(binary.get_args()).current_dir(self.0.path());
        for (name, value) in binary.get_envs() {
            match value {
                Some(value) => shell.env(name, value),
                None => shell.env_remove(name),
            };
        }
        let output = shell.output().unwrap();
        (output.status.code(), String::from_utf8(output.stderr).unwrap())
    }

    /// Stdout and stderr of a command that must succeed.
    pub(crate) fn ok(&self, args: &str) -> (String, String) {
        let (code, stdout, stderr) = self.run(args);
        assert_eq!(code, 0, "{args}: {stderr}");
        (stdout, stderr)
    }

    pub(crate) fn json(&self, args: &str) -> Value {
        serde_json::from_str(&self.ok(&format!("{args} --output json")).0).unwrap()
    }

    /// Some integer columns of every result row.
    pub(crate) fn columns<const N: usize>(&self, args: &str, names: [&str; N]) -> Vec<[u64; N]> {
        let json = self.json(args);
        let rows = json["results"].as_array().unwrap();
        assert_eq!(json["count"], rows.len());
        rows.iter().map(|row| names.map(|name| row[name].as_u64().unwrap())).collect()
    }

    pub(crate) fn fails(&self, args: &str, code: i32, message: &str) {
        let (got, stdout, stderr) = self.run(args);
        assert!(got == code && stdout.is_empty() && stderr.contains(message), "{args}: exit {got}: {stderr}");
    }
}
