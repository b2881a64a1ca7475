//! The Postgres listener. Passwords are the API's tokens, and the certificate is the API's.

use std::net::SocketAddr;
use std::sync::Arc;

use tensor_chain::replicated::AccessRole;
use tensor_client::wire::Refused;
use tensor_sql::postgres::{Event, Login, Options, Server};
use tensor_sql::{Result, Session, async_trait};
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::task::JoinSet;

use super::{Sessions, SqlConfig, database};
use crate::service::refusal::Refusal;
use crate::service::user::User;
use crate::service::{Service, stopped, threads};
use crate::tls::Tls;

/// Serves until the service stops.
pub(crate) async fn serve(
    service: Arc<Service>,
    sessions: Arc<Sessions>,
    listener: TcpListener,
    config: SqlConfig,
    tls: Option<Tls>,
) {
    let mut options = Options::default();
    options.tls = tls.as_ref().map(Tls::config);
    options.max_connections = config.max_connections;
    options.write_timeout = service.config.write_deadline;
    let tokens =
        Tokens { service: Arc::clone(&service), sessions, node: Handle::current(), address: config.listen };
    let server = Server::new(Arc::new(tokens), options);
    let mut stop = service.stop.clone();
    let serve = async move {
        // The sockets are served by the runtime that they are registered with.
        let listener = TcpListener::from_std(listener.into_std()?)?;
        server.serve(listener, async move { stopped(&mut stop).await }).await;
        Ok(())
    };
    let mut task = JoinSet::new();
    let served: std::io::Result<()> = match threads::runtime().map(|runtime| task.spawn_on(serve, runtime)) {
        Ok(_) => task.join_all().await.into_iter().collect(),
        Err(error) => Err(error),
    };
    if let Err(error) = served {
        tracing::error!(%error, "cannot serve the Postgres protocol");
    }
}

struct Tokens {
    service: Arc<Service>,
    sessions: Arc<Sessions>,
    /// The node's runtime.
    node: Handle,
    /// Where the listener is bound.
    address: Option<SocketAddr>,
}

#[async_trait]
impl Login for Tokens {
    /// A client sends a password only if it is asked, so on an open node the user name says that it has one.
    fn needs_password(&self, _: SocketAddr, user: &str) -> bool {
        self.service.requires_token() || user == "admin"
    }

    async fn session(&self, client: SocketAddr, _user: &str, password: Option<&str>) -> Result<Session> {
        if self.address.is_none_or(|server| self.service.is_other_user(client, server)) {
            threads::as_part_of(&self.node, self.service.admit_other_user(password)).await?;
        }
        let user = User { service: Arc::clone(&self.service), secret: password.map(str::to_owned) };
        let role = threads::as_part_of(&self.node, user.require(AccessRole::Read)).await?;
        // An open node knows only the admin token. A wrong one must not pass as no token.
        if password.is_some() && role != AccessRole::Admin && !self.service.requires_token() {
            return Err(Refusal::from(Refused::Unauthenticated).into());
        }
        Ok(database::session(user, &self.sessions, &self.service.metrics.sql_postgres, self.node.clone()))
    }

    fn observe(&self, event: Event) {
        let metrics = &self.service.metrics.sql_postgres;
        let counter = match event {
            Event::ConnectionRefused => &metrics.refused,
            Event::StatementSucceeded => &metrics.succeeded,
            Event::StatementFailed => &metrics.failed,
            _ => return,
        };
        counter.inc();
    }
}
