//! What the other commands do on a pruned directory.

use tensor_chain::audit::BlockTree;
use tensor_chain::{TensorChain, TensorStore};

use crate::workdir::Workdir;

/// Six blocks, pruned to a height.
fn pruned(horizon: u64) -> Workdir {
    let dir = Workdir::new();
    dir.ok("init --dim 2");
    for n in 1..=5 {
        dir.ok(&format!("put key --vector [{n},1]"));
    }
    dir.ok("codebook train -k 2 --kind keys --install");
    dir.ok(&format!("prune --before {horizon}"));
    dir
}

#[test]
fn a_chain_that_is_pruned_to_its_tip_migrates() {
    let dir = pruned(6);
    dir.ok("migrate tensorchain-data --data-dir node");
    assert_eq!(dir.json("verify --full node")["height"], 6);
}

#[test]
fn a_range_starts_at_the_horizon() {
    let dir = pruned(3);
    assert_eq!(dir.json("codebook analyze")["scanned"]["from"], 3);
    for command in ["drift --train 2", "contract check --max-norm 9"] {
        assert_eq!(dir.json(command)["from"], 3, "{command}");
    }
    dir.fails("drift --to 2", 1, "pruned");
    assert!(dir.ok("export history --out history.csv").1.contains("below height 3"));
}

#[test]
fn a_history_says_that_its_start_is_missing() {
    let dir = Workdir::new();
    let history = |args: &str| {
        let (table, said) = dir.ok(&format!("history {args}"));
        (table.lines().count(), said.contains("below height 3 has been pruned"))
    };
    dir.ok("init");
    assert_eq!(history("old"), (0, false));
    for key in ["old", "new", "new", "new"] {
        dir.ok(&format!("put {key} value"));
    }
    assert_eq!(history("old"), (1, false));
    dir.ok("prune --before 3");
    assert_eq!(["old", "new", "new --from 3"].map(history), [(0, true), (2, true), (2, false)]);
    dir.fails("history new --from 1", 1, "pruned");
}

#[test]
fn an_archive_that_lacks_blocks_is_named() {
    let dir = pruned(3);
    dir.ok("prune --before 5 --archive archive");
    assert!(dir.ok("verify --full --archive archive").1.contains("lacks blocks below height 3"));
    dir.fails("verify --full --archive mistyped", 2, "no folder");
}

#[test]
fn a_codebook_is_trained_on_the_vectors_that_are_live_at_the_horizon() {
    let dir = Workdir::new();
    dir.ok("init --dim 2");
    for (n, key) in ["a/1", "a/1", "a/2", "a/3", "b/1"].iter().enumerate() {
        dir.ok(&format!("put {key} --vector [{n},1]"));
    }
    dir.ok("delete a/3");
    for (horizon, vectors) in [(5, 4), (6, 3)] {
        dir.ok(&format!("prune --before {horizon}"));
        let trained = dir.json("codebook train -k 2");
        assert!(trained["vectors"] == vectors && trained["scanned"]["kind"] == "keys", "{trained}");
    }
    assert_eq!(dir.json("codebook train -k 2 --prefix a/")["vectors"], 2);
}

/// Every node builds that tree when it starts.
#[test]
fn the_tree_of_block_hashes_is_built_without_reading_the_log() {
    let dir = tempfile::tempdir().unwrap();
    let chain = TensorChain::new(TensorStore::open(&dir).unwrap(), "node");
    chain.initialize().unwrap();
    (0..4).for_each(|_| _ = chain.put("key", "value").unwrap());
    let head = || *BlockTree::new().checkpoint(&chain).unwrap().head();
    let expected = head();
    std::fs::write(dir.path().join("blocks.log"), "").unwrap();
    assert_eq!(head(), expected);
}
