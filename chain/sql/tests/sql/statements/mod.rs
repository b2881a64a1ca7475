//! The `CHAIN`, `CODEBOOK` and `CLUSTER` statements on an embedded chain.

mod examples;
mod manual;
mod mistakes;
mod rollback;

use std::sync::Arc;

use tensor_chain::{ChainConfig, GlobalCodebook, Operation, TensorChain, TensorStore};
use tensor_kernels::{DeltaVector, SparseVec};
use tensor_sql::{Embedded, Error, Limits, Session, Value};

/// A new chain of dimension 3, and a session on it.
struct Fixture {
    chain: Arc<TensorChain>,
    session: Session,
}

/// A result, in text.
struct Answer {
    names: Vec<String>,
    rows: Vec<Vec<String>>,
}

impl Fixture {
    fn new() -> Self {
        Self::over(TensorStore::new())
    }

    fn over(store: TensorStore) -> Self {
        let config = ChainConfig { embedding_dim: 3.try_into().unwrap(), ..ChainConfig::default() };
        let chain = Arc::new(TensorChain::with_config(store, config));
        chain.initialize().unwrap();
        let session = Session::new(Arc::new(Embedded::new(Arc::clone(&chain))), Limits::default());
        Self { chain, session }
    }

    async fn run(&mut self, sql: &str, values: &[Value]) -> Result<Answer, Error> {
        let mut result = self.session.run(sql, values).await?;
        let columns = result.columns().unwrap_or_default().iter();
        let mut answer =
            Answer { names: columns.map(|column| column.name.clone()).collect(), rows: Vec::new() };
        while let Some(page) = self.session.fetch(&mut result).await? {
            assert!(page.iter().all(|row| row.len() == answer.names.len()), "{sql}");
            answer.rows.extend(page.iter().map(|row| row.iter().map(Value::to_string).collect()));
        }
        Ok(answer)
    }

    async fn ask(&mut self, sql: &str) -> Answer {
        self.run(sql, &[]).await.unwrap_or_else(|error| panic!("{sql}: {error:?}"))
    }

    async fn error(&mut self, sql: &str) -> Error {
        self.run(sql, &[]).await.err().unwrap_or_else(|| panic!("{sql} succeeded"))
    }

    fn embed(&self, key: &str, dense: [f32; 3]) {
        self.chain.auto_commit(Operation::Embed { key: key.to_owned(), vector: delta(dense) }).unwrap();
    }

    /// Installs the first two axes as the codebook.
    fn install_codebook(&self) {
        let axes = GlobalCodebook::from_centroids(vec![vec![1.0, 0.0, 0.0], vec![0.0, 1.0, 0.0]]).unwrap();
        self.chain.install_codebook(&axes).unwrap();
    }
}

impl Answer {
    fn column(&self, name: &str) -> Vec<&str> {
        let index =
            self.names.iter().position(|own| own == name).unwrap_or_else(|| panic!("no column {name}"));
        self.rows.iter().map(|row| row[index].as_str()).collect()
    }

    /// These columns of the only row.
    fn fields<const N: usize>(&self, names: [&str; N]) -> [&str; N] {
        assert_eq!(self.rows.len(), 1);
        names.map(|name| self.column(name)[0])
    }

    #[track_caller]
    fn assert_near(&self, name: &str, expected: f64) {
        let got: f64 = self.column(name)[0].parse().unwrap();
        assert!((got - expected).abs() < 1e-4, "{name} is {got}, not {expected}");
    }
}

fn delta(dense: [f32; 3]) -> DeltaVector {
    DeltaVector::from_sparse(&SparseVec::from_dense(&dense).unwrap()).unwrap()
}
