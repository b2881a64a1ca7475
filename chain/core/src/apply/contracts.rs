//! Enforces the contract on the changesets of a batch.
//!
//! One kernel call evaluates the whole batch in advance, except for changesets whose subjects or rules depend on which
//! earlier ones are accepted: those with an addition, those that step from a key written earlier in the batch, and
//! those after a new contract. Each of them is evaluated when its turn comes.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use tensor_kernels::{KernelError, RecentEntries};

use crate::apply::abort::Abort;
use crate::apply::active_codebook::CODEBOOK_KEY;
use crate::apply::contract_record;
use crate::apply::effects::Effects;
use crate::apply::head::{Head, Rules};
use crate::contract::evaluate::{Change, Write, Written, evaluate};
use crate::contract::{CONTRACT_KEY, Contract, ContractStats, Rule, Subject, Violation};
use crate::error::ApplyError;
use crate::model::addition::Held;
use crate::model::changeset::Changeset;
use crate::model::operation::{IMPORT_KEY_PREFIX, Operation};
use crate::storage::tables::state::{self, State};

/// One process's counters and recently matched codebook entries. No verdict depends on them.
#[derive(Debug, Default)]
pub(crate) struct ContractMonitor {
    /// Locked for a whole evaluation, which may wait for a GPU. Readers of the counters must not.
    recent: Mutex<RecentEntries>,
    stats: Mutex<ContractStats>,
}

impl ContractMonitor {
    pub(crate) fn stats(&self) -> ContractStats {
        *lock(&self.stats)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The contract's verdicts on one batch.
#[derive(Debug)]
pub(super) struct Contracts<'a> {
    rules: &'a Rules,
    head: &'a Head,
    /// The head's contract, or the last one accepted in this batch.
    current: Cow<'a, Contract>,
    /// Whether the changeset checked last writes a valid contract. It may have been refused for another reason since.
    may_be_replaced: bool,
    /// The verdicts known in advance, by row.
    known: Vec<Option<Result<(), Violation>>>,
}

impl<'a> Contracts<'a> {
    /// Evaluates all that can be evaluated in advance.
    pub(super) fn prepare(
        rules: &'a Rules,
        head: &'a Head,
        state: State<'_>,
        batch: &[Changeset],
    ) -> Result<Self, ApplyError> {
        let current = Cow::Borrowed(&head.contract);
        let mut contracts = Self { rules, head, current, may_be_replaced: false, known: Vec::new() };
        let contract = head.contract.rules();
        if contract.is_empty() {
            return Ok(contracts);
        }
        let (mut rows, mut changes, mut stepped) = (Vec::new(), Vec::new(), BTreeSet::new());
        for (row, changeset) in batch.iter().enumerate() {
            let old = |key: &str| state::held(key, state.get(key)?.map(|entry| entry.value));
            let keys = || changeset.transactions().iter().map(Operation::key);
            if !changeset.has_additions() && !keys().any(|key| stepped.contains(key)) {
                rows.push(row);
                changes.push(change(contract, changeset, old)?);
            }
            if changeset.writes_contract() {
                break;
            }
            stepped.extend(keys().filter(|key| constrains_steps(contract, key)));
        }
        contracts.known = vec![None; batch.len()];
        for (row, verdict) in rows.into_iter().zip(contracts.verdicts(&changes)?) {
            contracts.known[row] = Some(verdict);
        }
        Ok(contracts)
    }

    /// Checks the changeset at `row`, with the results of its additions, before its writes are added to `effects`.
    pub(super) fn check(
        &mut self,
        row: usize,
        changeset: &Changeset,
        effects: &mut Effects,
        state: State<'_>,
    ) -> Result<(), Abort> {
        if std::mem::take(&mut self.may_be_replaced)
            && let Some(Ok(accepted)) = effects.last_on(CONTRACT_KEY).and_then(contract_record::read)
        {
            self.current = Cow::Owned(accepted);
        }
        let replaces = contract_record::check_writes(changeset, &self.current, self.rules, self.head)?;
        let verdict = match self.known.get_mut(row).and_then(Option::take) {
            Some(verdict) => verdict,
            None if self.current.rules().is_empty() => Ok(()),
            None => {
                let old = |key: &str| effects.held(key, state);
                self.verdicts(&[change(self.current.rules(), changeset, old)?])?.remove(0)
            }
        };
        verdict.inspect_err(|_| lock(&self.rules.contract_monitor.stats).refusals += 1)?;
        self.may_be_replaced = replaces;
        Ok(())
    }

    /// One verdict for each change: the first rule that it breaks.
    fn verdicts(&self, changes: &[Change<'_>]) -> Result<Vec<Result<(), Violation>>, KernelError> {
        let codebook = self.head.codebook.as_deref().map(|active| (&active.book, active.metric));
        let (kernels, monitor) = (self.rules.conflict_detector.kernels(), &self.rules.contract_monitor);
        let mut recent = lock(&monitor.recent);
        let evaluation = evaluate(kernels, self.current.rules(), codebook, changes, &mut recent)?;
        let mut stats = lock(&monitor.stats);
        stats.checks += evaluation.checks as u64;
        (stats.fast_path_hits, stats.fast_path_misses) = (recent.hits(), recent.misses());
        drop((stats, recent));
        let mut verdicts = vec![Ok(()); changes.len()];
        for (row, _, violation) in evaluation.violations.into_iter().rev() {
            verdicts[row] = Err(violation);
        }
        Ok(verdicts)
    }
}

/// What `rules` see of a changeset. `old` gives what a key held before it.
pub(crate) fn change<'c, E>(
    rules: &[Rule],
    changeset: &'c Changeset,
    mut old: impl FnMut(&str) -> Result<Held, E>,
) -> Result<Change<'c>, E> {
    let (mut writes, mut staged) = (Vec::new(), BTreeMap::new());
    for (operation, addition) in changeset.operations() {
        let key = operation.key();
        if is_reserved(key)
            || operation.writes_collection()
            || addition.is_some_and(|addition| addition.is_left_out())
        {
            continue;
        }
        let old = match constrains_steps(rules, key).then(|| staged.insert(key, operation)) {
            None => None,
            Some(Some(earlier)) => earlier.vector(),
            Some(None) => match old(key)? {
                Held::Vector(vector) => Some(Cow::Owned(vector)),
                Held::Nothing | Held::Bytes => None,
            },
        };
        let new = match operation {
            Operation::Delete { .. } => Written::Nothing,
            _ => operation.vector().map_or(Written::Bytes, Written::Vector),
        };
        writes.push(Write { key, old, new });
    }
    Ok(Change { delta: changeset.supplied_delta(), writes })
}

/// The chain's own keys. A rule with the empty prefix could otherwise never be removed.
fn is_reserved(key: &str) -> bool {
    key == CONTRACT_KEY || key == CODEBOOK_KEY || key.starts_with(IMPORT_KEY_PREFIX)
}

pub(crate) fn constrains_steps(rules: &[Rule], key: &str) -> bool {
    rules.iter().any(|rule| rule.subject() == Subject::Step && rule.covers(key))
}
