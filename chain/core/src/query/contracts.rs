//! A dry run of rules on the blocks that a chain already has.

use std::collections::BTreeMap;

use tensor_kernels::{DeltaVector, RecentEntries};

use crate::apply::active_codebook::ActiveCodebook;
use crate::apply::contracts::{change, constrains_steps};
use crate::chain::TensorChain;
use crate::contract::evaluate::{Change, evaluate};
use crate::contract::{Finding, HistoryCheck, MAX_FINDINGS, Rule, RuleTally};
use crate::error::ChainError;
use crate::ledger::Ledger;
use crate::model::addition::Held;
use crate::model::block::Block;
use crate::primitives::ids::Height;
use crate::storage::tables::state;

/// About how many bytes of keys and vectors a check keeps between blocks, to avoid reading them again.
const CACHE_BYTES: usize = 64 << 20;

impl TensorChain {
    /// Reports what `rules` would have refused in the blocks `from..=to`, and lists the first `max_findings`
    /// violations, at most [`MAX_FINDINGS`]. The range is empty if `from` is above `to`. Nothing is written.
    ///
    /// Shapes that need a codebook use the one installed now. Each step starts from the vector that the key really
    /// held, even if a rule would have refused that one.
    ///
    /// # Errors
    /// [`BlockNotFound`](ChainError::BlockNotFound) if either height is above the tip, or a storage error.
    pub fn check_history(
        &self,
        rules: &[Rule],
        from: Height,
        to: Height,
        max_findings: usize,
    ) -> Result<HistoryCheck, ChainError> {
        let ledger = self.ledger()?;
        if from.max(to) > ledger.tip().height {
            return Err(ChainError::BlockNotFound(from.max(to)));
        }
        let active = self.load_global_codebook()?.as_ref().map(ActiveCodebook::of).transpose()?;
        let codebook = active.as_ref().map(|active| (&active.book, active.metric));
        let tally = |rule: &Rule| RuleTally { rule: rule.name().to_owned(), ..RuleTally::default() };
        let mut report = HistoryCheck { rules: rules.iter().map(tally).collect(), ..HistoryCheck::default() };
        let (mut vectors, mut recent) = (LatestVectors::default(), RecentEntries::default());
        // The steps of the horizon's own block start from values that are gone.
        let first = self.horizon().0 + u64::from(self.horizon() > Height::GENESIS);
        for height in (if from == Height::GENESIS { first } else { from.0 }..=to.0).map(Height) {
            let block = self.get_block(height)?.ok_or(ChainError::BlockNotFound(height))?;
            let changes = vectors.changes(ledger, rules, &block)?;
            report.blocks += 1;
            report.changesets += changes.len() as u64;
            for (rule, tally) in rules.iter().zip(&mut report.rules) {
                let is_covered =
                    |change: &&Change<'_>| change.writes.iter().any(|write| rule.covers(write.key));
                tally.covered += changes.iter().filter(is_covered).count() as u64;
            }
            let mut last_refused = None;
            let evaluation = evaluate(self.kernels()?, rules, codebook, &changes, &mut recent)?;
            for (position, rule, violation) in evaluation.violations {
                report.refused += u64::from(last_refused.replace(position) != Some(position));
                let tally = &mut report.rules[rule];
                tally.refused += 1;
                tally.max_margin = tally.max_margin.into_iter().chain(violation.margin()).reduce(f64::max);
                if report.findings.len() < max_findings.min(MAX_FINDINGS) {
                    report.findings.push(Finding { height, position, violation });
                }
            }
        }
        Ok(report)
    }
}

/// What the blocks read so far left under the keys whose steps are constrained.
#[derive(Debug, Default)]
struct LatestVectors {
    vectors: BTreeMap<String, Option<DeltaVector>>,
    /// Added since the map was last emptied.
    bytes: usize,
}

impl LatestVectors {
    /// What the rules see of the next block.
    fn changes<'b>(
        &mut self,
        ledger: &Ledger,
        rules: &[Rule],
        block: &'b Block,
    ) -> Result<Vec<Change<'b>>, ChainError> {
        if self.bytes > CACHE_BYTES {
            *self = Self::default();
        }
        let before = Height(block.header.height.0.saturating_sub(1));
        let mut changes = Vec::with_capacity(block.changesets.len());
        for changeset in &block.changesets {
            let old = |key: &str| match self.vectors.get(key) {
                Some(vector) => Ok::<_, ChainError>(vector.clone().map_or(Held::Nothing, Held::Vector)),
                None => Ok(state::held(key, ledger.value_at(key, before)?)?),
            };
            changes.push(change(rules, changeset, old)?);
            for write in changeset.transactions().iter().filter(|write| constrains_steps(rules, write.key()))
            {
                let vector = write.vector().map(std::borrow::Cow::into_owned);
                // An index takes four bytes and a code two.
                self.bytes += size_of::<DeltaVector>()
                    + write.key().len()
                    + 6 * vector.as_ref().map_or(0, DeltaVector::nnz);
                self.vectors.insert(write.key().to_owned(), vector);
            }
        }
        Ok(changes)
    }
}
