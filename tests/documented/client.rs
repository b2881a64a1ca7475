//! `Ledger`, `Client` and `Admin`: `ledger.md`, and the pages on the routes that they call.

use tensor_chain::TensorChain;
use tensor_chain::replicated::AccessRole;
use tensor_client::at::At;
use tensor_client::{Admin, Client, Ledger, LedgerErrorKind, wire};
use tensor_server::http::HttpConfig;

use crate::Result;

fn opening(chain: TensorChain, client: Client) -> Result<[Ledger; 4]> {
    Ok([
        Ledger::open("ledger")?,
        Ledger::connect(["http://127.0.0.1:8080"])?,
        Ledger::from_chain(chain),
        Ledger::from_client(client)?,
    ])
}

fn writing(ledger: Ledger) -> Result<String> {
    let _: u64 = ledger.put("greeting", "hello")?.height();
    let text = match ledger.cas("greeting", Some(b"hi"), b"bye") {
        Err(error) if error.kind() == LedgerErrorKind::Condition => format!("{:?}", error.refused()),
        outcome => outcome?.to_string(),
    };
    ledger.close()?;
    Ok(text)
}

fn cleaning_up(ledger: &Ledger, before: At) -> Result {
    ledger.prune(before)?;
    ledger.leftovers()?;
    ledger.delete_leftovers("notes")?;
    Ok(())
}

async fn transactions(client: &Client, addition: &wire::Add, batch: wire::WriteBatch) -> Result {
    client.on_shard(1).begin().await?;
    client.add("total", addition).await?;
    client.commit_batch(&batch).await?;
    client.commit_batches(vec![batch]).await?;
    Ok(())
}

async fn vectors(client: &Client, nearest: &wire::NearestQuery, similar: &wire::DeltaQuery) -> Result {
    client.put_vector("point", &[0.6, 0.8]).await?;
    let _: Option<Vec<f32>> = client.get_vector("point", None).await?;
    client.nearest(nearest).await?;
    client.similar_transactions(similar).await?;
    Ok(())
}

async fn sql(client: &Client, request: &wire::SqlRequest) -> Result {
    client.sql(request).await?;
    client.sql_stream(request).await?;
    Ok(())
}

async fn auditing(client: &Client) -> Result {
    client.voter_keys().await?;
    client.checkpoint().await?;
    client.prove_value("greeting").await?;
    client.prove_write("greeting", 1).await?;
    client.prove_extension(10).await?;
    Ok(())
}

async fn reading_codebooks(client: &Client, scope: &wire::Scope) -> Result {
    client.codebook(scope).await?;
    client.local_codebook("price/").await?;
    client.analyze_codebook(scope, Some(0.8), None).await?;
    client.drift_series(scope, 100).await?;
    Ok(())
}

async fn changing_codebooks(admin: &Admin, file: &wire::CodebookFile, query: &wire::TrainQuery) -> Result {
    admin.install_codebook(file).await?;
    admin.train_codebook(query).await?;
    Ok(())
}

async fn contracts(client: &Client, admin: &Admin, rule: &wire::Rule, query: &wire::ContractQuery) -> Result {
    client.contract().await?;
    client.check_contract(query).await?;
    admin.put_rule(rule).await?;
    admin.remove_rule("bounded").await?;
    Ok(())
}

async fn administering(admin: &Admin, role: AccessRole) -> Result {
    admin.create_token("reader", role).await?;
    admin.list_tokens().await?;
    admin.revoke_token("reader").await?;
    admin.transfer("ad34194d1daa").await?;
    Ok(())
}

fn limit_of_searches(config: &HttpConfig) -> usize {
    config.max_searches
}
