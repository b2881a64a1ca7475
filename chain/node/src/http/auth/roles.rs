//! The role that each route needs. A route or method that is not listed here needs the admin role.

use axum::http::Method;
use tensor_chain::replicated::AccessRole;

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

const READ: Need = Need::Role(AccessRole::Read);
const WRITE: Need = Need::Role(AccessRole::Write);
const ADMIN: Need = Need::Role(AccessRole::Admin);

/// By path, as in `routes`. `GET` includes `HEAD`.
const TABLE: &[(&str, &[(&str, Need)])] = &[
    ("/v1/kv/{key}", &[("GET", READ), ("PUT", WRITE), ("DELETE", WRITE)]),
    ("/v1/kv/{key}/cas", &[("POST", WRITE)]),
    ("/v1/kv", &[("GET", READ)]),
    ("/v1/vectors/{key}", &[("GET", READ), ("PUT", WRITE)]),
    ("/v1/add/{key}", &[("POST", WRITE)]),
    ("/v1/nearest", &[("POST", READ)]),
    ("/v1/session", &[("POST", WRITE)]),
    ("/v1/begin", &[("GET", READ)]),
    ("/v1/batch", &[("POST", WRITE)]),
    ("/v1/batches", &[("POST", WRITE)]),
    ("/v1/tx", &[("GET", READ), ("POST", WRITE)]),
    // Each statement checks its own role.
    ("/v1/sql", &[("POST", READ)]),
    ("/v1/route", &[("POST", READ)]),
    ("/v1/shards", &[("GET", READ)]),
    ("/v1/watch", &[("GET", READ)]),
    ("/v1/proof/{key}", &[("GET", READ)]),
    ("/v1/history/{key}", &[("GET", READ)]),
    ("/v1/height", &[("GET", READ)]),
    ("/v1/similar", &[("GET", READ), ("POST", READ)]),
    ("/v1/drift", &[("GET", READ)]),
    ("/v1/drift/series", &[("GET", READ)]),
    ("/v1/codebook", &[("GET", READ), ("PUT", ADMIN)]),
    ("/v1/codebook/train", &[("POST", ADMIN)]),
    ("/v1/codebook/analysis", &[("GET", READ)]),
    ("/v1/contract", &[("GET", READ)]),
    ("/v1/contract/{name}", &[("PUT", ADMIN), ("DELETE", ADMIN)]),
    ("/v1/contract-check", &[("POST", READ)]),
    ("/v1/members", &[("GET", READ)]),
    ("/v1/crdt", &[("GET", READ)]),
    ("/v1/crdt/{key}", &[("GET", READ), ("POST", WRITE), ("DELETE", WRITE)]),
    ("/v1/crdt-search", &[("POST", READ)]),
    ("/v1/crdt-duplicates", &[("GET", READ)]),
    ("/v1/crdt-conflicts", &[("GET", READ)]),
    ("/v1/crdt-conflicts/{key}", &[("POST", WRITE)]),
    ("/v1/crdt-status", &[("GET", READ)]),
    ("/v1/crdt-checkpoint", &[("POST", ADMIN)]),
    ("/v1/blocks/{height}", &[("GET", READ)]),
    ("/v1/audit/keys", &[("GET", READ)]),
    ("/v1/audit/checkpoint", &[("GET", READ)]),
    ("/v1/audit/proof/{key}", &[("GET", READ)]),
    ("/v1/audit/consistency", &[("GET", READ)]),
    ("/v1/cluster", &[("GET", READ)]),
    ("/v1/parameters", &[("GET", READ)]),
    ("/v1/conflict", &[("POST", READ)]),
    ("/version", &[("GET", READ)]),
    ("/livez", &[("GET", Need::Probe)]),
    ("/readyz", &[("GET", Need::Probe)]),
    ("/health", &[("GET", READ)]),
    ("/metrics", &[("GET", READ)]),
    ("/status", &[("GET", READ)]),
    ("/leader", &[("GET", READ)]),
    ("/openapi.json", &[("GET", READ)]),
    ("/v1/join", &[("POST", Need::Ticket)]),
    ("/v1/admin/initialize", &[("POST", ADMIN)]),
    ("/v1/admin/genesis", &[("POST", ADMIN)]),
    ("/v1/admin/shards", &[("POST", ADMIN)]),
    ("/v1/admin/rebalance", &[("POST", ADMIN)]),
    ("/v1/admin/repair-keys", &[("POST", ADMIN)]),
    ("/v1/admin/tickets", &[("GET", ADMIN), ("POST", ADMIN)]),
    ("/v1/admin/tickets/revoke", &[("POST", ADMIN)]),
    ("/v1/admin/learners", &[("POST", ADMIN)]),
    ("/v1/admin/promote", &[("POST", ADMIN)]),
    ("/v1/admin/remove", &[("POST", ADMIN)]),
    ("/v1/admin/transfer", &[("POST", ADMIN)]),
    ("/v1/admin/snapshot", &[("GET", ADMIN), ("POST", ADMIN)]),
    ("/v1/admin/tokens", &[("GET", ADMIN), ("POST", ADMIN)]),
    ("/v1/admin/tokens/revoke", &[("POST", ADMIN)]),
];

fn methods(route: &str) -> Option<&'static [(&'static str, Need)]> {
    TABLE.iter().find(|(path, _)| *path == route).map(|(_, methods)| *methods)
}

fn stated(route: &str, method: &Method) -> Option<Need> {
    let method = if method == Method::HEAD { "GET" } else { method.as_str() };
    methods(route)?.iter().find(|(name, _)| *name == method).map(|(_, need)| *need)
}

pub(super) fn need(route: &str, method: &Method) -> Need {
    stated(route, method).unwrap_or(ADMIN)
}

/// The `Allow` header of a route that is listed, but not with this method.
pub(super) fn other_methods(route: &str, method: &Method) -> Option<String> {
    let methods = methods(route).filter(|_| stated(route, method).is_none())?;
    let names = methods.iter().map(|(name, _)| if *name == "GET" { "GET,HEAD" } else { *name });
    Some(names.collect::<Vec<_>>().join(","))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn every_route_has_a_role_and_anything_else_needs_admin() {
        let listed: BTreeSet<_> = TABLE.iter().map(|(path, _)| *path).collect();
        let served: BTreeSet<_> = crate::http::routes::routes().into_iter().map(|route| route.0).collect();
        assert_eq!(listed, served);
        assert_eq!(need("/v1/not-listed", &Method::GET), ADMIN);
        assert_eq!(need("/v1/kv", &Method::POST), ADMIN);
        assert_eq!(need("/livez", &Method::POST), ADMIN);
        assert_eq!(need("/v1/kv", &Method::HEAD), READ);
    }
}
