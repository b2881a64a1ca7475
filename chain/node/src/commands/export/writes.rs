//! Reads the writes in the blocks of a directory or a cluster.

use futures_util::future::try_join_all;
use tensor_chain::encoding::Decode;
use tensor_chain::{ChainError, Height, IMPORT_KEY_PREFIX, Operation, TensorChain};
use tensor_client::wire::{self, OperationName, Refused};
use tensor_client::{Client, Ledger, LedgerError, LedgerErrorKind};
use tensor_kernels::DeltaVector;
use tensor_tools::progress::Progress;

use crate::exit::{Exit, Failure};

/// Requests for blocks that are in flight at a time.
const IN_FLIGHT: usize = 8;

/// One operation of a block.
pub(super) struct Write {
    pub(super) height: u64,
    pub(super) timestamp_ms: u64,
    /// Its number among the block's operations, from 0.
    pub(super) position: usize,
    pub(super) key: String,
    pub(super) operation: OperationName,
    /// `None` for a deletion, and if values were not asked for.
    pub(super) value: Option<Value>,
}

pub(super) enum Value {
    Bytes(Vec<u8>),
    Vector(DeltaVector),
}

/// Why a read of blocks ended early.
pub(super) enum ReadError {
    /// A block was below the horizon when its turn came.
    Pruned {
        horizon: u64,
    },
    /// A block is damaged, or its disk has failed.
    Unreadable(Failure),
    Failed(Failure),
}

impl From<LedgerError> for ReadError {
    fn from(error: LedgerError) -> Self {
        match error.refused() {
            Some(Refused::Pruned { horizon }) => Self::Pruned { horizon },
            _ if error.kind() == LedgerErrorKind::Storage => Self::Unreadable(error.into()),
            _ => Self::Failed(error.into()),
        }
    }
}

impl From<ReadError> for Failure {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Pruned { horizon } => Self::new(Exit::Failed, Refused::Pruned { horizon }),
            ReadError::Unreadable(failure) | ReadError::Failed(failure) => failure,
        }
    }
}

pub(super) struct Writes<'a> {
    pub(super) ledger: Ledger,
    pub(super) prefix: &'a str,
}

impl Writes<'_> {
    /// Calls `take` with each write in these blocks whose key has the prefix, in order. Import markers are left out.
    pub(super) fn read(
        &self,
        heights: impl IntoIterator<Item = u64>,
        with_values: bool,
        progress: &Progress,
        mut take: impl FnMut(Write) -> Result<(), Failure>,
    ) -> Result<(), ReadError> {
        let is_wanted =
            |write: &Write| write.key.starts_with(self.prefix) && !write.key.starts_with(IMPORT_KEY_PREFIX);
        let mut heights = heights.into_iter().peekable();
        while heights.peek().is_some() {
            let some: Vec<u64> = heights.by_ref().take(IN_FLIGHT).collect();
            let writes = self.of_blocks(&some, with_values)?;
            writes.into_iter().filter(is_wanted).try_for_each(&mut take).map_err(ReadError::Failed)?;
            progress.advance(some.len());
        }
        Ok(())
    }

    /// The horizon, and the first height that the node has. That is higher while it is fetching older blocks.
    pub(super) fn first_heights(&self) -> Result<(u64, u64), Failure> {
        let usage = self.ledger.usage()?;
        Ok((usage.horizon, usage.first_height))
    }

    pub(super) fn keys_at(&self, height: u64) -> Result<Vec<String>, Failure> {
        let keys = self.ledger.keys(self.prefix, Some(height))?.keys;
        Ok(keys.into_iter().filter(|key| !key.starts_with(IMPORT_KEY_PREFIX)).collect())
    }

    /// Calls `take` with what these keys held at a height, as the writes that a block may no longer have. They lack a
    /// time.
    pub(super) fn read_state(
        &self,
        keys: &[String],
        at: u64,
        progress: &Progress,
        mut take: impl FnMut(Write) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        for keys in keys.chunks(IN_FLIGHT) {
            let local = |chain: &TensorChain| {
                let read = |key: &String| {
                    let (height, bytes) = chain
                        .get_with_height(key, Height(at))?
                        .ok_or(ChainError::BlockNotFound(Height(at)))?;
                    let is_vector = DeltaVector::from_bytes(&bytes).is_ok()
                        && chain.get_vector(key, Some(Height(at)))?.is_some();
                    Ok((height.0, bytes, is_vector))
                };
                keys.iter().map(read).collect()
            };
            let read = async |client: &Client, key: &String| {
                let (height, bytes) = client.get_with_height(key, at).await?;
                // Most values do not decode as a vector, and need no second request.
                let is_vector = DeltaVector::from_bytes(&bytes).is_ok()
                    && match client.get_vector(key, Some(at)).await {
                        Err(error) if error.refused() == Some(Refused::NotAVector) => false,
                        found => found?.is_some(),
                    };
                Ok((height, bytes, is_vector))
            };
            let values: Vec<_> =
                self.ledger.either(local, |client| try_join_all(keys.iter().map(|key| read(client, key))))?;
            for (key, (height, bytes, is_vector)) in keys.iter().cloned().zip(values) {
                let vector = DeltaVector::from_bytes(&bytes).ok().filter(|_| is_vector);
                let operation = if is_vector { OperationName::Embed } else { OperationName::Put };
                let value = Some(vector.map_or(Value::Bytes(bytes), Value::Vector));
                take(Write { height, timestamp_ms: 0, position: 0, key, operation, value })?;
            }
            progress.advance(keys.len());
        }
        Ok(())
    }

    fn of_blocks(&self, heights: &[u64], with_values: bool) -> Result<Vec<Write>, ReadError> {
        let mut writes = Vec::new();
        match self.ledger.chain() {
            // Read directly, to spare the values their form in JSON.
            Some(chain) => {
                for &height in heights {
                    let block = chain
                        .get_block(Height(height))
                        .and_then(|block| block.ok_or(ChainError::BlockNotFound(Height(height))))
                        .map_err(LedgerError::Chain)?;
                    writes.extend(block.transactions().enumerate().map(|(position, operation)| Write {
                        height,
                        timestamp_ms: block.header.timestamp_ms,
                        position,
                        key: operation.key().to_owned(),
                        operation: OperationName::of(operation).0,
                        value: with_values.then(|| stored_value(operation)).flatten(),
                    }));
                }
            }
            None => {
                let block = async |client: &Client, height| match with_values {
                    true => client.block_with_vectors(height).await,
                    false => client.block(height).await,
                };
                for block in
                    self.ledger.ask(|client| try_join_all(heights.iter().map(|&at| block(client, at))))?
                {
                    let (height, timestamp_ms) = (block.height, block.timestamp_ms);
                    for (position, sent) in block.operations.into_iter().enumerate() {
                        let wire::BlockOperation { key, operation, value } = sent;
                        let value = value.filter(|_| with_values);
                        let value = value.map(|value| sent_value(operation, value, height)).transpose()?;
                        writes.push(Write { height, timestamp_ms, position, key, operation, value });
                    }
                }
            }
        }
        Ok(writes)
    }
}

fn stored_value(operation: &Operation) -> Option<Value> {
    match operation {
        Operation::Embed { vector, .. } => Some(Value::Vector(vector.clone())),
        _ => operation.written().map(|bytes| Value::Bytes(bytes.into_owned())),
    }
}

fn sent_value(
    operation: OperationName,
    value: tensor_client::text::Data,
    height: u64,
) -> Result<Value, ReadError> {
    let invalid = |error: &dyn std::fmt::Display| {
        let message = format!("the node sent an invalid value in block {height}: {error}");
        ReadError::Failed(Failure::new(Exit::Failed, message))
    };
    let bytes = value.into_bytes().map_err(|error| invalid(&error))?;
    match operation {
        OperationName::Embed => {
            DeltaVector::from_bytes(&bytes).map(Value::Vector).map_err(|error| invalid(&error))
        }
        _ => Ok(Value::Bytes(bytes)),
    }
}
