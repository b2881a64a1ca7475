//! `contract`, `add` and the refusals of write commands with `--endpoint`: the same answers as on a directory.

use crate::command_line::{run, without_hashes};
use crate::{Node, TOKEN};

#[test]
#[ignore = "slow tier"]
fn a_cluster_applies_rules_and_additions_as_a_directory_does() {
    let node = Node::start();
    let (dir, url) = (tempfile::tempdir().unwrap(), node.url());
    std::fs::write(dir.path().join("token"), TOKEN).unwrap();
    std::fs::write(dir.path().join("rows.csv"), format!("{}\n", ["1.0"; 128].join(","))).unwrap();
    let vector = |x: i32, y: i32| format!(r#"{{"dim":128,"indices":[0,1],"values":[{x},{y}]}}"#);
    let only = |index: u32| format!(r#"{{"dim":128,"indices":[{index}],"values":[1]}}"#);
    let (on_bound, beyond, near, other) = (vector(3, 4), vector(6, 8), vector(4, 3), only(5));
    assert_eq!(run(dir.path(), &["init"]).0, 0);
    for (line, code, says) in [
        (format!("add v/old --vector {beyond}"), 0, "applied"),
        ("contract check --max-norm 5".to_owned(), 0, "margin of 5"),
        ("contract add short --prefix v/ --max-norm 9".to_owned(), 0, "block 2"),
        ("contract add short --prefix v/ --max-norm 5".to_owned(), 0, "replaced"),
        (format!("contract add ahead --prefix c/ --cone {other} --min-cosine 0.5"), 0, "block 4"),
        ("contract add typical --max-error 0.5".to_owned(), 1, "needs a codebook"),
        ("contract list".to_owned(), 0, "norm at most 5"),
        ("contract list --output json".to_owned(), 0, "min_cosine"),
        ("contract check short --output json".to_owned(), 0, "v/old"),
        ("contract check other".to_owned(), 8, "no rule named \"other\""),
        (format!("put v/a --vector {on_bound}"), 0, "block 5"),
        (format!("put v/a --vector {beyond}"), 1, "margin of 5"),
        (format!("add v/a --vector {on_bound}"), 1, "margin of 5"),
        (format!("tx put free 1 add v/a {on_bound}"), 1, "margin of 5"),
        ("put v/a text".to_owned(), 1, "rule \"short\""),
        ("cas v/b text".to_owned(), 1, "rule \"short\""),
        ("contract remove ahead".to_owned(), 0, "block 6"),
        ("contract remove ahead".to_owned(), 8, "no rule named \"ahead\""),
        (format!("tx put text 1 add sum {on_bound}"), 0, "applied"),
        (format!("add sum --begin-height 6 --vector {other}"), 0, "orthogonal"),
        (format!("add sum --begin-height 6 --vector {other} --deduplicate"), 0, "left out"),
        (format!("add sum --begin-height 6 --vector {}", vector(4, 1)), 1, "conflicts with"),
        (format!("tx --begin-height 6 add sum {}", vector(4, 1)), 1, "conflicts with"),
        (format!("add v/a --begin-height 1 --vector {near}"), 8, "was written since"),
        (format!("add text --vector {near}"), 1, "not a vector"),
        ("add sum --vector [1,2]".to_owned(), 1, "128"),
        ("history sum".to_owned(), 0, "add     2 of 128 components"),
        ("get sum".to_owned(), 0, "[3.0,4.0,0.0,0.0,0.0,1.0,"),
        ("import rows.csv --prefix v/".to_owned(), 1, "rule \"short\""),
    ] {
        let args: Vec<_> = line.split(' ').collect();
        let on_dir = run(dir.path(), &args);
        let on_node = run(dir.path(), &[&args[..], &["--endpoint", &url, "--token-file", "token"]].concat());
        for (got, stdout, stderr) in [&on_dir, &on_node] {
            assert!(
                *got == code && (stdout.contains(says) || stderr.contains(says)),
                "{line}: {got} {stdout}{stderr}"
            );
        }
        let lines = |text: &str| text.lines().map(without_hashes).collect::<Vec<_>>();
        assert_eq!(lines(&on_node.1), lines(&on_dir.1), "{line}");
    }
    let (code, _, stderr) = run(dir.path(), &["contract", "remove", "short", "--endpoint", &url]);
    assert!(code == 2 && stderr.contains("admin token"), "{stderr}");
}
