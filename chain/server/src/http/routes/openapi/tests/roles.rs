//! Adds each operation's role to the OpenAPI document.

use axum::http::Method;
use tensor_chain::replicated::AccessRole;
use utoipa::Modify;
use utoipa::openapi::OpenApi;
use utoipa::openapi::path::Operation;
use utoipa::openapi::security::{HttpAuthScheme, HttpBuilder, SecurityRequirement, SecurityScheme};

use crate::http::route::Need;
use crate::http::routes;

/// One bearer scheme per role; an operation names the lowest that it accepts.
pub(in crate::http) struct Roles;

impl Modify for Roles {
    fn modify(&self, api: &mut OpenApi) {
        for role in [AccessRole::Read, AccessRole::Write, AccessRole::Admin] {
            let bearer = HttpBuilder::new()
                .scheme(HttpAuthScheme::Bearer)
                .description(Some(format!("A token with at least the role {role}")));
            let components = api.components.get_or_insert_default();
            components.add_security_scheme(role.to_string(), SecurityScheme::Http(bearer.build()));
        }
        for route in routes::all() {
            let Some(item) = api.paths.paths.get_mut(route.path) else { continue };
            for (method, operation) in [
                (Method::GET, &mut item.get),
                (Method::PUT, &mut item.put),
                (Method::POST, &mut item.post),
                (Method::DELETE, &mut item.delete),
            ] {
                if let (Some(operation), Need::Role(role)) = (operation, route.need(&method)) {
                    require(operation, role);
                }
            }
        }
    }
}

fn require(operation: &mut Operation, role: AccessRole) {
    let mut accepted = vec![SecurityRequirement::new(role.to_string(), Vec::<String>::new())];
    if role < AccessRole::Admin {
        // No token at all, on a node that requires none.
        accepted.push(SecurityRequirement::default());
    }
    operation.security = Some(accepted);
}
