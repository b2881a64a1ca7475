//! A [`Database`] on a chain in this process.

use std::ops::RangeInclusive;
use std::sync::Arc;

use async_trait::async_trait;
use tensor_chain::{Changeset, CommitError, Height, TensorChain};

use crate::database::{
    BlockSummary, Database, DocumentRows, DocumentScan, Entry, HistoryPage, KeyPage, KeyRange, Member,
    Neighbor, Receipt, Report, Search, SearchMethod, Snapshot, View,
};
use crate::error::{Error, Result, SqlState};
use crate::local;
use crate::value::Row;

/// An embedded chain. Its user may do everything. The calls run on tokio's blocking threads.
#[derive(Debug, Clone)]
pub struct Embedded {
    chain: Arc<TensorChain>,
}

impl Embedded {
    /// Serves an initialized chain.
    #[must_use]
    pub const fn new(chain: Arc<TensorChain>) -> Self {
        Self { chain }
    }

    async fn run<T: Send + 'static>(
        &self,
        call: impl FnOnce(&TensorChain) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let chain = Arc::clone(&self.chain);
        let finished = tokio::task::spawn_blocking(move || call(&chain)).await;
        finished.map_err(|error| Error::new(SqlState::INTERNAL_ERROR, error.to_string()))?
    }

    fn height(&self, view: &View) -> u64 {
        let named = match view {
            View::Latest => None,
            View::At(snapshot) => snapshot.heights.first().copied(),
            View::Shard { height, .. } => Some(*height),
        };
        named.unwrap_or_else(|| self.chain.height().0)
    }
}

#[async_trait]
impl Database for Embedded {
    async fn dimension(&self) -> Result<usize> {
        local::dimension(&self.chain)
    }

    async fn snapshot(&self) -> Result<Snapshot> {
        Ok(Snapshot { heights: vec![self.chain.height().0] })
    }

    fn shard_count(&self) -> u16 {
        1
    }

    fn shard_of(&self, _: &str) -> u16 {
        0
    }

    async fn get(&self, keys: &[String], view: &View) -> Result<Vec<Option<Entry>>> {
        let (keys, height) = (keys.to_vec(), self.height(view));
        self.run(move |chain| local::get(chain, &keys, height)).await
    }

    async fn get_page(&self, keys: &[String], view: &View) -> Result<Vec<Option<Entry>>> {
        let (keys, height) = (keys.to_vec(), self.height(view));
        self.run(move |chain| local::get_page(chain, &keys, height)).await
    }

    async fn list(&self, range: &KeyRange, view: &View) -> Result<KeyPage> {
        let (range, height) = (range.clone(), self.height(view));
        self.run(move |chain| local::list(chain, &range, height)).await
    }

    async fn list_skipping_documents(&self, range: &KeyRange, view: &View) -> Result<KeyPage> {
        let (KeyRange { prefix, after, limit }, height) = (range.clone(), Height(self.height(view)));
        self.run(move |chain| {
            Ok(local::page(
                chain.list_skipping_documents(&prefix, after.as_deref(), limit.saturating_add(1), height)?,
                limit,
            ))
        })
        .await
    }

    async fn nearest(&self, search: &Search, view: &View) -> Result<Vec<Neighbor>> {
        let (search, height) = (search.clone(), self.height(view));
        self.run(move |chain| local::nearest(chain, &search, height)).await
    }

    async fn collections(&self, view: &View) -> Result<Vec<String>> {
        let at = Some(Height(self.height(view)));
        self.run(move |chain| {
            Ok(chain.collections(at)?.iter().map(|found| found.name().to_owned()).collect())
        })
        .await
    }

    async fn documents(&self, scan: &DocumentScan, view: &View) -> Result<DocumentRows> {
        let (scan, height) = (scan.clone(), self.height(view));
        self.run(move |chain| local::documents(chain, &scan, height)).await
    }

    async fn explain_search(&self, _: &Search) -> Result<SearchMethod> {
        local::search_method(&self.chain)
    }

    async fn history(&self, key: &str, from: u64) -> Result<HistoryPage> {
        let key = key.to_owned();
        self.run(move |chain| local::history(chain, &key, from)).await
    }

    async fn blocks(
        &self,
        _: u16,
        heights: RangeInclusive<u64>,
        with_changes: bool,
    ) -> Result<Vec<BlockSummary>> {
        self.run(move |chain| local::blocks(chain, heights, with_changes)).await
    }

    async fn commit(&self, changeset: Changeset, _: &Snapshot) -> Result<Receipt> {
        let commit = |chain: &TensorChain| match chain.commit_changeset_detailed(changeset) {
            Err(CommitError::Refused(refusal)) => Err(Error::of_refusal(refusal, chain)),
            outcome => Ok(outcome?.receipt),
        };
        let receipt = self.run(commit).await?;
        Ok(Receipt { height: receipt.height.0, hash: receipt.hash.to_string(), shard: None })
    }

    async fn report(&self, _: u16, report: Report) -> Result<Vec<Row>> {
        // Without a cluster, a block is final once it is written.
        self.run(move |chain| report.answer(chain, Some(chain.height().0))).await
    }

    async fn compensation(&self, _: u16, to: u64, from: u64) -> Result<Option<Changeset>> {
        self.run(move |chain| local::compensation(chain, to, from)).await
    }

    async fn members(&self) -> Result<Vec<Member>> {
        Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "this is a data directory, not a cluster")
            .with_hint("In the shell `tensorchain sql`, connect to one with CLUSTER CONNECT 'host:port'."))
    }
}
