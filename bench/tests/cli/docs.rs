//! The manual's tables are those of the committed records.
//!
//! `TRYCMD=overwrite cargo test -p tensor-bench --test cli docs` generates `docs/results.md` again.

use std::fs;
use std::path::Path;

use tensor_bench::record::Record;
use tensor_bench::report::markdown;

const GENERATED: &str = "<!-- The rest of this page is generated from bench/record. -->\n";
/// Each record, with the title of its section.
const RECORDS: [(&str, &str); 6] = [
    ("large.json", "Large jobs"),
    ("gpu-jobs.json", "Large jobs on a GPU"),
    ("scoreboard.json", "The scoreboard"),
    ("scoreboard-avx2.json", "The scoreboard with AVX2"),
    ("scoreboard-amx.json", "The scoreboard with AMX"),
    ("cluster.json", "Clusters"),
];

#[test]
fn the_page_of_results_has_every_committed_record() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    assert_eq!(fs::read_dir(root.join("bench/record")).unwrap().count(), RECORDS.len());

    let section = |(file, title)| {
        let report = super::bench(root, &["report", &format!("bench/record/{file}"), "--markdown"]);
        let table = String::from_utf8(report.stdout).unwrap();
        assert!(table.contains('|'), "{file} has no table");
        format!("\n## {title}\n\n{}\n", table.trim_end())
    };
    let sections = RECORDS.map(section).concat();

    let path = root.join("docs/results.md");
    let page = fs::read_to_string(&path).unwrap();
    let (head, old) = page.split_once(GENERATED).unwrap();
    if std::env::var("TRYCMD").is_ok_and(|mode| mode == "overwrite") {
        fs::write(path, format!("{head}{GENERATED}{sections}")).unwrap();
    } else {
        assert!(old == sections, "docs/results.md is out of date; run this test with TRYCMD=overwrite");
    }
}

fn summary_of(file: &str) -> String {
    let record = Record::read(&Path::new(env!("CARGO_MANIFEST_DIR")).join("record").join(file)).unwrap();
    let tables = markdown(&record);
    let (summary, _) = tables.split_once("\n\n").unwrap();
    assert_eq!(summary.lines().skip(2).count(), 5, "one row for each kernel");
    summary.to_owned()
}

#[test]
fn the_readme_quotes_the_summary_of_the_scoreboard() {
    let summary = summary_of("scoreboard.json");
    assert!(include_str!("../../../README.md").contains(&summary), "README.md lacks:\n{summary}");
}

#[test]
fn the_performance_page_quotes_the_summaries_of_all_scoreboards() {
    let page = include_str!("../../../docs/performance.md");
    for summary in ["scoreboard.json", "scoreboard-avx2.json", "scoreboard-amx.json"].map(summary_of) {
        assert!(page.contains(&summary), "performance.md lacks:\n{summary}");
    }
}
