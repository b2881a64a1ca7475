//! Where the statements run: in this process on a directory, or on a cluster through `/v1/sql`.

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;

use futures_util::FutureExt;
use tensor_chain::TensorChain;
use tensor_client::Client;
use tensor_client::wire::{SqlError, SqlEvent, SqlRequest};
use tensor_server::sql::script::Script;
use tensor_sql::{Embedded, Session, TransactionStatus};
use tokio::runtime::{Builder, Runtime};

use super::print::Printer;
use crate::chain_dir;
use crate::commands::node::runtime;
use crate::commands::source;
use crate::config::Config;
use crate::exit::{Exit, Failure, OutputError};

pub(super) struct Connection<'c> {
    config: &'c Config,
    runtime: Runtime,
    is_interactive: bool,
    /// While there is one, statements go there.
    cluster: Option<Cluster>,
    /// Opened by the first statement that needs it, so that a shell can start without one and connect.
    directory: Option<(Arc<TensorChain>, Session)>,
}

struct Cluster {
    client: Client,
    transaction: Option<String>,
}

/// The statements that the shell runs itself.
#[derive(Debug, PartialEq, Eq)]
enum Switch {
    Connect(Vec<String>),
    Disconnect,
}

impl<'c> Connection<'c> {
    pub(super) fn new(config: &'c Config, is_interactive: bool) -> Result<Self, Failure> {
        // With a thread of its own, it sees a node close an idle connection while the shell waits for input.
        let runtime = runtime(Builder::new_multi_thread().worker_threads(1))?;
        let client = source::client(config)?;
        let cluster = client.map(|client| Cluster { client, transaction: None });
        Ok(Self { config, runtime, is_interactive, cluster, directory: None })
    }

    pub(super) fn is_in_transaction(&self) -> bool {
        match (&self.cluster, &self.directory) {
            (Some(cluster), _) => cluster.transaction.is_some(),
            (None, Some((_, session))) => session.status() != TransactionStatus::Idle,
            (None, None) => false,
        }
    }

    pub(super) fn prompt(&self) -> String {
        let place = if self.cluster.is_some() { "cluster" } else { "chain" };
        format!("{place}{}> ", if self.is_in_transaction() { "*" } else { "" })
    }

    /// Runs one statement and prints its result. Returns the statement's error, if it has one.
    pub(super) fn run(&mut self, sql: &str) -> Result<Option<SqlError>, Failure> {
        let (mut printer, mut error) = (Printer::new(self.config), None);
        let mut is_read = true;
        let mut print = |event: SqlEvent| {
            let printed = if is_read { printer.print(&event) } else { Ok(()) };
            if let SqlEvent::Error(failed) = event {
                error = Some(failed);
            }
            match printed {
                // As in `… | head`. The statements after this one must still run, since they may write.
                Err(OutputError::ReaderGone) => is_read = false,
                other => other?,
            }
            Ok(())
        };
        let is_interactive = self.is_interactive;
        let ctrl_c = async move {
            if !is_interactive || tokio::signal::ctrl_c().await.is_err() {
                std::future::pending().await
            }
        };
        if let Some(switch) = Switch::parse(sql)? {
            let tag = self.switch(switch)?;
            print(SqlEvent::Done(tag.to_owned()))?;
        } else if let Some(cluster) = &mut self.cluster {
            self.runtime.block_on(async {
                tokio::select! {
                    ran = cluster.run(sql, &mut print) => ran,
                    () = ctrl_c => Err(Failure::new(Exit::Interrupted, "cancelled; an open transaction was rolled back, but a commit may have happened")),
                }
            })?;
        } else {
            let (chain, session) = self.directory.take().map_or_else(|| open(self.config), Ok)?;
            let (session, printed) = self.runtime.block_on(run_here(session, sql, &mut print, ctrl_c));
            self.directory = Some((chain, session));
            printed?;
        }
        Ok(error)
    }

    fn switch(&mut self, switch: Switch) -> Result<&'static str, Failure> {
        if self.is_in_transaction() {
            return Err(Failure::new(
                Exit::Failed,
                "a transaction is open: end it with COMMIT or ROLLBACK first",
            ));
        }
        let Switch::Connect(endpoints) = switch else {
            let was_connected = self.cluster.take().map(|_| "DISCONNECT");
            return was_connected.ok_or_else(|| Failure::new(Exit::Failed, "not connected to a cluster"));
        };
        let client = self.config.connect(&endpoints)?;
        self.runtime.block_on(client.status())?;
        self.cluster = Some(Cluster { client, transaction: None });
        self.close_directory().map(|()| "CONNECT")
    }

    /// Rolls back an open transaction, and releases the directory.
    pub(super) fn close(mut self) -> Result<(), Failure> {
        if let Some(cluster) = self.cluster.as_mut().filter(|cluster| cluster.transaction.is_some()) {
            // This only frees its place early: the node rolls it back at the timeout anyway.
            let _ = self.runtime.block_on(cluster.run("ROLLBACK", |_| Ok(())));
        }
        self.close_directory()
    }

    fn close_directory(&mut self) -> Result<(), Failure> {
        let Some((chain, session)) = self.directory.take() else { return Ok(()) };
        drop(session);
        // A cancelled read may still hold the chain. Every commit is on disk either way.
        Arc::into_inner(chain).map_or(Ok(()), chain_dir::close)
    }
}

fn open(config: &Config) -> Result<(Arc<TensorChain>, Session), Failure> {
    let chain = Arc::new(chain_dir::open_for_reading(config)?);
    let session = Session::new(Arc::new(Embedded::new(Arc::clone(&chain))), config.sql.limits.clone());
    Ok((chain, session))
}

async fn run_here(
    session: Session,
    sql: &str,
    mut print: impl FnMut(SqlEvent) -> Result<(), Failure>,
    ctrl_c: impl Future<Output = ()>,
) -> (Session, Result<(), Failure>) {
    let canceller = session.canceller();
    let mut script = Script::new(session, sql, Vec::new());
    let printed = {
        let mut printing = pin!(async {
            while let Some(event) = script.next().await {
                print(event)?;
            }
            Ok(())
        });
        tokio::select! {
            printed = &mut printing => printed,
            // The statement ends by itself, because a commit must not be dropped.
            () = ctrl_c.map(|()| canceller.cancel()) => printing.await,
        }
    };
    (script.into_session(), printed)
}

impl Cluster {
    async fn run(
        &mut self,
        sql: &str,
        mut print: impl FnMut(SqlEvent) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let mut request = SqlRequest::new(sql);
        (request.keep_open, request.transaction) = (true, self.transaction.take());
        let failed = |error| match Failure::from(error) {
            failure if request.transaction.is_none() => failure,
            failure => {
                let cause = failure.message().unwrap_or_default();
                Failure::new(failure.exit(), format!("{cause}; the open transaction cannot be continued"))
            }
        };
        let mut events = self.client.sql_stream(&request).await.map_err(failed)?;
        while let Some(event) = events.next().await.map_err(failed)? {
            match event {
                SqlEvent::End { transaction } => self.transaction = transaction,
                event => print(event)?,
            }
        }
        Ok(())
    }
}

impl Switch {
    fn parse(sql: &str) -> Result<Option<Self>, Failure> {
        let Some(rest) = after_keyword(sql, "CLUSTER") else { return Ok(None) };
        if after_keyword(rest, "DISCONNECT").is_some_and(|rest| without_comments(rest).is_empty()) {
            return Ok(Some(Self::Disconnect));
        }
        let Some(rest) = after_keyword(rest, "CONNECT") else { return Ok(None) };
        let quoted = without_comments(rest).strip_prefix('\'').and_then(|rest| rest.split_once('\''));
        let (list, _) = quoted.filter(|(_, rest)| without_comments(rest).is_empty()).ok_or_else(|| {
            Failure::new(
                Exit::Usage,
                "expected CLUSTER CONNECT 'host:port,host:port', with the nodes' HTTP addresses",
            )
        })?;
        Ok(Some(Self::Connect(list.split(',').map(|address| url(address.trim())).collect())))
    }
}

fn after_keyword<'s>(sql: &'s str, keyword: &str) -> Option<&'s str> {
    let (word, rest) = without_comments(sql).split_at_checked(keyword.len())?;
    (word.eq_ignore_ascii_case(keyword) && !rest.starts_with(char::is_alphanumeric)).then_some(rest)
}

/// Skips white space, comments and semicolons.
fn without_comments(mut sql: &str) -> &str {
    loop {
        sql = sql.trim_start_matches(|c: char| c.is_whitespace() || c == ';');
        let end = match sql.get(..2) {
            Some("--") => "\n",
            Some("/*") => "*/",
            _ => return sql,
        };
        sql = sql.split_once(end).map_or("", |(_, rest)| rest);
    }
}

/// An address without a scheme is plain HTTP on loopback. Elsewhere a node needs TLS.
fn url(address: &str) -> String {
    let is_loopback = address.starts_with("localhost:")
        || address.parse().is_ok_and(|address: SocketAddr| address.ip().is_loopback());
    match (address.contains("://"), is_loopback) {
        (true, _) => address.to_owned(),
        (false, true) => format!("http://{address}"),
        (false, false) => format!("https://{address}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shell_recognises_its_own_statements() {
        let parsed = |sql| Switch::parse(sql).map_err(|failure| failure.exit());
        let urls =
            ["http://127.0.0.1:1", "https://a.invalid:2", "http://b.invalid"].map(String::from).to_vec();
        let connect =
            "-- a comment\n cluster  Connect '127.0.0.1:1, a.invalid:2,http://b.invalid' /* another */;";
        assert_eq!(parsed(connect), Ok(Some(Switch::Connect(urls))));
        assert_eq!(parsed("CLUSTER DISCONNECT"), Ok(Some(Switch::Disconnect)));
        assert_eq!((parsed("CLUSTER STATUS"), parsed("ééééé")), (Ok(None), Ok(None)));
        assert_eq!(parsed("CLUSTER CONNECT a:1"), Err(Exit::Usage));
    }
}
