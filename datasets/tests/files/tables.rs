//! Tables as spreadsheets and other programs save them, in parts, and with missing values.

use std::fs::File;
use std::path::Path;

use tensor_datasets::files::write::FileFormat;
use tensor_datasets::files::{Loaded, ReadOptions, TextOptions, load, load_texts};

use crate::{DENSE, Folder, dense_rows, fixture, options, refusal};

fn texts(path: &Path, column: &str, change: impl FnOnce(&mut TextOptions)) -> Vec<String> {
    let mut options = TextOptions::default();
    options.column = Some(column.to_owned());
    change(&mut options);
    load_texts(path, &options).unwrap().texts
}

fn loaded(name: &str, content: &str, options: &ReadOptions) -> Loaded {
    load(&Folder::new().write(name, content.as_bytes()), options).unwrap()
}

#[test]
fn one_table_reads_alike_in_every_format() {
    for name in ["firms.parquet", "firms.feather", "firms.arrow", "firms.xlsx"] {
        let names = texts(&fixture(name), "name", |_| ());
        assert_eq!(names, ["Müller A.G.", "Globex", "", "MULLER AG", "Muller AG"], "{name}");
        let found = load(&fixture(name), &options("column=vector id=country")).unwrap();
        assert_eq!(
            dense_rows(&found.rows),
            [[1.0, 0.0], [0.0, 1.0], [-1.0, 0.0], [2.0, 0.0], [3.0, 0.0]],
            "{name}"
        );
        assert_eq!(found.ids.unwrap(), ["DE", "US", "US", "DE", "CH"], "{name}");
        let cells =
            found.table.unwrap().read("--keep", &["code", "staff", "since"].map(String::from)).unwrap();
        assert_eq!(cells.row(0), ["007", "12", "2020-02-25"].map(|cell| Some(cell.to_owned())), "{name}");
    }
}

#[test]
fn a_sheet_is_chosen_by_name() {
    let mut options = ReadOptions::default();
    options.dialect.sheet = Some("numbers".to_owned());
    assert_eq!(dense_rows(&load(&fixture("firms.xlsx"), &options).unwrap().rows), DENSE);
    options.dialect.sheet = Some("totals".to_owned());
    let error = load(&fixture("firms.xlsx"), &options).unwrap_err();
    assert!(error.is_usage() && error.to_string().contains("numbers"), "{error}");
}

fn as_json_lines(path: &Path, sheet: Option<&str>) -> (String, Vec<String>) {
    let (folder, mut options) = (Folder::new(), TextOptions::default());
    (options.column, options.dialect.sheet) = (Some("name".to_owned()), sheet.map(str::to_owned));
    let (found, out) = (load_texts(path, &options).unwrap(), folder.write("out", b""));
    let table = found.table.unwrap();
    table.copy(&|_| true, File::create(&out).unwrap(), FileFormat::JsonLines).unwrap();
    (std::fs::read_to_string(out).unwrap().replace('"', "'"), found.warnings)
}

#[test]
fn the_cells_of_a_sheet_mean_what_they_show() {
    let (lines, warnings) = as_json_lines(&fixture("firms.xlsx"), Some("odd"));
    assert_eq!(
        lines,
        "{'land':'DE','name':'Ann','version':'1.10','at':'00:00:00','twice':null}\n\
         {'land':'DE','name':'Bob','version':'1.1','at':'26:00:00.500','twice':null}\n"
    );
    assert!(warnings[0].contains("formulas without a saved result"), "{warnings:?}");
}

#[test]
fn a_copy_changes_and_loses_nothing_silently() {
    let folder = Folder::new();
    let (lines, warnings) =
        as_json_lines(&folder.write("a.csv", b"name;n;n\nNA;1.234;0.125\nNA;7;1.5\n"), None);
    assert_eq!(lines, "{'name':'NA','n':'1.234','n_':0.125}\n{'name':'NA','n':'7','n_':1.5}\n");
    assert!(warnings[0].contains("2 cells such as `NA`"), "{warnings:?}");
    let table = folder.0.path().join("table");
    std::fs::create_dir_all(table.join("year=2024")).unwrap();
    std::fs::copy(fixture("range.parquet"), table.join("year=2024/0.parquet")).unwrap();
    let (lines, warnings) = as_json_lines(&table, None);
    assert!(lines.lines().all(|line| line.contains(",'year':2024,'customer':")), "{lines}");
    assert_eq!(warnings, [""; 0]);
}

#[test]
fn text_formats_of_other_programs_give_the_same_matrix() {
    for (name, flags, content) in [
        ("a.json", "", r#"[{"x": 1.5, "y": -2, "z": 0}, {"z": -0.5, "x": 0.25, "y": 3}]"#),
        ("a.json", "", "[[1.5, -2, 0],\n [0.25, 3, -0.5]]"),
        ("a.json", "", r#"{"x": {"0": 1.5, "1": 0.25}, "y": {"0": -2, "1": 3}, "z": {"0": 0, "1": -0.5}}"#),
        ("a.json", "", "{\"v\": [1.5, -2, 0]}\n{\"v\": [0.25, 3, -0.5]}\n"),
        (
            "a.jsonl",
            "column=a.v",
            "{\"n\": 1, \"a\": {\"v\": [1.5, -2, 0]}}\n{\"n\": 2, \"a\": {\"v\": [0.25, 3, -0.5]}}",
        ),
        ("a.vec", "", "2 3\nthe 1.5 -2 0\nof 0.25 3 -0.5\n"),
        ("a.txt", "id=0", "\" 1.5 -2 0\n# 0.25 3 -0.5\n"),
        ("a.tsv", "", "x\ty\tz\nfirst\t1.5\t-2\t0\nsecond\t0.25\t3\t-0.5\n"),
        ("a.csv", "", "v\n\"(1.5, -2, 0)\"\n\"[[0.25, 3, -0.5]]\"\n"),
        ("a.csv", "", "v\n\"array([1.5, -2., 0.], dtype=float32)\"\n\"tensor([0.25, 3., -0.5])\"\n"),
        ("a.csv", "", ",,x,y,z\na,1,1.5,-2,0\na,5,0.25,3,-0.5\n"),
    ] {
        assert_eq!(dense_rows(&loaded(name, content, &options(flags)).rows), DENSE, "{content}");
    }
}

#[test]
fn a_stray_quote_swallows_no_row() {
    let folder = Folder::new();
    let path = folder.write("a.tsv", b"n\ttitle\n0\t\"Open\n1\tPlain\n2\t12\" single\n3\tLast\n");
    assert_eq!(texts(&path, "title", |_| ()), ["\"Open", "Plain", "12\" single", "Last"]);
    let path = folder.write("b.tsv", b"n\ttitle\n0\t\"two\nlines\"\n");
    assert_eq!(texts(&path, "title", |_| ()), ["two\nlines"]);
    let path = folder.write("c.csv", b"n,title\n0,\"as is\"\n");
    assert_eq!(texts(&path, "title", |options| options.dialect.no_quotes = true), ["\"as is\""]);
}

#[test]
fn an_empty_text_keeps_its_number_below_a_title() {
    let folder = Folder::new();
    assert_eq!(texts(&folder.write("a.csv", b"name\nAnn\n\"\"\nBob\n"), "name", |_| ()), ["Ann", "", "Bob"]);
    let path = folder.write("b.csv", b"Our staff,\r\n,\r\nname,town\r\nAnn,Oslo\r\n,\r\nBob,Rome\r\n,\r\n");
    assert_eq!(texts(&path, "name", |_| ()), ["Ann", "", "Bob"]);
}

#[test]
fn an_encoding_can_be_named_also_for_a_compressed_file() {
    let (folder, bytes) = (Folder::new(), b"name\n\xcc\xe8\xf0\n");
    for path in
        [folder.write("a.csv", bytes), folder.write("a.csv.zst", &zstd::encode_all(&bytes[..], 1).unwrap())]
    {
        assert_eq!(
            texts(&path, "name", |options| options.dialect.encoding = Some("cp1251".to_owned())),
            ["Мир"]
        );
    }
}

#[test]
fn parts_come_in_natural_order_and_match_by_name() {
    let folder = Folder::new();
    folder.write("part-10.csv", b"z,y,x\n-0.5,3,0.25\n");
    let first = folder.write("part-2.csv", b"x,y,z\n1.5,-2,0\n");
    for path in [first.with_file_name("part-*.csv"), first.with_file_name("")] {
        assert_eq!(dense_rows(&load(&path, &ReadOptions::default()).unwrap().rows), DENSE);
    }
    assert!(refusal(&first.with_file_name("none-*.csv")).contains("match"));
}

#[test]
fn incomplete_rows_are_skipped_with_their_ids() {
    let mut options = options("id=id");
    options.skip_missing = true;
    for (name, content) in [
        ("a.csv", "id,x,y\na,1,2\nb,,3\nc,NaN,4\nd,5,6\n"),
        (
            "a.jsonl",
            "{\"id\":\"a\",\"x\":1,\"y\":2}\n{\"id\":\"b\",\"y\":3}\n{\"id\":\"c\",\"x\":null,\"y\":4}\n{\"id\":\"d\",\"x\":5,\"y\":6}",
        ),
    ] {
        let found = loaded(name, content, &options);
        assert_eq!(
            (dense_rows(&found.rows), found.skipped),
            (vec![vec![1.0, 2.0], vec![5.0, 6.0]], vec![1, 2]),
            "{name}"
        );
        assert_eq!(found.ids.unwrap(), ["a", "d"]);
    }
}

#[test]
fn standardising_comes_before_rounding() {
    let mut options = ReadOptions::default();
    options.standardize = true;
    let found = loaded("a.csv", "at,same\n1700000001,7\n1700000003,7\n", &options);
    assert_eq!((dense_rows(&found.rows), found.warnings), (vec![vec![-1.0, 0.0], vec![1.0, 0.0]], vec![]));
    options.scaling = found.scaling;
    assert_eq!(dense_rows(&loaded("b.csv", "at,same\n1700000005,8\n", &options).rows), [[3.0, 1.0]]);
}

#[test]
fn a_damaged_table_is_read_or_refused() {
    let folder = Folder::new();
    for name in ["firms.feather", "firms.arrow", "firms.xlsx"] {
        let whole = std::fs::read(fixture(name)).unwrap();
        let damaged = (0..whole.len()).step_by(whole.len() / 300).filter_map(|at| {
            let mut bytes = whole.clone();
            bytes[at] ^= 0x7f;
            load(&folder.write(name, &bytes), &options("column=vector id=name")).err()
        });
        assert!(damaged.count() > 10, "{name}");
    }
}

#[test]
fn old_line_ends_and_pythons_nan_are_read() {
    let folder = Folder::new();
    assert_eq!(
        load_texts(&folder.write("a.txt", b"Ann\rBob\r"), &TextOptions::default()).unwrap().texts,
        ["Ann", "Bob"]
    );
    let rows = [r#"{"x": [-Infinity], "name": "a \" NaN"}"#, r#"{"x": NaN, "name": NaN}"#];
    for (name, content) in [("a.jsonl", rows.join("\r")), ("a.json", format!("[{}]", rows.join(",")))] {
        assert_eq!(
            texts(&folder.write(name, content.as_bytes()), "name", |_| ()),
            ["a \" NaN", ""],
            "{name}"
        );
    }
}

#[test]
fn a_delimiter_can_be_named() {
    let mut options = ReadOptions::default();
    options.dialect.delimiter = Some("^".to_owned());
    assert_eq!(dense_rows(&loaded("a.csv", "1,5^-2^0\n0,25^3^-0,5\n", &options).rows), DENSE);
    options.dialect.delimiter = Some("::".to_owned());
    assert!(load(&Folder::new().write("a.csv", b"1::2\n"), &options).unwrap_err().is_usage());
}

#[test]
fn a_zstandard_stream_may_have_a_large_window() {
    // A frame that declares a window of 2^28 bytes, with one stored block.
    let frame = b"\x28\xb5\x2f\xfd\x00\x90\x21\x00\x00a\nb\n";
    assert_eq!(texts(&Folder::new().write("a.csv.zst", frame), "a", |_| ()), ["b"]);
}

#[test]
fn benchmark_files_of_int8_and_float16_are_read() {
    for (name, values) in [("a.i8bin", &b"\x01\xfe"[..]), ("a.f16bin", b"\x00\x3c\x00\xc0")] {
        let found =
            load(&Folder::new().write(name, &[b"\x01\0\0\0\x02\0\0\0", values].concat()), &options(""));
        assert_eq!(dense_rows(&found.unwrap().rows), [[1.0, -2.0]]);
    }
}

#[test]
fn rows_that_are_no_data_get_a_warning() {
    for (content, expected) in [
        ("size,6,9,14\nsmall,0.5,0.25,1\nlarge,1.5,2.5,3\n", "line 1 (\"size,6,9,14\") is read as a row"),
        ("a,name\n1,x\n2,y\n3,Grand Total:\n", "line 4 looks like a total"),
        ("name,a,b\nx,1,0.1\ny,2,0.2\nz,7,0.3\nshops,10,0.6\n", "row 3, the last, looks like a total"),
    ] {
        let warnings = loaded("a.csv", content, &options("")).warnings;
        assert!(warnings.concat().contains(expected), "{warnings:?}");
    }
    let (_, warnings) = as_json_lines(&Folder::new().write("a.csv", b"name,a\nx,1\nTotal,1\n,\n"), None);
    assert!(warnings[0].contains("line 3 looks like a total"), "{warnings:?}");
}
