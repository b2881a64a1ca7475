//! Additions in blocks: the stored format, replay and proofs.

use std::assert_matches;
use std::sync::Arc;

use tensor_chain::addition::Addition;
use tensor_chain::audit::{BlockTree, Statement, TrustedKeys, VerifierKey};
use tensor_chain::encoding::{Decode, Encode};
use tensor_chain::{
    Block, BlockFault, ChainConfig, ChainError, ChainId, Changeset, Height, Identity, MAX_BLOCK_BYTES,
    TensorChain, TensorStore,
};

use super::{KEY, add, changeset, commit, embed, held, since};
use crate::common::{HandClock, config, delta, put};

/// The block of [`first_block`], as the first version with additions stored it.
const STORED: &[u8] = include_bytes!("first.block");

const CHAIN: ChainId = ChainId([9; 32]);

fn identity() -> Identity {
    Identity::from_bytes(&[1; 32])
}

/// A chain whose genesis block is always the same.
fn fixed_chain() -> TensorChain {
    let config = ChainConfig { chain_id: Some(CHAIN), clock: Arc::new(HandClock::default()), ..config() };
    let chain = TensorChain::with_config(TensorStore::with_identity(identity()), config);
    chain.initialize().unwrap();
    chain
}

/// A block with an addition to an absent key, one that merges and is rounded, and one that is left out.
fn first_block() -> Block {
    let duplicate = add(&[1_000.0, 0.0]).deduplicate(true);
    let chain = fixed_chain();
    let block = chain
        .new_block()
        .changeset(changeset(None, [add(&[1_000.0, 0.0]).into()]))
        .changeset(since(0, add(&[0.0, 0.1])))
        .changeset(changeset(Some(0), [duplicate.into(), put("note", "kept").into()]));
    block.build().unwrap()
}

#[test]
fn a_stored_block_decodes_and_replays() {
    assert_eq!(first_block().to_bytes(), STORED);
    let block = Block::from_bytes(STORED).unwrap();
    let chain = fixed_chain();
    chain.append_block(&block).unwrap();
    assert_eq!(held(&chain), [1_000.0, 0.093_75]);
    let left_out: Vec<_> =
        block.operations().map(|(_, addition)| addition.map(Addition::is_left_out)).collect();
    assert_eq!(left_out, [Some(false), Some(false), Some(true), None]);
}

#[test]
fn replay_refuses_a_result_that_it_does_not_compute() {
    let other = fixed_chain();
    other.auto_commit(embed(&[7.0, 7.0])).unwrap();
    let request = changeset(None, [add(&[1_000.0, 0.0]).into()]);
    commit(&other, request.clone()).unwrap();
    let with_other_result = other.get_tip().unwrap().unwrap().changesets.remove(0);

    for forged in [with_other_result, request] {
        let mut block = first_block();
        block.changesets[0] = forged;
        block.header.tx_root = block.compute_tx_root();
        assert!(block.is_signed(CHAIN), "the signature covers only the request");
        let error = fixed_chain().append_block(&block).unwrap_err();
        assert_matches!(error, ChainError::ValidationFailed { fault: BlockFault::TxRoot { .. }, .. });
    }
}

#[test]
fn a_changeset_from_a_block_is_applied_anew() {
    let chain = fixed_chain();
    chain.add(KEY, delta(&[2.0])).unwrap();
    let stored = chain.get_tip().unwrap().unwrap().changesets.remove(0);
    commit(&chain, stored).unwrap();
    assert_eq!(held(&chain), [4.0]);
    chain.verify_full().unwrap();
}

#[test]
fn blocks_stay_within_their_limit_when_results_are_much_longer_than_requests() {
    let (chain, mut dense) = (fixed_chain(), vec![1.0; 50_000]);
    chain.auto_commit(embed(&dense)).unwrap();
    dense[1..].fill(0.0);
    let small = Changeset::addition(None, add(&dense)).unwrap();
    assert!(chain.commit_changesets(&vec![small; 7]).unwrap().iter().all(Result::is_ok));
    assert_eq!((chain.height(), held(&chain)[0]), (Height(3), 8.0));
    assert!(chain.iter().all(|block| block.unwrap().to_bytes().len() < MAX_BLOCK_BYTES));
}

#[test]
fn a_third_party_can_check_the_result() {
    let chain = fixed_chain();
    chain.add(KEY, delta(&[2.0])).unwrap();
    chain.add(KEY, delta(&[3.0])).unwrap();
    let trusted = TrustedKeys::new([VerifierKey::new(CHAIN, identity().public())]).unwrap();
    let proof = BlockTree::new().prove_write(&chain, KEY, Height(2)).unwrap().sign(&identity());
    let statement = Statement::Write { key: KEY.to_owned(), operations: vec![embed(&[5.0])] };
    assert_eq!(proof.verify(&trusted).unwrap(), statement);
}
