//! The description of a route: its handlers, the role that each needs, and what it means with shards.

use axum::handler::Handler;
use axum::http::Method;
use axum::routing::{MethodRouter, delete, get, post, put};
use tensor_chain::replicated::AccessRole;
use tensor_client::wire::Problem;

use super::api::Api;
use crate::service::lanes::Lane;
use crate::service::refusal::Refusal;

/// What a request must present.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    /// Nothing. Without a token, the response carries no data.
    Probe,
    /// A join ticket, which the handler checks.
    Ticket,
    /// A token with at least this role.
    Role(AccessRole),
}

/// What a route means on a sharded cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// It concerns this node or the cluster's members, and takes no shard.
    Node,
    /// Its handler deals with all shards, and it takes none.
    Ledger,
    /// Its handler deals with all shards, or with the one that is named.
    AnyShard,
    /// As `AnyShard` for reads. Its writes concern all shards.
    Collection,
    /// Its handler deals with the shard that must be named.
    NamedShard,
    /// Its handler deals with the shard of the key.
    Key,
    /// Its handler knows only one chain, and runs on a replica of the shard that must be named.
    OnShard,
    /// Its handler knows only one chain, and runs on a replica of the key's shard.
    OnKeyShard,
    /// It reads the contract, which all shards have in common, from shard 0 unless another is named.
    OnAnyShard,
}

impl Scope {
    pub(super) const fn takes_shard(self) -> bool {
        !matches!(self, Self::Node | Self::Ledger)
    }

    pub(super) const fn needs_shard(self) -> bool {
        matches!(self, Self::NamedShard | Self::OnShard)
    }

    /// Whether the handler runs on a replica of one shard. All of these only read.
    pub(super) const fn runs_on_replica(self) -> bool {
        matches!(self, Self::OnShard | Self::OnKeyShard | Self::OnAnyShard)
    }
}

/// How a route recognises the retry of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Deduplication {
    /// By `x-client-id` and `x-sequence`.
    Session,
    /// By `idempotency-key`.
    IdempotencyKey,
}

/// A path and its methods.
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(super) struct Route {
    pub(super) path: &'static str,
    scope: Scope,
    needs: Vec<(Method, Need)>,
    handlers: MethodRouter<Api>,
    lane: Option<Lane>,
    /// The methods that serve a token with a scope.
    narrowed: Vec<Method>,
    /// It is posted only for the size of its vectors, and takes parameters like a read.
    pub(super) is_query: bool,
    /// Its writes evaluate `If-Match` and `If-None-Match`.
    pub(super) is_conditional: bool,
    /// What its handlers use. A write that relies on anything else gets a notice.
    pub(super) deduplication: Option<Deduplication>,
    /// Why its writes refuse a session.
    pub(super) no_session: Option<&'static str>,
    /// A removed node refuses it, although its scope is [`Scope::Node`].
    pub(super) needs_cluster: bool,
    /// The node serves it alone, or reports the cluster's errors in its own way.
    #[cfg_attr(not(test), expect(dead_code, reason = "the tests derive the OpenAPI document from it"))]
    pub(super) is_local: bool,
}

impl Route {
    pub(super) fn new(path: &'static str, scope: Scope) -> Self {
        Self {
            path,
            scope,
            needs: Vec::new(),
            handlers: MethodRouter::new(),
            lane: Some(Lane::Main),
            narrowed: Vec::new(),
            is_query: false,
            is_conditional: false,
            deduplication: None,
            no_session: None,
            needs_cluster: false,
            is_local: false,
        }
    }

    /// Also serves `HEAD`.
    pub(super) fn get<T: 'static>(self, need: Need, handler: impl Handler<T, Api>) -> Self {
        self.on(Method::GET, need, get(handler))
    }

    pub(super) fn put<T: 'static>(self, need: Need, handler: impl Handler<T, Api>) -> Self {
        self.on(Method::PUT, need, put(handler))
    }

    pub(super) fn post<T: 'static>(self, need: Need, handler: impl Handler<T, Api>) -> Self {
        self.on(Method::POST, need, post(handler))
    }

    pub(super) fn delete<T: 'static>(self, need: Need, handler: impl Handler<T, Api>) -> Self {
        self.on(Method::DELETE, need, delete(handler))
    }

    fn on(mut self, method: Method, need: Need, handler: MethodRouter<Api>) -> Self {
        self.needs.push((method, need));
        Self { handlers: self.handlers.merge(handler), ..self }
    }

    /// Its reads wait in this lane, and not in the main one.
    pub(super) fn queued_in(self, lane: Lane) -> Self {
        Self { lane: Some(lane), ..self }
    }

    /// Its reads always cost little, or its handler has limits of its own.
    pub(super) fn unqueued(self) -> Self {
        Self { lane: None, ..self }
    }

    /// The methods so far keep a limited token within its scope, or say nothing about keys. Any other refuses it.
    pub(super) fn narrowed(self) -> Self {
        Self { narrowed: self.needs.iter().map(|(method, _)| method.clone()).collect(), ..self }
    }

    pub(super) fn is_narrowed(&self, method: &Method) -> bool {
        self.narrowed.contains(if method == Method::HEAD { &Method::GET } else { method })
    }

    pub(super) fn query(self) -> Self {
        Self { is_query: true, ..self }
    }

    pub(super) fn conditional(self) -> Self {
        Self { is_conditional: true, ..self }
    }

    pub(super) fn with_session(self) -> Self {
        Self { deduplication: Some(Deduplication::Session), ..self }
    }

    pub(super) fn with_idempotency_key(self) -> Self {
        Self { deduplication: Some(Deduplication::IdempotencyKey), ..self }
    }

    pub(super) fn without_session(self, why: &'static str) -> Self {
        Self { no_session: Some(why), ..self }
    }

    pub(super) fn needing_cluster(self) -> Self {
        Self { needs_cluster: true, ..self }
    }

    pub(super) fn local(self) -> Self {
        Self { is_local: true, ..self }
    }

    /// The handler of all methods.
    pub(super) fn handler(&self, api: Api) -> MethodRouter {
        self.handlers.clone().fallback(async || Refusal::from(Problem::MethodNotAllowed)).with_state(api)
    }

    fn stated(&self, method: &Method) -> Option<Need> {
        let method = if method == Method::HEAD { &Method::GET } else { method };
        self.needs.iter().find(|(stated, _)| stated == method).map(|(_, need)| *need)
    }

    /// A method that is not stated needs the admin role.
    pub(super) fn need(&self, method: &Method) -> Need {
        self.stated(method).unwrap_or(Need::Role(AccessRole::Admin))
    }

    /// The `Allow` header, if the route lacks this method.
    pub(super) fn other_methods(&self, method: &Method) -> Option<String> {
        let names =
            self.needs.iter().map(|(name, _)| if name == Method::GET { "GET,HEAD" } else { name.as_str() });
        self.stated(method).is_none().then(|| names.collect::<Vec<_>>().join(","))
    }

    pub(super) fn only_reads(&self, method: &Method) -> bool {
        self.need(method) == Need::Role(AccessRole::Read)
    }

    /// Where a request waits for its turn. Writes have their own limits.
    pub(super) fn lane(&self, method: &Method) -> Option<Lane> {
        self.lane.filter(|_| self.only_reads(method))
    }

    /// A replica serves only reads. If such a route also writes, those methods concern the whole ledger.
    pub(super) fn scope(&self, method: &Method) -> Scope {
        let writes = || !method.is_safe() && self.needs.iter().any(|(method, _)| !self.only_reads(method));
        if (self.scope.runs_on_replica() || self.scope == Scope::Collection) && writes() {
            Scope::Ledger
        } else {
            self.scope
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unstated_method_needs_admin_and_no_write_runs_on_a_replica() {
        let read = Need::Role(AccessRole::Read);
        let admin = Need::Role(AccessRole::Admin);
        let route = Route::new("/a", Scope::OnShard).get(read, async || ()).put(admin, async || ());
        assert_eq!([Method::HEAD, Method::POST].map(|method| route.need(&method)), [read, admin]);
        assert_eq!(
            [Method::GET, Method::PUT].map(|method| route.scope(&method)),
            [Scope::OnShard, Scope::Ledger]
        );
        assert_eq!(route.other_methods(&Method::POST).as_deref(), Some("GET,HEAD,PUT"));
    }
}
