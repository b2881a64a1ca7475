//! The directory or cluster that an import writes to.

use tensor_chain::{
    Changeset, DEFAULT_EMBEDDING_DIM, MAX_IMPORT_TAG_BYTES, Parameters, TensorChain, Transaction,
};
use tensor_client::blocking::Node;
use tensor_client::text::Data;
use tensor_client::wire::{Batch, Operation, Problem, Rule, Tx, TxCommit};
use tensor_client::{ClientError, Session};
use tensor_kernels::DeltaVector;
use tensor_shards::map::tag_of;

use super::table::{Mode, Table};
use crate::commands::source;
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::{answers, chain_dir, notice};

#[expect(clippy::large_enum_variant, reason = "one a process, and never in a collection")]
pub(super) enum Sink {
    Dir(TensorChain),
    /// The session lets the client retry a write whose response was lost.
    Cluster(Node, Session, Spread),
}

/// Where the rows go in a cluster.
pub(super) enum Spread {
    /// The cluster has one chain.
    Unsharded,
    /// To the shard of the tag in their prefix.
    OneShard { shard: u16, tag: String },
    /// To all shards, by two-phase commit. Holds the token of a state before the marker was read.
    AllShards(String),
}

/// The block of a commit.
pub(super) struct Position {
    pub(super) shard: Option<u16>,
    pub(super) height: u64,
}

impl Spread {
    fn of(node: &Node, table: &Table<'_>, prefix: &str) -> Result<Self, Failure> {
        let state = node.wait(node.client().latest_state())?;
        let Some(token) = state.sharded_token() else { return Ok(Self::Unsharded) };
        let tag = tag_of(prefix);
        if tag != prefix && (1..=MAX_IMPORT_TAG_BYTES).contains(&tag.len()) {
            let tag = format!("{{{tag}}}");
            return Ok(Self::OneShard { shard: node.wait(node.client().route_key(&tag))?.shard, tag });
        }
        if table.mode() == Mode::Vectors {
            return Ok(Self::AllShards(token.to_owned()));
        }
        // Each delta would be stored in the marker's shard too, and a series would have no order.
        let message = format!(
            "on a sharded cluster, deltas and series go into one shard: give --prefix a tag of at most \
             {MAX_IMPORT_TAG_BYTES} bytes, such as '{{rates}}/'"
        );
        Err(Failure::new(Exit::Usage, message))
    }
}

impl Sink {
    /// Opens the chain, which must have the table's dimension. A directory without a chain gets one.
    pub(super) fn open(config: &Config, table: &Table<'_>, prefix: &str) -> Result<Self, Failure> {
        if let Some(node) = source::cluster(config)? {
            let dim = match node.wait(node.client().parameters()) {
                // Clusters of release 0.1.0 cannot have another dimension.
                Err(ClientError::Refused(Problem::NoSuchRoute)) => DEFAULT_EMBEDDING_DIM.get(),
                parameters => parameters?.dim,
            };
            table.check_dim(dim, "a cluster with `tensorchain cluster init`")?;
            let spread = Spread::of(&node, table, prefix)?;
            let client = match spread {
                Spread::OneShard { shard, .. } => node.client().on_shard(shard),
                _ => node.client().clone(),
            };
            let session = node.wait(client.session())?;
            return Ok(Self::Cluster(node, session, spread));
        }
        let mut dense = Parameters::dense();
        dense.dim = table.dim();
        let (chain, is_new) = chain_dir::open_or_create_with(config, dense)?;
        let dim = chain.params()?.embedding_dim.get();
        if let Err(failure) = table.check_dim(dim, "a chain in another --data-dir with `tensorchain init`") {
            chain_dir::close(chain)?;
            return Err(failure);
        }
        if is_new {
            let dir = config.data_dir.display();
            notice::info(
                config,
                format_args!("created a chain in {dir} with dimension {dim} and the dense preset"),
            );
        }
        Ok(Self::Dir(chain))
    }

    pub(super) const fn is_cluster(&self) -> bool {
        matches!(self, Self::Cluster(..))
    }

    pub(super) const fn spread(&self) -> &Spread {
        match self {
            Self::Dir(_) => &Spread::Unsharded,
            Self::Cluster(.., spread) => spread,
        }
    }

    /// The latest value of a key, and the height of that state.
    pub(super) fn get(&self, key: &str) -> Result<(Option<Vec<u8>>, u64), Failure> {
        Ok(match self {
            Self::Dir(chain) => (chain.get(key)?, chain.height().0),
            Self::Cluster(node, ..) => {
                let found = node.wait(node.client().get(key))?;
                (found.value, found.height)
            }
        })
    }

    /// The rules of the contract.
    pub(super) fn rules(&self) -> Result<Vec<Rule>, Failure> {
        Ok(match self {
            Self::Dir(chain) => answers::contract(chain)?.rules,
            Self::Cluster(node, ..) => match node.wait(node.client().contract()) {
                // Clusters of release 0.1.0 have no contracts.
                Err(ClientError::Refused(Problem::NoSuchRoute)) => Vec::new(),
                contract => contract?.rules,
            },
        })
    }

    pub(super) fn has_history(&self, key: &str) -> Result<bool, Failure> {
        Ok(match self {
            Self::Dir(chain) => !chain.history(key)?.is_empty(),
            Self::Cluster(node, ..) => !node.wait(node.client().history(key, 0))?.changes.is_empty(),
        })
    }

    /// Does the work of a commit that any thread can do in advance.
    pub(super) fn prepare(&self, changesets: &[Changeset]) -> Result<(), Failure> {
        if let Self::Dir(chain) = self {
            changesets.iter().try_for_each(|changeset| chain.prepare(changeset))?;
        }
        Ok(())
    }

    /// Commits changesets in order, and returns for each its block.
    pub(super) fn commit(&self, changesets: &[Changeset]) -> Result<Vec<Result<Position, Failure>>, Failure> {
        let shard = if let Spread::OneShard { shard, .. } = self.spread() { Some(*shard) } else { None };
        let at = |height| Position { shard, height };
        Ok(match self {
            Self::Dir(chain) => {
                let outcomes = chain.commit_changesets_detailed(changesets)?.into_iter();
                outcomes
                    .map(|outcome| outcome.map(|commit| at(commit.receipt.height.0)).map_err(Failure::from))
                    .collect()
            }
            Self::Cluster(node, session, Spread::AllShards(token)) => {
                let commit = |changeset: &Changeset| {
                    let mut tx = Tx::new(batch(changeset).ops.into_iter().map(Into::into).collect());
                    tx.begin = changeset.begin_height().map(|_| token.clone());
                    let TxCommit { shard, commit, .. } = node.wait(session.commit_tx(&tx))?;
                    Ok(Position { shard, height: commit.receipt.height })
                };
                // After a failure the others would only wait for their timeouts.
                let mut has_failed = false;
                let next =
                    |changeset| (!has_failed).then(|| commit(changeset).inspect_err(|_| has_failed = true));
                changesets.iter().map_while(next).collect()
            }
            Self::Cluster(node, session, _) => {
                let outcomes = node.wait(session.commit_many(changesets.iter().map(batch).collect()))?;
                let refused = |problem| Failure::from(ClientError::Refused(problem));
                outcomes
                    .into_iter()
                    .map(|outcome| outcome.map(|receipt| at(receipt.height)).map_err(refused))
                    .collect()
            }
        })
    }

    pub(super) fn close(self) -> Result<(), Failure> {
        match self {
            Self::Dir(chain) => chain_dir::close(chain),
            Self::Cluster(..) => Ok(()),
        }
    }
}

/// The request for a changeset. Its vectors are already rounded, so the node stores exactly these values.
fn batch(changeset: &Changeset) -> Batch {
    let dense = |vector: &DeltaVector| vector.to_sparse().to_dense();
    let operation = |operation: &Transaction| {
        let key = operation.key().to_owned();
        match operation {
            Transaction::Put { data, .. } => Operation::Put { key, value: Data::of(data) },
            Transaction::Update { data, .. } => Operation::Update { key, value: Data::of(data) },
            Transaction::Delete { .. } => Operation::Delete { key },
            Transaction::Embed { vector, .. } => Operation::Embed { key, vector: dense(vector) },
            Transaction::CompareAndSwap { expected, new, .. } => {
                Operation::Cas { key, expected: expected.as_deref().map(Data::of), new: Data::of(new) }
            }
        }
    };
    Batch {
        begin_height: changeset.begin_height().map(|height| height.0),
        reads: changeset.reads().iter().cloned().collect(),
        ops: changeset.transactions().iter().map(operation).collect(),
        embedding: changeset.supplied_delta().map(dense),
    }
}
