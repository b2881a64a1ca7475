//! Four threads count to 40 on a running cluster, by compare-and-swap. No increment is lost.
//!
//! ```sh
//! cargo run -p tensor-client --example cluster -- http://127.0.0.1:8001 http://127.0.0.1:8002
//! ```
#![expect(clippy::print_stdout, reason = "an example")]

use std::thread;

use tensor_client::{Ledger, LedgerError, LedgerErrorKind};

const KEY: &str = "example/count";

/// The value is a tally: one byte for each increment.
fn increment(ledger: &Ledger) -> Result<(), LedgerError> {
    loop {
        let old = ledger.get(KEY)?;
        let new = [old.as_deref().unwrap_or_default(), b"|"].concat();
        match ledger.cas(KEY, old.as_deref(), &new) {
            // Another thread was faster.
            Err(error) if error.kind() == LedgerErrorKind::Condition => {}
            outcome => return outcome.map(drop),
        }
    }
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let ledger = Ledger::connect(std::env::args().skip(1))?;
    ledger.delete(KEY)?;
    thread::scope(|scope| {
        let threads = [(); 4].map(|()| scope.spawn(|| (0..10).try_for_each(|_| increment(&ledger))));
        threads.into_iter().flat_map(thread::ScopedJoinHandle::join).collect::<Result<(), _>>()
    })?;
    println!("counted to {}", ledger.get(KEY)?.unwrap_or_default().len());
    Ok(())
}
