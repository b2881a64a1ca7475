//! `import` and `export` on a directory.

use std::fs;
use std::process::Stdio;

use serde_json::{Value, json};
use tensor_chain::log::LOG_FILE_NAME;
use tensor_chain::{Block, DeltaQuery, Height, Operation, TensorChain, TensorStore};
use tensor_kernels::{DeltaVector, SparseVec};

use crate::workdir::Workdir;

fn open(dir: &Workdir, name: &str) -> TensorChain {
    let chain = TensorChain::new(TensorStore::open(dir.path(name)).unwrap(), "test");
    chain.initialize().unwrap();
    chain
}

fn rounded(row: &[f32]) -> DeltaVector {
    DeltaVector::from_sparse(&SparseVec::from_dense(row).unwrap()).unwrap()
}

fn blocks(chain: &TensorChain) -> Vec<Block> {
    (1..=chain.height().0).map(|height| chain.get_block(Height(height)).unwrap().unwrap()).collect()
}

/// Exports from the chain `c` and returns the rows.
fn export(dir: &Workdir, args: &str) -> Vec<Value> {
    dir.ok(&format!("export {args} --out out.jsonl --data-dir c"));
    dir.read("out.jsonl").lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[test]
#[ignore = "slow tier"]
fn vectors_fill_blocks_and_survive_an_export_in_every_format() {
    let dir = Workdir::new();
    let rows: Vec<[f32; 3]> =
        (0..2_100).map(|row| [row as f32 * 0.37, 0.0, 1.0 / (row as f32 - 0.5)]).collect();
    dir.matrix("m", &rows);
    let (stdout, stderr) = dir.ok("import m.npy --prefix v/ --data-dir c");
    assert_eq!(stdout, "imported 2,100 rows from m.npy, up to block 3\n");
    assert!(stderr.contains("created a chain in c with dimension 3 and the dense preset"), "{stderr}");
    let repeated = dir.json("import m.npy --prefix v/ --data-dir c");
    assert_eq!([&repeated["imported"], &repeated["skipped"], &repeated["height"]], [0, 2_100, 3]);

    dir.ok("import m.npz --prefix v/ --data-dir sparse");
    for format in ["csv", "jsonl", "parquet"] {
        dir.ok(&format!("export vectors --out v.{format} --data-dir c"));
        dir.ok(&format!("import v.{format} --key-column key --data-dir {format}"));
    }
    for name in ["c", "sparse", "csv", "jsonl", "parquet"] {
        let chain = open(&dir, name);
        assert_eq!(chain.list("", None, 5_000).unwrap().len(), rows.len(), "{name}");
        for (number, row) in rows.iter().enumerate() {
            assert_eq!(chain.get_embedding(&format!("v/{number}")).unwrap(), Some(rounded(row)), "{name}");
        }
    }
    assert_eq!(dir.json("import m.npy --prefix v/ --again --data-dir c")["height"], 6);
}

#[test]
fn a_finished_import_is_not_repeated_after_pruning() {
    let dir = Workdir::new();
    dir.matrix("m", &[[1.0, 0.0], [0.0, 1.0]]);
    dir.ok("import m.npy --prefix v/ --data-dir c");
    dir.ok("delete v/0 --data-dir c");
    dir.ok("prune --before 2 --data-dir c");
    let repeated = dir.json("import m.npy --prefix v/ --data-dir c");
    assert_eq!([&repeated["imported"], &repeated["skipped"]], [0, 2]);
    assert_eq!(dir.ok("list v/ --data-dir c").0, "v/1\n");
}

#[test]
fn deltas_share_blocks_and_keep_their_values() {
    let dir = Workdir::new();
    let rows: String = (0..600).map(|row| format!("k{row},{row},1.5,{row}.25\n")).collect();
    dir.write("t.csv", format!("name,price,x,y\n{rows}"));
    dir.ok("import t.csv --as deltas --key-column name --value-column price --data-dir c");
    let chain = open(&dir, "c");
    assert!(chain.height().0 <= 3);
    let changesets: Vec<_> = blocks(&chain).into_iter().flat_map(|block| block.changesets).collect();
    assert_eq!(changesets.len(), 600);
    for (row, changeset) in changesets.iter().enumerate() {
        let put = Operation::Put { key: format!("k{row}"), data: row.to_string().into_bytes() };
        assert_eq!(changeset.transactions()[0], put);
        assert_eq!(changeset.supplied_delta(), Some(&rounded(&[1.5, row as f32 + 0.25])));
    }
    let found = chain.similar_deltas(&DeltaQuery::new(vec![1.5, 3.25], 1)).unwrap();
    assert_eq!(found[0].keys, ["k3"]);
}

#[test]
fn values_come_from_every_table_format() {
    let dir = Workdir::new();
    dir.write("t.csv", "key,note,x\na,\" two\nlines \",1.5\n");
    dir.write("t.jsonl", r#"{"key": "a", "note": " two\nlines ", "x": 1.5}"#);
    dir.ok("import t.csv --key-column key --value-column note --data-dir csv");
    dir.ok("import t.jsonl --key-column key --value-column note --data-dir jsonl");
    dir.ok("export state --prefix value/ --out t.parquet --data-dir csv");
    dir.ok("import t.parquet --as deltas --key-column key --value-column value --column height --data-dir parquet");
    for name in ["csv", "jsonl", "parquet"] {
        assert_eq!(dir.ok(&format!("get value/a --data-dir {name}")).0, " two\nlines ", "{name}");
    }
    dir.write("old.csv", b"key,note,x\nb,caf\xe9,1.5\n");
    let import = "import old.csv --key-column key --value-column note --data-dir csv";
    dir.fails(import, 1, "line 2: invalid UTF-8");
    dir.ok(&format!("{import} --encoding windows-1252"));
    assert_eq!(dir.ok("get value/b --data-dir csv").0, "café");
}

#[test]
fn a_series_has_one_block_for_each_row() {
    let dir = Workdir::new();
    dir.write("s.csv", "date,usd,jpy\nmon,1.5,100\ntue,3,100\nwed,1.5,50\n");
    dir.ok("import s.csv --series --key-column date --data-dir c");
    dir.ok("import s.csv --series --log-returns --key-column date --data-dir log");
    let ln2 = std::f32::consts::LN_2;
    for (name, changes) in
        [("c", [[0.0, 0.0], [1.5, 0.0], [-1.5, -50.0]]), ("log", [[0.0, 0.0], [ln2, 0.0], [-ln2, -ln2]])]
    {
        let chain = open(&dir, name);
        let delta = |block: &Block| block.changesets[0].supplied_delta().unwrap().clone();
        assert_eq!(
            blocks(&chain).iter().map(delta).collect::<Vec<_>>(),
            changes.map(|change| rounded(&change))
        );
        assert_eq!(chain.get_at("usd", Height(2)).unwrap().unwrap(), b"3");
        assert_eq!(chain.list("", None, 9).unwrap(), ["jpy", "mon", "tue", "usd", "wed"]);
    }
}

#[test]
fn a_killed_import_continues_without_doubling_repeated_keys() {
    let dir = Workdir::new();
    let rows: String =
        (0..600).map(|row| format!("{{\"k\": \"k{}\", \"v\": [{row}.5]}}\n", row % 7)).collect();
    dir.write("s.jsonl", rows);
    let args = "import s.jsonl --series --key-column k --data-dir c";
    let mut child = dir.command(args).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let has_begun = || {
        let log = fs::read(dir.path("c").join(LOG_FILE_NAME)).unwrap_or_default();
        log.windows(2).any(|bytes| bytes == b"k6") && log.windows(8).any(|bytes| bytes == b"_import:")
    };
    while !has_begun() && child.try_wait().unwrap().is_none() {
        std::thread::yield_now();
    }
    child.kill().unwrap();
    child.wait().unwrap();
    let resumed = dir.json(args);
    assert_eq!(resumed["height"], 600, "{resumed}");
    let written: Vec<_> = export(&dir, "history").iter().map(|row| row["value"].clone()).collect();
    assert_eq!(written, (0..600).map(|row| json!(format!("[{row}.5]"))).collect::<Vec<_>>());
}

#[test]
fn a_bad_row_is_named_before_anything_is_written() {
    let dir = Workdir::new();
    let long = format!("{},1,2", "k".repeat(4_097));
    for (row, flags, message) in [
        ("b,NaN,2", "", "row 1"),
        ("b,1", "", "row 1 has 2 cells"),
        ("b,1e12,2", "", "row 1: "),
        (",1,2", "", "row 1: the key is empty"),
        (long.as_str(), "", "row 1: the key has 4097 bytes"),
        ("_codebook:global,1,2", "", "row 1: the key \"_codebook:global\" is reserved"),
        ("b,1,2", " --prefix _import:", "row 0: the key \"_import:a\" is reserved"),
        ("b,0,2", " --series --log-returns", "row 1: column `x` is 0"),
        ("x,1,2", " --series", "row 1: the key \"x\" would also hold"),
        ("value/a,1,2", " --value-column y", "row 1: the key \"value/a\" would also hold"),
    ] {
        dir.write("t.csv", format!("key,x,y\na,1.5,2.5\n{row}\nc,3.5,4.5\n"));
        dir.fails(&format!("import t.csv --key-column key --data-dir c{flags}"), 1, message);
        assert!(!dir.path("c").exists(), "{row}");
    }
    dir.fails("import t.csv --key-column nope --data-dir c", 2, "--key-column: no column `nope`");
    dir.ok("put k v --data-dir c");
    dir.fails("import t.csv --data-dir c", 1, "dimension 2, but the chain has dimension 128");
    assert_eq!(open(&dir, "c").height(), Height(1));
}

#[test]
fn an_export_keeps_binary_values_and_reads_one_height() {
    let dir = Workdir::new();
    dir.matrix("m", &[[0.5, -2.0], [1.0, 0.0]]);
    dir.write("bytes", [0xff, 0, b'\n']);
    for args in ["import m.npy", "put bin --file bytes", "put sum =1+1", "delete 1"] {
        dir.ok(&format!("{args} --data-dir c"));
    }
    let state = [
        json!({"key": "0", "height": 1, "encoding": "vector", "value": "[0.5, -2.0]"}),
        json!({"key": "bin", "height": 2, "encoding": "hex", "value": "ff000a"}),
        json!({"key": "sum", "height": 3, "encoding": "text", "value": "=1+1"}),
    ];
    assert_eq!(export(&dir, "state"), state);
    assert_eq!(export(&dir, "vectors"), [json!({"key": "0", "vector": [0.5, -2.0]})]);
    assert_eq!(export(&dir, "vectors --at 3").len(), 2);
    let history = export(&dir, "history --prefix 1");
    assert_eq!(history.iter().map(|row| &row["operation"]).collect::<Vec<_>>(), ["embed", "delete"]);
    dir.ok("export state --prefix sum --out s.csv --data-dir c");
    assert_eq!(dir.read("s.csv"), "key,height,encoding,value\nsum,3,hex,3d312b31\n");

    let names = dir.names();
    dir.fails("export state --at 9 --out new.csv --data-dir c", 1, "9");
    dir.fails("export vectors --prefix bin --out s.csv --data-dir c", 1, "no key holds a vector");
    dir.fails("export state --out new.npy --data-dir c", 2, "the extension selects the format");
    assert_eq!(dir.names(), names);
    assert!(dir.read("s.csv").contains("sum"));
}

#[test]
fn import_refuses_a_column_that_it_cannot_store() {
    let dir = Workdir::new();
    dir.write("a.csv", "name,rate,volume\na,0.05,2000000\nb,0.95,2100000\nc,3.5,2200000\n");
    dir.fails("import a.csv --key-column name --data-dir chain", 1, "column `rate`");
    assert!(!dir.path("chain").exists());
    assert!(dir.ok("import a.csv --series --data-dir chain").1.contains("column `rate`"));
    dir.ok("put d --vector [[1,2]] --data-dir chain");
    dir.fails("put d --vector [[1,2],[3,4]] --data-dir chain", 2, "found 2 rows");
}
