//! The commands on a GPU, if only a software one. With `REQUIRE_GPU=1`, a machine without an adapter fails.

use std::io::Write;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use crate::workdir::Workdir;

fn has_adapter() -> bool {
    let Err(error) = tensor_kernels::gpu::adapters() else { return true };
    assert!(std::env::var_os("REQUIRE_GPU").is_none(), "{error}");
    // The test runner would hide the output of a macro.
    let _ = writeln!(std::io::stderr(), "SKIPPED: {error}; nothing was tested on a GPU");
    false
}

#[test]
fn a_search_within_a_threshold_runs_on_the_device() {
    if !has_adapter() {
        return;
    }
    let dir = Workdir::new();
    let mut random = ChaCha8Rng::seed_from_u64(1);
    let mut row = |_| [(); 64].map(|()| (random.next_u32() % 2_001) as f32 - 1_000.0);
    dir.matrix("rows", &Vec::from_iter((0..3_000).map(&mut row)));
    dir.matrix("queries", &Vec::from_iter((0..128).map(&mut row)));

    for limits in ["--threshold 0.4", "-k 5 --threshold 0.4"] {
        let search = |device: &str| {
            let (stdout, stderr) =
                dir.ok(&format!("search rows.npy queries.npy {limits} --device {device} --out near.csv"));
            (dir.read("near.csv"), stdout + &stderr)
        };
        let (expected, _) = search("cpu");
        let (found, output) = search("gpu:0");
        assert!(output.contains(" s on gpu ") && !output.contains("ran on the CPU"), "{limits}: {output}");
        assert!(found.lines().count() > 1 && found == expected, "{limits}");
    }
}
