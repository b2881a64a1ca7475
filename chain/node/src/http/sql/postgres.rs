//! The Postgres listener. Passwords are the API's tokens, and the certificate is the API's.

use std::net::SocketAddr;
use std::sync::Arc;

use tensor_chain::replicated::AccessRole;
use tensor_client::wire::Refused;
use tensor_sql::postgres::{Event, Login, Options, Server};
use tensor_sql::{Result, Session, async_trait};
use tokio::net::TcpListener;

use super::{SqlConfig, database};
use crate::http::Tls;
use crate::http::auth::User;
use crate::http::refusal::Refusal;
use crate::http::server::stopped;
use crate::http::service::Service;

/// Serves until the service stops.
pub(in crate::http) async fn serve(
    service: Arc<Service>,
    listener: TcpListener,
    config: SqlConfig,
    tls: Option<Tls>,
) {
    let mut options = Options::default();
    options.tls = tls.as_ref().map(Tls::config);
    options.max_connections = config.max_connections;
    options.write_timeout = service.config.write_deadline;
    let server = Server::new(Arc::new(Tokens(Arc::clone(&service))), options);
    let mut stop = service.stop.clone();
    server.serve(listener, async move { stopped(&mut stop).await }).await;
}

struct Tokens(Arc<Service>);

#[async_trait]
impl Login for Tokens {
    /// A client sends a password only if it is asked, so on an open node the user name says that it has one.
    fn needs_password(&self, _: SocketAddr, user: &str) -> bool {
        self.0.requires_token() || user == "admin"
    }

    async fn session(&self, _: SocketAddr, _user: &str, password: Option<&str>) -> Result<Session> {
        let user = User { service: Arc::clone(&self.0), secret: password.map(str::to_owned) };
        let role = user.require(AccessRole::Read).await?;
        // An open node knows only the admin token. A wrong one must not pass as no token.
        if password.is_some() && role != AccessRole::Admin && !self.0.requires_token() {
            return Err(Refusal::from(Refused::Unauthenticated).into());
        }
        Ok(database::session(user, &self.0.metrics.sql_postgres))
    }

    fn observe(&self, event: Event) {
        let metrics = &self.0.metrics.sql_postgres;
        let counter = match event {
            Event::ConnectionRefused => &metrics.refused,
            Event::StatementSucceeded => &metrics.succeeded,
            Event::StatementFailed => &metrics.failed,
            _ => return,
        };
        counter.inc();
    }
}
