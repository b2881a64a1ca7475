//! `init`, `info`, explained conflicts, `conflicts --list` and `report` on a directory.

use serde_json::json;
use tensor_chain::{ChainConfig, Changeset, Operation, TensorChain, TensorStore};
use tensor_kernels::{DeltaVector, SparseVec};

use crate::workdir::Workdir;

/// Writes the file for `tx --file KEY`: a transaction that began at genesis.
fn transaction(dir: &Workdir, key: &str, embedding: [i32; 4]) -> String {
    let ops = json!([{"op": "put", "key": key, "value": {"text": "v"}}]);
    dir.write(key, json!({"begin_height": 0, "ops": ops, "embedding": embedding}).to_string());
    format!("tx --file {key}")
}

#[test]
fn init_fixes_the_parameters_and_a_conflict_names_its_rule() {
    let dir = Workdir::new();
    for (flags, cause) in [
        ("--dim 0", "1 to 65536"),
        ("--dim 65537", "1 to 65536"),
        ("--conflict-threshold 1", "threshold conflict is 1"),
        ("--orthogonal-threshold 0.7", "threshold orthogonal is 0.7"),
        ("--structural-threshold nan", "nan"),
    ] {
        dir.fails(&format!("init {flags}"), 2, cause);
    }
    assert!(dir.names().is_empty());
    assert_eq!(dir.json("init --dim 4 --conflict-threshold 0.8")["created"], true);
    assert_eq!(dir.json("init --dim 4 --conflict-threshold 0.8")["created"], false);
    dir.fails("init --dim 4", 1, "cannot be changed: dimension 4, conflict threshold 0.8,");
    let expected = json!({"dim": 4, "conflict_threshold": 0.8, "structural_threshold": 0.5, "orthogonal_threshold": 0.1});
    assert_eq!(dir.json("info")["parameters"], expected);
    assert!(dir.ok("conflicts").0.contains("conflict 0.8 *"));

    dir.ok(&transaction(&dir, "a", [1, 1, 1, 1]));
    let (code, _, stderr) = dir.run(&transaction(&dir, "b", [1, -1, 1, -1]));
    assert_ne!(code, 0);
    for part in ["Jaccard rule", "cosine 0.0000, Jaccard index 1.0000", "wrote \"a\"", "--preset dense"] {
        assert!(stderr.contains(part), "{stderr}");
    }
}

#[test]
fn the_dense_preset_accepts_unrelated_dense_vectors() {
    let dir = Workdir::new();
    dir.ok("init --dim 4 --preset dense");
    assert!(dir.ok("info").0.contains("structural threshold  off"));
    dir.ok(&transaction(&dir, "a", [1, 1, 1, 1]));
    dir.ok(&transaction(&dir, "b", [1, -1, 1, -1]));
    assert!(dir.run(&transaction(&dir, "c", [2, 2, 2, 2])).2.contains("cosine rule (threshold 0.95"));
    assert!(dir.ok("conflicts --sweep").0.contains("structural 1.0001 *"));
}

#[test]
fn conflicting_pairs_are_listed() {
    let dir = Workdir::new();
    for (key, vector) in [("a", "[1,0,0,0]"), ("b", "[0,1,1,0]"), ("c", "[-2,0,0,0]"), ("d", "[0,1,-1,0]")] {
        dir.write("v.json", vector);
        dir.ok(&format!("put {key} v --embedding v.json"));
    }
    assert_eq!(dir.columns("conflicts --list", ["left_height", "right_height"]), [[1, 3], [2, 4]]);
    let second = json!({"left_height": 2, "left_position": 0, "left_key": "b", "right_height": 4,
        "right_position": 0, "right_key": "d", "rule": "jaccard", "cosine": 0.0, "jaccard": 1.0});
    assert_eq!(dir.json("conflicts --list")["results"][1], second);
    assert_eq!(dir.json("conflicts --list --window 2")["count"], 0);
    assert!(dir.ok("conflicts --list --out pairs.csv").0.contains("wrote 2 rows to pairs.csv"));
    assert!(dir.read("pairs.csv").contains("\n1,0,a,3,0,c,cosine,-1"));
    dir.fails("conflicts --out pairs.csv", 2, "--list");
}

#[test]
fn a_report_is_drawn_for_any_chain_and_keys_stay_text() {
    let dir = Workdir::new();
    let report = |args: &str| {
        dir.ok(&format!("report --out page.html{args}"));
        let page = dir.read("page.html");
        assert!(!page.contains("NaN") && !page.contains("<script"));
        page
    };
    dir.fails("report", 1, "no chain");
    dir.ok("init");
    assert!(report("").contains("only its genesis block"));
    for _ in 0..2 {
        dir.ok("put <script>&\" v");
        let page = report("");
        assert!(page.contains("<code>&lt;script&gt;&amp;&quot;</code>") && page.contains("fewer than two"));
    }

    let config = ChainConfig { embedding_dim: 4.try_into().unwrap(), ..ChainConfig::default() };
    let chain = TensorChain::with_config(TensorStore::open(dir.path("long")).unwrap(), config);
    chain.initialize().unwrap();
    for n in 1..=130u8 {
        let vector = [f32::from(n % 7), f32::from(n % 3), if n == 77 { 500.0 } else { 0.0 }, 1.0];
        let delta = DeltaVector::from_sparse(&SparseVec::from_dense(&vector).unwrap()).unwrap();
        let write = Operation::Put { key: format!("k{n}"), data: vec![n] };
        chain.commit_changeset(Changeset::new(None, [].into(), vec![write], Some(delta)).unwrap()).unwrap();
    }
    let tip = chain.tip_hash().to_string();
    chain.close().unwrap();
    let page = report(" --data-dir long");
    assert_eq!(page.matches("<svg").count(), 5);
    for part in [tip.as_str(), "Blocks like block 77", "Classes of 4,033 pairs"] {
        assert!(page.contains(part), "{part}");
    }
}
