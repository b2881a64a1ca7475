//! The commands on data files, from input file to output file.

use std::io::Write;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::time::{Duration, Instant};

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tensor_datasets::files::{ReadOptions, load, write_npz};
use tensor_kernels::SparseBatch;

use crate::workdir::Workdir;

const POINTS: &str = "name,x,y\n=1+1,0,0\n\"b, c\",3,4\n-5,3,5\n";

/// Small integers, so that there are many ties and f64 arithmetic on them is exact.
fn random_rows(count: usize, seed: u64) -> Vec<[f32; 5]> {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    (0..count).map(|_| std::array::from_fn(|_| (rng.next_u32() % 5) as f32 - 2.0)).collect()
}

fn dot(a: &[f32; 5], b: &[f32; 5]) -> f64 {
    a.iter().zip(b).map(|(&a, &b)| f64::from(a * b)).sum()
}

/// An exact value that ascends as `row` gets farther from `query`.
fn farness(metric: &str, query: &[f32; 5], row: &[f32; 5]) -> f64 {
    let product = dot(query, row);
    match metric {
        "dot" => -product,
        "l2" => dot(row, row) - 2.0 * product,
        _ => -product * product.abs() / dot(row, row).max(1.0),
    }
}

fn matrix_in(dir: &Workdir, name: &str, columns: &[&str]) -> Vec<Vec<f32>> {
    let mut options = ReadOptions::default();
    match columns {
        [array] => options.column = Some((*array).to_owned()),
        _ => options.columns = columns.iter().map(|&name| name.to_owned()).collect(),
    }
    load(&dir.path(name), &options).unwrap().rows.dense().unwrap().iter().map(<[f32]>::to_vec).collect()
}

#[test]
fn search_matches_brute_force_on_dense_and_sparse_input() {
    let dir = Workdir::new();
    let (corpus, queries) = (random_rows(120, 1), random_rows(9, 2));
    dir.matrix("corpus", &corpus);
    dir.matrix("queries", &queries);
    for metric in ["cosine", "dot", "l2"] {
        let nearest = |queries: &[[f32; 5]], excludes_self: bool| {
            let mut expected = Vec::new();
            for (query, vector) in queries.iter().enumerate() {
                let mut rows: Vec<_> =
                    (0..corpus.len()).filter(|&row| !excludes_self || row != query).collect();
                let key = |row: usize| farness(metric, vector, &corpus[row]);
                rows.sort_by(|&a, &b| key(a).partial_cmp(&key(b)).unwrap());
                expected.extend((0..10).map(|rank| [query, rank, rows[rank]].map(|n| n as u64)));
            }
            expected
        };
        let search =
            |files: &str| dir.columns(&format!("search {files} --metric {metric}"), ["query", "rank", "row"]);
        for files in ["corpus.npy", "corpus.npz", "corpus.npy --device scalar --threads 1"] {
            assert_eq!(search(files), nearest(&corpus, true), "{files} by {metric}");
        }
        for files in ["corpus.npy queries.npy", "corpus.npz queries.npy", "corpus.npy queries.npz"] {
            assert_eq!(search(files), nearest(&queries, false), "{files} by {metric}");
        }
    }
}

#[test]
fn self_search_excludes_the_row_itself_among_duplicates() {
    let dir = Workdir::new();
    dir.matrix("same", &[[1.0, 2.0]; 4]);
    dir.matrix("one", &[[1.0, 2.0]]);
    assert_eq!(dir.columns("search same.npy -k 1", ["query", "row"]), [[0, 1], [1, 0], [2, 0], [3, 0]]);
    assert_eq!(dir.json(&format!("search same.npy -k {}", usize::MAX))["count"], 12);
    assert_eq!(dir.json("search one.npy")["results"], json!([]));
}

#[test]
fn a_threshold_is_inclusive_and_lifts_the_default_k() {
    let dir = Workdir::new();
    dir.matrix("line", &(0..30).map(|x| [x as f32]).collect::<Vec<_>>());
    dir.matrix("origin", &[[0.0]]);
    for (flags, count) in [("2e1", 21), ("19.99999", 20), (".5", 1), ("250000", 30), ("20 -k 3", 3)] {
        let found = dir.json(&format!("search line.npy origin.npy --metric l2 --threshold {flags}"));
        assert_eq!(found["count"], count, "{flags}");
    }
    let (table, stderr) = dir.ok("search line.npy origin.npy --threshold -.5");
    assert!(table.ends_with("showing 20 of 30 rows; --out FILE writes all of them\n"), "{table}");
    assert!(stderr.contains("warning: line.npy: 1 zero vector (first: row 0)"), "{stderr}");
}

#[test]
fn results_carry_ids_in_every_format() {
    let dir = Workdir::new();
    dir.write("points.csv", POINTS);
    let search = "search points.csv --id-column name --metric l2 -k 1";
    let (table, stderr) = dir.ok(&format!("{search} --out near.CSV"));
    assert!(
        table.starts_with(
            "query  rank  row     score  query_id  row_id\n    0     0    1  5.000000  =1+1      b, c\n"
        ),
        "{table}"
    );
    assert!(stderr.starts_with("read points.csv: 3 x 2 ") && stderr.lines().count() == 1, "{stderr}");
    assert_eq!(
        dir.read("near.CSV"),
        "query,rank,row,score,query_id,row_id\n0,0,1,5.0,'=1+1,\"b, c\"\n1,0,2,1.0,\"b, c\",-5\n2,0,1,1.0,-5,\"b, c\"\n"
    );
    assert_eq!(dir.ok(&format!("{search} -q --out near.jsonl")).1, "");
    let lines: Vec<Value> = dir.read("near.jsonl").lines().map(|line| line.parse().unwrap()).collect();
    assert_eq!(
        lines[0],
        json!({"query": 0, "rank": 0, "row": 1, "score": 5.0, "query_id": "=1+1", "row_id": "b, c"})
    );
    assert_eq!(dir.json(search)["results"], Value::Array(lines));
    assert_eq!(dir.json(&format!("{search} --out near.parquet"))["out"], "near.parquet");
    assert_eq!(matrix_in(&dir, "near.parquet", &["row", "score"]), [[1.0, 5.0], [2.0, 1.0], [1.0, 1.0]]);
    assert!(dir.ok(&format!("{search} -v")).1.contains("search stages: "));
}

#[test]
fn the_queries_need_not_have_the_columns_of_the_corpus() {
    let dir = Workdir::new();
    dir.write("points.csv", POINTS);
    dir.matrix("query", &[[3.0, 6.0]]);
    dir.write("no-ids.csv", "x,y\n3,6\n");
    dir.write("other.csv", "key,u,v,w\nq,3,6,9\n");
    let nearest = |queries: &str| {
        let args = format!("search points.csv {queries} --columns x,y --id-column name --metric l2 -k 1");
        dir.json(&args)["results"][0].take()
    };
    let mut expected = json!({"query": 0, "rank": 0, "row": 2, "score": 1.0, "row_id": "-5"});
    assert_eq!(nearest("query.npy"), expected);
    assert_eq!(nearest("no-ids.csv"), expected);
    expected["query_id"] = json!("q");
    assert_eq!(nearest("other.csv --query-columns u,v --query-id-column key"), expected);
}

#[test]
fn two_tables_are_matched_by_column_name() {
    let dir = Workdir::new();
    dir.write("places.csv", "lat,lon\n60,10\n10,60\n");
    let search = "search places.csv queries.csv --metric l2 -k 1";
    for (queries, flags, row) in [
        ("lon,lat\n11,59\n", "", 0),
        ("LON,height,LAT\n11,7,59\n", "", 0),
        ("lon,lat\n11,59\n", " --query-columns lon,lat", 1),
        ("longitude,latitude\n11,59\n", " --query-columns latitude,longitude", 0),
        ("11,59\n", "", 1),
        (",0,1\n0,11.5,59.5\n", "", 1),
    ] {
        dir.write("queries.csv", queries);
        assert_eq!(dir.columns(&format!("{search}{flags}"), ["row"]), [[row]], "{queries:?}");
    }

    dir.write("queries.csv", "longitude,latitude\n11,59\n");
    dir.fails(search, 2, "are lat,lon; name the matching columns, in that order, with --query-columns");
    dir.fails("kmeans places.csv --predict queries.csv", 2, "are lat,lon; rename them");
    dir.fails("index build places.csv --queries queries.csv --out a.index", 2, "are lat,lon; rename them");
}

#[test]
fn the_remedy_for_one_files_encoding_spares_the_other() {
    let dir = Workdir::new();
    dir.write("new.csv", "name\nMüller\n");
    dir.write("old.csv", b"name\nM\xfcller\n");
    for (files, remedy) in [
        ("new.csv old.csv", "--query-encoding windows-1252"),
        ("old.csv new.csv", "--encoding windows-1252; add --query-encoding utf-8"),
    ] {
        let pairs = format!("pairs {files} --text name --threshold 0.99");
        dir.fails(&pairs, 1, remedy);
        assert_eq!(dir.columns(&format!("{pairs} {}", remedy.replace("; add", "")), ["left"]), [[0]]);
    }
}

#[test]
fn an_index_replaces_no_other_file_and_drops_no_scales() {
    let dir = Workdir::new();
    dir.write("rows.csv", "0.5,0.25\n-0.75,1\n1,2\n3,1.5\n");
    dir.write("faiss.index", "IxF2");
    dir.fails("index build rows.csv --out faiss.index", 1, "faiss.index: the file exists and is no index");
    assert_eq!(dir.read("faiss.index"), "IxF2");

    dir.ok("quantize rows.csv --out q.npz");
    dir.fails("index build q.npz --metric l2 --dtype int8 --out q.index", 1, "has no scales");
    for remedy in ["--column codes --dtype int8", "--metric l2 --dtype float16"] {
        dir.ok(&format!("index build q.npz {remedy} --out q.index"));
    }
}

#[test]
#[cfg(target_os = "linux")]
fn work_that_does_not_fit_in_memory_is_refused() {
    let dir = Workdir::new();
    let wide = SparseBatch::new(1 << 29, vec![0, 1], vec![7], vec![1.0]).unwrap();
    write_npz(std::fs::File::create(dir.path("wide.npz")).unwrap(), &wide).unwrap();
    // The dense row takes 2 GiB and its codes 0.5 GiB. The limits are 2 and 2.5 GiB.
    for (limit, command) in
        [("-v 2097152", "convert --out out.npy"), ("-v 2621440", "quantize --out out.npz")]
    {
        let args = format!("{command} wide.npz --device scalar --threads 1");
        let stderr = dir.fails_under(limit, &args);
        assert!(stderr.contains("not enough memory for"), "{stderr}");
    }
    assert_eq!(dir.names(), ["wide.npz"]);
}

#[test]
fn kmeans_keeps_the_old_centroids_if_the_result_cannot_be_written() {
    let dir = Workdir::new();
    dir.matrix("rows", &random_rows(500, 3));
    dir.write("centroids.npy", "old");
    let args = "kmeans rows.npy -k 2 --out clusters.csv --centroids centroids.npy --device scalar";
    // One block holds the centroids, but not the result.
    let stderr = dir.fails_under("-f 1", args);
    assert!(stderr.contains("clusters.csv"), "{stderr}");
    assert_eq!(dir.read("centroids.npy"), "old");
    dir.ok(args);
    assert_eq!(matrix_in(&dir, "centroids.npy", &[]).len(), 2);
}

#[test]
fn pairs_appear_once_and_form_groups() {
    let dir = Workdir::new();
    dir.matrix("line", &[[12.0], [1.0], [50.0], [10.0], [11.0], [1.0]]);
    dir.matrix("other", &[[49.0], [13.0]]);
    for file in ["line.npy", "line.npz"] {
        let pairs = format!("pairs {file} --metric l2 --threshold 1");
        assert_eq!(dir.columns(&pairs, ["left", "right"]), [[0, 4], [1, 5], [3, 4]]);
        assert_eq!(dir.columns(&format!("{pairs} other.npy"), ["left", "right"]), [[0, 1], [2, 0]]);
        let groups = dir.columns(&format!("{pairs} --groups"), ["row", "group"]);
        assert_eq!(groups, [[0, 0], [3, 0], [4, 0], [1, 1], [5, 1]]);
    }
}

#[test]
fn jaccard_compares_the_non_zero_positions() {
    let dir = Workdir::new();
    dir.matrix("sets", &[[1.0, 9.0, 0.0, 0.0], [0.0, 0.0, 0.0, 1.0], [-4.0, 2.0, 3.0, 7.0]]);
    for file in ["sets.npy", "sets.npz"] {
        let found = dir.json(&format!("pairs {file} --metric jaccard --threshold 0.5"));
        assert_eq!(found["results"], json!([{"left": 0, "right": 2, "score": 0.5}]));
    }
}

/// Rows from 40 on have 1,060 neighbours each, more than their share of a full batch.
#[test]
fn no_pair_is_lost_when_a_batch_has_to_shrink() {
    let dir = Workdir::new();
    let position = |row: usize| if row < 40 { (row + 1) * 10_000 } else { row };
    dir.matrix("line", &(0..1_100).map(|row| [position(row) as f32]).collect::<Vec<_>>());
    let found = dir.json("pairs line.npy --metric l2 --threshold 2000 --groups");
    assert_eq!([&found["pairs"], &found["groups"], &found["count"]], [1_060 * 1_059 / 2, 1, 1_060]);
}

#[test]
fn kmeans_reports_clusters_distances_and_centroids() {
    let dir = Workdir::new();
    dir.matrix("blobs", &[[1.0, 0.0], [0.0, 100.0], [5.0, 0.0], [0.0, 106.0]]);
    for file in ["blobs.npy", "blobs.npz"] {
        let found = dir.json(&format!("kmeans {file} -k 2 --centroids centroids.npy"));
        assert_eq!(
            [&found["inertia"], &found["converged"], &found["sizes"]],
            [&json!(26.0), &json!(true), &json!([2, 2])]
        );
        let centroids = matrix_in(&dir, "centroids.npy", &[]);
        for (row, (centroid, distance)) in
            [([3.0, 0.0], 2.0), ([0.0, 103.0], 3.0)].repeat(2).into_iter().enumerate()
        {
            let result = &found["results"][row];
            assert_eq!(centroids[result["cluster"].as_u64().unwrap() as usize], centroid);
            assert_eq!(result["distance"], distance);
        }
    }
    let (_, stderr) = dir.ok("kmeans blobs.npy -k 3 --metric cosine --out clusters.csv");
    assert!(stderr.contains("found 2 clusters"), "{stderr}");
    assert_eq!(dir.read("clusters.csv").lines().filter(|line| line.ends_with(",0.0")).count(), 4);
}

#[test]
fn kmeans_takes_weights_and_first_centroids_and_predicts() {
    let dir = Workdir::new();
    dir.matrix("line", &[[0.0, 1.0], [4.0, 1.0], [50.0, 1.0], [900.0, 1.0]]);
    dir.matrix("first", &[[60.0, 0.0], [2.0, 0.0]]);
    dir.matrix("new", &[[4.0, 5.0]]);
    dir.write("weights.csv", "weight\n3\n1\n1\n0\n");
    for (kind, centroids) in [("npy", "centroids.csv"), ("npz", "centroids.npy")] {
        let args =
            format!("kmeans line.{kind} --start first.npy --weights weights.csv --centroids {centroids}");
        let found = dir.json(&args);
        assert_eq!([&found["inertia"], &found["sizes"]], [&json!(12.0), &json!([2, 2])]);
        assert_eq!(matrix_in(&dir, centroids, &[]), [[50.0, 1.0], [1.0, 1.0]]);
        let found = dir.json(&format!("kmeans new.{kind} --predict {centroids}"));
        assert_eq!(found["results"], json!([{"row": 0, "cluster": 1, "distance": 5.0}]));
    }
    for (args, code, message) in [
        ("kmeans line.npy", 2, "-k"),
        ("kmeans line.npy -k 3 --start first.npy", 1, "2 were given, but k is 3"),
        ("kmeans line.npy --start first.npy --runs 2", 2, "--runs"),
        ("kmeans line.npy --predict first.npy --centroids first.npy", 2, "overwrite or change an input"),
        ("kmeans line.npy --predict weights.csv", 1, "weights.csv have 1"),
        ("kmeans line.npy -k 2 --weights first.npy", 1, "needs a column of 4 weights"),
        ("kmeans line.npy -k 2 --tolerance nan", 2, "at least 0"),
    ] {
        dir.fails(args, code, message);
    }
}

#[test]
fn kmeans_restarts_stops_early_and_treats_sparse_rows_like_dense() {
    let dir = Workdir::new();
    dir.matrix("rows", &random_rows(200, 4));
    let figure =
        |flags: &str, name: &str| dir.json(&format!("kmeans rows.npy -k 9 {flags}"))[name].as_f64().unwrap();
    assert!(figure("--init random --runs 20", "inertia") < figure("--init random", "inertia"));
    assert!(figure("--tolerance 100", "rounds") < figure("--tolerance 0", "rounds"));
    let by_cosine = |file: &str| dir.json(&format!("kmeans {file} -k 9 --metric cosine"))["results"].clone();
    assert_eq!(by_cosine("rows.npz"), by_cosine("rows.npy"));
}

#[test]
fn quantize_writes_codes_and_scales() {
    let dir = Workdir::new();
    dir.matrix("rows", &[[127.0, -3.0, 0.0, 1.0], [-254.0, 10.0, 0.75, 0.0]]);
    let report = dir.json("quantize rows.npy --out int8.npz");
    assert_eq!([&report["size_ratio"], &report["max_error"]], [2.0, 0.75]);
    assert_eq!(matrix_in(&dir, "int8.npz", &["codes"]), [[127.0, -3.0, 0.0, 1.0], [-127.0, 5.0, 0.0, 0.0]]);
    assert_eq!(matrix_in(&dir, "int8.npz", &["scales"]), [[1.0, 2.0]]);
}

#[test]
fn quantize_in_the_mode_minmax_writes_offsets() {
    let dir = Workdir::new();
    let rows = [[100.0, 355.0, 101.0, 102.25], [-3.0, -3.0, -3.0, -3.0]];
    dir.matrix("rows", &rows);
    let report = dir.json("quantize rows.npy --mode minmax --out int8.npz");
    assert_eq!([&report["int8_bytes"], &report["max_error"]].map(Value::as_f64), [Some(24.0), Some(0.25)]);
    assert_eq!((report["mode"].as_str(), &report["recall"]), (Some("minmax"), &Value::Null));
    assert_eq!(matrix_in(&dir, "int8.npz", &[]), [[100.0, 355.0, 101.0, 102.0], [-3.0; 4]]);
}

#[test]
fn quantize_centres_the_columns_if_symmetric_codes_lose_neighbours() {
    let dir = Workdir::new();
    let noise = |at: usize| ((at * at % 100_003) as f32).sin();
    let rows = |offset: f32| -> Vec<[f32; 16]> {
        (0..2_000).map(|row| std::array::from_fn(|column| offset + noise(16 * row + column))).collect()
    };
    dir.matrix("centred", &rows(0.0));
    dir.matrix("shifted", &rows(50.0));
    let quantize = |line: &str| dir.json(&format!("quantize {line} --out int8.npz"));
    let by_l2 = |report: &Value| report["recall"]["l2"].as_f64().unwrap();

    let report = quantize("centred.npy");
    assert!(by_l2(&report) > 0.97 && report["mode"] == "symmetric", "{report}");
    assert_eq!([&report["recall"]["queries"], &report["recall"]["rows"]], [200, 1_800]);
    assert!(by_l2(&quantize("shifted.npy --mode symmetric")) < 0.95);

    let report = quantize("shifted.npy");
    assert!(by_l2(&report) > 0.97 && report["mode"] == "centred", "{report}");
    dir.fails("convert int8.npz --column codes --out back.npy", 2, "centred_codes");
    dir.fails("index build int8.npz --dtype int8 --out a.index", 1, "use --dtype float16");
    let restored = matrix_in(&dir, "int8.npz", &[]);
    for (got, given) in restored.iter().flatten().zip(rows(50.0).as_flattened()) {
        assert!((got - given).abs() < 0.005, "{got} for {given}");
    }
}

#[test]
fn convert_round_trips_every_format() {
    let dir = Workdir::new();
    let rows = [[0.1, 0.0, -3e30], [1e-30, 16_777_216.0, 0.0]];
    dir.matrix("rows", &rows);
    dir.write("points.csv", POINTS);
    for extension in ["npy", "npz", "csv", "tsv", "parquet", "jsonl"] {
        for input in ["rows.npy", "rows.npz"] {
            dir.ok(&format!("convert {input} --out out.{extension}"));
            dir.ok(&format!("convert out.{extension} --out back.npy"));
            assert_eq!(matrix_in(&dir, "back.npy", &[]), rows, "{input} as {extension}");
        }
    }
    for extension in ["npz", "parquet", "jsonl"] {
        dir.ok(&format!("convert points.csv --id-column name --out out.{extension}"));
        assert_eq!(matrix_in(&dir, &format!("out.{extension}"), &[]), [[0.0, 0.0], [3.0, 4.0], [3.0, 5.0]]);
    }
    dir.ok("convert out.parquet --id-column id --out back.csv");
    assert_eq!(dir.read("back.csv"), "id,vector_0,vector_1\n'=1+1,0.0,0.0\n\"b, c\",3.0,4.0\n-5,3.0,5.0\n");
    assert!(dir.ok("convert rows.npz").0.contains("shape    2 x 3, sparse with 4 non-zeros\n"));
}

#[test]
fn bad_requests_name_the_cause_and_change_no_file() {
    let dir = Workdir::new();
    dir.matrix("a", &[[1.0, 2.0], [3.0, 4.0]]);
    dir.matrix("wide", &[[1.0, 2.0, 3.0]]);
    dir.matrix("zero", &[[0.0]]);
    dir.write("old.csv", "x\n1\n");
    std::os::unix::fs::symlink("old.csv", dir.path("link.csv")).unwrap();
    std::fs::create_dir(dir.path("parts.parquet")).unwrap();
    let huge = SparseBatch::new(1 << 30, vec![0, 1], vec![7], vec![1.0]).unwrap();
    write_npz(std::fs::File::create(dir.path("huge.npz")).unwrap(), &huge).unwrap();
    let before = dir.names();
    for (args, code, message) in [
        (
            "search a.npy wide.npy --out old.csv",
            1,
            "a.npy has vectors of 2 components, but wide.npy has vectors of 3",
        ),
        ("search missing.npy --out old.csv", 1, "missing.npy"),
        ("search a.npy -k 0", 2, "at least 1"),
        ("search a.npy --threshold 95", 2, "between -1 and 1"),
        ("search a.npy --threshold nan", 2, "nan"),
        ("search a.npy --out x.npy", 2, "use .csv or .tsv or .parquet or .jsonl"),
        ("search a.npy --out nowhere/x.csv", 2, "directory does not exist"),
        ("search a.npy --out parts.parquet", 2, "not a regular file"),
        ("search a.npy old.csv --out ./old.csv", 2, "overwrite or change an input"),
        ("search old.csv --out link.csv", 2, "overwrite or change an input"),
        ("search parts.parquet --out parts.parquet/x.parquet", 2, "overwrite or change an input"),
        ("search old.csv --column nothing", 2, "nothing"),
        ("pairs a.npy", 2, "--threshold"),
        ("pairs a.npy --metric l2 --threshold -1", 2, "cannot be negative"),
        ("pairs a.npy a.npy --threshold 1 --groups", 2, "--groups"),
        ("kmeans a.npy -k 3 --out old.csv", 2, "has only 2 rows"),
        ("kmeans a.npy -k 1 --out x.csv --centroids ./x.csv", 2, "the same file"),
        ("kmeans zero.npy -k 1 --metric cosine", 1, "all vectors are zero"),
        ("quantize a.npy --out x.csv", 2, "use .npz"),
        ("convert huge.npz --out x.npy", 1, "exceeds the limit"),
    ] {
        dir.fails(args, code, message);
    }
    assert_eq!((dir.names(), dir.read("old.csv")), (before, "x\n1\n".to_owned()));
}

/// The command's stderr is full, so it blocks on its first line, after it has created the temporary file.
#[test]
fn ctrl_c_keeps_the_old_output_and_leaves_no_temporary_file() {
    let dir = Workdir::new();
    dir.matrix("a", &[[1.0, 2.0]]);
    dir.write("out.csv", "old");
    let before = dir.names();
    let (_unread, mut stderr) = UnixStream::pair().unwrap();
    stderr.set_nonblocking(true).unwrap();
    while stderr.write(b".").is_ok() {}
    stderr.set_nonblocking(false).unwrap();
    let mut child = dir.command("search a.npy --out out.csv").stderr(OwnedFd::from(stderr)).spawn().unwrap();
    let began = Instant::now();
    while dir.names() == before {
        assert!(began.elapsed() < Duration::from_secs(60), "no temporary file appeared");
        std::thread::yield_now();
    }
    kill_process(Pid::from_child(&child), Signal::INT).unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(130));
    assert_eq!((dir.names(), dir.read("out.csv")), (before, "old".to_owned()));
}
