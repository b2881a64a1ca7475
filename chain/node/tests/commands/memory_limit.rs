//! Under a limit on its memory, a command finishes or exits with code 1.
#![cfg(target_os = "linux")]

use crate::workdir::Workdir;

#[test]
fn an_allocation_that_nothing_checks_in_advance_is_refused() {
    let dir = Workdir::new();
    let names: Vec<_> = (0..10_000).map(|column| format!("c{column}")).collect();
    dir.write("wide.csv", format!("{}\n{}\n", names.join(","), vec!["1.5"; names.len()].join(",")));
    // The key of each column starts with the prefix, which makes a gigabyte.
    let args = format!("import wide.csv --series --data-dir c --prefix {}", "p".repeat(100_000));
    let stderr = dir.fails_under("-d 400000", &args);
    assert!(stderr.contains("tensorchain: out of memory"), "{stderr}");
}

#[test]
#[ignore = "slow tier"]
fn no_limit_aborts_a_command_or_leaves_an_unfinished_file() {
    let dir = Workdir::new();
    let row = |row: usize| std::array::from_fn(|at| ((row * 384 + at) as f32).powf(1.1).sin());
    dir.matrix::<384>("m", &(0..6_000).map(row).collect::<Vec<_>>());
    for command in [
        "search m.npy -k 20 --out search.csv",
        "pairs m.npy --threshold 0.999 --out pairs.csv",
        "dedupe m.npy --threshold 0.999 --out dedupe.npy",
        "kmeans m.npy -k 8 --metric cosine --out kmeans.csv",
        "quantize m.npy --out quantize.npz",
        "convert m.npy --out convert.parquet",
        "index build m.npy --out m.index",
        "import m.npy --data-dir c",
    ] {
        let names =
            || dir.names().into_iter().filter(|name| name != "c" && name != "home").collect::<Vec<_>>();
        let before = names();
        let finishes = |mib: u32| {
            let (code, stderr) =
                dir.run_under(&format!("-v {}", mib << 10), &format!("{command} --threads 2"));
            assert!(
                code == Some(0) || code == Some(1) && names() == before,
                "{command}, {mib} MiB: {code:?} {stderr}"
            );
            code == Some(0)
        };
        assert!((256..4_096).step_by(24).any(finishes), "{command}");
    }
    dir.ok("verify --data-dir c");
    assert_eq!(dir.json("export vectors --out v.parquet --data-dir c")["rows"], 6_000);
}
