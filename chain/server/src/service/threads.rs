//! Dedicated threads for SQL, so that parsing, execution and encoding never delay Raft.

use std::cell::OnceCell;
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::sync::OnceLock;

use rustix::process::{getpriority_process, setpriority_process};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::JoinError;

/// How far SQL's priority is below the node's. A thread then gets a tenth of another's share of a busy processor.
const NICER_BY: i32 = 10;

/// The runtime for SQL. It starts with its first use, and lasts as long as the process.
pub(crate) fn runtime() -> io::Result<&'static Handle> {
    static RUNTIME: OnceLock<Runtime> = OnceLock::new();
    if let Some(runtime) = RUNTIME.get() {
        return Ok(runtime.handle());
    }
    // At least two, so that one large message does not hold up every other client.
    let threads = std::thread::available_parallelism().map_or(1, |count| count.get().div_ceil(2)).max(2);
    let mut builder = Builder::new_multi_thread();
    if let Some(nice) = lower_priority() {
        // Without it SQL only takes a larger share.
        builder.on_thread_start(move || _ = setpriority_process(None, nice));
    }
    let built = builder.worker_threads(threads).thread_name("sql").enable_all().build()?;
    // Another caller may have been first.
    if let Err(spare) = RUNTIME.set(built) {
        spare.shutdown_background();
    }
    runtime()
}

/// The nice value for SQL's threads. As Raft's equals they leave it too little of a busy machine to answer in time.
fn lower_priority() -> Option<i32> {
    // A unit's filter of system calls ends the process for one that it does not allow, and older units do not.
    let is_set = |name| std::env::var_os(name).is_some();
    let has_no_filter =
        || std::fs::read_to_string("/proc/self/status").is_ok_and(|status| !status.contains("Seccomp:\t2"));
    let is_allowed = !is_set("INVOCATION_ID") || is_set("UNIT_ALLOWS_SETPRIORITY") || has_no_filter();
    // Elsewhere the value is that of the whole process.
    let own = (cfg!(target_os = "linux") && is_allowed).then(|| getpriority_process(None).ok()).flatten();
    own.map(|own| own + NICER_BY)
}

thread_local! {
    /// The runtime that this thread belongs to, once it has entered another.
    static HOME: OnceCell<Handle> = const { OnceCell::new() };
}

/// As Tokio's, which starts the thread that takes over in whichever runtime has been entered. Within [`as_part_of`]
/// that would leave one of SQL's workers in the node's runtime, which then could never end.
pub(crate) fn block_in_place<T>(work: impl FnOnce() -> T) -> T {
    let (entered, home) = (Handle::current(), HOME.with(|home| home.get().cloned()));
    let _home = home.as_ref().map(Handle::enter);
    tokio::task::block_in_place(|| {
        let _entered = entered.enter();
        work()
    })
}

/// As Tokio's. A thread inherits its priority for good, so one of SQL's has the node's start any new one.
pub(crate) async fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JoinError> {
    let blocking = async { tokio::task::spawn_blocking(work).await };
    if HOME.with(|home| home.get().is_some()) { tokio::spawn(blocking).await? } else { blocking.await }
}

/// Polls a call into the node so that the tasks that it starts, such as a connection to a peer, belong to the node.
pub(crate) async fn as_part_of<T>(node: &Handle, call: impl Future<Output = T>) -> T {
    let mut call = pin!(call);
    poll_fn(|context| {
        HOME.with(|home| _ = home.get_or_init(Handle::current));
        let _entered = node.enter();
        call.as_mut().poll(context)
    })
    .await
}
