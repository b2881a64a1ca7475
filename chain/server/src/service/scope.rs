//! The keys to which the current request's token is limited. Every read of a key, list, search and commit asks here.

use tensor_chain::Changeset;
use tensor_chain::replicated::TokenScope;
use tensor_client::wire::Refused;

use super::refusal::Refusal;

tokio::task_local! {
    static SCOPE: Option<TokenScope>;
}

/// Runs a request of a token with this scope.
pub(crate) fn within<F: Future>(scope: Option<TokenScope>, request: F) -> impl Future<Output = F::Output> {
    SCOPE.scope(scope, request)
}

pub(crate) fn current() -> Option<TokenScope> {
    SCOPE.try_with(Option::clone).ok().flatten()
}

pub(crate) fn covers(key: &str) -> bool {
    SCOPE.try_with(|scope| scope.as_ref().is_none_or(|scope| scope.covers(key))).unwrap_or(true)
}

/// Depends on the token alone, so it says nothing about the key.
pub(crate) fn check(key: &str) -> Result<(), Refusal> {
    if covers(key) { Ok(()) } else { Err(outside(format_args!("the key {key:?}"))) }
}

/// Refuses a limited token something that concerns all keys.
pub(crate) fn require_all(what: &str) -> Result<(), Refusal> {
    current().map_or(Ok(()), |_| Err(outside(what)))
}

/// A delta is compared with everybody's, and a conflict would tell of those.
pub(crate) fn check_write(changeset: &Changeset) -> Result<(), Refusal> {
    changeset.supplied_delta().map_or(Ok(()), |_| require_all("a write with a delta"))?;
    let written = changeset.transactions().iter().map(tensor_chain::Operation::key);
    written.chain(changeset.reads().iter().map(String::as_str)).try_for_each(check)
}

/// The prefixes of the keys that start with `prefix` and that the token may see, ascending: at least one.
pub(crate) fn narrow(prefix: String) -> Result<Vec<String>, Refusal> {
    let Some(scope) = current() else { return Ok(vec![prefix]) };
    Some(scope.narrow(&prefix))
        .filter(|within| !within.is_empty())
        .ok_or_else(|| outside(format_args!("the prefix {prefix:?}")))
}

pub(crate) fn outside(what: impl std::fmt::Display) -> Refusal {
    Refused::OutOfScope { what: what.to_string() }.into()
}
