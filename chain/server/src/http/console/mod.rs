//! The console at `/ui`: static files that are built into the program. They hold no data, so they need no token; the
//! page asks the public API for everything.

use axum::http::Method;
use axum::http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::response::{IntoResponse, Response};

/// Nothing inline, nothing from another host, and no frame around a page that takes a token.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'";

const SCRIPT: &str = "text/javascript; charset=utf-8";

/// The file that a request asks for, if it is one of the console's.
pub(super) fn file(method: &Method, path: &str) -> Option<Response> {
    let name = path.strip_prefix("/ui").filter(|_| matches!(*method, Method::GET | Method::HEAD))?;
    let (media_type, content) = match name {
        "" | "/" => ("text/html; charset=utf-8", include_str!("index.html")),
        "/style.css" => ("text/css; charset=utf-8", include_str!("style.css")),
        "/icon.svg" => ("image/svg+xml", include_str!("icon.svg")),
        "/main.js" => (SCRIPT, include_str!("main.js")),
        "/api.js" => (SCRIPT, include_str!("api.js")),
        "/view.js" => (SCRIPT, include_str!("view.js")),
        "/cluster.js" => (SCRIPT, include_str!("cluster.js")),
        "/chain.js" => (SCRIPT, include_str!("chain.js")),
        "/data.js" => (SCRIPT, include_str!("data.js")),
        _ => return None,
    };
    let headers = [
        (CONTENT_TYPE, media_type),
        (CONTENT_SECURITY_POLICY, POLICY),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        // An upgrade changes the files under the same names.
        (CACHE_CONTROL, "no-cache"),
    ];
    Some((headers, content).into_response())
}
