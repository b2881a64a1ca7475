//! Working directly with deltas: the APIs without a command in `ledger.md`.

use tensor_chain::{
    BatchConflict, CodebookManager, ConflictDetector, ConflictResult, EmbeddingState,
    HierarchicalQuantization, Initial, KeyedDelta, LocalCodebook, MergeAction, MergeRejection, MergeResult,
    OperationEncoder, PruningStrategy, TensorChain, TransitionValidator,
};
use tensor_kernels::DeltaVector;

use crate::Result;

type Encoders = (EmbeddingState<Initial>, OperationEncoder);
type Quantisation = (HierarchicalQuantization, LocalCodebook, PruningStrategy);

fn attaching(chain: &TensorChain, before: &[f32], after: &[f32], delta: DeltaVector) -> Result<KeyedDelta> {
    let transaction = chain.begin()?;
    transaction.set_before_embedding(before)?;
    transaction.set_after_embedding(after)?;
    transaction.set_delta(delta)?;
    Ok(transaction.to_delta_vector())
}

fn classifying(detector: &ConflictDetector, deltas: &[KeyedDelta]) -> Result<MergeAction> {
    let _: Vec<BatchConflict> = detector.batch_detect_conflicts(deltas)?;
    let result: ConflictResult = detector.detect_conflict(&deltas[0], &deltas[1])?;
    Ok(result.action)
}

fn merging(
    detector: &ConflictDetector,
    deltas: &[KeyedDelta],
    _: &MergeRejection,
) -> Result<[MergeResult; 2]> {
    detector.find_orthogonal_set(deltas)?;
    detector.find_merge_order(deltas)?;
    Ok([detector.merge(&deltas[0], &deltas[1])?, detector.merge_all(deltas)?])
}

fn open_transactions(chain: &TensorChain) -> Result<usize> {
    let transaction = chain.begin()?;
    chain.transaction_manager()?.find_merge_candidates(&transaction, "0.1".parse()?)?;
    Ok(chain.active_transactions())
}

fn validating(chain: &TensorChain) -> Result<(&CodebookManager, &TransitionValidator)> {
    Ok((chain.codebook_manager()?, chain.transition_validator()?))
}
