//! Equal, preferred and older rows in `dedupe`, and `decontaminate`, `sample` and `outliers`, on small tables.

use crate::workdir::Workdir;

const QUESTION: &str = "Which river flows through the city of Vienna";

fn with_notes() -> Workdir {
    let dir = Workdir::new();
    dir.write("notes.csv", "body,stars\nsame,1\nSame,2\nsame,3\n,4\n,5\nsame ,6\nold,7\nsame,3\n");
    dir.write("older.csv", "body\nnew\nold\nold\n");
    dir
}

#[test]
fn without_a_threshold_only_equal_texts_go_and_without_an_output_nothing_is_written() {
    let dir = with_notes();
    assert_eq!(dir.columns("dedupe notes.csv --text body", ["row", "kept"]), [[2, 0], [7, 0]]);
    assert!(dir.ok("dedupe notes.csv --text body").0.contains("would keep 6 of 8 rows, and drop 2"));
    assert_eq!(dir.names(), ["notes.csv", "older.csv"]);
}

#[test]
fn the_preferred_row_stays_unless_an_older_one_equals_it() {
    let dir = with_notes();
    dir.ok("dedupe notes.csv --text body --prefer stars --against older.csv --out kept.csv --removed gone.csv --removed-no-texts");
    assert_eq!(dir.read("kept.csv"), "body,stars\nSame,2\nsame,3\n,4\n,5\nsame ,6\n");
    assert_eq!(
        dir.read("gone.csv"),
        "row,kept,score,kept_in\n0,2,1.0,input\n6,1,1.0,against\n7,2,1.0,input\n"
    );
}

#[test]
fn a_key_that_the_older_table_lacks_still_loses_its_copies() {
    let dir = Workdir::new();
    dir.write("new.csv", "name,land\nacme,DE\nacme,CH\nacme,CH\n");
    dir.write("old.csv", "name,land\nacme,FR\nacme,DE\n");
    for threshold in ["", " --threshold 0.9"] {
        let command = format!("dedupe new.csv --text name --block land --against old.csv{threshold}");
        assert_eq!(dir.columns(&command, ["row", "kept"]), [[0, 1], [2, 1]]);
    }
}

#[test]
fn what_would_drop_the_wrong_rows_is_refused_before_anything_is_written() {
    let dir = with_notes();
    dir.write("items.txt", "?!\n");
    dir.matrix("rows", &[[1.0, 0.0], [1.0, 0.0], [0.0, 1.0]]);
    dir.matrix("wide", &[[1.0, 0.0, 0.0]]);
    let before = dir.names();
    for (args, code, message) in [
        ("dedupe notes.csv", 2, "name the columns that must be equal"),
        ("dedupe notes.csv --text body --fold-accents", 2, "--fold-accents needs --threshold"),
        ("dedupe notes.csv --text body --against notes.csv", 2, "also an input"),
        ("dedupe notes.csv --text stars --prefer body", 1, "expected a number"),
        ("dedupe notes.csv --text body --prefer rating", 2, "rating"),
        ("dedupe rows.npy --prefer stars", 2, "no named columns"),
        ("dedupe rows.npy --against wide.npy", 1, "dimensions differ"),
        ("decontaminate notes.csv --text body --against items.txt", 1, "no test item"),
        ("decontaminate notes.csv --text body --against older.csv --threshold 50", 2, "a share"),
        ("decontaminate notes.csv --text stars --against older.csv", 2, "--against-column"),
        ("sample rows.npy -n 3", 2, "only 2 distinct rows"),
        ("sample rows.npy -n 4", 2, "only 3 rows"),
        ("outliers rows.npy", 2, "--drop"),
    ] {
        dir.fails(&format!("{args} --out out.csv"), code, message);
    }
    dir.fails("dedupe notes.csv --text body --against older.csv --out older.csv", 2, "overwrite");
    assert_eq!(dir.names(), before);
}

#[test]
fn a_document_with_a_test_item_goes_and_the_report_shows_the_passage_as_text() {
    let dir = Workdir::new();
    let filler = "word ".repeat(500);
    let documents =
        ["Vienna has a river".to_owned(), format!("{filler}<b>{}?</b> {filler}", QUESTION.to_uppercase())];
    dir.write("items.txt", format!("How many legs does a spider have\n{QUESTION}\n"));
    dir.write("train.csv", format!("body\n{}\n", documents.join("\n")));
    dir.write("train.jsonl", documents.map(|body| format!("{{\"body\": \"{body}\"}}\n")).concat());

    for train in ["train.csv", "train.jsonl"] {
        let command =
            format!("decontaminate {train} --text body --against items.txt --out clean.csv --report r.html");
        assert_eq!(dir.columns(&command, ["row", "item"]), [[1, 1]]);
        assert_eq!(dir.read("clean.csv"), "body\nVienna has a river\n");
        let page = dir.read("r.html");
        assert!(page.contains(QUESTION) && page.contains("&lt;b&gt;WHICH RIVER"), "{page}");
    }
}

#[test]
fn a_sample_has_the_typical_row_of_each_cluster_and_no_incomplete_one() {
    let dir = Workdir::new();
    dir.write("points.csv", "name,x\na,0\nb,\nc,1\nd,2\ne,50\nf,51\ng,52\nh,51\n");
    let command = "sample points.csv -n 2 --skip-missing --out sample.csv";
    assert_eq!(dir.columns(command, ["row", "cluster_size"]), [[2, 3], [5, 4]]);
    assert_eq!(dir.read("sample.csv"), "name,x\nc,1\nf,51\n");
}

#[test]
fn copies_of_an_outlier_do_not_hide_each_other() {
    let dir = Workdir::new();
    dir.write("points.csv", "name,x\na,9\nb,0\nc,1\nd,2\ne,9\n");
    dir.ok("outliers points.csv -k 1 --drop 0.4 --out usual.csv --list scores.csv");
    assert_eq!(dir.read("usual.csv"), "name,x\nb,0\nc,1\nd,2\n");
    assert_eq!(dir.read("scores.csv"), "row,score,nearest\n0,7.0,3\n4,7.0,3\n1,1.0,2\n2,1.0,1\n3,1.0,2\n");
}
