//! CSV and JSON Lines as people and programs write them.

use std::io::Write;

use proptest::prelude::*;
use tensor_datasets::files::{LoadError, Loaded, TextOptions, load, load_texts};

use crate::{DENSE, Folder, dense_rows, options, refusal};

fn read(extension: &str, bytes: impl AsRef<[u8]>, flags: &str) -> Result<Loaded, LoadError> {
    load(&Folder::new().write(&format!("x.{extension}"), bytes.as_ref()), &options(flags))
}

/// The rows, or the message, so that a failed comparison shows it.
fn rows(extension: &str, bytes: impl AsRef<[u8]>, flags: &str) -> Result<Vec<Vec<f32>>, String> {
    read(extension, bytes, flags).map(|loaded| dense_rows(&loaded.rows)).map_err(|error| error.to_string())
}

fn expected<const N: usize>(rows: &[[f32; N]]) -> Result<Vec<Vec<f32>>, String> {
    Ok(rows.iter().map(|row| row.to_vec()).collect())
}

#[test]
fn every_dialect_gives_the_same_rows() {
    for text in [
        "1.5,-2,0\n0.25,3,-0.5",
        "a,b,c\r\n1.5,-2,0\r\n0.25,3,-0.5\r\n",
        "a,b,c\r1.5,-2,0\r0.25,3,-0.5\r",
        "\u{feff}a;b;c\n1,5;-2;0\n0,25;3;−0,5\n",
        "1,5;-2;0\n0,25;3;-0,5\n",
        "sep=;\na;b;c;\n1.5;-2;0;\n.25;3;-5e-1;\n",
        "a\tb\tc\n1,5\t-2\tfalse\n0,25\t+3\t-0,5\n",
        "a|b|c\n1.5|-2|0\n0.25|3|-0.5\n",
        "# a b c\n 1.5e+00  -2 0\n0.25 3 -0.5\n",
        "a, b, c\n\"1,5\",-2, 0\n\"0,25\",3,\"-0,5\"\n",
        "Survey of 2024,,,\nRows,2\n\nid,a,b,c\n,m,m,m\n7,1.5,-2,0\n,,,\n  \n9,0.25,3,-0.5\n\n",
        ",0,1,2\n0,1.5,-2.0,0.0\n1,0.25,3.0,-0.5\n",
        "0,1,2\n1.5,-2.0,0.0\n0.25,3.0,-0.5\n",
        "id_1,1.5,-2,0\nid_2,0.25,3,-0.5\n",
        "Unnamed: 0,a,,b,c,userid,day,label,note\n0,1.5,,-2,0,5,2024-01-31,1,\"x,\ny\"\n1,0.25,,3,-0.5,6,2024-02-01,0,\n",
        "name,embedding,score\nx,\"[1.5, -2, 0]\",1\ny,\"[ 0.25  3.\n -0.5 ]\",2\n",
        "id;v\n1;\"[1,5; -2; 0]\"\n2;{0.25,3,-0.5}\n",
        "v\n\"[np.float32(1.5), np.float32(-2.0), np.float32(0.0)]\"\n\"[0.25,3,-0.5]\"\n",
        "[1.5 -2 0]\n[0.25 3 -0.5]\n",
    ] {
        assert_eq!(rows("csv", text, ""), expected(&DENSE), "{text:?}");
    }
    assert_eq!(
        rows("txt", "100 200 300\n400 500 600\n", ""),
        expected(&[[100.0, 200.0, 300.0], [400.0, 500.0, 600.0]])
    );
    assert_eq!(rows("csv", "0,1,2\n3,4,5\n", ""), expected(&[[0.0, 1.0, 2.0], [3.0, 4.0, 5.0]]));
    assert_eq!(rows("csv", "id_1,1,2\nid_2,3,4\n", ""), expected(&[[1.0, 2.0], [3.0, 4.0]]));
    assert_eq!(rows("csv", "name,x\na,0\nb,1.5\n", ""), expected(&[[0.0], [1.5]]));
    for text in ["a;b\n1.234,5;2 000\n", "a,b\n\"1,234.5\",2'000\n"] {
        assert_eq!(rows("csv", text, ""), expected(&[[1_234.5, 2_000.0]]), "{text:?}");
    }
}

#[test]
fn every_encoding_gives_the_same_rows_and_ids() {
    // The long id has surrogate pairs at every even or every odd position, so one spans two buffers.
    for long in ["😀".repeat(20_000), format!("x{}", "😀".repeat(20_000))] {
        let text = format!("name\ta\tb\tc\r\né€\t1.5\t-2\t0\r\n{long}\t0.25\t3\t-0.5\r\n");
        let utf16 = |mark: &str, bytes: fn(u16) -> [u8; 2]| -> Vec<u8> {
            mark.encode_utf16().chain(text.encode_utf16()).flat_map(bytes).collect()
        };
        let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        gzip.write_all(text.as_bytes()).unwrap();
        for (extension, bytes) in [
            ("TSV", utf16("\u{feff}", u16::to_le_bytes)),
            ("csv", utf16("\u{feff}", u16::to_be_bytes)),
            ("tsv.gz", gzip.finish().unwrap()),
        ] {
            let loaded = read(extension, bytes, "id=name").unwrap();
            assert_eq!(dense_rows(&loaded.rows), DENSE);
            assert!(loaded.ids.unwrap() == ["é€", &long], "{extension}");
        }
    }
}

#[test]
fn another_encoding_is_refused_with_its_line_until_it_is_named() {
    // The line lies beyond the sample and the first buffer.
    let above = |line: &str| line.repeat(20_000);
    for (name, start, last, line) in [
        ("a.csv", "name,a\n".to_owned(), &b"\xe9\x80,1\n"[..], 2),
        ("b.csv", format!("name,a\n{}", above("x,1\n")), b"\xe9\x80,1", 20_002),
        ("c.tsv", "name\ta\r\n\r\n".to_owned(), b"\xe9\x80\t1\r\n", 3),
        ("d.jsonl", "{\"name\":\"x\",\"a\":1}\n".to_owned(), b"{\"name\":\"\xe9\x80\",\"a\":1}", 2),
        ("e.json", "[\n".to_owned(), b"{\"name\":\"\xe9\x80\",\"a\":1}]", 2),
        ("f.txt", "x\ny\n".to_owned(), b"\xe9\x80\n", 3),
    ] {
        let folder = Folder::new();
        let path = folder.write(name, &[start.as_bytes(), last].concat());
        let mut texts = TextOptions::default();
        texts.column = (name != "f.txt").then(|| "name".to_owned());
        for message in [refusal(&path), load_texts(&path, &texts).unwrap_err().to_string()] {
            assert!(message.contains(&format!("line {line}: invalid UTF-8")), "{message}");
            assert!(message.ends_with("--encoding windows-1252"), "{message}");
        }

        texts.dialect.encoding = Some("windows-1252".to_owned());
        assert_eq!(load_texts(&path, &texts).unwrap().texts.last().unwrap(), "é€", "{name}");
    }
}

#[test]
fn a_character_must_not_span_two_cells() {
    assert!(rows("csv", b"p,q,a\n\xc3,\xa9,1\n", "").unwrap_err().contains("line 2: invalid UTF-8"));
}

#[test]
fn utf_16_without_a_mark_must_be_named() {
    let bytes: Vec<u8> = "a,b\n1,2\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    let folder = Folder::new();
    let path = folder.write("a.csv", &bytes);
    assert!(refusal(&path).ends_with("--encoding utf-16le"));

    let mut named = options("");
    named.dialect.encoding = Some("utf-16le".to_owned());
    assert_eq!(dense_rows(&load(&path, &named).unwrap().rows), [[1.0, 2.0]]);
}

#[test]
fn invalid_bytes_of_a_named_encoding_are_refused_with_their_line() {
    let mut named = options("");
    named.dialect.encoding = Some("shift_jis".to_owned());
    for last in [&b"\x81 ,3\n"[..], b"z,3\x81"] {
        let folder = Folder::new();
        let path = folder.write("a.csv", &[b"name,a\nx,1\ny,2\n", last].concat());
        let message = load(&path, &named).unwrap_err().to_string();
        assert!(message.contains("line 4: invalid Shift_JIS"), "{message}");
    }
}

#[test]
fn a_last_row_of_totals_is_left_out() {
    for (text, count) in [
        ("name,a\nx,1\ny,2\nTotal,3\n", 2),
        ("name,a,mean\nx,1,5\ny,2,6\nz,4,7\nGrand total:,7,6\n\n", 3),
        ("name;a;b\nx;1,5;1.000\ny;2,25;2.000\nSumme;3,75;3.000\n", 2),
        ("name,a,b,c\nx,1,0.1,1\ny,2,0.2,1\nz,7,0.3,1\nAll shops,10,0.6,\n", 3),
        // These rows are data.
        ("firm,sales\nBP,210\nShell,316\nTotal,218\n", 3),
        ("rank,firm,sales\n1,Shell,316\n2,BP,250\n3,Total,218\n", 3),
        ("firm,plants,sales\nBP,1,210\nShell,1,316\nTotal,2,218\n", 3),
        ("review,stars\nBad,1\nPoor,1\nFair,3\nAll good,5\n", 4),
    ] {
        let folder = Folder::new();
        let path = folder.write("a.csv", text.as_bytes());
        let loaded = load(&path, &options("")).unwrap();
        assert_eq!(loaded.rows.rows(), count, "{text:?}");
        let is_left_out = count < text.trim().lines().count() - 1;
        assert_eq!(loaded.warnings.concat().contains("holds the totals"), is_left_out, "{text:?}");

        let mut texts = TextOptions::default();
        texts.column = text.split([',', ';']).next().map(str::to_owned);
        assert_eq!(load_texts(&path, &texts).unwrap().texts.len(), count, "{text:?}");
    }
}

#[test]
fn options_choose_columns_and_ids() {
    let text = "code,a,b\n007,1,2\n008,3,4\n";
    let loaded = read("csv", text, "id=code").unwrap();
    assert_eq!(dense_rows(&loaded.rows), [[1.0, 2.0], [3.0, 4.0]]);
    assert_eq!(loaded.ids.unwrap(), ["007", "008"]);
    assert_eq!((loaded.source.as_deref(), loaded.warnings.len()), (Some("columns a, b"), 0));
    assert_eq!(rows("csv", text, "columns=B,a"), expected(&[[2.0, 1.0], [4.0, 3.0]]));
    assert_eq!(rows("csv", "1,2,3\n4,5,6\n", "columns=2,0"), expected(&[[3.0, 1.0], [6.0, 4.0]]));
    for (text, flags, part) in [
        (text, "column=z", "no column `z`; the file has code, a, b"),
        (text, "column=a columns=b", "not both"),
        ("a,a\n1,2\n", "column=a", "2 columns are named"),
        ("u,v\n[1.5 2],[3.5 4]\n", "", "u, v; choose one with --column"),
    ] {
        let error = read("csv", text, flags).unwrap_err();
        assert!(error.is_usage() && error.to_string().contains(part), "{error}");
    }
}

#[test]
fn a_guess_comes_with_a_warning() {
    for (text, part) in [
        ("Title\na,b\n1,2\n", "line 1 (\"Title\")"),
        ("a,b,weight\n1,2,3 kg\n", "weight (text)"),
        ("0,1,2\n1.5,2.5,3.5\n", "is read as the header"),
        ("0,1,2\n3,4,5\n", "is read as a row"),
        ("a;b\n1,234;5,678\n", "\"1,234\" is read as 1.234"),
        ("n,a\n1,9\n2,9\n3,9\n4,9\n5,9\n", "`n` counts the rows"),
        ("name,a\nx,1\ny,2\nTotal,4\n", "line 4 looks like a total"),
    ] {
        let warnings = read("csv", text, "").unwrap().warnings;
        assert!(warnings.iter().any(|warning| warning.contains(part)), "{text:?}: {warnings:?}");
    }
}

#[test]
fn gaps_in_the_last_column_do_not_change_the_delimiter() {
    let places = "lat;lon;note\n59,9;10,7;x\n60,4;5,3;\n63,4;10,4;\n";
    assert_eq!(rows("csv", places, ""), expected(&[[59.9, 10.7], [60.4, 5.3], [63.4, 10.4]]));
    let notes = "id\tembedding\tnote\n1\t[1.5, 2, 3]\tx\n2\t[4.5, 5, 6]\t\n3\t[7.5, 8, 9]\t\n";
    for extension in ["tsv", "txt"] {
        assert_eq!(
            rows(extension, notes, ""),
            expected(&[[1.5, 2.0, 3.0], [4.5, 5.0, 6.0], [7.5, 8.0, 9.0]])
        );
    }
    // Commas split more of these lines evenly than tabs do.
    let ragged = "a\tb\tnote\n1,5\t2\n3,5\t4\n5,5\t6\tx\n";
    assert_eq!(rows("tsv", ragged, ""), expected(&[[1.5, 2.0], [3.5, 4.0], [5.5, 6.0]]));
}

#[test]
fn the_names_of_the_components_are_reported() {
    let none: &[&str] = &[];
    for (text, names) in [
        ("id,b,a,c\n7,1.5,-2,0\n9,0.25,3,-0.5\n", &["b", "a", "c"][..]),
        ("# a b c\n1.5 -2 0\n0.25 3 -0.5\n# end\n", &["a", "b", "c"][..]),
        ("# two words\n1.5 -2 0\n0.25 3 -0.5\n", none),
        ("# no header but a comment\n1.5 -2 0\n0.25 3 -0.5\n", none),
        ("1.5,-2,0\n0.25,3,-0.5\n", none),
        ("v\n[1.5 -2 0]\n[0.25 3 -0.5]\n", none),
    ] {
        let loaded = read("csv", text, "").unwrap();
        assert_eq!(dense_rows(&loaded.rows), DENSE, "{text:?}");
        assert_eq!(loaded.columns, names, "{text:?}");
    }
}

#[test]
fn years_are_a_header_unless_years_lie_below() {
    let text = "country,2019,2020\nNO,5,6\nSE,7,8\n";
    let loaded = read("csv", text, "id=country").unwrap();
    assert_eq!(dense_rows(&loaded.rows), [[5.0, 6.0], [7.0, 8.0]]);
    assert_eq!(loaded.ids.unwrap(), ["NO", "SE"]);
    assert!(loaded.warnings.is_empty(), "{:?}", loaded.warnings);
    for text in [text, "1990,2000\n5,6\n7,8\n"] {
        assert_eq!(rows("csv", text, ""), expected(&[[5.0, 6.0], [7.0, 8.0]]));
    }
    let sizes = "size,6,9\nS,0.5,1.5\nM,2.5,3.5\nL,4.5,5.5\n";
    assert_eq!(read("csv", sizes, "").unwrap().columns, ["6", "9"]);
    let lives = "Ada,1815,1852\nAlan,1912,1954\n";
    assert_eq!(rows("csv", lives, ""), expected(&[[1815.0, 1852.0], [1912.0, 1954.0]]));
}

#[test]
fn dropped_floats_and_empty_rows_come_with_a_warning() {
    for (text, part) in [
        ("id,NO,CO\n1,0.5,2.5\n2,1.5,3.5\n", "left out: NO (by its name);"),
        ("a,b\n1,2\n,\n,\n3,4\n,\n", "2 in all, the first on line 3"),
        ("a\n1\n\"\"\n3\n", "1 in all, the first on line 3"),
    ] {
        let warnings = read("csv", text, "").unwrap().warnings;
        assert!(warnings.iter().any(|warning| warning.contains(part)), "{text:?}: {warnings:?}");
    }
    assert!(read("csv", ",\na,b\n1,2\n\n  \n3,4\n,\n", "").unwrap().warnings.is_empty());
}

#[test]
fn a_refusal_names_line_row_and_column() {
    let late = format!("a,b\n{}1,x\n", "1,2\n".repeat(2_000));
    for (extension, text, part) in [
        ("csv", "a,b\r\n\r\n1,2\r\n3,oops\r\n5,6\r\n", "line 4: row 1, column `b`: \"oops\" is not a number"),
        ("csv", &late, "line 2002: row 2000, column `b`"),
        ("csv", "a,b\n1,\n3,4\n5,6\n", "line 2: row 0, column `b`: the value is missing"),
        ("csv", "id,a,b\nx,,\ny,3,4\n", "line 2: row 0, column `a`: the value is missing"),
        ("csv", "1,NaN\n3,4\n", "row 0, column `1`: NaN is not a finite number"),
        ("csv", "a,b\n1,2\n3,4,5\n6,7\n", "line 3: row 1 has 3 cells"),
        ("csv", "a,b\n1,5,2,5\n3,5,4,5\n", "line 1 has 2 cells, but the rows have 4"),
        ("csv", "a,b\n\"1,234\",2\n", "decimal mark or a thousands separator"),
        ("csv", "a,note\n1,x\n2,\"open\n3,y\n", "line 3: a quote is never closed"),
        ("csv", "v\n[1. 2. ... 9.]\n", "NumPy shortened"),
        ("csv", "v\n[1 2]\n[1 2 3]\n", "row 1, column `v`: 3 numbers"),
        ("csv", "a,b\n", "no rows"),
        ("csv", "", "the file is empty"),
        (
            "jsonl",
            "{\"v\":[1,2]}\n\n{\"v\":[1,null]}\n",
            "line 3: row 1, column `v`[1]: the value is missing",
        ),
        ("jsonl", "{\"v\":[1,2]}\n{\"w\":1}\n", "line 2: row 1, column `v`[0]: the value is missing"),
        ("jsonl", "{\"v\":[1,NaN]}\n", "NaN and Infinity"),
        ("jsonl", "{\"v\":[1],\"v\":[2]}\n", "appears twice"),
        ("jsonl", "[[1,2],[3,4]]\n", "one row on each line"),
    ] {
        let message = read(extension, text, "").unwrap_err().to_string();
        assert!(message.contains(part), "{message}");
    }
}

#[test]
fn json_lines_hold_arrays_or_objects() {
    for text in [
        "[1.5,-2,0]\n[0.25, 3, -5e-1]",
        "\u{feff}{\"id\":1,\"text\":\"[1] a\",\"embedding\":[1.5,-2,0]}\r\n\r\n{\"embedding\":[0.25,3,-0.5],\"id\":2}\r\n",
        "{\"z\":1.5,\"a\":-2,\"m\":0,\"zip\":\"0150\"}\n{\"m\":-0.5,\"z\":0.25,\"\\u0061\":3,\"zip\":\"5003\"}\n",
    ] {
        assert_eq!(rows("jsonl", text, ""), expected(&DENSE), "{text:?}");
    }
    let text = "{\"k\":\"a\\\"b\",\"v\":[1]}\n{\"k\":12345678901234567890,\"v\":[2]}\n";
    assert_eq!(read("ndjson", text, "id=k").unwrap().ids.unwrap(), ["a\"b", "12345678901234567890"]);
}

#[test]
fn rows_keep_their_order_across_blocks() {
    let (count, dim) = (1_100_u32, 1_000_u32);
    let row = |row: u32| {
        [
            &(dim.to_le_bytes())[..],
            &(0..dim).flat_map(|at| (row * dim + at).to_le_bytes()).collect::<Vec<_>>(),
        ]
        .concat()
    };
    let loaded = read("ivecs", (0..count).flat_map(row).collect::<Vec<u8>>(), "").unwrap();
    assert!(
        loaded.rows.dense().unwrap().iter().flatten().copied().eq((0..count * dim).map(|value| value as f32))
    );
}

proptest! {
    #[test]
    fn any_text_is_refused_or_rows(text in "([-0-9.,;\t \"#e\\[\\]{}:\r\n\u{a0}é]|id|nan|sep=|1,234|\"v\":){0,40}") {
        for extension in ["csv", "jsonl"] {
            if let Ok(loaded) = read(extension, &text, "") {
                prop_assert!(loaded.rows.rows() <= text.len() && loaded.rows.dim() <= text.len());
            }
        }
    }
}
