//! The contract and the codebook. On a cluster, changing them and training need the admin role.

use tensor_chain::contract::RecordFault;
use tensor_chain::verdict::Refusal;
use tensor_chain::{Changeset, CommitError, GlobalCodebook, TensorChain, codebooks};

use super::writes::commit;
use super::{Ledger, LedgerError, Result};
use crate::answers;
use crate::wire::{self, Receipt};

impl Ledger {
    /// Returns the rules that every commit must satisfy.
    pub fn contract(&self) -> Result<wire::Contract> {
        self.either(|chain| Ok(answers::contract(chain)?), |client| client.contract())
    }

    /// Adds a rule, or replaces the one of its name. It applies to later writes. Needs the admin role.
    pub fn put_rule(&self, rule: &wire::Rule) -> Result<Receipt> {
        self.run(
            |chain| change(chain, || answers::put_rule(chain, rule.clone())),
            |admin| admin.put_rule(rule),
        )
    }

    /// Removes a rule. Needs the admin role.
    pub fn remove_rule(&self, name: &str) -> Result<Receipt> {
        self.run(|chain| change(chain, || answers::remove_rule(chain, name)), |admin| admin.remove_rule(name))
    }

    /// Returns what rules would have refused in the history. It changes nothing.
    pub fn check_contract(&self, query: &wire::ContractQuery) -> Result<wire::ContractCheck> {
        self.either(|chain| Ok(answers::check_contract(chain, query)?), |client| client.check_contract(query))
    }

    /// Returns the installed codebook, and how the vectors of `scope` use its entries.
    pub fn codebook(&self, scope: &wire::Scope) -> Result<wire::Codebook> {
        self.either(|chain| Ok(chain.codebook_usage(&scope.into())?.into()), |client| client.codebook(scope))
    }

    /// Trains a codebook on the history, and installs it if the query says so. Needs the admin role.
    pub fn train_codebook(&self, query: &wire::TrainQuery) -> Result<wire::Trained> {
        let local = |chain: &TensorChain| {
            let trained = chain.train_codebook(&query.scope(), &query.options())?;
            let installed = query.install.then(|| install(chain, &trained.codebook)).transpose()?;
            Ok(wire::Trained { installed, ..(&trained).into() })
        };
        self.run(local, |admin| admin.train_codebook(query))
    }

    /// Installs a codebook as the next epoch. Needs the admin role.
    pub fn install_codebook(&self, codebook: &wire::CodebookFile) -> Result<wire::Installed> {
        self.run(
            |chain| install(chain, &codebook.clone().try_into().map_err(codebooks::Error::from)?),
            |admin| admin.install_codebook(codebook),
        )
    }
}

/// Edits the contract again whenever another thread has changed it first, as a node does.
fn change(chain: &TensorChain, edit: impl Fn() -> Result<Changeset, answers::QueryError>) -> Result<Receipt> {
    loop {
        match commit(chain, edit()?) {
            Err(LedgerError::Commit(CommitError::Refused(Refusal::ContractRecord(RecordFault::Epoch {
                ..
            })))) => {}
            outcome => return outcome,
        }
    }
}

fn install(chain: &TensorChain, codebook: &GlobalCodebook) -> Result<wire::Installed> {
    let (receipt, installed) = chain.install_codebook(codebook)?;
    Ok(wire::Installed::new(answers::receipt(receipt), installed.epoch()))
}
