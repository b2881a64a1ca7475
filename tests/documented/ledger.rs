//! The embedded ledger: `ledger.md`, `contracts.md`, `audit.md` and `retention.md`.

use std::num::NonZeroUsize;
use std::path::Path;
use std::sync::Arc;

use tensor_chain::audit::{SignedCheckpoint, TrustedKeys, audit_dir};
use tensor_chain::codebooks::{Scope, TrainOptions};
use tensor_chain::contract::Rule;
use tensor_chain::verdict::Refusal;
use tensor_chain::{
    BlockBuilder, ChainConfig, ChainError, Changeset, Clock, CodebookConfig, GlobalCodebook, Height,
    MissingHistory, Operation, Parameters, Rejection, SystemClock, TensorChain, TensorStore, Usage,
    ValidationConfig, VerifyDepth,
};
#[expect(unused_imports, reason = "the docs name these modules, and none of their items")]
use tensor_chain::{addition, dir, document, encoding, hash, index, log, merkle, replicated, state_tree};
use tensor_kernels::{DeltaVector, Kernels, SparseVec};

use crate::Result;

fn first_commits() -> Result {
    let chain = TensorChain::new(TensorStore::open("ledger")?, "node");
    chain.initialize()?;
    chain.put("greeting", "hello")?;

    let transaction = chain.begin()?;
    let greeting = transaction.get("greeting")?.unwrap_or_default();
    transaction.add_operation(Operation::Put { key: "copy".into(), data: greeting })?;
    let receipt = chain.commit(transaction)?;

    let proof = chain.prove("copy")?;
    assert_eq!(proof.verify(&receipt.hash, "copy")?, Some((receipt.height, &b"hello"[..])));
    Ok(chain.close()?)
}

fn shared_between_threads(parameters: Parameters) -> Arc<impl Send + Sync> {
    let mut config = ChainConfig::default().with_parameters(parameters);
    config.clock = Arc::new(SystemClock) as Arc<dyn Clock>;
    Arc::new(TensorChain::with_config(TensorStore::new(), config))
}

fn writing(chain: &TensorChain, changeset: Changeset) -> Result {
    chain.update("greeting", "hi")?;
    chain.compare_and_swap("greeting", Some(b"hi".to_vec()), "bye")?;
    chain.delete("greeting")?;
    chain.rollback(chain.begin()?)?;
    chain.commit_detailed(chain.begin()?)?;
    chain.commit_changeset_detailed(changeset)?;
    Ok(())
}

fn reading(chain: &TensorChain, limit: NonZeroUsize) -> Result {
    let height = chain.height_at_time(1_700_000_000_000)?.unwrap_or_default();
    let _: [Option<Vec<u8>>; 2] = [chain.get("greeting")?, chain.get_at("greeting", height)?];
    let _: [Vec<String>; 2] = [chain.list("price/", None, 100)?, chain.list_at("price/", None, 100, height)?];
    chain.history("greeting")?;
    chain.history_page("greeting", height)?;
    chain.timed_history("greeting", height, limit)?;
    Ok(())
}

fn blocks(chain: &TensorChain) -> Result {
    let _: BlockBuilder = chain.new_block();
    if let Some(block) = chain.get_block(Height(1))? {
        chain.append_block(&block)?;
    }
    chain.get_blocks(Height(1), Height(10))?;
    let _ = chain.iter().next();
    Ok(())
}

fn searching(chain: &TensorChain, query: &SparseVec) -> Result {
    chain.similar(query, 10)?;
    chain.similar_transactions(query, 10)?;
    Ok(())
}

fn codebooks(chain: &TensorChain, scope: &Scope, options: &TrainOptions, book: &GlobalCodebook) -> Result {
    chain.train_codebook(scope, options)?;
    chain.install_codebook(book)?;
    chain.codebook_usage(scope)?;
    chain.local_codebook("price/")?;
    chain.analyze_transitions(scope, ValidationConfig::default())?;
    chain.drift_series(scope, 100)?;
    Ok(())
}

fn a_given_codebook(book: GlobalCodebook, config: CodebookConfig, validation: ValidationConfig) -> Result {
    let chain =
        TensorChain::with_codebook(TensorStore::new(), ChainConfig::default(), book, config, validation);
    chain.save_global_codebook()?;
    chain.load_global_codebook()?;
    chain.drift(Height(1), Height(10))?;
    Ok(())
}

fn contracts(chain: &TensorChain, rules: &[Rule]) -> Result {
    chain.contract()?;
    chain.check_history(rules, Height(1), Height(10), 100)?;
    chain.contract_stats()?;
    Ok(())
}

fn operating(chain: &TensorChain, archive: &Path, usage: &Usage) -> Result<u64> {
    chain.verify()?;
    chain.verify_full()?;
    chain.backup("copy")?;
    chain.prune(Height(20), Some(archive))?;
    Ok(usage.delta_window_bytes)
}

fn auditing(
    depth: VerifyDepth,
    kernels: Kernels,
    keys: &TrustedKeys,
    checkpoint: &SignedCheckpoint,
) -> Result {
    audit_dir("ledger", depth, kernels, Some(keys), Some(checkpoint))?;
    Ok(())
}

fn explaining_a_conflict(chain: &TensorChain, delta: &DeltaVector, error: &ChainError) -> Result {
    if let ChainError::ConflictDetected { with, .. } = error {
        chain.explain_conflict(delta, *with)?;
    }
    Ok(())
}

fn refusals(_: &Refusal, rejection: &Rejection, missing: &MissingHistory) -> [bool; 2] {
    [matches!(rejection, Rejection::DetailsForgotten), matches!(missing, MissingHistory::Pruned { .. })]
}
