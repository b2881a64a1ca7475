//! An embedded ledger of 200 blocks, its backups and its proofs.

use std::io::Write;
use std::process::{Command, Stdio};

use serde_json::{Value, json};
use tensor_chain::{Height, TensorChain, TensorStore};
use tensor_client::answers;
use tensor_client::text::hex;
use tensor_client::wire::parse_vector;

use super::{Fixture, assert_includes, sorted_keys, text};

/// Compares a value with its record: its bytes if it is short, its length and SHA-256 otherwise.
fn assert_value(actual: Option<Vec<u8>>, expected: &Value, key: &str) {
    assert_eq!(actual.as_ref().map(|bytes| bytes.len() as u64), expected["length"].as_u64(), "{key}");
    let Some(bytes) = actual else { return };
    if let Some(expected) = expected["hex"].as_str() {
        return assert_eq!(hex(&bytes), expected, "{key}");
    }
    let mut sum = Command::new("sha256sum").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    sum.stdin.take().unwrap().write_all(&bytes).unwrap();
    let digest = String::from_utf8(sum.wait_with_output().unwrap().stdout).unwrap();
    assert_eq!(&digest[..64], text(&expected["sha256"]), "{key}");
}

/// Checks every key, history, block hash and embedding of the chain in a directory.
fn assert_contents(fixture: &Fixture, dir: &str) {
    let expected = &fixture.expected;
    let chain = TensorChain::new(TensorStore::open(fixture.path().join(dir)).unwrap(), "compatibility");
    chain.initialize().unwrap();
    assert_eq!(chain.height().0, expected["height"]);
    assert_eq!(chain.list("", None, 1_000).unwrap(), sorted_keys(&expected["values"]));
    // The histories include the deleted keys.
    for (key, changes) in expected["history"].as_object().unwrap() {
        assert_value(chain.get(key).unwrap(), &expected["values"][key], key);
        let history = answers::history(&chain, key, Height(0), None).unwrap().changes;
        assert_eq!(history.len(), changes.as_array().unwrap().len(), "{key}");
        for (change, expected) in history.into_iter().zip(changes.as_array().unwrap()) {
            assert_includes(expected, &json!({ "height": change.height, "op": change.operation }));
            assert_value(change.value.map(|data| data.into_bytes().unwrap()), &expected["value"], key);
        }
    }
    for receipt in expected["receipts"].as_array().unwrap() {
        let height = receipt["height"].as_u64().unwrap();
        let block = chain.get_block(Height(height)).unwrap().unwrap();
        assert_eq!(block.hash().to_string(), receipt["hash"]);
        let embedding: Option<Vec<f32>> =
            serde_json::from_value(expected["embeddings"][height.to_string()].clone()).unwrap();
        let delta = embedding.map(|components| parse_vector(&components).unwrap());
        assert_eq!(block.changesets[0].supplied_delta(), delta.as_ref(), "block {height}");
    }
    chain.close().unwrap();
}

#[test]
fn a_released_ledger_opens_and_accepts_writes() {
    let fixture = Fixture::unpack("embedded");
    let expected = &fixture.expected;
    let mut verified = expected["verify_full"].clone();
    verified.as_object_mut().unwrap().remove("depth"); // a description, which may be reworded
    assert_includes(&fixture.run(&["verify", "--full", "chain"]), &verified);
    assert_contents(&fixture, "chain");

    let run = |args: &[&str]| fixture.run(&[args, &["--data-dir", "chain"]].concat());
    assert_includes(&run(&["similar", "--block", "1"]), &expected["similar_block_1"]);
    assert_includes(&run(&["conflicts"]), &expected["conflicts"]);
    for (file, proven) in expected["proofs"].as_object().unwrap() {
        let tip = text(&expected["tip"]["hash"]);
        assert_includes(&fixture.run(&["verify-proof", file, "--block-hash", tip]), proven);
        let stored = serde_json::from_slice(&std::fs::read(fixture.path().join(file)).unwrap()).unwrap();
        assert_includes(&run(&["prove", text(&proven["key"])]), &stored);
    }

    let receipt = run(&["put", "after the upgrade", "value"]);
    let verified = fixture.run(&["verify", "--full", "chain"]);
    assert_includes(&verified, &json!({ "height": 201, "tip_hash": receipt["hash"] }));

    let keys = run(&["list"]);
    run(&["prune", "--before", "200"]);
    assert_eq!(run(&["list"]), keys);
    let verified = fixture.run(&["verify", "--full", "chain"]);
    assert_includes(&verified, &json!({ "base": { "height": 200 }, "tip_hash": receipt["hash"] }));
}

#[test]
fn released_backups_open_and_accept_writes() {
    let fixture = Fixture::unpack("embedded");
    // A backup has no index, so this also rebuilds one from the released blocks.
    assert_contents(&fixture, "backup");
    for (dir, tip) in [("backup", "tip"), ("backup-150", "backup_150_tip")] {
        let tip = &fixture.expected[tip];
        let verified = fixture.run(&["verify", "--full", dir]);
        assert_includes(&verified, &json!({ "height": tip["height"], "tip_hash": tip["hash"] }));
        let receipt = fixture.run(&["put", "after the upgrade", "value", "--data-dir", dir]);
        assert_eq!(receipt["height"], tip["height"].as_u64().unwrap() + 1);
    }
}
