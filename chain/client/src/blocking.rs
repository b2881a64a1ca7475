//! A blocking client for synchronous programs.

use std::future::Future;
use std::io;
use std::pin::Pin;

use tokio::runtime::{Builder, Runtime};

use crate::client::{Client, ClientConfig};
use crate::error::ClientError;

/// A client with its own async runtime.
///
/// ```no_run
/// let node = tensor_client::blocking::Node::new(["http://127.0.0.1:8080"], Default::default())?;
/// let found = node.wait(node.client().get("greeting"))?;
/// # Ok::<(), tensor_client::ClientError>(())
/// ```
#[derive(Debug)]
pub struct Node {
    runtime: Runtime,
    client: Client,
}

impl Node {
    /// Creates a client for the nodes at these endpoints.
    ///
    /// # Errors
    /// As [`Client::new`], or the runtime cannot be started.
    pub fn new(
        endpoints: impl IntoIterator<Item = impl AsRef<str>>,
        config: ClientConfig,
    ) -> Result<Self, ClientError> {
        Self::from_client(Client::with_config(endpoints, config)?)
    }

    /// Gives an async client its own runtime.
    ///
    /// # Errors
    /// The runtime cannot be started.
    pub fn from_client(client: Client) -> Result<Self, ClientError> {
        // On a thread of its own it also sees a connection end while nobody waits for an answer.
        let runtime: io::Result<_> = Builder::new_multi_thread().worker_threads(1).enable_all().build();
        Ok(Self { runtime: runtime.map_err(ClientError::Runtime)?, client })
    }

    /// Returns the async client. Pass its futures to [`wait`](Self::wait).
    #[must_use]
    pub const fn client(&self) -> &Client {
        &self.client
    }

    /// Blocks until the future completes. Must not be called from async code.
    pub fn wait<F: Future>(&self, question: F) -> F::Output {
        let mut output = None;
        self.run(Box::pin(async { output = Some(question.await) }));
        output.unwrap_or_else(|| unreachable!("the future has completed"))
    }

    /// Not generic, so that the runtime's code is compiled once.
    fn run(&self, question: Pin<Box<dyn Future<Output = ()> + '_>>) {
        self.runtime.block_on(question);
    }
}
