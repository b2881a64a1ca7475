//! `contract` on a directory, and how the write commands report its refusals.

use serde_json::json;

use crate::workdir::Workdir;

fn chain() -> Workdir {
    let dir = Workdir::new();
    dir.ok("init --dim 2");
    dir
}

#[test]
fn each_shape_accepts_its_bound_and_refuses_beyond_it() {
    let dir = chain();
    for (name, shape, on_bound, beyond, cause) in [
        ("norm", "--max-norm 5", "[3,4]", "[6,8]", "above the bound 5 by a margin of 5"),
        (
            "cone",
            "--cone [1,0] --min-cosine -0.6",
            "[-3,4]",
            "[-1,0]",
            "below the bound -0.6 by a margin of 0.4",
        ),
        ("box", "--lower -1e0 --upper [1,2]", "[-1,2]", "[2,2]", "component 0"),
        ("floor", "--lower 0", "[0,9]", "[0,-0.5]", "margin of 0.5"),
        ("half", "--half-space [1,1] --offset -1", "[1,-2]", "[1,-1]", "margin of 1"),
    ] {
        dir.ok(&format!("contract add {name} --prefix {name}/ {shape}"));
        dir.ok(&format!("put {name}/a --vector {on_bound}"));
        dir.fails(&format!("put {name}/a --vector {beyond}"), 1, cause);
        dir.ok(&format!("put elsewhere --vector {beyond}"));
    }
    dir.ok("contract add slow --prefix slow/ --max-step 1");
    dir.ok("put slow/a --vector [10,10]");
    dir.ok("add slow/a --vector [0,1]");
    dir.fails("put slow/a --vector [10,14]", 1, "margin of 2");
    dir.fails("delete slow/a", 1, "rule \"slow\"");
    dir.ok("verify --full");
}

#[test]
fn every_write_command_names_the_rule() {
    let dir = chain();
    dir.ok("contract add short --prefix v/ --max-norm 5");
    dir.ok("contract add small --prefix d/ --subject delta --max-norm 1");
    dir.matrix("rows", &[[6.0, 8.0]]);
    dir.write("delta.json", "[0, 3]");
    for (args, rule, cause) in [
        ("put v/a --vector [6,8]", "short", "margin of 5"),
        ("add v/a --vector [6,8]", "short", "margin of 5"),
        ("tx put free 1 add v/a [3,4] add v/a [3,4]", "short", "margin of 5"),
        ("import rows.npy --prefix v/", "short", "margin of 5"),
        ("put v/a text", "short", "must be a vector"),
        ("cas v/a text", "short", "must be a vector"),
        ("put d/a text --embedding delta.json", "small", "margin of 2"),
        ("delete d/a", "small", "must supply a delta"),
    ] {
        let (code, _, stderr) = dir.run(args);
        let names_rule = stderr.contains(&format!("rule {rule:?}"));
        assert!(code == 1 && names_rule && stderr.contains(cause), "{args}: exit {code}: {stderr}");
    }
    dir.fails("delete _contract:rules", 1, "add or remove rules instead");
    assert_eq!(dir.json("info")["height"], 2);
}

#[test]
fn rules_are_listed_replaced_and_removed() {
    let dir = chain();
    assert_eq!(dir.json("contract list"), json!({"epoch": 0, "rules": []}));
    assert!(!dir.ok("contract add short --max-norm 1").1.contains("replaced"));
    assert!(dir.ok("contract add short --prefix v/ --max-norm 2").1.contains("replaced"));
    let (table, _) = dir.ok("contract list");
    assert!(table.contains("short") && table.contains("v/") && table.contains("norm at most 2"), "{table}");
    dir.fails("put v/a --vector [3,0]", 1, "margin of 1");
    dir.fails("contract remove other", 8, "no rule named \"other\"");
    dir.ok("contract remove short");
    dir.ok("put v/a --vector [3,0]");
    assert_eq!(dir.json("contract list"), json!({"epoch": 3, "rules": []}));
}

#[test]
fn check_shows_what_a_rule_would_have_refused() {
    let dir = chain();
    for vector in ["[3,4]", "[6,8]", "[0,7]"] {
        dir.ok(&format!("put v/a --vector {vector}"));
    }
    dir.fails("contract check", 1, "no rules");
    let refused = |args: &str| {
        let check = dir.json(&format!("contract check{args}"));
        let findings = check["findings"].as_array().unwrap();
        (
            check["refused"].as_u64().unwrap(),
            findings.iter().map(|found| found["height"].as_u64().unwrap()).collect(),
        )
    };
    assert_eq!(refused(" --max-norm 5"), (2, vec![2, 3]));
    assert_eq!(refused(" --max-norm 5 --limit 1"), (2, vec![2]));
    assert_eq!(refused(" --max-norm 5 --from 3"), (1, vec![3]));
    assert_eq!(refused(" --max-norm 5 --to 1"), (0, vec![]));
    assert_eq!(refused(" --max-norm 5 --prefix w/"), (0, vec![]));
    assert_eq!(dir.json("info")["height"], 3);

    dir.ok("contract add short --max-norm 8");
    dir.ok("contract add slow --max-step 6");
    assert_eq!(refused(""), (2, vec![2, 3]));
    assert_eq!(refused(" slow"), (1, vec![3]));
    assert!(dir.ok("contract check short").0.contains("margin of 2"));
    dir.fails("contract check other", 8, "no rule named \"other\"");
    dir.fails("contract check --from 3 --to 2", 1, "greater than the last");
}

#[test]
fn a_bad_rule_changes_nothing() {
    let dir = Workdir::new();
    dir.fails("contract add r --max-norm 1", 1, "tensorchain init");
    assert!(!dir.path("tensorchain-data").exists());
    dir.ok("init --dim 2");
    for (args, code, cause) in [
        ("r", 2, "needs a shape"),
        ("r --prefix v/", 2, "needs a shape"),
        ("a/b --max-norm 1", 2, "name must be"),
        ("r --max-norm -1", 2, "at least 0"),
        ("r --max-norm nan", 2, "finite"),
        ("r --max-norm 1 --max-step 1", 2, "cannot be used with"),
        ("r --max-norm 1 --upper 1", 2, "cannot be used with"),
        ("r --max-norm 1 --min-cosine 0.5", 2, "--cone"),
        ("r --max-norm 1 --offset 1", 2, "--half-space"),
        ("r --cone [1,0]", 2, "--min-cosine"),
        ("r --cone [0,0] --min-cosine 0.5", 2, "must not be zero"),
        ("r --cone nowhere --min-cosine 0.5", 2, "--cone: "),
        ("r --lower 2 --upper 1", 2, "above its upper bound"),
        ("r --lower [] --upper 1", 2, "--lower: expected a number"),
        ("r --max-step 1 --subject vector", 2, "needs the subject step"),
        ("r --max-error 1.5", 2, "from 0 to 1"),
        ("r --max-error 0.5", 1, "needs a codebook"),
        ("r --codebook-radius 0.5", 1, "needs a codebook"),
        ("r --subject delta --cone [1,0,0] --min-cosine 0", 1, "3 components"),
    ] {
        dir.fails(&format!("contract add {args}"), code, cause);
    }
    dir.fails("contract list --stale", 2, "--endpoint");
    assert_eq!(dir.json("info")["height"], 0);
}
