//! The rules for collections and their documents.
//!
//! Keys under their prefixes are ordinary ones until a collection has that name, so older blocks keep their verdicts.

use std::collections::BTreeMap;

use crate::apply::abort::Abort;
use crate::apply::contract_record;
use crate::apply::effects::Effects;
use crate::apply::head::{Head, Rules};
use crate::contract::{CONTRACT_KEY, Rule, Subject};
use crate::document::{
    COLLECTION_KEY_PREFIX, Collection, Document, DocumentFault, MAX_ID_BYTES, Record, is_collection_record,
    is_document, split_key,
};
use crate::model::changeset::Changeset;
use crate::model::operation::Operation;
use crate::model::rejection::{ConflictCause, Rejection};
use crate::model::verdict::Refusal;
use crate::primitives::encoding::Decode;
use crate::storage::tables::state::State;

/// Checks a changeset, with the results of its additions, before its writes are added to `effects`.
pub(super) fn check(
    changeset: &Changeset,
    (rules, head): (&Rules, &Head),
    effects: &mut Effects,
    state: State<'_>,
) -> Result<(), Abort> {
    let mut collections = Collections { effects, state, known: BTreeMap::new() };
    for operation in changeset.transactions().iter().filter(|operation| operation.key().starts_with('_')) {
        let key = operation.key();
        if let Some((name, id)) = split_key(key) {
            collections.check_document(operation, name, id)?;
        } else if let Some(name) = key.strip_prefix(COLLECTION_KEY_PREFIX) {
            collections.check_record(operation, name)?;
        } else if key == CONTRACT_KEY
            && let Some(Ok(contract)) = contract_record::read(operation)
        {
            // An older rule must not keep the others from being changed.
            let mut new =
                contract.rules().iter().filter(|rule| head.contract.rule(rule.name()) != Some(rule));
            new.try_for_each(|rule| collections.check_rule(rule, rules.params.embedding_dim.get()))?;
        }
    }
    Ok(())
}

/// The collections as one changeset sees them.
struct Collections<'a> {
    effects: &'a mut Effects,
    state: State<'a>,
    /// Each record that it has read or written, and whether this block has written it.
    known: BTreeMap<String, (Option<Record>, bool)>,
}

impl Collections<'_> {
    fn record(&mut self, name: &str) -> Result<(Option<Record>, bool), Abort> {
        if let Some(known) = self.known.get(name) {
            return Ok(*known);
        }
        let key = Collection::key_of(name);
        let read = |value: &[u8]| Record::stored_in(&key, value);
        let found = match self.effects.last_on(&key) {
            Some(operation) => (operation.written().as_deref().and_then(read), true),
            None => (self.state.get(&key)?.and_then(|entry| read(&entry.value.bytes)), false),
        };
        Ok(*self.known.entry(name.to_owned()).or_insert(found))
    }

    fn check_document(&mut self, operation: &Operation, name: &str, id: &str) -> Result<(), Abort> {
        let (key, Some(value)) = (operation.key(), operation.written()) else { return Ok(()) };
        let Some(Record::Live { dim: expected, .. }) = self.record(name)?.0 else {
            return refuse_if(is_document(key, &value), || DocumentFault::NoCollection {
                name: name.to_owned(),
            });
        };
        let document = Document::from_bytes(&value).ok().filter(|_| (1..=MAX_ID_BYTES).contains(&id.len()));
        match document.map(|document| document.vector().dim()) {
            None => refuse_if(true, || DocumentFault::Malformed { key: key.to_owned() }),
            Some(got) => refuse_if(got != expected, || DocumentFault::Dimension {
                name: name.to_owned(),
                got,
                expected,
            }),
        }
    }

    fn check_record(&mut self, operation: &Operation, name: &str) -> Result<(), Abort> {
        let (key, value) = (operation.key(), operation.written().unwrap_or_default());
        let (old, is_recent) = self.record(name)?;
        let Some(new) = Record::stored_in(key, &value) else {
            let is_ours = old.is_some() || is_collection_record(key, &value);
            return refuse_if(is_ours, || DocumentFault::Malformed { key: key.to_owned() });
        };
        let (was_live, is_live) = (old.is_some_and(|old| old != Record::Dropped), new != Record::Dropped);
        refuse_if(was_live && is_live, || DocumentFault::CollectionExists { name: name.to_owned() })?;
        refuse_if(!was_live && !is_live, || DocumentFault::NoCollection { name: name.to_owned() })?;
        // Only their heights tell a collection's documents from those of an earlier one with its name.
        if is_recent && is_live && old.is_some() {
            let cause = ConflictCause::Key { key: key.to_owned() };
            return Err(Rejection::Conflict { cause, with: self.effects.height() }.into());
        }
        self.known.insert(name.to_owned(), (Some(new), true));
        Ok(())
    }

    /// Refuses a rule that no document of its collection could satisfy.
    fn check_rule(&mut self, rule: &Rule, chain: u32) -> Result<(), Abort> {
        let Some((name, _)) = split_key(rule.prefix()).filter(|_| rule.subject() != Subject::Delta) else {
            return Ok(());
        };
        let Some(Record::Live { dim: expected, .. }) = self.record(name)?.0 else { return Ok(()) };
        let got = rule.shape().dim().unwrap_or(expected);
        refuse_if(got != expected, || DocumentFault::Dimension { name: name.to_owned(), got, expected })?;
        let lacks_codebook = rule.shape().needs_codebook() && expected != chain;
        refuse_if(lacks_codebook, || DocumentFault::CodebookRule { name: name.to_owned(), chain })
    }
}

fn refuse_if(is_refused: bool, fault: impl FnOnce() -> DocumentFault) -> Result<(), Abort> {
    if is_refused { Err(Abort::Refused(Refusal::Document(fault()))) } else { Ok(()) }
}
