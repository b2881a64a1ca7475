//! Statements on the tables, and transactions.

mod budget;
mod copy;
mod expressions;
mod mistakes;
mod search;
mod select;
mod transactions;
mod writes;

use std::sync::Arc;

use tensor_chain::{ChainConfig, TensorChain, TensorStore};
use tensor_sql::{Embedded, Limits, Result, Row, Rows, Session, Value};

/// A session on a chain of dimension 3.
struct Client {
    chain: Arc<TensorChain>,
    session: Session,
}

impl Client {
    fn new() -> Self {
        let config = ChainConfig { embedding_dim: 3.try_into().unwrap(), ..ChainConfig::default() };
        let chain = Arc::new(TensorChain::with_config(TensorStore::new(), config));
        chain.initialize().unwrap();
        Self::on(chain)
    }

    fn on(chain: Arc<TensorChain>) -> Self {
        Self { session: Session::new(Arc::new(Embedded::new(chain.clone())), Limits::default()), chain }
    }

    /// A second session on the same chain.
    fn other(&self) -> Self {
        Self::on(self.chain.clone())
    }

    async fn drain(&mut self, result: &mut Rows) -> Result<Vec<Row>> {
        let mut rows = Vec::new();
        while let Some(page) = self.session.fetch(result).await? {
            rows.extend(page);
        }
        Ok(rows)
    }

    /// The rows as `a|b c|d`, or the tag of a statement without rows.
    async fn run(&mut self, sql: &str, parameters: &[Value]) -> Result<String> {
        let mut result = self.session.run(sql, parameters).await?;
        let rows = self.drain(&mut result).await?;
        let text = |value: &Value| if *value == Value::Null { "NULL".to_owned() } else { value.to_string() };
        let lines: Vec<_> =
            rows.iter().map(|row| row.iter().map(text).collect::<Vec<_>>().join("|")).collect();
        Ok(if result.columns().is_some() { lines.join(" ") } else { result.tag() })
    }

    /// Like `run`, with the SQLSTATE for an error.
    async fn ask(&mut self, sql: &str, parameters: &[Value]) -> String {
        self.run(sql, parameters).await.unwrap_or_else(|error| error.state.to_string())
    }

    /// Runs lines of the form `statement => answer`, and reports all that differ.
    async fn check(&mut self, script: &str) {
        let mut wrong = Vec::new();
        for line in script.lines().map(str::trim).filter(|line| !line.is_empty()) {
            let (sql, expected) = line.rsplit_once(" =>").unwrap();
            let outcome = self.run(sql, &[]).await;
            if outcome.as_deref().unwrap_or_else(|error| error.state.0) != expected.trim() {
                wrong.push(format!("{line}\n    got {outcome:?}"));
            }
        }
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    }

    async fn copy(&mut self, table: tensor_sql::Table, rows: Vec<Row>) -> Result<u64> {
        let mut copy = self.session.copy_in(table, &[])?;
        self.session.copy_rows(&mut copy, rows).await?;
        self.session.finish_copy(copy).await
    }
}

/// The rows `k0000|0`, `k0001|1` and so on.
fn numbered(count: usize) -> Vec<Row> {
    (0..count).map(|number| vec![format!("k{number:04}").into(), number.to_string().into()]).collect()
}
