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
use crate::{Session, TransactionStatus, split};

pub(super) struct Connection {
    // First, so that its place is free by the time that the client sees the socket close.
    pub(super) registration: Registration,
    pub(super) socket: Socket,
    pub(super) session: Session,
    pub(super) settings: Settings,
    pub(super) named: Named,
}

impl Connection {
    pub(super) fn new(
        socket: Socket,
        session: Session,
        settings: Settings,
        registration: Registration,
    ) -> Self {
        Self { registration, socket, session, settings, named: Named::default() }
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
        let pieces = split(script);
        if pieces.is_empty() {
            return self.socket.send(&EmptyQueryResponse::new());
        }
        for piece in &pieces {
            if pieces.len() > 1 {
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
        let statement = Statement::prepare(&self.session, &self.settings, sql, &[])?;
        let mut portal = Portal::bind(Arc::new(statement), &[], &[], &[])?;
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
        self.session.fail();
        self.registration.shared.login.observe(Event::StatementFailed);
        self.socket.send_error("ERROR", &error).map(|()| true)
    }

    pub(super) fn send_notices(&mut self) -> Outcome {
        self.session.take_notices().iter().try_for_each(|notice| self.socket.send_notice(notice))
    }

    /// Ends the implicit transaction, and tells the client that it can go on.
    async fn ready(&mut self) -> Outcome {
        let ended = self.session.end_implicit().await;
        self.report(ended.map_err(Failure::Error))?;
        let status = match self.session.status() {
            TransactionStatus::Idle => {
                self.named.close_portals();
                self.settings.end_transaction();
                self.settings.apply(self.session.limits_mut());
                response::TransactionStatus::Idle
            }
            TransactionStatus::Open => response::TransactionStatus::Transaction,
            TransactionStatus::Failed => response::TransactionStatus::Error,
        };
        for (name, value) in self.settings.take_reports() {
            self.socket.send(&ParameterStatus::new(name.to_owned(), value))?;
        }
        self.socket.send(&ReadyForQuery::new(status))?;
        self.socket.flush().await
    }
}
