//! Client-side transactions. The cluster learns of a transaction only when it commits.

use std::collections::BTreeSet;

use tensor_chain::encoding::Encode;

use crate::client::{Client, Consistency};
use crate::error::ClientError;
use crate::request::Request;
use crate::session::Session;
use crate::text::Data;
use crate::wire::{
    BatchError, Begin, Problem, Receipt, Tx, Vector, WriteBatch, WriteOperation, fixed_point, parse_vector,
};
use crate::{additions, transactions};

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
    ops: Vec<WriteOperation>,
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
    /// No node responds before the deadline, or the transaction's own write is invalid or an addition.
    pub async fn get(&mut self, key: &str) -> Result<Option<Vec<u8>>, ClientError> {
        if let Some(operation) = self.ops.iter().rev().find(|operation| operation.key() == key) {
            return written(operation);
        }
        self.reads.insert(key.to_owned());
        let at = self.token.clone().unwrap_or_else(|| self.begin_height.to_string());
        Ok(self.client.find(key, Some(at), Consistency::Linearizable).await?.value)
    }

    /// Adds a write.
    pub fn put(&mut self, key: impl Into<String>, value: impl AsRef<[u8]>) {
        self.push(WriteOperation::Put { key: key.into(), value: Data::of(value.as_ref()) });
    }

    /// Adds a deletion.
    pub fn delete(&mut self, key: impl Into<String>) {
        self.push(WriteOperation::Delete { key: key.into() });
    }

    /// Adds any operation. Operations are applied in the order they were added.
    pub fn push(&mut self, operation: WriteOperation) {
        self.ops.push(operation);
    }

    /// Sets the transaction's delta vector, which must have the chain's dimension.
    pub fn set_embedding(&mut self, embedding: Vec<f32>) {
        self.embedding = Some(embedding);
    }

    /// Commits the transaction.
    ///
    /// # Errors
    /// [`Problem::KeyConflict`] or another conflict if a concurrent commit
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
        let (reads, embedding) = (reads.into_iter().collect(), embedding.as_deref().map(Vector::base64));
        let request = match token {
            None => {
                additions::post_batch(&WriteBatch { begin_height: Some(begin_height), reads, ops, embedding })
            }
            begin => transactions::post_tx(&Tx { begin, reads, embedding, ..Tx::new(ops) }),
        };
        (client, request)
    }
}

/// The value an operation leaves behind.
fn written(operation: &WriteOperation) -> Result<Option<Vec<u8>>, ClientError> {
    use WriteOperation::{Add, Cas, Delete, Document, Embed, Put, Update};
    let invalid = |reason| ClientError::from(Problem::InvalidRequest { what: "key".to_owned(), reason });
    let bytes = match operation {
        Put { value, .. } | Update { value, .. } | Cas { new: value, .. } => {
            value.clone().into_bytes().map_err(BatchError::from)?
        }
        Embed { vector: Vector::Dense(vector), .. } => {
            parse_vector(vector).map_err(BatchError::from)?.to_bytes()
        }
        Embed { vector, .. } => fixed_point(vector.clone())?.to_bytes(),
        Add { .. } => {
            return Err(invalid("the sum of an addition is known only after the commit".to_owned()));
        }
        Document { key, document } => {
            let operation = document.clone().into_operation(key.clone())?;
            return Ok(operation.written().map(Into::into));
        }
        Delete { .. } => return Ok(None),
    };
    Ok(Some(bytes))
}
