//! Client-side transactions. The cluster learns of a transaction only when it commits.

use std::collections::BTreeSet;

use tensor_chain::encoding::Encode;

use crate::client::{Client, Consistency};
use crate::error::ClientError;
use crate::request::Request;
use crate::session::Session;
use crate::text::Data;
use crate::wire::{Batch, BatchError, Begin, Operation, Receipt, Tx, Vector, parse_vector};
use crate::{client, transactions};

/// An open transaction: it reads one state, and commits its operations atomically.
///
/// ```no_run
/// # async fn example(client: tensor_client::Client) -> Result<(), tensor_client::ClientError> {
/// let mut transfer = client.begin().await?;
/// let from = transfer.get("from").await?;
/// transfer.put("from", b"0");
/// transfer.put("to", from.unwrap_or_default());
/// transfer.commit().await?; // fails if `from` or `to` was written since `begin`
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Workspace {
    client: Client,
    begin_height: u64,
    /// Takes the place of the height on a sharded cluster.
    token: Option<String>,
    reads: BTreeSet<String>,
    ops: Vec<Operation>,
    embedding: Option<Vec<f32>>,
}

impl Workspace {
    pub(crate) fn new(client: Client, state: &Begin) -> Self {
        let token = state.sharded_token().map(str::to_owned);
        Self {
            client,
            begin_height: state.height,
            token,
            reads: BTreeSet::new(),
            ops: Vec::new(),
            embedding: None,
        }
    }

    /// Returns the height of the state that it reads. On a sharded cluster, see [`Begin::height`].
    #[must_use]
    pub const fn begin_height(&self) -> u64 {
        self.begin_height
    }

    /// Reads a key: the transaction's own latest write to it, or else its value at the begin height. A key
    /// read from the chain joins the read set, so the commit fails if someone else writes it first.
    ///
    /// # Errors
    /// No node responds before the deadline, or a value is not valid hexadecimal.
    pub async fn get(&mut self, key: &str) -> Result<Option<Vec<u8>>, ClientError> {
        if let Some(operation) = self.ops.iter().rev().find(|operation| operation.key() == key) {
            return Ok(written(operation)?);
        }
        self.reads.insert(key.to_owned());
        let at = self.token.clone().unwrap_or_else(|| self.begin_height.to_string());
        Ok(self.client.find(key, Some(at), Consistency::Linearizable).await?.item.value)
    }

    /// Adds a write.
    pub fn put(&mut self, key: impl Into<String>, value: impl AsRef<[u8]>) {
        self.add(Operation::Put { key: key.into(), value: Data::of(value.as_ref()) });
    }

    /// Adds a deletion.
    pub fn delete(&mut self, key: impl Into<String>) {
        self.add(Operation::Delete { key: key.into() });
    }

    /// Adds any operation. Operations are applied in the order they were added.
    pub fn add(&mut self, operation: Operation) {
        self.ops.push(operation);
    }

    /// Sets the transaction's delta vector, which must have the chain's dimension.
    pub fn set_embedding(&mut self, embedding: Vec<f32>) {
        self.embedding = Some(embedding);
    }

    /// Commits the transaction.
    ///
    /// # Errors
    /// [`Problem::KeyConflict`](crate::wire::Problem::KeyConflict) or another conflict if a concurrent commit
    /// won: retry the transaction. [`ClientError::Unknown`] if it may have been committed.
    pub async fn commit(self) -> Result<Receipt, ClientError> {
        let (client, request) = self.into_request();
        client.json(&request).await
    }

    /// Commits the transaction in a session, so that it is applied exactly once.
    ///
    /// # Errors
    /// As [`commit`](Self::commit).
    pub async fn commit_in(self, session: &Session) -> Result<Receipt, ClientError> {
        session.send(self.into_request().1).await
    }

    fn into_request(self) -> (Client, Request) {
        let Self { client, begin_height, token, reads, ops, embedding } = self;
        let reads = reads.into_iter().collect();
        let request = match token {
            None => client::commit(&Batch { begin_height: Some(begin_height), reads, ops, embedding }),
            begin => {
                let (ops, embedding) =
                    (ops.into_iter().map(Into::into).collect(), embedding.map(Vector::Dense));
                transactions::post_tx(&Tx { begin, reads, embedding, ..Tx::new(ops) })
            }
        };
        (client, request)
    }
}

/// The value an operation leaves behind.
fn written(operation: &Operation) -> Result<Option<Vec<u8>>, BatchError> {
    Ok(match operation {
        Operation::Put { value, .. }
        | Operation::Update { value, .. }
        | Operation::Cas { new: value, .. } => Some(value.clone().into_bytes()?),
        Operation::Embed { vector, .. } => Some(parse_vector(vector)?.to_bytes()),
        Operation::Delete { .. } => None,
    })
}
