//! SQL has threads of its own, so that nothing that a client sends or asks for is read, computed or encoded on those
//! that Raft needs.

use std::cell::OnceCell;
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::sync::OnceLock;

use tokio::runtime::{Builder, Handle, Runtime};

/// The runtime for SQL. It starts with its first use, and lasts as long as the process.
pub(super) fn runtime() -> io::Result<&'static Handle> {
    static RUNTIME: OnceLock<Runtime> = OnceLock::new();
    if let Some(runtime) = RUNTIME.get() {
        return Ok(runtime.handle());
    }
    // At least two, so that one large message does not hold up every other client.
    let threads = std::thread::available_parallelism().map_or(1, |count| count.get().div_ceil(2)).max(2);
    let built =
        Builder::new_multi_thread().worker_threads(threads).thread_name("sql").enable_all().build()?;
    // Another caller may have been first.
    if let Err(spare) = RUNTIME.set(built) {
        spare.shutdown_background();
    }
    runtime()
}

thread_local! {
    /// The runtime that this thread belongs to, once it has entered another.
    static HOME: OnceCell<Handle> = const { OnceCell::new() };
}

/// As Tokio's, which starts the thread that takes over in whichever runtime has been entered. Within [`as_part_of`] that
/// would leave one of SQL's workers in the node's runtime, which then could never end.
pub(in crate::http) fn block_in_place<T>(work: impl FnOnce() -> T) -> T {
    let (entered, home) = (Handle::current(), HOME.with(|home| home.get().cloned()));
    let _home = home.as_ref().map(Handle::enter);
    tokio::task::block_in_place(|| {
        let _entered = entered.enter();
        work()
    })
}

/// Polls a call into the node so that the tasks that it starts, such as a connection to a peer, belong to the node.
pub(super) async fn as_part_of<T>(node: &Handle, call: impl Future<Output = T>) -> T {
    let mut call = pin!(call);
    poll_fn(|context| {
        HOME.with(|home| _ = home.get_or_init(Handle::current));
        let _entered = node.enter();
        call.as_mut().poll(context)
    })
    .await
}
