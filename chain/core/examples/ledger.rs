//! Two transactions that write different keys conflict by their deltas. Then a value is proved and the chain verified.
//!
//! ```sh
//! cargo run -p tensor-chain --example ledger
//! ```
#![expect(clippy::print_stdout, reason = "an example")]

use tensor_chain::{DEFAULT_EMBEDDING_DIM, Operation, TensorChain, TensorStore};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    // `TensorStore::open(path)` keeps the chain in a directory.
    let chain = TensorChain::new(TensorStore::new(), "example");
    chain.initialize()?;

    let before = vec![0.0; DEFAULT_EMBEDDING_DIM.get() as usize];
    let mut after = before.clone();
    after[0] = 1.0;
    let [first, second] = [chain.begin()?, chain.begin()?];
    for (transaction, key) in [(&first, "price/eu"), (&second, "price/us")] {
        transaction.add_operation(Operation::Put { key: key.into(), data: b"12".to_vec() })?;
        transaction.set_before_embedding(&before)?;
        transaction.compute_delta(&after)?;
    }
    let receipt = chain.commit(first)?;
    println!("the first is in block {}", receipt.height);
    match chain.commit(second) {
        Ok(receipt) => println!("the second is in block {}", receipt.height),
        Err(error) => println!("the second is refused: {error}"),
    }

    // Whoever trusts the block's hash needs nothing else to check this.
    if let Some((height, value)) = chain.prove("price/eu")?.verify(&receipt.hash, "price/eu")? {
        println!("proved: price/eu is {} since block {height}", String::from_utf8_lossy(value));
    }
    println!("verified {} blocks", chain.verify_full()?.blocks);
    Ok(())
}
