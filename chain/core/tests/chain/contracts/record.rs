//! The stored contract: its format, who may replace it, and that reopening and verifying enforce it.

use std::assert_matches;

use tensor_chain::contract::{CONTRACT_KEY, Contract, ContractError, MAX_RULES, RecordFault};
use tensor_chain::{BlockFault, ChainError, Height, TensorStore, VerifyDepth, verify_dir};

use super::*;
use crate::common::{chain_with, config, write_log};

fn short() -> Rule {
    rule("short", Subject::Vector, Shape::MaxNorm { limit: 1.0 })
}

fn fault(chain: &TensorChain, changeset: Changeset) -> RecordFault {
    match chain.commit_changeset_detailed(changeset) {
        Err(CommitError::Refused(Refusal::ContractRecord(fault))) => {
            assert_eq!(RecordFault::from_bytes(&fault.to_bytes()).as_ref(), Ok(&fault));
            fault
        }
        other => panic!("expected a fault, got {other:?}"),
    }
}

/// Version 1, epoch 1, one rule of each shape.
const FIXTURE: &[u8] = b"tensor-chain/contract\0\x01\x01\x07\
    \x01a\x02v/\x01\x00\0\0\0\0\0\0\xf0\x3f\
    \x01b\x02v/\x00\x01\x04\0\0\0\xf2\x01\x01\0\x40\x90\x4e\
    \x01c\x02v/\x01\x02\x00\x01\0\0\0\0\0\0\0\x40\
    \x01d\x02v/\x02\x03\x04\0\0\0\xf2\x01\x01\0\x40\0\0\0\0\0\0\xf0\xbf\
    \x01e\x02v/\x00\x04\xd0\x0f\
    \x01f\x02v/\x02\x05\0\0\0\0\0\0\xe0\x3f\
    \x01g\x02v/\x00\x06\x88\x27";

#[test]
fn the_first_format_decodes_and_no_prefix_of_it_does() {
    let up = [0.0, 1.0, 0.0, 0.0];
    let expected = [
        rule("a", Subject::Vector, Shape::MaxNorm { limit: 1.0 }),
        rule("b", Subject::Delta, Shape::cone(&up, decimal("0.5")).unwrap()),
        rule("c", Subject::Vector, Shape::Box { lower: Vec::new(), upper: vec![2.0] }),
        rule("d", Subject::Step, Shape::half_space(&up, -1.0).unwrap()),
        rule("e", Subject::Delta, Shape::CodebookBall { radius: decimal("0.1") }),
        rule("f", Subject::Step, Shape::MaxStep { limit: 0.5 }),
        rule("g", Subject::Delta, Shape::Reconstruction { max_error: decimal("0.25") }),
    ];
    let contract = Contract::from_bytes(FIXTURE).unwrap();
    assert_eq!((contract.epoch(), contract.rules()), (1, &expected[..]));
    assert_eq!(contract.to_bytes(), FIXTURE);
    assert!((0..FIXTURE.len()).all(|length| Contract::from_bytes(&FIXTURE[..length]).is_err()));
    for (position, bit) in (0..FIXTURE.len()).flat_map(|position| (0..8).map(move |bit| (position, bit))) {
        let mut bytes = FIXTURE.to_vec();
        bytes[position] ^= 1 << bit;
        assert!(Contract::from_bytes(&bytes).ok().is_none_or(|contract| contract.to_bytes() == bytes));
    }
}

#[test]
fn invalid_rules_cannot_be_made() {
    let make = |name: &str, shape| Rule::new(name, "", Subject::Vector, shape);
    for name in ["", "..", "a/b", "-a", "a b", &"a".repeat(65)] {
        assert_eq!(make(name, Shape::MaxNorm { limit: 1.0 }), Err(ContractError::Name));
    }
    for shape in [
        Shape::MaxNorm { limit: -1.0 },
        Shape::MaxNorm { limit: f64::NAN },
        Shape::MaxStep { limit: 1.0 },
        Shape::cone(&[0.0], decimal("0")).unwrap(),
        Shape::cone(&[1.0], decimal("1.0001")).unwrap(),
        Shape::half_space(&[1.0], f64::INFINITY).unwrap(),
        Shape::Box { lower: Vec::new(), upper: Vec::new() },
        Shape::Box { lower: vec![0.0; 2], upper: vec![1.0; 3] },
        Shape::Box { lower: vec![0.0, 2.0], upper: vec![1.0] },
        Shape::CodebookBall { radius: decimal("-1") },
        Shape::Reconstruction { max_error: decimal("1.5") },
    ] {
        assert_matches!(make("r", shape.clone()), Err(ContractError::Invalid(_)), "{shape}");
    }
}

#[test]
fn a_contract_has_limits_and_the_largest_can_be_committed() {
    let (chain, mut contract) = (chain(), Contract::default());
    let wide = |name: usize, dim| {
        rule(&name.to_string(), Subject::Vector, Shape::Box { lower: vec![0.0; dim], upper: Vec::new() })
    };
    (0..MAX_RULES).for_each(|name| assert_eq!(contract.insert(wide(name, 1_000)), Ok(None)));
    assert_eq!(contract.insert(short()), Err(ContractError::Full));
    assert_eq!(contract.insert(wide(0, 10_000)), Err(ContractError::Full));
    assert_eq!(contract.insert(wide(0, 2_000)), Ok(Some(wide(0, 1_000))));
    assert_eq!(contract.remove("absent"), Err(ContractError::NoSuchRule("absent".to_owned())));
    chain.auto_commit(contract.to_operation()).unwrap();
    assert_eq!(chain.contract().unwrap().rules(), contract.rules());
}

#[test]
fn the_key_is_ordinary_until_it_holds_a_contract_and_then_only_a_successor_replaces_it() {
    let chain = chain();
    chain.put(CONTRACT_KEY, "a user's value").unwrap();
    assert_eq!(chain.contract().unwrap(), Contract::default());
    let damaged = || auto_commit([put(CONTRACT_KEY, &FIXTURE[..30])], None);
    assert_eq!(fault(&chain, damaged()), RecordFault::NotAContract);

    let first = adding(&chain, short());
    let then_deleted = auto_commit([first.transactions()[0].clone(), delete(CONTRACT_KEY)], None);
    assert_eq!(fault(&chain, then_deleted), RecordFault::NotAContract);
    assert!(chain.new_block().changeset(first.clone()).changeset(first.clone()).build().is_err());
    chain.commit_changeset(first.clone()).unwrap();
    assert_eq!(fault(&chain, first), RecordFault::Epoch { got: 1, current: 1 });
    for operation in [put(CONTRACT_KEY, ""), delete(CONTRACT_KEY), embed(CONTRACT_KEY, &[1.0])] {
        assert_eq!(fault(&chain, auto_commit([operation], None)), RecordFault::NotAContract);
    }
    assert_eq!(chain.contract().unwrap().rules(), [short()]);
}

#[test]
fn a_refused_contract_binds_nothing_in_its_block() {
    let chain = chain();
    let fails = Operation::Update { key: "absent".to_owned(), data: Vec::new() };
    let refused = auto_commit([adding(&chain, short()).transactions()[0].clone(), fails], None);
    let outcomes = chain.commit_changesets(&[refused, auto_commit([put("v/a", "")], None)]).unwrap();
    assert!(outcomes[0].is_err() && outcomes[1].is_ok(), "{outcomes:?}");
}

#[test]
fn a_rule_that_nothing_could_satisfy_is_refused() {
    let (chain, name) = (chain(), || "r".to_owned());
    let near = rule("r", Subject::Delta, Shape::CodebookBall { radius: decimal("1") });
    assert_eq!(fault(&chain, adding(&chain, near)), RecordFault::NoCodebook { rule: name() });
    let narrow = rule("r", Subject::Delta, Shape::half_space(&[1.0, 1.0], 0.0).unwrap());
    assert_eq!(
        fault(&chain, adding(&chain, narrow)),
        RecordFault::Dimension { rule: name(), got: 2, expected: 4 }
    );
}

#[test]
fn a_rule_on_all_keys_can_be_removed() {
    let chain = chain();
    add_rule(&chain, Rule::new("all", "", Subject::Vector, Shape::MaxNorm { limit: 1.0 }).unwrap());
    assert_eq!(cause(&chain, put("a", "")), Some(Cause::NotAVector));
    install_codebook(&chain, Metric::Cosine, &[[1.0; 4]]);
    let mut contract = chain.contract().unwrap();
    contract.remove("all").unwrap();
    chain.auto_commit(contract.to_operation()).unwrap();
    assert_eq!((cause(&chain, put("a", "")), chain.contract().unwrap().epoch()), (None, 2));
}

#[test]
fn the_contract_holds_after_rebuilding_the_index_and_after_reopening() {
    let (original, dir) = (chain(), tempfile::tempdir().unwrap());
    add_rule(&original, short());
    original.put("later", "").unwrap();
    let blocks: Vec<_> = original.iter().map(Result::unwrap).collect();
    write_log(&blocks, original.params().unwrap(), dir.path());
    for _ in 0..2 {
        let chain = TensorChain::load_or_create(TensorStore::open(dir.path()).unwrap(), config()).unwrap();
        assert_eq!(cause(&chain, put("v/a", "")), Some(Cause::NotAVector));
        chain.close().unwrap();
    }
}

#[test]
fn full_verification_finds_a_block_that_breaks_the_contract() {
    let strict = chain();
    add_rule(&strict, short());
    let chain_id = Some(strict.params().unwrap().chain_id);
    let lax = chain_with(tensor_chain::ChainConfig { chain_id, ..config() });
    lax.put("first", "").unwrap();
    lax.auto_commit(embed("v/a", &[2.0])).unwrap();
    let mut blocks: Vec<_> = strict.iter().map(Result::unwrap).collect();
    let mut foreign = lax.get_tip().unwrap().unwrap();
    foreign.header.prev_hash = strict.tip_hash();
    blocks.push(foreign);

    let dir = tempfile::tempdir().unwrap();
    write_log(&blocks, strict.params().unwrap(), dir.path());
    let errors = [
        verify_dir(dir.path(), VerifyDepth::Full).unwrap_err(),
        strict.append_block(&blocks[2]).unwrap_err(),
    ];
    for error in errors {
        let is_refused = matches!(
            error,
            ChainError::ValidationFailed { height: Height(2), fault: BlockFault::Rejected { .. } }
        );
        assert!(is_refused, "{error}");
    }
}
