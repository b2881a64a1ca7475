//! What the other commands do on a pruned directory.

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
