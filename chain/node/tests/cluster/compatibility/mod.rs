//! Data written by every release still opens, has the recorded contents, and accepts new writes.
//!
//! Each archive in `tests/fixtures` has a README and an `expected.json`. Never regenerate them: a new format gets a
//! fixture of its own.

mod archive;
mod cluster;
mod ledger;
mod stored;

use std::path::Path;
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

/// A fresh copy of one archive. Opening data changes it, so tests do not share one.
struct Fixture {
    dir: TempDir,
    expected: Value,
}

impl Fixture {
    fn unpack(name: &str) -> Self {
        Self::unpack_of("bc88793", name)
    }

    fn unpack_of(release: &str, name: &str) -> Self {
        let path = format!("{}/../../tests/fixtures/{name}-{release}.tar.gz", env!("CARGO_MANIFEST_DIR"));
        let dir = tempfile::tempdir().unwrap();
        archive::unpack(&path, dir.path()).unwrap_or_else(|error| panic!("cannot unpack {path}: {error}"));
        let expected = serde_json::from_slice(&std::fs::read(dir.path().join("expected.json")).unwrap());
        Self { dir, expected: expected.unwrap() }
    }

    fn path(&self) -> &Path {
        self.dir.path()
    }

    /// The program, run in the fixture's directory with JSON output and without the caller's settings.
    fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tensorchain"));
        for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("TENSORCHAIN_")) {
            command.env_remove(name);
        }
        command.args(["--output", "json", "--device", "scalar"]).args(args).current_dir(self.path());
        command.env("TENSORCHAIN_ADMIN_TOKEN", crate::process::TOKEN);
        command
    }

    /// Runs a command that must succeed, and returns its warnings and details.
    fn stderr_of(&self, args: &[&str]) -> String {
        let output = self.command(args).output().unwrap();
        assert!(output.status.success(), "{args:?}: {output:?}");
        String::from_utf8(output.stderr).unwrap()
    }

    /// Runs a command that must succeed, and returns its output.
    fn run(&self, args: &[&str]) -> Value {
        let output = self.command(args).output().unwrap();
        assert!(output.status.success(), "{args:?}: {output:?}");
        serde_json::from_slice(&output.stdout).unwrap()
    }
}

/// Asserts that `actual` has everything in `expected`. Later versions may add fields to objects.
#[track_caller]
fn assert_includes(actual: &Value, expected: &Value) {
    fn includes(actual: &Value, expected: &Value) -> bool {
        match (actual, expected) {
            (Value::Object(_), Value::Object(fields)) => {
                fields.iter().all(|(name, value)| includes(&actual[name], value))
            }
            (Value::Array(actual), Value::Array(expected)) => {
                actual.len() == expected.len() && actual.iter().zip(expected).all(|(a, e)| includes(a, e))
            }
            _ => actual == expected,
        }
    }
    assert!(includes(actual, expected), "expected {expected}\nfound {actual}");
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

/// The keys of a JSON object, in the byte order in which a chain lists them.
fn sorted_keys(object: &Value) -> Vec<String> {
    let mut keys: Vec<_> = object.as_object().unwrap().keys().cloned().collect();
    keys.sort();
    keys
}
