//! Checkpoints and proofs for third parties, and histories that must not pass.

use std::assert_matches;
use std::path::Path;
use std::sync::Arc;

use tensor_chain::audit::{
    AuditError, BlockProof, BlockTree, ConsistencyProof, DirAudit, Layout, SignedCheckpoint, Statement,
    TrustedKeys, VerifierKey, audit_dir,
};
use tensor_chain::{
    Block, ChainConfig, ChainId, Changeset, Height, Identity, TensorChain, TensorStore, VerifyDepth, merkle,
};

use crate::common::{HandClock, config, delete, put, write_log};

const CHAIN: ChainId = ChainId([9; 32]);

fn identity(node: u8) -> Identity {
    Identity::from_bytes(&[node; 32])
}

fn key(node: u8) -> VerifierKey {
    VerifierKey::new(CHAIN, identity(node).public())
}

fn trusting(nodes: &[u8]) -> TrustedKeys {
    TrustedKeys::new(nodes.iter().copied().map(key)).unwrap()
}

/// A chain with one block for each value of `k`, signed by `node`. Equal arguments give equal blocks.
fn history(node: u8, values: &[&str]) -> TensorChain {
    let config = ChainConfig { chain_id: Some(CHAIN), clock: Arc::new(HandClock::default()), ..config() };
    let chain = TensorChain::with_config(TensorStore::with_identity(identity(node)), config);
    chain.initialize().unwrap();
    for value in values {
        chain.put("k", *value).unwrap();
    }
    chain
}

fn checkpoint(chain: &TensorChain, node: u8) -> SignedCheckpoint {
    BlockTree::new().checkpoint(chain).unwrap().sign(&identity(node))
}

fn blocks(chain: &TensorChain) -> Vec<Block> {
    chain.iter().map(Result::unwrap).collect()
}

fn audit(
    chain: &TensorChain,
    trusted: Option<&TrustedKeys>,
    checkpoint: Option<&SignedCheckpoint>,
) -> Result<DirAudit, AuditError> {
    let dir = tempfile::tempdir().unwrap();
    write_log(&blocks(chain), chain.params().unwrap(), dir.path());
    audit_dir(dir.path(), VerifyDepth::Full, chain.kernels().unwrap().clone(), trusted, checkpoint)
}

#[test]
fn a_history_signed_with_another_key_fails_and_its_signer_is_named() {
    let (real, forged) = (history(1, &["a", "b"]), history(2, &["a", "forged"]));
    let signers = audit(&real, Some(&trusting(&[1])), None).unwrap().signers;
    let signers: Vec<_> = signers.iter().map(|signer| (signer.key, signer.blocks, signer.last)).collect();
    assert_eq!(signers, [(key(1), 3, Height(2))]);
    assert_eq!(audit(&forged, None, None).unwrap().signers[0].key, key(2));
    let error = audit(&forged, Some(&trusting(&[1])), None).unwrap_err();
    assert_matches!(error, AuditError::UntrustedSigner { node, .. } if node == key(2).node());
    let error = audit(&forged, Some(&trusting(&[1])), Some(&checkpoint(&forged, 2))).unwrap_err();
    assert_matches!(error, AuditError::TooFewSignatures { signed: 0, .. });

    // A checkpoint vouches for the blocks of a former signer, but not for its later ones.
    let vouched = checkpoint(&real, 3);
    audit(&real, Some(&trusting(&[3])), Some(&vouched)).unwrap();
    real.put("k", "later").unwrap();
    let error = audit(&real, Some(&trusting(&[3])), Some(&vouched)).unwrap_err();
    assert_matches!(error, AuditError::UntrustedSigner { height: Height(3), .. });
}

#[test]
fn a_checkpoint_detects_removed_and_reordered_blocks_whose_signatures_are_genuine() {
    let (real, trusted) = (history(1, &["a", "b", "c"]), trusting(&[1]));
    let signed = checkpoint(&real, 1);
    audit(&real, Some(&trusted), Some(&signed)).unwrap();
    let reordered = history(1, &["a", "c", "b"]);
    // A forger needs no key for this: the signature is that of the real block.
    assert_eq!(blocks(&reordered)[2].stamp(), blocks(&real)[3].stamp());
    let error = audit(&reordered, Some(&trusted), Some(&signed)).unwrap_err();
    assert_matches!(error, AuditError::NotAnExtension { old: 4 });
    let error = audit(&history(1, &["a", "c"]), Some(&trusted), Some(&signed)).unwrap_err();
    assert_matches!(error, AuditError::Shorter { size: 3, old: 4 });
}

#[test]
fn a_quorum_counts_each_trusted_key_once() {
    let chain = history(1, &["a"]);
    let signed_by = |nodes: &[u8]| {
        let mut text = checkpoint(&chain, nodes[0]).to_string();
        for &node in &nodes[1..] {
            text += checkpoint(&chain, node).to_string().split_once("\n\n").unwrap().1;
        }
        text
    };
    let verify = |text: &str, trusted: &TrustedKeys| {
        text.parse::<SignedCheckpoint>().unwrap().verify(trusted).map(|signers| signers.len())
    };
    let three = trusting(&[1, 2, 3]);
    assert_eq!(verify(&signed_by(&[3, 1]), &three).unwrap(), 2);
    assert_eq!(verify(&(signed_by(&[1, 2, 7]) + "\u{2014} witness.example AAAAAAAA\n"), &three).unwrap(), 2);
    for nodes in [&[1][..], &[1, 1], &[1, 7]] {
        let error = verify(&signed_by(nodes), &three).unwrap_err();
        assert_matches!(error, AuditError::TooFewSignatures { signed: 1, keys: 3, quorum: 2 });
    }
    assert!(verify(&signed_by(&[1]), &trusting(&[1, 1, 2])).is_err());
    assert!(verify(&signed_by(&[1, 2]), &three.clone().with_quorum(3).unwrap()).is_err());
    assert!(trusting(&[1, 1]).with_quorum(2).is_err() && three.clone().with_quorum(0).is_err());

    let other_head = checkpoint(&history(1, &["b"]), 3).to_string();
    let spliced = signed_by(&[1, 2]) + other_head.split_once("\n\n").unwrap().1;
    assert_matches!(verify(&spliced, &three), Err(AuditError::Signature { .. }));
    let elsewhere = VerifierKey::new(ChainId([8; 32]), identity(1).public());
    let error = verify(&signed_by(&[1]), &TrustedKeys::new([elsewhere]).unwrap()).unwrap_err();
    assert_matches!(error, AuditError::OtherChain { .. });
    assert!(TrustedKeys::new([key(1), elsewhere]).is_err());
    assert_eq!(
        format!("# nodes\n\n{}\r\n {}\n{}", key(3), key(2), key(1)).parse::<TrustedKeys>().unwrap(),
        three
    );
    assert!(
        format!("{}\nnonsense", key(1)).parse::<TrustedKeys>().unwrap_err().to_string().contains("line 2")
    );
}

#[test]
fn a_kept_tree_follows_a_long_chain() {
    let (chain, mut tree, trusted) = (history(1, &[]), BlockTree::new(), trusting(&[1]));
    let mut checkpoints = Vec::new();
    // More blocks than the tree keeps leaves, so that proofs of early ones reread them.
    for n in 1..1_200_u32 {
        chain.put(format!("k{}", n % 3), n.to_string()).unwrap();
        if n % 70 == 1 {
            checkpoints.push(tree.checkpoint(&chain).unwrap().sign(&identity(1)));
        }
    }
    let hashes: Vec<_> = blocks(&chain).iter().map(|block| block.hash().0).collect();
    for old in checkpoints.iter().map(SignedCheckpoint::head) {
        assert_eq!(old.root, merkle::root(&hashes[..old.size as usize]));
        assert_eq!(tree.cosign(&chain, old.size).unwrap().signer(old), Some(key(1).node()));
        tree.prove_extension(&chain, old.size).unwrap().sign(&identity(1)).verify(old, &trusted).unwrap();
        let (height, name) = (old.size - 1, format!("k{}", (old.size - 1) % 3));
        let proof = tree.prove_write(&chain, &name, Height(height)).unwrap().sign(&identity(1));
        let operations = vec![put(&name, height.to_string())];
        assert_eq!(proof.verify(&trusted).unwrap(), Statement::Write { key: name, operations });
    }
    assert!(tree.cosign(&chain, 0).is_err() && tree.cosign(&chain, 1_201).is_err());
    assert_matches!(tree.prove_extension(&chain, 1_201), Err(AuditError::Shorter { .. }));
    assert_matches!(tree.prove_write(&chain, "k0", Height(1)), Err(AuditError::NoWrite { .. }));
}

#[test]
fn no_changed_byte_makes_a_proof_say_something_else() {
    let (chain, trusted, signer) = (history(1, &["a"]), trusting(&[1]), identity(1));
    let old = *checkpoint(&chain, 1).head();
    let writes =
        [put("k", "b"), put("other", "x"), delete("k")].map(|write| Changeset::single(write).unwrap());
    let block = writes.into_iter().fold(chain.new_block(), |block, write| block.changeset(write));
    chain.append_block(&block.build().unwrap()).unwrap();
    let mut tree = BlockTree::new();
    let variants = |text: String| {
        (0..text.len()).filter_map(move |at| {
            let mut bytes = text.clone().into_bytes();
            bytes[at] ^= 1;
            String::from_utf8(bytes).ok()
        })
    };
    let value = Statement::Value { key: "other".into(), value: Some((Height(2), b"x".to_vec())) };
    let write = Statement::Write { key: "k".into(), operations: vec![put("k", "b"), delete("k")] };
    for (proof, statement) in
        [(tree.prove_value(&chain, "other"), value), (tree.prove_write(&chain, "k", Height(2)), write)]
    {
        let text = proof.unwrap().sign(&signer).to_string();
        assert_eq!(text.parse::<BlockProof>().unwrap().verify(&trusted).unwrap(), statement);
        for changed in variants(text) {
            let verified = changed.parse::<BlockProof>().and_then(|proof| proof.verify(&trusted));
            // The path of a key can also show that a different key is absent, which is true.
            assert_matches!(verified, Err(_) | Ok(Statement::Value { value: None, .. }), "{changed}");
        }
    }
    let absent = tree.prove_value(&chain, "k").unwrap().sign(&signer).verify(&trusted).unwrap();
    assert_eq!(absent, Statement::Value { key: "k".into(), value: None });

    let extension = tree.prove_extension(&chain, old.size).unwrap().sign(&signer);
    extension.to_string().parse::<ConsistencyProof>().unwrap().verify(&old, &trusted).unwrap();
    for changed in variants(extension.to_string()) {
        assert!(changed.parse::<ConsistencyProof>().and_then(|proof| proof.verify(&old, &trusted)).is_err());
    }
    let fork = checkpoint(&history(1, &["z"]), 1);
    assert_matches!(extension.verify(fork.head(), &trusted), Err(AuditError::NotAnExtension { old: 2 }));
}

/// The files are never regenerated: proofs that auditors have kept must keep verifying.
#[test]
fn proofs_of_version_1_verify_and_a_later_version_is_named() {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/fixtures/proofs-v1");
    let read = |name: &str| std::fs::read_to_string(dir.join(name)).unwrap();
    let trusted: TrustedKeys = read("keys.txt").parse().unwrap();
    let old: SignedCheckpoint = read("old.checkpoint").parse().unwrap();
    assert_eq!(old.verify(&trusted).unwrap().len(), 3);
    assert_eq!(old.to_string(), read("old.checkpoint"));
    read("extension.proof").parse::<ConsistencyProof>().unwrap().verify(old.head(), &trusted).unwrap();
    let statement = |name: &str| {
        let proof: BlockProof = read(name).parse().unwrap();
        assert_eq!(proof.to_string(), read(name));
        proof.verify(&trusted).unwrap()
    };
    let (key, value) = ("greeting".to_owned(), Some((Height(4), b"hi".to_vec())));
    assert_eq!(statement("value.tlog-proof"), Statement::Value { key: key.clone(), value });
    assert_eq!(statement("absence.tlog-proof"), Statement::Value { key: "absent".into(), value: None });
    assert_eq!(
        statement("write.tlog-proof"),
        Statement::Write { key, operations: vec![put("greeting", "hello")] }
    );

    let later = read("value.tlog-proof").replace("extra AQ", "extra Ag").parse::<BlockProof>();
    assert!(later.unwrap_err().to_string().contains("version 2"));
    let later = read("extension.proof").replace("@v1", "@v2").parse::<ConsistencyProof>();
    assert!(later.unwrap_err().to_string().contains("@v1"));
}

#[test]
fn with_a_layout_only_the_owner_of_a_key_proves_anything_about_it() {
    let (chain, mut tree) = (history(1, &["a"]), BlockTree::new());
    let mut proofs = vec![("k", tree.prove_write(&chain, "k", Height(1)).unwrap().sign(&identity(1)))];
    for key in
        ["k", "alice", "x{k}", tensor_chain::CODEBOOK_KEY, tensor_chain::contract::CONTRACT_KEY, "_import:0"]
    {
        proofs.push((key, tree.prove_value(&chain, key).unwrap().sign(&identity(1))));
    }
    for (key, proof) in proofs {
        for count in [1, 2, 3, 64] {
            let proves = |&number: &u16| {
                let layout = Layout::shard(number, count).unwrap();
                proof.verify(&trusting(&[1]).with_layout(layout).unwrap()).is_ok()
            };
            let owners: Vec<_> = (0..count).filter(proves).collect();
            assert_eq!(owners, [tensor_chain::replicated::shard_of(key, count)], "{key}");
        }
    }
}

/// The file is never regenerated.
#[test]
fn key_files_of_version_2_are_read_and_doubtful_ones_refused() {
    let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/fixtures");
    let read = |name: &str| std::fs::read_to_string(fixtures.join(name)).unwrap();
    let (old, new) = (read("proofs-v1/keys.txt"), read("keys-v2/unsharded.txt"));
    let layout = |text: &str| text.parse::<TrustedKeys>().map(|trusted| trusted.layout());
    assert_eq!(layout(&old).unwrap(), None);
    for text in [new.clone(), new.replace('\n', "\r\n"), format!("{old}{new}{new}")] {
        assert_eq!(layout(&text).unwrap(), Some(Layout::UNSHARDED));
    }
    read("proofs-v1/absence.tlog-proof")
        .parse::<BlockProof>()
        .unwrap()
        .verify(&new.parse().unwrap())
        .unwrap();
    let shard = read("keys-v2/shard.txt");
    assert_eq!(layout(&shard).unwrap(), Layout::shard(2, 3));
    assert!(layout(&format!("{shard}{new}")).unwrap_err().to_string().contains("says both"));
    assert!(layout(&new.replace("@v2", "@v3")).unwrap_err().to_string().contains("v3"));
    for wrong in ["shard 3 of 3", "shard 0 of 1", "shard 0 of 65", "shard 02 of 3", "shard", ""] {
        assert!(layout(&new.replace("unsharded", wrong)).is_err(), "{wrong}");
    }
}
