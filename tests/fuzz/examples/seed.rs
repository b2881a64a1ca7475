//! Writes valid inputs into `corpus/TARGET`, and fails if a target does not accept one.

use std::error::Error;
use std::fs;
use std::path::Path;

// The instrumented libraries call into libFuzzer.
use libfuzzer_sys as _;

fn main() -> Result<(), Box<dyn Error>> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let all = tensor_fuzz::seeds::all(&root.join("../../datasets/tests/fixtures"))?;
    for (target, check, seeds) in all.into_iter().chain(tensor_fuzz::sql::seeds()) {
        let corpus = root.join("corpus").join(target);
        fs::create_dir_all(&corpus)?;
        for (number, seed) in seeds.iter().enumerate() {
            assert!(check(seed), "{target} refuses seed {number}");
            fs::write(corpus.join(format!("seed-{number}")), seed)?;
        }
    }
    Ok(())
}
