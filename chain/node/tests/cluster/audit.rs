//! Checkpoints and proofs that the voters sign, from every node and through the loss of one.

use tensor_chain::Height;
use tensor_chain::audit::{Statement, TrustedKeys};
use tensor_client::ClientError;
use tensor_client::wire::Problem;

use crate::process::{Cluster, await_that, client, tensorchain};

#[test]
fn any_node_serves_proofs_that_a_quorum_of_the_voters_signed() {
    let mut cluster = Cluster::of_three();
    let (dir, keys) = (tempfile::tempdir().unwrap(), cluster.run(&["keys"]));
    let trusted: TrustedKeys = keys.parse().unwrap();
    assert_eq!((trusted.keys().len(), trusted.quorum()), (3, 2));
    let own = tensorchain(&["keys", "--data-dir"]).arg(&cluster.nodes[1].dir).output().unwrap();
    assert!(
        own.status.success() && keys.contains(&String::from_utf8_lossy(&own.stdout).into_owned()),
        "{own:?}"
    );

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
        assert!(matches!(write, Statement::Write { operations, .. } if operations.len() == 1));
        let extension = node.wait(node.client().prove_extension(old.head().size)).unwrap();
        extension.verify(old.head(), &trusted).unwrap();
    }
    let signers = || all.wait(all.client().checkpoint()).unwrap().verify(&trusted).unwrap().len();
    await_that("all voters sign", || signers() == 3);
    let refused = |error: ClientError| match error {
        ClientError::Refused(problem) => problem,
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
