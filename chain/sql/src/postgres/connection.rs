//! A connection after its login: the loop over messages, the simple query protocol, and recovery from errors.

use std::sync::Arc;

use pgwire::messages::PgWireFrontendMessage as Frontend;
use pgwire::messages::response::{self, EmptyQueryResponse, ReadyForQuery};
use pgwire::messages::startup::ParameterStatus;

use super::Event;
use super::extended::Named;
use super::portal::Portal;
use super::settings::Settings;
use super::socket::{Failure, MAX_MESSAGE, Outcome, Socket, violation};
use super::startup::Registration;
use super::statement::Statement;
use crate::budget::step;
use crate::error::SqlState;
use crate::session::{Boundary, Session, TransactionStatus};
use crate::syntax::pieces;

pub(super) struct Connection {
    // First, so that its place is free by the time that the client sees the socket close.
    pub(super) registration: Registration,
    pub(super) socket: Socket,
    pub(super) session: Session,
    pub(super) settings: Settings,
    pub(super) named: Named,
    /// Whether there was an error since the client was last told that it can go on.
    has_failed: bool,
}

impl Connection {
    pub(super) fn new(
        mut socket: Socket,
        session: Session,
        settings: Settings,
        registration: Registration,
    ) -> Self {
        socket.memory = session.reservation();
        Self { registration, socket, session, settings, named: Named::default(), has_failed: false }
    }

    /// Serves the client until it leaves. An open transaction is then discarded with the session.
    pub(super) async fn serve(mut self) {
        if let Err(failure) = self.handle_messages().await {
            drop(self.registration);
            self.socket.close(failure).await;
        }
    }

    async fn handle_messages(&mut self) -> Outcome {
        self.ready().await?;
        // After an error in the extended protocol, everything up to the next Sync is dropped.
        let mut skips = false;
        loop {
            let (tag, message) = self.socket.read(MAX_MESSAGE).await?;
            match tag {
                b'X' => return Ok(()),
                b'S' => skips = false,
                // The client may still be sending the data of a COPY that has failed.
                b'd' | b'c' | b'f' => continue,
                _ if skips => continue,
                _ => {}
            }
            self.session.forget_cancel();
            let outcome = match message {
                Ok(message) => self.handle(message).await,
                Err(error) => Err(error.into()),
            };
            let failed = self.report(outcome)?;
            if matches!(tag, b'Q' | b'S' | b'F') {
                self.ready().await?;
            } else if failed {
                skips = true;
                self.socket.flush().await?;
            } else {
                self.socket.flush_if_full().await?;
            }
        }
    }

    async fn handle(&mut self, message: Frontend) -> Outcome {
        match message {
            Frontend::Query(query) => self.query(&query.query).await,
            Frontend::Parse(parse) => self.parse(parse),
            Frontend::Bind(bind) => self.bind(bind),
            Frontend::Describe(describe) => self.describe(describe),
            Frontend::Execute(execute) => self.execute(execute).await,
            Frontend::Close(close) => self.close(close),
            Frontend::Flush(_) => self.socket.flush().await,
            Frontend::Sync(_) => Ok(()),
            _ => Err(Failure::Fatal(violation("unexpected message"))),
        }
    }

    /// Runs a script up to its first error. Several statements form one transaction, unless they say otherwise.
    async fn query(&mut self, script: &str) -> Outcome {
        let mut rest = pieces(script);
        let (first, second) =
            self.session.budget().compute(|| step(script.len()).map(|()| (rest.next(), rest.next())))?;
        if first.is_none() {
            return self.socket.send(&EmptyQueryResponse::new());
        }
        for piece in first.into_iter().chain(second).chain(rest) {
            if second.is_some() {
                // Statements that never wait must not keep the thread from other connections.
                tokio::task::yield_now().await;
                self.session.begin_implicit();
            }
            self.run_text(piece.text).await.map_err(|failure| match failure {
                Failure::Error(error) => error.shifted(piece.offset).into(),
                other => other,
            })?;
            self.socket.flush_if_full().await?;
        }
        Ok(())
    }

    async fn run_text(&mut self, sql: &str) -> Outcome {
        let mut portal = self
            .session
            .budget()
            .compute(|| Portal::bind(Arc::new(Statement::prepare(self, sql, &[])?), &[], &[], &[]))?;
        self.start(&mut portal).await?;
        if let Some(description) = portal.description() {
            self.socket.send(&description)?;
        }
        self.run(&mut portal, usize::MAX).await
    }

    /// Sends a statement's error to the client, and returns whether there was one.
    fn report(&mut self, outcome: Outcome) -> Outcome<bool> {
        self.send_notices()?;
        let Err(Failure::Error(error)) = outcome else { return outcome.map(|()| false) };
        if error.state == SqlState::ADMIN_SHUTDOWN {
            return Err(Failure::Fatal(error));
        }
        self.session.fail();
        self.has_failed = true;
        self.registration.shared.login.observe(Event::StatementFailed);
        self.socket.send_error("ERROR", &error).map(|()| true)
    }

    pub(super) fn send_notices(&mut self) -> Outcome {
        self.session.take_notices().iter().try_for_each(|notice| self.socket.send_notice(notice))
    }

    /// Makes portals and settings follow the transaction.
    pub(super) fn cross(&mut self, boundary: Boundary) {
        self.named.cross(boundary);
        self.settings.cross(boundary);
        self.settings.apply(self.session.limits_mut());
    }

    /// Ends the implicit transaction, and tells the client that it can go on.
    async fn ready(&mut self) -> Outcome {
        let ended = self.session.end_implicit().await;
        self.report(ended.map_err(Failure::Error))?;
        let has_failed = std::mem::take(&mut self.has_failed);
        let status = match self.session.status() {
            TransactionStatus::Idle => {
                self.cross(if has_failed { Boundary::RolledBack } else { Boundary::Committed });
                response::TransactionStatus::Idle
            }
            TransactionStatus::Open => response::TransactionStatus::Transaction,
            TransactionStatus::Failed => response::TransactionStatus::Error,
        };
        self.socket.idle_limit = self.settings.idle_limit(self.session.is_in_block());
        for (name, value) in self.settings.take_reports() {
            self.socket.send(&ParameterStatus::new(name.to_owned(), value))?;
        }
        self.socket.send(&ReadyForQuery::new(status))?;
        self.socket.flush().await
    }
}
