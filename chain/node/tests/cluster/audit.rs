//! Checkpoints and proofs that the voters sign, from every node and through the loss of one.

use std::assert_matches;

use serde_json::{Value, json};
use tensor_chain::audit::{Layout, Statement, TrustedKeys};
use tensor_chain::{Height, Operation};
use tensor_client::ClientError;
use tensor_client::wire::Problem;

use crate::foreign_keys::write_to_shard_0;
use crate::process::{Cluster, Setup, await_that, client, tensorchain};

#[test]
fn any_node_serves_proofs_that_a_quorum_of_the_voters_signed() {
    let mut cluster = Cluster::of_three();
    // Until its first write, a cluster can still be given shards.
    assert_eq!(cluster.run(&["keys"]).parse::<TrustedKeys>().unwrap().layout(), None);
    cluster.run(&["put", "first", "write"]);
    let (dir, keys) = (tempfile::tempdir().unwrap(), cluster.run(&["keys"]));
    let trusted: TrustedKeys = keys.parse().unwrap();
    assert_eq!((trusted.keys().len(), trusted.quorum()), (3, 2));
    assert_eq!(trusted.layout(), Some(Layout::UNSHARDED));
    await_that("a node's directory says the same", || {
        let own = tensorchain(&["keys", "--data-dir"]).arg(&cluster.nodes[1].dir).output().unwrap();
        let own: TrustedKeys = String::from_utf8(own.stdout).unwrap().parse().unwrap();
        assert!(trusted.keys().contains(&own.keys()[0]));
        own.layout() == trusted.layout()
    });

    let all = client(&cluster.endpoints());
    let session = all.wait(all.client().session()).unwrap();
    let old = all.wait(all.client().checkpoint()).unwrap();
    let first = all.wait(session.put("app/k", "first")).unwrap().height;
    for endpoint in cluster.endpoints() {
        let height = all.wait(session.put("app/k", endpoint.clone())).unwrap().height;
        let node = client(std::slice::from_ref(&endpoint));
        let value = node.wait(node.client().prove_value("app/k")).unwrap().verify(&trusted).unwrap();
        let expected = Some((Height(height), endpoint.into_bytes()));
        assert_eq!(value, Statement::Value { key: "app/k".into(), value: expected });
        let write = node.wait(node.client().prove_write("app/k", first)).unwrap().verify(&trusted).unwrap();
        assert_matches!(write, Statement::Write { operations, .. } if operations.len() == 1);
        let extension = node.wait(node.client().prove_extension(old.head().size)).unwrap();
        extension.verify(old.head(), &trusted).unwrap();
    }
    let signers = || all.wait(all.client().checkpoint()).unwrap().verify(&trusted).unwrap().len();
    await_that("all voters sign", || signers() == 3);
    let refused = |error: ClientError| match error {
        ClientError::Refused { problem, .. } => problem,
        other => panic!("{other}"),
    };
    let no_block = refused(all.wait(all.client().prove_extension(1_000)).unwrap_err());
    assert_eq!(no_block, Problem::NoBlock { height: 999 });
    assert_eq!(refused(all.wait(all.client().prove_extension(0)).unwrap_err()).status(), 400);
    assert_eq!(refused(all.wait(all.client().prove_write("other", first)).unwrap_err()).status(), 400);

    cluster.await_same_state();
    let stopped = (cluster.leader() + 1) % 3;
    cluster.terminate(stopped);
    assert_eq!(signers(), 2);
    assert!(cluster.try_run(&["keys"]).unwrap_err().contains("1 of 3 voters"));
    std::fs::write(dir.path().join("keys"), keys).unwrap();
    std::fs::write(dir.path().join("checkpoint"), cluster.run(&["checkpoint"])).unwrap();
    let verify = |quorum: &str| {
        let args = ["verify", "--full", "--trust", "keys", "--checkpoint", "checkpoint", "--quorum", quorum];
        tensorchain(&args).arg(&cluster.nodes[stopped].dir).current_dir(dir.path()).output().unwrap()
    };
    assert_eq!([verify("2").status.code(), verify("3").status.code()], [Some(0), Some(5)]);
}

#[test]
#[ignore = "slow tier"]
fn a_shard_proves_nothing_about_the_keys_of_another() {
    let mut cluster = Cluster::initialized_with(&["--shards", "3"], 1, Setup::default());
    let (files, node) = (tempfile::tempdir().unwrap(), cluster.nodes[0].dir.clone());
    std::os::unix::fs::symlink(&node, files.path().join("node")).unwrap();
    let run = |line: &str| {
        let args: Vec<_> = line.split(' ').collect();
        let output = tensorchain(&args).current_dir(files.path()).output().unwrap();
        (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    };
    let says = |line: &str, code: i32, text: &str| {
        let (got, said) = run(line);
        assert!(got == code && said.contains(text), "{line}: {got}: {said}");
        said
    };
    let save = |file: &str, text: String| std::fs::write(files.path().join(file), text).unwrap();
    // Both keys belong to shard 2.
    cluster.run(&["put", "alice", "100"]);
    for shard in ["0", "2"] {
        let keys = cluster.run(&["keys", "--shard", shard]);
        assert!(keys.starts_with(&format!("# tensor-chain/keys@v2 shard {shard} of 3\n")), "{keys}");
        await_that("the directory says the same", || {
            run(&format!("keys --data-dir node --shard {shard}")).1 == keys
        });
        save(&format!("keys-{shard}"), keys);
    }
    save("keys.json", cluster.run(&["keys", "--shard", "0", "--output", "json"]));
    assert_eq!(run("keys --data-dir node"), run("keys --data-dir node --shard 0"));
    cluster.terminate(0);
    write_to_shard_0(&cluster, vec![Operation::Put { key: "bob".to_owned(), data: b"stray".to_vec() }]);

    save("own", says("prove alice --signed --data-dir node --shard 2", 0, ""));
    says("verify-proof own --trust keys-2", 0, "\"alice\" = 100");
    says("verify-proof own --trust keys-0", 5, "expected chain");
    save("old", says("checkpoint --data-dir node --shard 0", 0, ""));
    says("verify-proof old --trust keys-0", 0, "shard 0 of 3");
    says("prove --extends old --data-dir node --shard 2", 5, "expected chain");
    for read in ["prove alice --signed", "get alice", "history alice", "nearest --key alice"] {
        says(&format!("{read} --data-dir node --shard 0"), 2, "belongs to shard 2");
    }
    says("get alice --data-dir node --shard 2", 0, "100");

    // Whoever has shard 0 and its signed checkpoint can make these, here by hiding the number of shards.
    std::fs::remove_file(node.join("shard-count")).unwrap();
    for (file, args) in [("stray", "bob --signed"), ("write", "bob --write 1"), ("absence", "alice --signed")]
    {
        save(file, says(&format!("prove {args} --data-dir node --shard 0"), 0, ""));
        for keys in ["keys-0", "keys.json"] {
            says(
                &format!("verify-proof {file} --trust {keys}"),
                5,
                "belongs to shard 2, but this chain is shard 0 of 3",
            );
        }
        says(&format!("verify-proof {file} --trust keys-2"), 5, "expected chain");
    }
    save("version-1", says("keys -q --data-dir node --shard 0", 0, ""));
    says("verify-proof absence --trust version-1", 0, "has no value in this chain only");
    let said: Value =
        serde_json::from_str(&run("verify-proof absence --trust version-1 --output json").1).unwrap();
    assert_eq!(said["this_chain_only"], json!(true));
    says("verify-proof absence --trust version-1 --trust keys-0", 5, "belongs to shard 2");

    // Version 1 of the file, which every later release must read.
    save(
        "node/shard-count",
        "1\n3\n592e3e6f8bc3f9e2d11f198b6a9a3988734da48c24291cc4f0849e3f716a9fc6\n".to_owned(),
    );
    says("keys --data-dir node", 0, "keys@v2 shard 0 of 3");
}
