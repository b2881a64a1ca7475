//! Bad lines, changed input, full disks and cancellation. None leaves a file behind.

use std::assert_matches;
use std::time::SystemTime;

use super::*;

#[test]
fn the_first_bad_line_is_named_with_any_threads() {
    let long = "x".repeat(200);
    let cases: [(Vec<u8>, &str); 6] = [
        (format!(r#"{{"text": "{long}\q"}}"#).into(), "character 212: invalid JSON (invalid escape)"),
        (format!(r#"{{"text": "{long}",}}"#).into(), "character 213: invalid JSON (trailing comma)"),
        (format!(r#"{{"text": "{long}"#).into(), "EOF while parsing a string"),
        (format!("{{\"other\": \"{long}\t\"}}").into(), "control character"),
        (format!(r#"{{"text": "{long}", "text": 1}}"#).into(), "the key `text` appears twice"),
        (b"{\"text\": \"\xff\"}".into(), "invalid UTF-8"),
    ];
    let good = documents(0..70) + "\n";
    for (bad, cause) in cases {
        let mut job = Job::new();
        job.add("a.jsonl", documents([0]));
        job.add("b.jsonl", [good.as_bytes(), &bad, b"\n", good.as_bytes(), b"later\n"].concat());
        job.add("c.jsonl", "at once\n");
        for threads in [1, 5] {
            job.threads = threads;
            let message = job.error().to_string();
            assert!(message.contains("part b.jsonl: line 72: ") && message.contains(cause), "{message}");
        }
    }
}

#[test]
fn a_line_without_end_is_refused() {
    let job = Job::new();
    let file = File::options().write(true).open(job.add("a.jsonl", documents(0..2))).unwrap();
    file.set_len(70 << 20).unwrap();
    let message = job.error().to_string();
    assert!(message.contains("a.jsonl: line 3: longer than 64 MiB"), "{message}");
}

#[test]
fn a_truncated_shard_is_named() {
    for name in ["a.jsonl.gz", "a.jsonl.zst", "a.json.gz"] {
        let job = Job::new();
        let path = job.add(name, documents(0..100));
        let bytes = fs::read(&path).unwrap();
        fs::write(&path, &bytes[..bytes.len() - 3]).unwrap();
        let message = job.error().to_string();
        assert!(message.contains(name) && message.contains("truncated"), "{message}");
    }
}

#[test]
fn a_missing_column_and_a_corpus_without_rows_are_refused() {
    let job = Job::new();
    job.add("a.jsonl", "\n");
    assert!(job.error().to_string().ends_with("has no rows"));

    job.add("b.jsonl", documents([0]));
    job.add("c.jsonl", r#"{"body": "red fox"}"#);
    let CorpusError::Input(error) = job.error() else { panic!("not the input's fault") };
    assert!(error.is_usage() && error.to_string().contains("c.jsonl: --text: no column `text`"), "{error}");
}

#[test]
fn a_shard_that_changes_between_the_passes_is_an_error() {
    let original = documents([1, 1, 2]);
    let cases = [
        (documents([1, 3, 2]), SystemTime::now()),
        (documents([1, 1, 20]), SystemTime::UNIX_EPOCH),
        // These keep the size and the time.
        (original.replacen(' ', "\n", 1), SystemTime::UNIX_EPOCH),
        (original.replacen('\n', " ", 1), SystemTime::UNIX_EPOCH),
    ];
    for (changed, time) in cases {
        let mut job = Job::new();
        job.options.labels = Labels::None;
        let write = |text, time| {
            File::options().write(true).open(job.add("a.jsonl", text)).unwrap().set_modified(time).unwrap();
        };
        write(&original, SystemTime::UNIX_EPOCH);
        let control = Control::new();
        let corpus = job.open();
        let found = corpus.find_duplicates(&job.options, near_copies(), &control, &drop).unwrap();

        write(&changed, time);
        let folder = OutputFolder::create(&job.path("out"), &corpus).unwrap();
        let file = job.output_file(FileFormat::JsonLines, true);
        for result in [found.write_shards(&folder, &control), found.write_file(file, &control)] {
            assert!(result.unwrap_err().to_string().contains("a.jsonl: the file has changed"));
        }
    }
}

#[test]
fn a_result_from_memory_must_have_the_rows_of_the_shards() {
    let job = Job::new();
    let error = |rows| job.open().number_rows(rows, &Control::new()).unwrap_err().to_string();
    job.add("a.json", documents(0..3));
    assert!(error(2).contains("2 rows were compared, but the shards have 3"));

    // As many lines as rows, but not one on each.
    job.add("a.json", documents(0..2) + "{\"text\": 1} {\n\"text\": 2}\n");
    assert!(error(4).contains("a.json: line 3"));
}

#[test]
fn cancelling_the_comparison_or_the_writing_leaves_nothing() {
    let job = Job::new();
    job.add("a.jsonl", documents((0..200).map(|row| row / 2)));

    let control = Control::new();
    control.cancel();
    assert_matches!(job.run(&control), Err(CorpusError::Cancelled));
    assert_eq!(control.fraction(), 0.0);
    assert_eq!(entries(job.root.path()), ["in"]);

    let control = Control::new();
    let corpus = job.open();
    let folder = OutputFolder::create(&job.path("out"), &corpus).unwrap();
    let found =
        corpus.find_duplicates(&job.options, near_copies(), &control.part(FINDING_SHARE), &drop).unwrap();
    control.cancel();
    assert_matches!(found.write_shards(&folder, &control), Err(CorpusError::Cancelled));
    assert_eq!(control.fraction(), FINDING_SHARE);
    drop(folder);
    assert_eq!(entries(job.root.path()), ["in"]);
}

#[cfg(target_os = "linux")]
#[test]
fn a_full_disk_is_an_error_of_the_output() {
    let job = Job::new();
    job.add("a.jsonl", documents(0..100));
    let corpus = job.open();
    let found = corpus.find_duplicates(&job.options, near_copies(), &Control::new(), &drop).unwrap();
    for format in [FileFormat::JsonLines, FileFormat::Csv] {
        let file = File::options().write(true).open("/dev/full").unwrap();
        let out = OutputFile { file, format, is_new: false };
        let error = found.write_file(out, &Control::new()).unwrap_err();
        assert_matches!(&error, CorpusError::Output(error) if error.kind() == std::io::ErrorKind::StorageFull);
    }
}
