//! `kmeans --method`. The Python package's tests compare the command's clusters with the function's.

use crate::workdir::Workdir;

/// A folder with `rows.npy`.
fn with_rows<const DIM: usize>(count: usize) -> Workdir {
    let dir = Workdir::new();
    let row = |row: usize| std::array::from_fn(|at| ((row * DIM + at) as f32).powf(1.7).sin());
    dir.matrix::<DIM>("rows", &(0..count).map(row).collect::<Vec<_>>());
    dir
}

#[test]
fn the_local_method_labels_the_rows_as_a_prediction_does() {
    let dir = with_rows::<32>(200);
    let summary = dir.json("kmeans rows.npy -k 16 --method local --centroids c.npy --out trained.csv");
    assert_eq!(summary["method"], "local");
    assert_eq!(summary["exact_labels"], true);
    assert_eq!(summary["clusters"], 16);

    dir.ok("kmeans rows.npy --predict c.npy --out predicted.csv");
    assert_eq!(dir.read("trained.csv"), dir.read("predicted.csv"));
}

#[test]
fn the_summary_marks_inexact_labels_and_asks_for_no_more_rounds() {
    let dir = with_rows::<32>(200);
    let command = "kmeans rows.npy -k 16 --method local --max-rounds 1 --no-exact-labels --no-full-round";
    assert_eq!(dir.json(command)["exact_labels"], false);

    let (stdout, _) = dir.ok(command);
    assert!(stdout.contains("1 round (local method)"), "{stdout}");
}

#[test]
fn lloyds_method_takes_over_with_one_warning() {
    let repeated = Workdir::new();
    repeated.matrix("rows", &[[1.0; 32], [2.0; 32]].repeat(50));

    for (dir, reason) in [(with_rows::<4>(100), "columns"), (repeated, "distinct")] {
        let command = "kmeans rows.npy -k 16 --method local --no-exact-labels";
        let (stdout, stderr) = dir.ok(command);
        assert_eq!(stdout, dir.ok("kmeans rows.npy -k 16").0);
        assert_eq!(stderr.matches("instead of --method local").count(), 1, "{stderr}");

        let summary = dir.json(command);
        assert_eq!(summary["method"], "lloyd");
        assert!(summary["lloyd_reason"].as_str().unwrap().contains(reason), "{summary}");
    }
}

#[test]
fn flags_that_would_have_no_effect_are_refused() {
    let dir = with_rows::<4>(10);
    dir.fails(
        "kmeans rows.npy -k 2 --init random --no-full-round",
        2,
        "--no-full-round needs --method local",
    );
    dir.fails("kmeans rows.npy -k 2 --method lloyd --no-exact-labels", 2, "needs --method local");
    dir.fails("kmeans rows.npy --predict rows.npy --method local", 2, "cannot be used with");
}
