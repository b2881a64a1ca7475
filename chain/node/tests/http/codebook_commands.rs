//! `codebook` and `drift` with `--endpoint`: the same output as on a directory.

use crate::command_line::run;
use crate::{Node, TOKEN};

#[test]
fn codebook_commands_print_the_same_on_a_cluster_and_on_a_directory() {
    let node = Node::start();
    let (dir, url) = (tempfile::tempdir().unwrap(), node.url());
    std::fs::write(dir.path().join("token"), TOKEN).unwrap();
    let both = |args: &str| {
        let args: Vec<_> = args.split(' ').collect();
        [&["--data-dir", "data"][..], &["--endpoint", &url, "--token-file", "token"]].map(|target| {
            let (code, stdout, stderr) = run(dir.path(), &[&args, target].concat());
            assert_eq!(code, 0, "{args:?} {target:?}: {stderr}");
            stdout
        })
    };
    let same = |args: &str, expected: &str| {
        let [on_dir, on_node] = both(args);
        assert_eq!(on_node, on_dir, "{args}");
        assert!(on_node.contains(expected), "{args}: {on_node}");
    };
    for (key, index) in [("s/a", 0), ("s/b", 1), ("s/a", 2), ("t/a", 3)] {
        let mut vector = [0.125; 128];
        vector[index] = 2.0;
        both(&format!("put {key} --vector {}", format!("{vector:?}").replace(' ', "")));
    }
    same("drift", "the chain has no codebook");
    same(
        "codebook train -k 2 --prefix s/ --to 3 --metric l2 --seed 7 --out book.npy",
        "2 entries on 3 key vectors",
    );
    assert!(both("codebook install book.npy").iter().all(|said| said.contains("epoch 1")));
    assert!(both("codebook train -k 1 --install").iter().all(|said| said.contains("epoch 2")));
    same("codebook show --prefix s/ --from 2", "2 vectors");
    same("codebook show --kind blocks", "block deltas");
    same("codebook show --local s/", "3 vectors");
    same("codebook analyze --min-similarity 0.1234 --max-step 2.5", "1 with a step longer than 2.5");
    same("drift --points 2", "no lasting change");

    let (code, _, stderr) = run(dir.path(), &["codebook", "install", "book.npy", "--endpoint", &url]);
    assert!(code == 2 && stderr.contains("admin token"), "{stderr}");
}
