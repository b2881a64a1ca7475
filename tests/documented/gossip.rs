//! Members and the CRDT store, through a client and without a node: `gossip.md`.

use std::path::Path;

use tensor_client::{Admin, Client, wire};
use tensor_gossip::crdt::Operation;
use tensor_gossip::store::Store;

use crate::Result;

async fn writing(client: &Client, write: &wire::CrdtWrite, trim: &wire::CrdtTrim) -> Result {
    let _: bool = client.crdt_write("visits", write, Some("request-1")).await?.applied;
    client.crdt_trim("events", trim).await?;
    client.crdt_delete("visits").await?;
    Ok(())
}

async fn reading(client: &Client) -> Result {
    client.crdt_get("visits").await?;
    client.crdt_get_as("visits", "counter").await?;
    client.crdt_log("events", None, Some(100)).await?;
    client.crdt_list("run/", None).await?;
    client.crdt_changes("run/", None).await?;
    Ok(())
}

async fn patterns(client: &Client, query: &wire::PatternQuery) -> Result {
    let key: String = wire::pattern_key(["run-12", "run-4"]);
    client.crdt_nearest(query).await?;
    client.crdt_duplicates(Some(0.95), Some(100)).await?;
    client.crdt_conflicts(None).await?;
    client.crdt_resolve(&key, None).await?;
    Ok(())
}

async fn operating(client: &Client, admin: &Admin) -> Result {
    client.members().await?;
    client.crdt_status().await?;
    admin.crdt_checkpoint().await?;
    Ok(())
}

fn without_a_node(folder: &Path, operation: Operation, now_ms: u64) -> Result {
    let store = Store::open(folder)?;
    store.write("visits", operation, None, now_ms)?;
    let _ = store.get("visits");
    Ok(())
}
