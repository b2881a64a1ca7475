//! Rows, texts and warnings are those of the reader in memory.

use std::assert_matches;

use super::*;

#[test]
fn threads_and_budgets_change_nothing() {
    let mut job = Job::new();
    job.options.id_column = Some("id".to_owned());
    job.add("lang=de/part-2.jsonl.zst", documents((0..200).map(|row| row % 150)));
    job.add("lang=de/part-10.jsonl.gz", documents(140..160));
    job.add("lang=en/part-0.jsonl", documents(100..180));
    for (threads, budget) in [(1, 64 << 20), (7, 256 << 20), (7, 16 << 20), (3, 1 << 20)] {
        job.threads = threads;
        job.budget = budget;
        assert_eq!(job.check_against_memory(), 120);
    }
}

#[test]
fn every_kind_of_value_has_the_same_text() {
    let long = r"a long\ttext, \u8a9e ".repeat(12);
    let short =
        r#"null NaN 1.50 1e3 -0 true "" "?" "NA" "N/A" "\u0023REF!" [1.0,2] {"a":"\u00e9"} "x\ud83d""#;
    let longer =
        [format!(r#""{long}""#), format!(r#""half {long}\ud83d""#), format!(r#"[{{"says": "{long}"}}, 7]"#)];
    let mut lines = "{\"other\": 0}\n".to_owned();
    for value in short.split(' ').chain(longer.iter().map(String::as_str)) {
        lines += &format!("{{\"id\": {value}, \"text\": {value}, \"meta\": {{\"title\": \"the end\"}}}}\n");
        lines += &format!("{{\"html\": \"{long}\", \"meta\": {{\"title\": {value}}}}}\n");
    }

    let mut job = Job::new();
    job.options.id_column = Some("id".to_owned());
    job.add("a.jsonl", r#"{"id": 0, "text": "first row", "meta": {"title": "complete"}}"#);
    job.add("b.jsonl", &lines);
    job.add("c.jsonl", &lines);
    for column in ["text", "TEXT", "meta.title", "meta", "text,meta.title", "id,id"] {
        job.options.column = Some(column.to_owned());
        assert!(job.check_against_memory() >= 10, "{column}");
    }
}

#[test]
fn blank_lines_line_ends_and_encodings_keep_the_numbers() {
    let job = Job::new();
    let utf_16: Vec<u8> =
        format!("\u{feff}{}", documents(3..5)).encode_utf16().flat_map(u16::to_le_bytes).collect();
    job.add("0.jsonl", "");
    job.add("1.jsonl", format!("\u{feff}\n  {}", documents(0..2).replace('\n', " \r\n\u{a0}\r\n")));
    job.add("2.jsonl", documents(1..3).replace('\n', "\r"));
    job.add("3.jsonl", "{}\n{}\n");
    job.add("4.jsonl.gz", documents(2..4).trim_end());
    job.add("5.jsonl", utf_16);
    job.add("6.jsonl.zst", "\n\n");
    assert_eq!(job.check_against_memory(), 3);
}

#[test]
fn json_may_be_lines_or_a_document() {
    let job = Job::new();
    job.add("a.json.gz", documents(0..3).replace('\n', " \n"));
    job.add("b.json", format!("[\n{},{}]", documents([2]), documents([3])));
    job.add("c.json.zst", documents([3]));
    assert_eq!(job.check_against_memory(), 2);
}

#[test]
fn lines_of_arrays_are_one_column() {
    let mut job = Job::new();
    job.options.column = None;
    job.add("a.jsonl", "[\"red\", \"fox\"]\n[\"red\", \"hen\"]\n[\"Red\", \"fox\"]\n");
    assert_eq!(job.check_against_memory(), 1);
}

#[test]
fn lines_may_be_larger_than_the_budget() {
    let mut job = Job::new();
    job.budget = 1 << 20;
    let long = format!("{{\"text\": \"far{}apart\"}}", " ".repeat(1_400_000));
    job.add("a.jsonl", format!("{}{long}\n{}{long}", documents([0]), documents([0])));
    assert_eq!(job.check_against_memory(), 2);
}

#[test]
fn only_the_first_dropped_rows_get_labels_and_all_name_their_shards() {
    let mut job = Job::new();
    job.options.labels = Labels::Ids;
    job.options.id_column = Some("id".to_owned());
    job.options.labeled_rows = Some(1);
    job.add("a.jsonl", documents([5, 6]));
    job.add("b.jsonl", "");
    job.add("c/d.jsonl", documents([6, 6]));

    let corpus = job.open();
    let found = corpus.find_duplicates(&job.options, near_copies(), &Control::new(), &drop).unwrap();
    let mut rows = Vec::new();
    for duplicate in found.dropped_rows(&Control::new()).unwrap().map(Result::unwrap) {
        rows.extend([duplicate.dropped, duplicate.kept]);
    }

    let got = Vec::from_iter(rows.iter().map(|row| (row.shard, row.number_in_shard, row.id.as_deref())));
    let [first, last] = ["a.jsonl", "c/d.jsonl"].map(Path::new);
    assert_eq!(got, [(last, 0, Some("6")), (first, 1, Some("6")), (last, 1, None), (first, 1, None)]);
    assert!(rows.iter().all(|row| row.text.is_none()));
}

#[test]
fn other_input_is_left_to_the_reader_in_memory() {
    let cases = [
        ("a.csv", "text\nred fox\n".to_owned(), "not JSON Lines, Parquet"),
        ("a.json", documents(0..2) + "{\n\"text\": \"red fox\"}", "one row on each line"),
    ];
    for (name, text, expected) in cases {
        let job = Job::new();
        job.add(name, text);
        assert_matches!(job.error(), CorpusError::CannotStream(reason) if reason.contains(expected));
        assert_eq!(job.load("in").texts.last().unwrap(), "red fox");
    }
    assert_matches!(Job::new().open_paths(&["-".into()]), Err(CorpusError::CannotStream(_)));
}
