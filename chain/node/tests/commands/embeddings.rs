//! Embeddings as deltas: the preset of a chain that one creates, warnings, and the choice of thresholds.

use std::assert_matches;
use std::collections::VecDeque;
use std::num::NonZeroU32;
use std::path::Path;
use std::process::Command;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use serde_json::{Value, json};
use tensor_chain::{ChainConfig, ChainError, Operation, Parameters, TensorChain, TensorStore};

use crate::workdir::Workdir;

const JACCARD_WARNING: &str = "conflict by the Jaccard rule";

/// A row of a Hadamard matrix: no component is zero, and any two rows are orthogonal.
fn unrelated(row: usize) -> [f32; 64] {
    std::array::from_fn(|column| if (row & column).count_ones().is_multiple_of(2) { 1.0 } else { -1.0 })
}

/// A vector with this cosine to the first of two unrelated ones.
fn between(a: usize, b: usize, cosine: f32) -> [f32; 64] {
    std::array::from_fn(|at| cosine * unrelated(a)[at] + (1.0 - cosine * cosine).sqrt() * unrelated(b)[at])
}

fn argument(vector: &[f32]) -> String {
    json!(vector).to_string()
}

#[test]
fn a_chain_that_an_embedding_creates_gets_the_dense_preset_and_says_so() {
    let [first, second] = [1, 2].map(|row| argument(&unrelated(row)));
    for create in ["put a --vector", "put a v --delta", "tx put a v --delta", "add a --vector"] {
        let dir = Workdir::new();
        let said = dir.ok(&format!("{create} {first}")).1;
        assert!(
            said.contains("dimension 64 and the dense preset") && !said.contains("warning"),
            "{create}: {said}"
        );
        assert_eq!(dir.json("info")["parameters"]["conflict_threshold"], 0.95);
        for (key, delta) in [("b", argument(&unrelated(3))), ("c", second.clone())] {
            assert_eq!(dir.ok(&format!("tx put {key} v --begin-height 0 --delta {delta}")).1, "");
        }
        dir.fails(&format!("tx put d v --begin-height 0 --delta {second}"), 1, "run the transaction again");
    }
    let half_zero: Vec<_> = (0..64).map(|at| f32::from(at % 2_u8)).collect();
    for vector in [&unrelated(1)[..63], &half_zero] {
        let dir = Workdir::new();
        assert_eq!(dir.ok(&format!("put a v --delta {}", argument(vector))).1, "");
        assert_eq!(dir.json("info")["parameters"]["structural_threshold"], 0.5);
    }
}

#[test]
fn an_embedding_under_the_jaccard_rule_gets_a_warning_and_changes_no_parameter() {
    let dir = Workdir::new();
    let delta = argument(&unrelated(1));
    dir.matrix("rows", &[unrelated(1), unrelated(2)]);
    dir.ok("init --dim 64");
    for command in [
        format!("put a v --delta {delta}"),
        format!("tx put a v --delta {delta}"),
        "import rows.npy --as deltas".to_owned(),
        "merge rows.npy".to_owned(),
    ] {
        let said = dir.ok(&command).1;
        assert!(said.contains(JACCARD_WARNING) && said.contains("dense"), "{command}: {said}");
    }
    assert_eq!(dir.json("info")["parameters"]["structural_threshold"], 0.5);
    // A stored vector is compared with nothing.
    for command in [format!("put b --vector {delta}"), "merge rows.npy --preset dense".to_owned()] {
        assert!(!dir.ok(&command).1.contains(JACCARD_WARNING), "{command}");
    }
}

fn column(sweep: &Value, name: &str) -> Value {
    sweep["thresholds"].as_array().unwrap().iter().map(|row| row[name].clone()).collect()
}

#[test]
fn a_sweep_counts_the_transactions_that_a_chain_of_its_init_command_refuses() {
    let dir = Workdir::new();
    // Row 2 is near row 1 alone, so it passes where row 1 is refused.
    let chained = [unrelated(1), between(1, 2, 0.75), unrelated(2)];
    let rows = [&chained[..], &[unrelated(3), between(3, 4, 0.96), unrelated(5)]].concat();
    dir.matrix("rows", &rows);
    let sweep = dir.json("conflicts rows.npy --sweep --concurrent 6");
    assert_eq!(
        column(&sweep, "conflict_threshold"),
        json!([0.5, 0.6, 0.7, 0.8, 0.85, 0.9, 0.95, 0.97, 0.99])
    );
    assert_eq!(column(&sweep, "refused"), json!([2, 2, 2, 1, 1, 1, 1, 0, 0]));
    assert_eq!(sweep["suggestion"], sweep["thresholds"][7]["init"]);
    let loosest = &sweep["thresholds"][0];
    assert_eq!(
        (&loosest["examples"][0]["accepted"], &loosest["examples"][0]["refused"]),
        (&json!("row 0"), &json!("row 1"))
    );
    assert_eq!(
        column(&dir.json("conflicts rows.npz --sweep --concurrent 2"), "refused"),
        json!([1, 1, 1, 0, 0, 0, 0, 0, 0])
    );
    let table = dir.ok("conflicts rows.npy --sweep").0;
    assert!(
        table.contains("33.33 %") && table.contains("tensorchain init --dim 64 --conflict-threshold 0.97"),
        "{table}"
    );
    assert!(table.contains("\n0.97 *  off"), "{table}");
    // Where nothing is compared, nothing speaks against the preset.
    let (table, said) = dir.ok("conflicts rows.npy --sweep --concurrent 1 --out sweep.csv");
    assert!(
        table.contains("--conflict-threshold 0.95 ") && said.contains("--out is only for --list"),
        "{table}{said}"
    );
    assert_eq!(dir.names(), ["rows.npy", "rows.npz"]);

    dir.ok(loosest["init"].as_str().unwrap().strip_prefix("tensorchain ").unwrap());
    let commit = |(key, row): (usize, &[f32; 64])| {
        dir.run(&format!("tx put {key} v --begin-height 0 --delta {}", argument(row))).0
    };
    assert_eq!(rows.iter().enumerate().map(commit).collect::<Vec<_>>(), [0, 1, 0, 0, 1, 0]);

    dir.fails("conflicts rows.npy", 2, "--sweep");
    dir.fails("conflicts absent.npy --sweep", 1, "absent.npy");
}

/// How many of the deltas a chain with the dense preset refuses, if a transaction begins whenever the oldest ends.
fn refused_by_a_chain(rows: &[[f32; 64]], open: usize) -> usize {
    let mut parameters = Parameters::dense();
    parameters.dim = NonZeroU32::new(64).unwrap();
    let chain =
        TensorChain::with_config(TensorStore::new(), ChainConfig::default().with_parameters(parameters));
    chain.initialize().unwrap();

    let mut transactions: VecDeque<_> = (0..open).map(|_| chain.begin().unwrap()).collect();
    let mut refused = 0;
    for (key, row) in rows.iter().enumerate() {
        let oldest = transactions.pop_front().unwrap();
        oldest.add_operation(Operation::Put { key: key.to_string(), data: Vec::new() }).unwrap();
        oldest.set_before_embedding([0.0; 64]).unwrap();
        oldest.compute_delta(row).unwrap();
        if let Err(error) = chain.commit(oldest) {
            assert_matches!(error, ChainError::ConflictDetected { .. });
            refused += 1;
        }
        transactions.push_back(chain.begin().unwrap());
    }
    refused
}

fn refused_at_the_preset(sweep: &Value) -> u64 {
    let rows = sweep["thresholds"].as_array().unwrap();
    let preset = rows.iter().find(|row| row["conflict_threshold"] == 0.95).unwrap();
    preset["refused"].as_u64().unwrap()
}

#[test]
fn a_sliding_sweep_counts_what_a_chain_with_so_many_open_transactions_refuses() {
    // Within a topic, only neighbouring angles conflict. So it matters which earlier deltas were refused.
    let mut random = ChaCha8Rng::seed_from_u64(1);
    let row = |_| {
        let topic = random.next_u32() as usize % 16;
        let angle = 0.2 * (random.next_u32() % 12) as f32;
        between(2 * topic, 2 * topic + 1, angle.cos())
    };
    let rows: Vec<_> = (0..500).map(row).collect();
    let dir = Workdir::new();
    dir.matrix("rows", &rows);

    for open in [1, 2, 40, 300] {
        let sweep = dir.json(&format!("conflicts rows.npy --sweep --concurrent {open} --sliding"));
        assert_eq!(refused_at_the_preset(&sweep), refused_by_a_chain(&rows, open) as u64, "{open} open");
    }
}

#[test]
fn only_a_sliding_sweep_finds_a_conflict_across_two_groups() {
    let dir = Workdir::new();
    dir.matrix("rows", &[1, 2, 2, 3].map(unrelated));
    for row in [1, 2, 2, 3] {
        dir.ok(&format!("put a v --delta {}", argument(&unrelated(row))));
    }

    let groups = dir.json("conflicts rows.npy --sweep --window 2");
    assert_eq!(refused_at_the_preset(&groups), 0);
    assert_eq!(groups.get("sliding"), None);

    let of_file = dir.json("conflicts rows.npy --sweep --window 2 --sliding");
    let of_chain = dir.json("conflicts --sweep --window 2 --sliding");
    for sweep in [&of_file, &of_chain["transactions"]] {
        assert_eq!(refused_at_the_preset(sweep), 1);
        assert_eq!(sweep["sliding"], true);
    }

    dir.fails("conflicts --sliding", 2, "--sweep");
    dir.fails("conflicts --list --sliding", 2, "--sliding");
}

#[test]
fn the_guide_moves_vectors_and_documents_to_a_new_chain() {
    let dir = Workdir::new();
    for command in [
        "init --dim 384",
        &format!("put v --vector {}", argument(&unrelated(1).repeat(6))),
        "collection create empty --dim 5 --metric dot",
        "collection create notes --dim 2 --metric l2",
        r#"document put notes 007 --vector [1,3] --text east --metadata {"by":{"tags":[1,null]}}"#,
    ] {
        dir.ok(&format!("{command} --data-dir old"));
    }

    let guide = include_str!("../../../../docs/guides/deltas.md");
    let (_, section) = guide.split_once("## Move to a new chain").unwrap();
    let script = section.split("```").nth(1).unwrap().strip_prefix("sh").unwrap();
    let programs = Path::new(env!("CARGO_BIN_EXE_tensorchain")).parent().unwrap();
    let output = Command::new("sh")
        .args(["-ec", script])
        .env_clear()
        .env("PATH", format!("{}:/usr/bin:/bin", programs.display()))
        .env("HOME", dir.path("home"))
        .current_dir(dir.path(""))
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");

    let contents = |chain: &str| {
        let mut document = dir.json(&format!("document get notes 007 --data-dir {chain}"));
        document["height"].take();
        let vector = dir.ok(&format!("get v --data-dir {chain}")).0;
        let collections = dir.ok(&format!("collection list --data-dir {chain}")).0;
        (document, vector, collections)
    };
    assert_eq!(contents("new"), contents("old"));
}
