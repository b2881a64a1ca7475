//! Shards come out with their names, formats, compression and bytes.

use super::*;

#[test]
fn shards_keep_all_but_the_dropped_lines() {
    let job = Job::new();
    let windows = |topics: &[usize]| {
        format!("\u{feff}\r\n{}", documents(topics.to_vec()).trim_end().replace('\n', " \r\n"))
    };
    let untouched = job.add("a.jsonl.gz", documents(0..3));
    job.add("b/c.jsonl.zst", documents(2..150));
    job.add("b/d/e.jsonl.gz", documents(0..2));
    job.add("b/d/f.jsonl.zst", documents(0..2));
    job.add("g.jsonl", windows(&[1, 200, 2, 201]));
    job.add("h.jsonl", "");
    let control = Control::new();
    let [warning] = &*job.run(&control).unwrap() else { panic!("not one warning") };
    assert!(warning.starts_with("some shards lose all their rows (2 in all"), "{warning}");

    let written = |name| content(&job.path("out").join(name));
    assert_eq!(fs::read(job.path("out/a.jsonl.gz")).unwrap(), fs::read(untouched).unwrap());
    assert!(written("b/c.jsonl.zst") == documents(3..150));
    assert!(written("g.jsonl") == windows(&[200, 201]));
    assert_eq!(["b/d/e.jsonl.gz", "b/d/f.jsonl.zst", "h.jsonl"].map(written), [""; 3]);
    assert_eq!(entries(job.root.path()), ["in", "out"]);

    assert_eq!(control.fraction(), 1.0);
}

#[test]
fn another_encoding_becomes_utf_8_with_a_warning() {
    let mut job = Job::new();
    job.dialect.encoding = Some("latin1".to_owned());
    job.add("a.jsonl", b"{\"text\": \"caf\xe9\"}\n");
    let warnings = job.run(&Control::new()).unwrap();
    assert_eq!(warnings, ["shards in another encoding are written as UTF-8 (1 in all, first: a.jsonl)"]);
    assert_eq!(content(&job.path("out/a.jsonl")), "{\"text\": \"café\"}\n");
}

/// The text of a file's first frame or member, after which some readers stop.
fn first_frame(path: &Path) -> String {
    let file = File::open(path).unwrap();
    let reader: Box<dyn Read> = match Compression::of_path(path) {
        Compression::Gzip => Box::new(flate2::read::GzDecoder::new(file)),
        _ => Box::new(zstd::Decoder::new(file).unwrap().single_frame()),
    };
    std::io::read_to_string(reader).unwrap()
}

/// Makes a compressed shard large enough for several threads to share it, with bytes that readers skip.
fn pad(path: &Path) {
    const BYTES: u32 = 4 << 20;
    const SKIPPABLE_FRAME: u32 = 0x184d_2a50;

    let mut file = File::options().append(true).open(path).unwrap();
    if Compression::of_path(path) == Compression::Zstd {
        file.write_all(&[SKIPPABLE_FRAME, BYTES].map(u32::to_le_bytes).concat()).unwrap();
    }
    file.write_all(&vec![0; BYTES as usize]).unwrap();
}

#[test]
fn a_large_shard_becomes_the_same_single_frame_with_any_threads() {
    for name in ["a.jsonl.gz", "a.jsonl.zst"] {
        let mut job = Job::new();
        pad(&job.add(name, documents(0..1_100)));

        let [one, several] = [1, 4].map(|threads| {
            job.threads = threads;
            let corpus = job.open();
            let target = job.path(&threads.to_string());
            let folder = OutputFolder::create(&target, &corpus).unwrap();
            let numbered = corpus.number_rows(1_100, &Control::new()).unwrap();
            numbered.write_shards(&|row| row != 0, &folder, &Control::new()).unwrap();
            folder.commit().unwrap();
            fs::read(target.join(name)).unwrap()
        });

        assert!(one == several, "{name}");
        assert!(first_frame(&job.path("1").join(name)) == documents(1..1_100), "{name}");
    }
}

#[test]
fn one_compressed_file_of_several_shards_is_one_frame() {
    let job = Job::new();
    job.add("a.jsonl", documents(0..3));
    job.add("b.jsonl", documents(0..3));
    job.add("c.jsonl", documents(2..5));
    let corpus = job.open();
    let found = corpus.find_duplicates(&job.options, near_copies(), &Control::new(), &drop).unwrap();
    for path in ["kept.jsonl.gz", "kept.jsonl.zst"].map(|name| job.path(name)) {
        let file = File::create(&path).unwrap();
        found.write_compressed_lines(file, Compression::of_path(&path), &Control::new()).unwrap();
        assert!(first_frame(&path) == documents(0..5));
    }
}

#[test]
fn names_are_relative_to_the_folder_that_holds_all_paths() {
    let job = Job::new();
    job.add("x/a.jsonl", documents([0]));
    job.add("y/z/a.jsonl", documents([1]));
    let check = |paths: &[&str], expected: &[&str]| {
        let corpus = job.open_paths(&Vec::from_iter(paths.iter().map(|path| job.path(path)))).unwrap();
        let numbered = corpus.number_rows(expected.len(), &Control::new()).unwrap();
        for (row, name) in expected.iter().enumerate() {
            assert_eq!(numbered.row(row).shard, Path::new(name));
        }
    };
    check(&["in/x/a.jsonl"], &["a.jsonl"]);
    check(&["in/y"], &["z/a.jsonl"]);
    check(&["in/**/*.jsonl"], &["x/a.jsonl", "y/z/a.jsonl"]);
    check(&["in/x/../y", "in/x/a.jsonl"], &["y/z/a.jsonl", "x/a.jsonl"]);
}

#[cfg(feature = "parquet")]
#[test]
fn parquet_keeps_its_schema_metadata_and_codec() {
    use std::sync::Arc;

    use arrow_array::{ArrayRef, Int32Array, RecordBatch, StringArray};
    use parquet::arrow::ArrowWriter;
    use parquet::file::properties::WriterProperties;
    use parquet::file::reader::{FileReader, SerializedFileReader};

    let mut job = Job::new();
    job.options.id_column = Some("id".to_owned());
    let codec = parquet::basic::Compression::ZSTD(Default::default());
    for (name, topics) in [("a.parquet", 0..20), ("b.parquet", 5..10), ("c", 10..160), ("d.parquet", 0..0)] {
        let text = |topic| (topic != 3).then(|| format!("topic {topic:<4000}"));
        let texts: ArrayRef = Arc::new(StringArray::from_iter(topics.clone().map(text)));
        let ids: ArrayRef = Arc::new(Int32Array::from_iter_values(topics));
        let batch = RecordBatch::try_from_iter([("id", ids), ("text", texts)]).unwrap();
        let properties = WriterProperties::builder().set_compression(codec).build();
        let file = File::create(job.add(name, "")).unwrap();
        let mut writer = ArrowWriter::try_new(file, batch.schema(), Some(properties)).unwrap();
        writer.write(&batch).unwrap();
        writer.close().unwrap();
    }
    assert_eq!(job.check_against_memory(), 15);

    job.run(&Control::new()).unwrap();
    assert_eq!(job.load("out").ids.unwrap(), Vec::from_iter((0..160).map(|id| id.to_string())));
    for name in entries(&job.path("in")) {
        let open =
            |folder| SerializedFileReader::new(File::open(job.path(folder).join(&name)).unwrap()).unwrap();
        let [before, after] = ["in", "out"].map(|folder| open(folder).metadata().clone());
        assert_eq!(after.file_metadata().schema(), before.file_metadata().schema());
        assert_eq!(after.file_metadata().key_value_metadata(), before.file_metadata().key_value_metadata());
        assert!(after.row_groups().iter().all(|group| group.column(1).compression() == codec));
    }
}
