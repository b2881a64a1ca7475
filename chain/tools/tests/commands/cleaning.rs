//! From an ordinary table to a cleaned one: `dedupe`, blocks, kept columns, reports and pipes.

use std::fs;
use std::path::Path;
use std::process::Stdio;

use serde_json::{Value, json};

use crate::workdir::Workdir;

/// With a table whose rows 3 and 4 repeat row 0, the last in another country.
fn firms() -> Workdir {
    let dir = Workdir::new();
    for name in ["firms.xlsx", "firms.parquet", "firms.feather", "long.parquet"] {
        let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../datasets/tests/fixtures");
        fs::copy(fixtures.join(name), dir.path(name)).unwrap();
    }
    dir
}

fn column(found: &Value, name: &str) -> Value {
    found["results"].as_array().unwrap().iter().map(|row| row[name].clone()).collect()
}

#[test]
fn a_sheet_becomes_a_clean_table_and_a_report() {
    let dir = firms();
    dir.ok("dedupe firms.xlsx --text name --block country --fold-accents --threshold 0.8 --out clean.csv --removed gone.csv --report r.html");
    assert_eq!(
        dir.read("clean.csv"),
        "name,country,code,staff,since,vector\nMüller A.G.,DE,007,12,2020-02-25,\"[1.0, 0.0]\"\n\
         Globex,US,010,,2020-02-26,\"[0.0, 1.0]\"\n,US,011,3,2020-02-27,\"[-1.0, 0.0]\"\nMuller AG,CH,,5,2020-02-29,\"[3.0, 0.0]\"\n"
    );
    assert_eq!(dir.read("gone.csv"), "row,kept,score,text,kept_text\n3,0,1.0,MULLER AG,Müller A.G.\n");
    assert!(dir.read("r.html").contains("row 3: MULLER AG"));
}

#[test]
fn columns_keep_their_types_in_every_format() {
    let dir = firms();
    let first = json!({"name": "Müller A.G.", "country": "DE", "code": "007", "staff": 12, "since": "2020-02-25", "vector": [1.0, 0.0]});
    for (from, to) in
        [("parquet", "parquet"), ("feather", "feather"), ("feather", "parquet"), ("parquet", "jsonl")]
    {
        let done = dir.json(&format!("dedupe firms.{from} --column vector --threshold 1 --out clean.{to}"));
        assert_eq!((&done["kept"], column(&done, "row")), (&json!(3), json!([3, 4])));
        let (lines, _) =
            dir.ok(&format!("dedupe clean.{to} --column vector --threshold 1 --out - --output json"));
        let rows: Vec<Value> = lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        assert_eq!((rows.len(), &rows[0], &rows[1]["staff"]), (3, &first, &Value::Null), "{from} to {to}");
    }
}

#[test]
fn only_chains_drop_a_row_that_is_far_from_the_kept_one() {
    let dir = Workdir::new();
    dir.matrix("line", &[[0.0], [1.0], [2.0], [9.0]]);
    for extension in ["npy", "npz"] {
        let dedupe =
            format!("dedupe line.{extension} --metric euclidean --threshold 1 --out few.{extension}");
        assert_eq!(dir.columns(&dedupe, ["row", "kept"]), [[1, 0]]);
        assert_eq!(dir.ok(&format!("convert few.{extension} --out -")).0, "vector_0\n0.0\n2.0\n9.0\n");
        assert_eq!(column(&dir.json(&format!("{dedupe} --chains")), "score"), json!([1.0, 2.0]));
    }
}

#[test]
fn skipped_rows_keep_the_numbering_and_stay_in_the_table() {
    let dir = Workdir::new();
    dir.write("a.csv", "id,x,y\na,,1\nb,1,1\nc,NA,2\nd,1,1\n");
    let flags = "a.csv --skip-missing --metric l2";
    let pairs = dir.json(&format!("pairs {flags} --threshold 0 --keep id"));
    assert_eq!(
        pairs["results"],
        json!([{"left": 1, "right": 3, "score": 0.0, "left_id": "b", "right_id": "d"}])
    );
    assert_eq!(
        dir.columns(&format!("pairs {flags} --threshold 0 --groups"), ["row", "group"]),
        [[1, 1], [3, 1]]
    );
    assert_eq!(dir.columns(&format!("search {flags}"), ["query", "row"]), [[1, 3], [3, 1]]);
    assert_eq!(dir.columns(&format!("kmeans {flags} -k 1"), ["row"]), [[1], [3]]);
    assert_eq!(dir.ok(&format!("dedupe {flags} --threshold 0 --out -")).0, "id,x,y\na,,1\nb,1,1\nc,NA,2\n");
}

#[test]
fn blocks_limit_what_is_compared() {
    let dir = Workdir::new();
    dir.write("a.csv", "zone,x,y\n1,1,0\n900,1,0\n1,0,1\n900,2,0\n");
    dir.write("b.csv", "y,x,area\n0,5,900\n0,5,7\n");
    assert_eq!(dir.columns("pairs a.csv --block zone --threshold 0.4", ["left", "right"]), [[1, 3]]);
    let search = "search a.csv b.csv --block zone --query-block area -k 3";
    assert_eq!(dir.columns(search, ["query", "row"]), [[0, 1], [0, 3]]);
    assert!(dir.ok(search).1.contains("1 row with a value of --block that a.csv lacks"));
}

#[test]
fn kept_columns_come_from_the_file_that_has_them() {
    let dir = firms();
    dir.write("asked.csv", "name,note\nGlobex,urgent\n");
    let search = "search firms.parquet asked.csv --text name -k 1";
    let found = dir.json(&format!("{search} --keep note,code"));
    assert_eq!(
        (column(&found, "query_note"), column(&found, "row_code")),
        (json!(["urgent"]), json!(["010"]))
    );
    dir.fails(&format!("{search} --keep size"), 2, "size");
    dir.write("a.csv", "cluster,x\nold,1\n");
    assert_eq!(
        dir.ok("kmeans a.csv -k 1 --keep all --out -").0,
        "row,cluster,distance,cluster_,x\n0,0,0.0,old,1\n"
    );
}

#[test]
fn lists_are_compared_as_sets() {
    let dir = Workdir::new();
    dir.write("a.jsonl", "{\"tags\": [10, 20, 30]}\n{\"tags\": [40, 50, 60]}\n{\"tags\": [30, 20, 70]}\n");
    assert_eq!(column(&dir.json("pairs a.jsonl --sets tags --threshold 0.1"), "score"), json!([0.5]));
    assert!(dir.ok("pairs a.jsonl --metric jaccard --threshold 0.5").1.contains("--sets reads lists"));
}

#[test]
fn clusters_of_texts_are_named_and_reports_keep_text_as_text() {
    let dir = Workdir::new();
    dir.write(
        "a.txt",
        "the <b>printer\nthe printer jams\nthe <b>printer jams\nthe invoice\nthe invoice late\n",
    );
    let found = dir.json("kmeans a.txt --text -k 2 --runs 5 --report k.html");
    let names = column(&found, "cluster_name");
    let leads = |row: usize, term: &str| names[row].as_str().unwrap().starts_with(term);
    assert!(leads(0, "printer") && leads(4, "invoice"), "{names}");
    dir.ok("pairs a.txt --text --threshold 0.3 --report p.html");
    for page in [dir.read("k.html"), dir.read("p.html")] {
        assert!(
            page.contains("the &lt;b&gt;printer") && !page.contains("<b>") && !page.contains("NaN"),
            "{page}"
        );
    }
}

#[test]
fn centroids_have_the_names_and_units_of_the_columns() {
    let dir = Workdir::new();
    dir.write("train.csv", "lat,lon\n60,10\n-30,150\n");
    dir.write("new.csv", "lon,lat\n11,61\n149,-31\n");
    for file in ["c.csv", "c.parquet", "c.jsonl"] {
        let clusters =
            dir.columns(&format!("kmeans train.csv -k 2 --standardize --centroids {file}"), ["cluster"]);
        let found = dir.json(&format!("kmeans new.csv --predict {file}"));
        assert_eq!(column(&found, "cluster"), json!(clusters.concat()));
        assert_eq!(column(&found, "distance"), json!([2_f64.sqrt(), 2_f64.sqrt()]), "{file}");
    }
}

#[test]
fn a_pipe_goes_in_and_out() {
    let dir = Workdir::new();
    dir.write("a.csv", "name;n\r\n=Ann;1,5\r\n=ANN;2,5\r\n");
    let stdin = || Stdio::from(fs::File::open(dir.path("a.csv")).unwrap());
    let output = dir.command("dedupe - --text name --threshold 1 --out -").stdin(stdin()).output().unwrap();
    assert_eq!(String::from_utf8(output.stdout).unwrap(), "name;n\n=Ann;1,5\n");
    assert!(String::from_utf8(output.stderr).unwrap().contains("kept 1 of 2 rows"));
    let output =
        dir.command("dedupe - --text name --threshold 1 --out a.csv").stdin(stdin()).output().unwrap();
    assert_eq!(output.status.code(), Some(2));
}

#[test]
fn outputs_that_would_lose_data_are_refused() {
    let dir = firms();
    dir.write("part-1.csv", "name\nAnn\n");
    let before = dir.names();
    for (args, message) in [
        ("part-*.csv --out part-1.csv", "overwrite or change an input"),
        ("firms.xlsx --out a.npy", "use .csv or"),
        ("firms.xlsx --out a.csv --removed a.csv", "name the same file"),
        ("firms.xlsx --out a.csv --block town", "town"),
    ] {
        dir.fails(&format!("dedupe --text name --threshold 1 {args}"), 2, message);
    }
    assert_eq!(dir.names(), before);
}

#[test]
fn copies_are_not_compared_with_each_other() {
    let dir = Workdir::new();
    dir.write("a.txt", "unknown\n".repeat(100_000));
    let groups = dir.json("pairs a.txt --text --threshold 0.9 --groups --out groups.csv");
    assert_eq!((&groups["groups"], &groups["pairs"]), (&json!(1), &json!(4_999_950_000_u64)));
    dir.write("b.txt", "unknown\n".repeat(300));
    let found = dir.columns("search b.txt --text -k 2", ["query", "row"]);
    assert_eq!((&found[..4], found[599]), (&[[0, 1], [0, 2], [1, 0], [1, 2]][..], [299, 1]));
}

#[test]
fn a_small_file_of_huge_texts_is_refused() {
    let message =
        firms().fails_under("-v 1500000", "pairs long.parquet --text name --threshold 0.9 --threads 1");
    assert!(message.contains("too large for memory"), "{message}");
}

#[test]
fn a_copy_keeps_its_byte_order_mark_and_its_named_delimiter() {
    let dir = Workdir::new();
    let kept = "\u{feff}name|n\nMüller, 1.5 mg|1\nMüller, 5.1 mg|2\n";
    dir.write("a.csv", format!("{kept}MÜLLER 1.5 MG|3\n"));
    dir.ok("dedupe a.csv --delimiter | --text name --threshold 1 --out b.csv");
    assert_eq!(dir.read("b.csv"), kept);
    dir.ok("dedupe a.csv --delimiter | --text name --threshold 0.5 --out c.csv");
    assert_eq!(dir.read("c.csv"), kept);
}

#[test]
fn the_nearest_kept_row_is_listed_beside_the_first() {
    let dir = Workdir::new();
    dir.write("a.csv", "x\n0\n4\n5\n2.5\n");
    dir.ok("dedupe a.csv --metric l2 --threshold 4 --out b.csv --removed gone.csv --removed-nearest");
    assert_eq!(dir.read("gone.csv"), "row,kept,score,nearest,nearest_score\n1,0,4.0,2,1.0\n3,0,2.5,0,2.5\n");
}

#[test]
fn two_tables_are_linked_one_to_one_and_the_rest_is_written() {
    let dir = Workdir::new();
    dir.write("a.csv", "x,note\n2,p\n1,q\n9,r\n9,s\n");
    dir.write("b.csv", "x\n1\n4\n9\n50\n");
    dir.ok("pairs a.csv b.csv --metric l2 --threshold 3 --one-to-one --out l.csv --unmatched-left a2.csv --unmatched-right b2.csv");
    assert_eq!(dir.read("l.csv"), "left,right,score\n0,1,2.0\n1,0,0.0\n2,2,0.0\n");
    assert_eq!([dir.read("a2.csv"), dir.read("b2.csv")], ["x,note\n9,s\n", "x\n50\n"]);
}

#[test]
fn a_city_alone_makes_no_duplicate_and_weights_shift_scores() {
    let dir = Workdir::new();
    dir.write("a.csv", "name,city\n,Oslo\n,Oslo\n#N/A,Rome\n#N/A,Rome\nA | B,\nA | B,Bergen\n");
    let command = "dedupe a.csv --text name,city --threshold 0.9 --out b.csv";
    let found = dir.json(command);
    assert_eq!((&found["kept"], found["inputs"][0]["warnings"].as_array().unwrap().len()), (&json!(6), 3));
    assert_eq!(column(&dir.json(&format!("{command} --text-weights 9,1")), "row"), json!([5]));
    dir.fails(&format!("{command} --text-weights 1"), 2, "got 1 weight for 2 text columns");
    dir.fails(&format!("{command} --text-weights 1,0"), 2, "got the weight 0");
}

#[test]
fn kmeans_suggests_leaving_out_filler_words() {
    let dir = Workdir::new();
    dir.write("a.txt", "the the the cat\nthe the the dog\nof of of cat\nof of of dog\n");
    assert!(dir.ok("kmeans a.txt -k 2 --text").1.contains("--stop-words"));
    dir.write("words.txt", "The\nof\n");
    for words in ["", " words.txt"] {
        let names = dir.json(&format!("kmeans a.txt -k 2 --text --stop-words{words}"))["names"].clone();
        assert!(names == json!(["cat", "dog"]) || names == json!(["dog", "cat"]), "{names}");
    }
}

#[test]
fn a_text_that_is_too_long_for_excel_is_refused() {
    let dir = Workdir::new();
    dir.write("a.csv", format!("name,body\nAnn,{}\n", "x".repeat(40_000)));
    dir.fails(
        "dedupe a.csv --text name --threshold 1 --out b.xlsx",
        1,
        "column `body`: a cell holds at most",
    );
    assert_eq!(dir.names(), ["a.csv"]);
}
