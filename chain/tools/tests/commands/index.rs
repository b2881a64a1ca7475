//! `index build`, `index info`, and `search` in an index.

use std::fmt::Write;
use std::fs;

use serde_json::json;

use crate::workdir::Workdir;

/// A grid of 60 x 50 points with ids, and queries whose columns have another order.
fn grid() -> Workdir {
    let (dir, mut table) = (Workdir::new(), String::from("name,x,y\n"));
    (0..3_000).for_each(|n| writeln!(table, "p{n},{},{}", n % 60, n / 60).unwrap());
    dir.write("grid.csv", table);
    dir.write("asked.csv", "y,x,tag\n3,7.1,first\n48.9,59,second\n");
    dir.ok("index build grid.csv --id-column name --metric l2 --out grid.index");
    dir
}

#[test]
fn an_index_answers_as_its_data_file_does() {
    let dir = grid();
    assert_eq!(dir.names(), ["asked.csv", "grid.csv", "grid.index", "grid.index.codes"]);
    for wanted in ["-k 4", "--threshold 1.2"] {
        let flags = format!("asked.csv --query-id-column tag {wanted} --out -");
        let (expected, _) = dir.ok(&format!("search grid.csv {flags} --id-column name --metric l2"));
        assert!(expected.starts_with("query,rank,row,score,query_id,row_id\n0,0,187,"), "{expected}");
        assert_eq!(dir.ok(&format!("search grid.index {flags}")).0, expected);
    }
}

#[test]
fn a_search_with_a_recall_says_what_was_measured() {
    let dir = grid();
    let found = dir.json("search grid.index asked.csv -k 5 --recall 0.9");
    assert_eq!((&found["results"][5]["row_id"], &found["exact"]), (&json!("p2999"), &json!(false)));
    let info = dir.json("index info grid.index -k 5");
    assert_eq!((&info["rows"], &info["lists"], &info["metric"]), (&json!(3_000), &json!(108), &json!("l2")));
    assert_eq!(info["bytes"], fs::metadata(dir.path("grid.index")).unwrap().len());
    let recall = &info["recalls"][1];
    assert_eq!((&recall["measured"], &recall["probed_lists"]), (&found["recall"], &found["probed_lists"]));
    assert!(
        recall["measured"].as_f64() >= Some(0.9) && recall["batch_queries_per_second"].as_f64() > Some(0.0)
    );
    assert!(dir.ok("search grid.index asked.csv -k 101 --recall 0.9").0.contains("built with --max-k 100"));
}

#[test]
fn a_graph_replaces_the_lists_and_their_codes() {
    let dir = grid();
    let row = |n: usize| std::array::from_fn::<f32, 16, _>(|at| ((16 * n + at).pow(2) % 10_007) as f32);
    dir.matrix("rows", &Vec::from_iter((0..2_000).map(row)));
    dir.matrix("asked", &[row(157)]);
    dir.ok("index build rows.npy --metric l2 --method graph --out grid.index");
    assert!(!dir.path("grid.index.codes").exists());
    let search = "search grid.index asked.npy -k 1 --recall 0.9";
    let (found, (text, notices)) = (dir.json(search), dir.ok(search));
    assert_eq!((&found["results"][0]["row"], &found["exact"]), (&json!(157), &json!(false)));
    assert!(
        text.contains("walked the graph with a beam of") && !notices.contains("codes"),
        "{text}{notices}"
    );
    let info = dir.json("index info grid.index -k 1 --verify");
    assert_eq!((&info["method"], &info["recalls"][1]["beam"]), (&json!("graph"), &found["beam"]));
    assert_eq!(info["nodes_bytes"], fs::metadata(dir.path("grid.index.nodes")).unwrap().len());

    dir.write("grid.index.nodes", [7; 200]);
    assert_eq!(dir.json(search)["results"], found["results"]);
    assert!(dir.ok("index prepare grid.index").0.contains("graph    by l2"));
    assert_eq!(dir.json(search)["results"], found["results"]);
    dir.fails("index build grid.csv --method graph --lists 4 --out grid.index", 2, "a graph has none");

    dir.fails("index build rows.npy --metric dot --out dot.index", 2, "needs --method graph");
    dir.ok("index build rows.npy --metric dot --method graph --out dot.index");
    let exact = dir.json("search rows.npy asked.npy -k 1 --metric dot");
    assert_eq!(dir.json("search dot.index asked.npy -k 1")["results"][0]["row"], exact["results"][0]["row"]);
}

#[test]
fn narrow_rows_give_the_same_answers_from_a_smaller_file() {
    let dir = grid();
    let bytes = |name: &str| fs::metadata(dir.path(name)).unwrap().len();
    let expected = dir.ok("search grid.index asked.csv -k 4 --out -").0;

    for (dtype, saved) in [("float16", 2), ("int8", 3), ("uint8", 3)] {
        dir.ok(&format!("index build grid.csv --id-column name --metric l2 --dtype {dtype} --out a.index"));
        assert_eq!(dir.ok("search a.index asked.csv -k 4 --out -").0, expected);
        assert_eq!(bytes("grid.index") - bytes("a.index"), 3_000 * 2 * saved);
        assert_eq!(dir.json("index info a.index --verify")["dtype"], dtype);
    }

    dir.matrix("wide", &[[1.0, 2.0], [3.0, 256.0]]);
    dir.fails("index build wide.npy --dtype uint8 --out b.index", 1, "whole numbers from 0 to 255");
    assert!(!dir.path("b.index").exists());
}

#[test]
fn a_graph_is_built_fast_by_default() {
    let dir = Workdir::new();
    let row = |n: usize| std::array::from_fn::<f32, 16, _>(|at| ((16 * n + at).pow(2) % 10_007) as f32);
    dir.matrix("rows", &Vec::from_iter((0..6_000).map(row)));
    let build = |flags: &str| {
        dir.ok(&format!("index build rows.npy --method graph --out a.index {flags}"));
        fs::read(dir.path("a.index")).unwrap()
    };

    let by_default = build("--metric cosine");
    assert!(by_default == build("--fast-build") && by_default != build("--fast-build=false"));
}

#[test]
fn an_index_of_bytes_takes_symmetric_codes_for_the_cosine() {
    let dir = Workdir::new();
    let row = |n: usize| std::array::from_fn::<f32, 16, _>(|at| ((16 * n + at).pow(2) as f32).sin());
    dir.matrix("rows", &Vec::from_iter((0..200).map(row)));
    dir.ok("quantize rows.npy --out int8.npz");
    dir.ok("index build int8.npz --dtype int8 --out a.index");

    dir.ok("search a.index rows.npy --out indexed.csv");
    dir.ok("search int8.npz rows.npy --out direct.csv");
    assert_eq!(dir.read("indexed.csv"), dir.read("direct.csv"));
    dir.fails("index build int8.npz --dtype int8 --metric l2 --out a.index", 1, "use --dtype float16");
}

#[test]
fn an_index_skips_missing_rows_and_finds_the_column_of_its_queries() {
    let (dir, mut table) = (Workdir::new(), String::from("{\"name\":\"none\",\"a\":[0,0],\"b\":null}\n"));
    (1..50).for_each(|n| writeln!(table, "{{\"name\":\"p{n}\",\"a\":[0,0],\"b\":[{n},1,2]}}").unwrap());
    dir.write("rows.jsonl", table);
    dir.matrix("asked", &[[7.2, 1.0, 2.0]]);
    let build = "index build rows.jsonl --column b --id-column name --metric l2 --skip-missing --out a.index";
    for queries in ["asked.npy", "rows.jsonl"] {
        dir.ok(&format!("{build} --queries {queries}"));
        let found = &dir.json("search a.index asked.npy -k 1")["results"][0];
        assert_eq!((&found["row"], &found["row_id"]), (&json!(7), &json!("p7")));
    }
}

#[test]
#[ignore = "slow tier"]
fn rows_of_any_format_pass_through_a_file_and_give_the_same_index() {
    let dir = Workdir::new();
    // More values than one block of the reader holds.
    let row = |n: usize| std::array::from_fn::<f32, 400, _>(|at| ((n * n + at * (n + 1)) % 251) as f32);
    dir.matrix("rows", &Vec::from_iter((0..2_700).map(row)));
    dir.ok("convert rows.npy --out rows.parquet");
    for format in ["npy", "parquet"] {
        dir.ok(&format!("index build rows.{format} --lists 4 --max-k 1 --out {format}.index"));
    }
    assert!(fs::read(dir.path("npy.index")).unwrap() == fs::read(dir.path("parquet.index")).unwrap());
}

#[test]
fn lost_or_damaged_codes_cost_only_time() {
    let (dir, search) = (grid(), "search grid.index asked.csv --recall 0.9 --out -");
    let (expected, mut codes) = (dir.ok(search).0, fs::read(dir.path("grid.index.codes")).unwrap());
    codes[200..100_000].fill(7);
    dir.write("grid.index.codes", codes);
    assert_eq!(dir.ok(search).0, expected);
    dir.ok("index info grid.index");
    dir.fails("index info grid.index --no-timing --verify", 20, "grid.index.codes is damaged");
    fs::remove_file(dir.path("grid.index.codes")).unwrap();
    let (found, notices) = dir.ok(search);
    assert!(found == expected && notices.contains("grid.index.codes is missing"), "{notices}");

    dir.write("grid.index.codes", include_bytes!("../../../../kernels/src/index/v1.codes"));
    let (found, notices) = dir.ok(search);
    assert!(found == expected && notices.contains("are slower; `index prepare grid.index`"), "{notices}");
    dir.ok("index prepare grid.index");
    let (found, notices) = dir.ok(&format!("{search} -v"));
    assert!(found == expected && !notices.contains("slower") && notices.contains("; method: "), "{notices}");
}

#[test]
fn wrong_requests_are_refused_with_their_cause() {
    let dir = grid();
    dir.matrix("wide", &[[1.0, 2.0, 3.0]]);
    dir.write("text.index", "name\n");
    dir.write("bits.index", include_bytes!("../../../../kernels/src/index/bits/v1.index"));
    for (command, code, cause) in [
        ("search grid.index asked.csv --recall 95", 2, "above 0 and at most 1, got 95"),
        ("search grid.index asked.csv --metric cosine", 2, "trained for the metric l2, not for cosine"),
        (
            "search grid.index wide.npy",
            1,
            "grid.index has vectors of 2 components, but wide.npy has vectors of 3",
        ),
        ("search grid.index", 2, "needs a file of queries"),
        ("search grid.index asked.csv --keep x", 2, "need the data file"),
        ("search grid.index asked.csv --recall 0.9 --threshold 1", 2, "cannot be used with --threshold"),
        ("search grid.index asked.csv --recall 0.9 --seed 1", 2, "cannot be used with"),
        ("pairs grid.csv --threshold 1 --recall 95", 2, "above 0 and at most 1"),
        ("pairs grid.csv --threshold 1 --seed 1", 2, "--recall <SHARE>"),
        ("index build grid.csv --out grid.npy", 2, "name a .index file"),
        ("index build wide.npz --out grid.index", 1, "needs dense rows"),
        ("index build grid.csv --queries wide.npy --out grid.index", 1, "the dimensions differ"),
        ("index info text.index", 1, "is not an index file"),
        ("index info bits.index", 1, "is an index of bits, which only Python and Rust search"),
        ("index prepare bits.index", 1, "is an index of bits, which only Python and Rust search"),
    ] {
        dir.fails(command, code, cause);
    }
    assert_eq!(dir.names().len(), 8, "{:?}", dir.names());
}
