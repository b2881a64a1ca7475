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
        let table = markdown(&Record::read(&path).unwrap());
        assert!(
            page.contains(table.trim_end()),
            "docs/performance.md lacks the table of `tensor-bench report {} --markdown`:\n{table}",
            path.display()
        );
    }
}
