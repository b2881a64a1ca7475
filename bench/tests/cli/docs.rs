//! The tables in `docs/performance.md` are those of the committed records.

use std::path::Path;

use tensor_bench::record::Record;
use tensor_bench::report::markdown;

#[test]
fn the_performance_page_quotes_every_committed_record() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let page = std::fs::read_to_string(root.join("docs/performance.md")).unwrap();
    let records: Vec<_> = std::fs::read_dir(root.join("bench/record")).unwrap().collect();
    assert!(!records.is_empty());
    for entry in records {
        let path = entry.unwrap().path();
        let report = super::bench(root, &["report", path.to_str().unwrap(), "--markdown"]);
        let table = String::from_utf8(report.stdout).unwrap();
        assert!(table.contains('|'), "{} has no table", path.display());
        assert!(
            page.contains(table.trim_end()),
            "docs/performance.md lacks the table of `tensor-bench report {} --markdown`:\n{table}",
            path.display()
        );
    }
}

#[test]
fn the_readme_quotes_the_summary_of_the_scoreboard() {
    let record = Record::read(&Path::new(env!("CARGO_MANIFEST_DIR")).join("record/scoreboard.json")).unwrap();
    let tables = markdown(&record);
    let (summary, _) = tables.split_once("\n\n").unwrap();
    assert_eq!(summary.lines().skip(2).count(), 5, "one row for each kernel");
    assert!(include_str!("../../../README.md").contains(summary), "README.md lacks:\n{summary}");
}
