//! [`Ledger`]: one blocking handle for a chain in this process and for a cluster.

mod conflicts;
mod document_search;
mod documents;
mod error;
mod reads;
mod retention;
mod rules;
mod store;
mod writes;

use std::path::Path;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tensor_chain::audit::BlockTree;
use tensor_chain::{TensorChain, TensorStore};
use tokio::time::timeout;

pub use self::error::{LedgerError, LedgerErrorKind};
pub use self::reads::State;
use crate::blocking::Node;
use crate::{Admin, Client, ClientError, Session};

type Result<T, E = LedgerError> = std::result::Result<T, E>;
/// Ends the wait for a cluster by returning an error.
type Interrupt = fn() -> Result<(), Box<dyn std::error::Error + Send + Sync>>;

/// A ledger in a directory or in a cluster, with or without shards. Clones share it, and threads may share a clone.
///
/// Every call blocks, so none may be made from async code. [`LedgerError::kind`] says what to do about a failure. With
/// shards, a height needs a client that names [its shard](Client::on_shard).
///
/// ```
/// use tensor_client::wire::{WriteBatch, WriteOperation};
/// use tensor_client::{Ledger, LedgerErrorKind};
///
/// # let dir = tempfile::tempdir()?;
/// let ledger = Ledger::open(&dir)?; // or Ledger::connect(["http://127.0.0.1:8080"])
/// let began = ledger.begin()?;
/// ledger.put("greeting", "hello")?;
/// assert_eq!(ledger.get_at("greeting", &began)?, None);
///
/// let late = WriteBatch::new(vec![WriteOperation::Delete { key: "greeting".into() }]);
/// assert_eq!(ledger.commit(late, Some(&began)).unwrap_err().kind(), LedgerErrorKind::Conflict);
/// ledger.close()?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone)]
pub struct Ledger {
    place: Place,
    /// Kept so that only the first proof of a local chain reads the hashes of all blocks.
    tree: Arc<Mutex<BlockTree>>,
    /// Lets the client retry an import's write whose response was lost.
    session: Option<Arc<Session>>,
    /// For other writes that are retried. Each has its session to itself, so no other thread can evict its outcome.
    idle_sessions: Arc<Mutex<Vec<Session>>>,
    interrupt: Option<Interrupt>,
}

impl std::fmt::Debug for Ledger {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Ledger").field("place", &self.place).finish_non_exhaustive()
    }
}

#[derive(Debug, Clone)]
enum Place {
    Local(Arc<TensorChain>),
    /// The node lends its runtime. Its client may name another shard than this one.
    Cluster(Arc<Node>, Admin),
}

impl Ledger {
    /// Opens and locks a data directory. A new one gets a chain with the default parameters; for others, see
    /// [`from_chain`](Self::from_chain).
    pub fn open(path: impl AsRef<Path>) -> Result<Self> {
        if path.as_ref().join("shards").is_dir() {
            return Err(LedgerError::invalid("path", "it belongs to a sharded cluster: connect to a node"));
        }
        let chain =
            TensorChain::new(TensorStore::open(path).map_err(tensor_chain::ChainError::from)?, "ledger");
        chain.initialize()?;
        Ok(Self::from_chain(chain))
    }

    /// Uses the cluster with these nodes, and connects on first use. For tokens, TLS, timeouts, stale reads or one
    /// shard, see [`from_client`](Self::from_client).
    pub fn connect(urls: impl IntoIterator<Item = impl AsRef<str>>) -> Result<Self> {
        Self::from_client(Client::new(urls)?)
    }

    /// Uses an initialized chain.
    #[must_use]
    pub fn from_chain(chain: TensorChain) -> Self {
        Self::at(Place::Local(Arc::new(chain)))
    }

    /// Uses a client's cluster, with its settings.
    pub fn from_client(client: Client) -> Result<Self> {
        let node = Arc::new(Node::from_client(client.clone())?);
        Ok(Self::at(Place::Cluster(node, Admin { client, token: None })))
    }

    fn at(place: Place) -> Self {
        Self { place, tree: Arc::default(), session: None, idle_sessions: Arc::default(), interrupt: None }
    }

    /// Ends this handle. The last one closes a directory cleanly, so that the next open also detects damage to the last
    /// block. Dropping it instead loses nothing.
    pub fn close(self) -> Result<()> {
        let Place::Local(chain) = self.place else { return Ok(()) };
        Ok(Arc::into_inner(chain).map_or(Ok(()), TensorChain::close)?)
    }
}

/// For the command line and Python. Not part of the API.
#[doc(hidden)]
impl Ledger {
    /// The chain, unless this is a cluster.
    #[must_use]
    pub fn chain(&self) -> Option<&TensorChain> {
        if let Place::Local(chain) = &self.place { Some(chain) } else { None }
    }

    /// A handle whose requests name this shard, or none.
    #[must_use]
    pub fn on_shard(&self, shard: Option<u16>) -> Self {
        self.with(|admin| admin.client.shard = shard)
    }

    /// A handle that sends this token instead of the client's with calls that need the admin role.
    #[must_use]
    pub fn with_admin_token(&self, token: &str) -> Self {
        self.with(|admin| admin.token = Some(token.into()))
    }

    fn with(&self, change: impl FnOnce(&mut Admin)) -> Self {
        let mut ledger = self.clone();
        if let Place::Cluster(_, admin) = &mut ledger.place {
            change(admin);
        }
        ledger
    }

    /// Calls `check` ten times a second while it waits for a cluster.
    #[must_use]
    pub fn with_interrupt(self, check: Interrupt) -> Self {
        Self { interrupt: Some(check), ..self }
    }

    /// Makes a request that only a cluster serves.
    pub fn ask<'a, T, F: Request<T>>(&'a self, request: impl FnOnce(&'a Client) -> F) -> Result<T> {
        self.administer(|admin| request(&admin.client))
    }

    /// Like [`ask`](Self::ask), with the admin role.
    pub fn administer<'a, T, F: Request<T>>(&'a self, request: impl FnOnce(&'a Admin) -> F) -> Result<T> {
        self.run(|_| Err(LedgerError::invalid("ledger", "this call needs a cluster")), request)
    }

    /// Runs `local` on a chain, or waits for `request` to a cluster.
    pub fn either<'a, T, F: Request<T>>(
        &'a self,
        local: impl FnOnce(&'a TensorChain) -> Result<T>,
        request: impl FnOnce(&'a Client) -> F,
    ) -> Result<T> {
        self.run(local, |admin| request(&admin.client))
    }

    fn run<'a, T, F: Request<T>>(
        &'a self,
        local: impl FnOnce(&'a TensorChain) -> Result<T>,
        request: impl FnOnce(&'a Admin) -> F,
    ) -> Result<T> {
        let (node, request) = match &self.place {
            Place::Local(chain) => return local(chain),
            Place::Cluster(node, admin) => (node, request(admin)),
        };
        let mut answer = None;
        self.wait(node, Box::pin(async { request.await.map(|value| answer = Some(value)) }))?;
        Ok(answer.unwrap_or_else(|| unreachable!("the request has succeeded")))
    }

    /// Not generic, so that it is compiled once.
    fn wait(&self, node: &Node, mut request: Pin<Box<dyn Request<()> + '_>>) -> Result<()> {
        loop {
            match node.wait(async { timeout(Duration::from_millis(100), &mut request).await }) {
                Ok(outcome) => return Ok(outcome?),
                Err(_) => self.interrupt.map_or(Ok(()), |check| check()).map_err(LedgerError::Interrupted)?,
            }
        }
    }
}

/// A request of a [`Client`].
pub trait Request<T>: Future<Output = Result<T, ClientError>> {}

impl<T, F: Future<Output = Result<T, ClientError>>> Request<T> for F {}
