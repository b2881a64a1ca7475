//! Data files: what NumPy, SciPy, pandas and spreadsheets write, and what becomes of damaged files.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod arrays;
mod binary;
mod bits;
mod corpus;
mod folders;
mod numbers;
#[cfg(feature = "parquet")]
mod parquet;
mod part_order;
mod sparse;
mod spelling;
mod tables;
mod text;
mod texts;

use std::path::{Path, PathBuf};

use tensor_datasets::files::{ReadOptions, Rows, load};
use tensor_tests::allocation::Counting;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

/// The matrix of the dense fixtures.
const DENSE: [[f32; 3]; 2] = [[1.5, -2.0, 0.0], [0.25, 3.0, -0.5]];

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures").join(name)
}

fn dense_rows(rows: &Rows) -> Vec<Vec<f32>> {
    rows.dense().unwrap().iter().map(<[f32]>::to_vec).collect()
}

/// Options from a text such as `columns=a,b id=name`.
fn options(flags: &str) -> ReadOptions {
    let value = |flag| flags.split(' ').find_map(|pair| pair.strip_prefix(flag));
    let mut options = ReadOptions::default();
    options.column = value("column=").map(str::to_owned);
    options.columns =
        value("columns=").into_iter().flat_map(|list| list.split(',')).map(str::to_owned).collect();
    options.id_column = value("id=").map(str::to_owned);
    options
}

/// The message for a file that must be refused. It always begins with the path.
fn refusal(path: &Path) -> String {
    let message = load(path, &ReadOptions::default()).unwrap_err().to_string();
    assert!(message.starts_with(&format!("{}: ", path.display())), "{message}");
    message
}

/// A folder for the files of one test.
struct Folder(tempfile::TempDir);

impl Folder {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn write(&self, name: &str, bytes: &[u8]) -> PathBuf {
        let path = self.0.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, bytes).unwrap();
        path
    }
}
