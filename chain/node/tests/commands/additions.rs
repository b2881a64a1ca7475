//! `add`, and `add` in `tx`, on a directory.

use serde_json::json;

use crate::workdir::Workdir;

#[test]
fn additions_merge_or_are_refused_by_their_class() {
    let dir = Workdir::new();
    dir.ok("init --dim 4 --preset dense");
    assert!(dir.ok("add v --vector [4,0,0,0]").0.ends_with("\napplied\n"));
    let merge =
        |args: &str| dir.json(&format!("add v --begin-height 0 --vector {args}"))["merges"][0].clone();
    assert_eq!(
        merge("[0,2,0,0]"),
        json!({"outcome": "orthogonal", "applied": true, "concurrent": 1, "rounded": false})
    );
    assert_eq!(merge("[0,2,0,0] --deduplicate")["outcome"], "deduplicated");
    assert_eq!(dir.json("info")["height"], 2);
    assert_eq!(merge("[0,2,0,0]")["outcome"], "identical");
    dir.fails("add v --begin-height 0 --vector [4,0,1,0]", 1, "conflicts with one in the block at height 1");
    assert_eq!(merge("[-4,0,0,0]")["outcome"], "opposite");
    assert_eq!(dir.json("get v")["vector"], json!([0.0, 4.0, 0.0, 0.0]));

    dir.ok("put v --vector [1,1,1,1]");
    dir.fails("add v --begin-height 4 --vector [0,0,0,1]", 8, "\"v\" was written since");
    dir.fails("add v --vector [0.000001,0,0,0]", 1, "would be lost");
    assert!(dir.ok("add v --vector [0.001,0,0,0]").0.ends_with("the sum was rounded\n"));
    dir.ok("verify --full");
}

#[test]
fn a_transaction_adds_atomically() {
    let dir = Workdir::new();
    dir.ok("tx add stock [5,1] put note new");
    assert_eq!(dir.json("info")["parameters"]["dim"], 2);
    dir.write("steps", "add stock [-2, 0]\nadd sold {\"dim\": 2, \"indices\": [0], \"values\": [2]}\n");
    assert!(dir.ok("tx --file steps").0.ends_with("\naddition 1: applied\naddition 2: applied\n"));
    dir.fails("tx add stock [1,0] add note [1,0]", 1, "its value is not a vector");
    dir.fails("tx --begin-height 1 read stock add stock [0,1]", 8, "\"stock\" was written since");
    let again = dir.json("tx --begin-height 1 --deduplicate add stock [-2,0] put other 1");
    assert_eq!(again["merges"][0]["outcome"], "deduplicated");
    assert_eq!(dir.json("get stock")["vector"], json!([3.0, 1.0]));
    assert_eq!(dir.json("get sold")["vector"], json!([2.0, 0.0]));
    assert!(dir.ok("dump").0.ends_with("add stock (left out); put other = 1\n"));
}

#[test]
fn history_shows_what_was_added() {
    let dir = Workdir::new();
    dir.ok("put v --vector [1,0]");
    dir.ok("add v --vector [0,2.5]");
    let (table, _) = dir.ok("history v");
    let lines: Vec<_> = table.lines().collect();
    assert!(
        lines.len() == 2 && lines[0].contains(" embed") && lines[1].ends_with(" add     [0, 2.5]"),
        "{table}"
    );
    let added = &dir.json("history v")["changes"][1];
    assert_eq!(added["operation"], "embed");
    assert_eq!(added["addition"]["delta"], json!({"dim": 2, "indices": [1], "values": [2.5]}));
}

#[test]
fn a_bad_addition_changes_nothing() {
    let dir = Workdir::new();
    for (args, code, cause) in [
        ("add v", 2, "--vector"),
        ("add v --vector 1,2", 2, "neither JSON"),
        ("add v --vector [1] --deduplicate", 2, "--begin-height"),
        ("add v --vector [1] --begin-height 3", 1, "no chain in"),
        ("tx add v [1] --deduplicate", 2, "--begin-height"),
        ("tx add v [1,", 2, "add: expected a JSON array"),
    ] {
        dir.fails(args, code, cause);
        assert!(!dir.path("tensorchain-data").exists(), "{args}");
    }
    dir.ok("add v --vector [2000000000,0]");
    dir.fails("add v --vector [2000000000,0]", 1, "would exceed");
    dir.fails("add w --vector [1,0,0]", 1, "3 components");
    assert_eq!(dir.json("info")["height"], 1);
}
