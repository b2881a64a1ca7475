//! The cluster as a [`Database`], for one user.

use std::ops::RangeInclusive;
use std::pin::pin;
use std::sync::Arc;

use futures_util::future::try_join_all;
use tensor_chain::encoding::Decode;
use tensor_chain::replicated::AccessRole;
use tensor_chain::{ChainError, Changeset, Height, MAX_BLOCK_BYTES, TensorChain};
use tensor_client::at::At;
use tensor_client::wire;
use tensor_cluster::api::Write;
use tensor_kernels::SparseVec;
use tensor_shards::cut::Cut;
use tensor_shards::map::ROOT;
use tensor_sql::database::{
    BlockSummary, Content, DocumentRows, DocumentScan, Entry, HistoryPage, KeyPage, KeyRange, Member,
    Neighbor, Receipt, Report, Search, SearchMethod, Snapshot, View,
};
use tensor_sql::{Database, Error, Result, Row, Session, SqlState, async_trait, local};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;

use super::sessions::PAGE_READS;
use super::{Sessions, errors};
use crate::monitor::metrics::SqlMetrics;
use crate::service::commit::Written;
use crate::service::ledger::sql_calls::{ShardCall, ShardReply, call};
use crate::service::ledger::{self, Past, documents, keys, search};
use crate::service::shards::await_map;
use crate::service::threads::as_part_of;
use crate::service::user::User;
use crate::service::{Consistency, Service, scope, status};

/// Keys that are read from the shards at once.
const CONCURRENT_READS: usize = 16;
/// A page of history with vectors of this dimension takes up to 8 MiB, and counts as one read.
const DIMENSION_PER_READ: usize = 2_048;

/// A new session in which this user's role decides what may run.
pub(crate) fn session(user: User, sessions: &Sessions, metrics: &SqlMetrics, node: Handle) -> Session {
    let (limits, page_reads) = (sessions.limits.clone(), Arc::clone(&sessions.page_reads));
    metrics.sessions.inc();
    Session::new(
        Arc::new(Cluster {
            service: Arc::clone(&user.service),
            user,
            page_reads,
            metrics: metrics.clone(),
            node,
        }),
        limits,
    )
}

struct Cluster {
    service: Arc<Service>,
    user: User,
    page_reads: Arc<Semaphore>,
    metrics: SqlMetrics,
    /// The node's runtime.
    node: Handle,
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.metrics.sessions.dec();
    }
}

impl Cluster {
    async fn read<T>(&self, read: impl Future<Output = Result<T>>) -> Result<T> {
        let with_map = async {
            await_map(&self.service).await?;
            read.await
        };
        as_part_of(&self.node, self.user.read(with_map)).await
    }

    /// A read that may return megabytes. It counts as `weight` of those that can run at once.
    async fn read_page<T>(&self, weight: usize, read: impl Future<Output = Result<T>>) -> Result<T> {
        let _turn = self.page_reads.acquire_many(weight.min(PAGE_READS as usize) as u32).await;
        self.read(read).await
    }

    /// The weight of a page with changes, whose vectors are stored sparse and returned dense.
    fn history_weight(&self) -> usize {
        local::dimension(&self.service.upstream.chain())
            .map_or(1, |dimension| dimension.div_ceil(DIMENSION_PER_READ))
    }

    async fn require(&self, role: AccessRole) -> Result<()> {
        Ok(as_part_of(&self.node, self.user.require(role)).await.map(drop)?)
    }

    async fn call(&self, shard: u16, question: ShardCall) -> Result<ShardReply> {
        let limited = async {
            scope::require_all("this statement")?;
            call(&self.service, shard, question).await
        };
        self.read(limited).await
    }

    /// A view as the routes name it.
    fn view(&self, view: &View) -> ledger::View {
        let (shard, at) = match view {
            View::Latest => return ledger::View::default(),
            View::At(snapshot) => (None, Past::Token(cut(snapshot))),
            View::Shard { shard, height } => (Some(*shard), Past::At(At::Height(*height))),
        };
        // Without shards the snapshot was taken on this node, which therefore needs no quorum to have it.
        let consistency =
            if self.service.sharded().is_some() { Consistency::Linearizable } else { Consistency::Stale };
        ledger::View { shard, at: Some(at), consistency }
    }

    async fn get_here(&self, keys: &[String], view: &View) -> Result<Vec<Option<Entry>>> {
        let named = match view {
            View::Latest => None,
            View::At(snapshot) => snapshot.heights.first().copied(),
            View::Shard { height, .. } => Some(*height),
        };
        let height = match named {
            Some(height) => height,
            None => self.service.read_point(Consistency::Linearizable).await?.height.0,
        };
        let is_point_read =
            keys.len() == 1 && (named.is_none() || height == self.service.upstream.chain().height().0);
        let keys = keys.to_vec();
        let get = move |chain: &TensorChain| Ok(local::get_page(chain, &keys, height));
        if is_point_read { self.service.read_inline(get).await? } else { self.service.look_up(get).await? }
    }

    async fn get_from_shards(&self, keys: &[String], view: &View) -> Result<Vec<Option<Entry>>> {
        let (view, mut entries) = (self.view(view), Vec::new());
        for chunk in keys.chunks(CONCURRENT_READS) {
            let reads: Vec<_> = chunk.iter().map(|key| keys::read(&self.service, key, &view, true)).collect();
            entries.extend(try_join_all(reads).await?.into_iter().map(|read| {
                let content = read.vector.map_or(Content::Bytes(read.value), Content::Vector);
                read.written.map(|height| Entry { height, content })
            }));
            if entries.iter().flatten().map(|entry: &Entry| entry.content.size()).sum::<usize>()
                >= MAX_BLOCK_BYTES
            {
                break;
            }
        }
        Ok(entries)
    }
}

#[async_trait]
impl Database for Cluster {
    async fn dimension(&self) -> Result<usize> {
        self.read(async { local::dimension(&self.service.upstream.chain()) }).await
    }

    async fn snapshot(&self) -> Result<Snapshot> {
        let latest = async {
            let heights =
                ledger::latest(&self.service).await?.heights().iter().map(|height| height.0).collect();
            Ok(Snapshot { heights })
        };
        self.read(latest).await
    }

    fn shard_count(&self) -> u16 {
        self.service.shard_count()
    }

    fn shard_of(&self, key: &str) -> u16 {
        self.service.shard_of(key).unwrap_or(ROOT)
    }

    async fn get(&self, keys: &[String], view: &View) -> Result<Vec<Option<Entry>>> {
        let mut entries = Vec::new();
        while entries.len() < keys.len() {
            entries.extend(self.get_page(&keys[entries.len()..], view).await?);
        }
        Ok(entries)
    }

    async fn get_page(&self, keys: &[String], view: &View) -> Result<Vec<Option<Entry>>> {
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        let get = async {
            // A key outside the token's scope has no row.
            let keys = &keys[..keys.iter().take_while(|key| scope::covers(key)).count()];
            match self.service.sharded() {
                _ if keys.is_empty() => Ok(vec![None]),
                None => self.get_here(keys, view).await,
                // Boxed, to keep the future of a point read small.
                Some(_) => Box::pin(self.get_from_shards(keys, view)).await,
            }
        };
        // Pinned here, or each of the futures around it would hold and move a copy.
        self.read_page(usize::from(keys.len() > 1), pin!(get)).await
    }

    async fn list(&self, range: &KeyRange, view: &View) -> Result<KeyPage> {
        let KeyRange { prefix, after, limit } = range.clone();
        let list = async {
            // Only the scans of `kv` and `vectors` list keys.
            let range = keys::KeyRange { prefix, after, limit, skips_documents: true };
            let wire::Keys { keys, more, .. } = keys::list(&self.service, range, &self.view(view)).await?.1;
            Ok(KeyPage { keys, more })
        };
        self.read_page(1, list).await
    }

    async fn nearest(&self, query: &Search, view: &View) -> Result<Vec<Neighbor>> {
        let vector = SparseVec::from_dense(&query.vector).map_err(ChainError::from)?;
        let nearest = async {
            let among = (query.metric.into(), query.prefix.clone());
            let found = search::nearest(&self.service, vector, query.k, among, &self.view(view)).await?;
            let neighbor = |wire::NearKey { key, score, height, .. }| Neighbor { key, score, height };
            Ok(found.results.into_iter().map(neighbor).collect())
        };
        self.read(nearest).await
    }

    async fn collections(&self, view: &View) -> Result<Vec<String>> {
        let all =
            self.read(async { Ok(documents::collections(&self.service, false, &self.view(view)).await?) });
        Ok(all.await?.into_iter().map(|collection| collection.name).collect())
    }

    async fn documents(&self, scan: &DocumentScan, view: &View) -> Result<DocumentRows> {
        let (service, name, view) = (&self.service, &scan.collection, &self.view(view));
        let read = async {
            let (found, next) = if let Some((vector, metric)) = &scan.nearest {
                let mut search = wire::DocumentSearch::new([vector], scan.limit);
                (search.filter, search.metric, search.with_vectors) =
                    (scan.filter.clone(), Some((*metric).into()), true);
                (documents::search(service, name, &search, view).await?.results.concat(), None)
            } else {
                let mut selection = wire::DocumentSelection::new(scan.filter.clone());
                (selection.after, selection.limit, selection.with_vectors) =
                    (scan.after.clone(), Some(scan.limit), scan.with_vectors);
                let page = documents::list(service, name, &selection, view).await?;
                (page.documents, page.next)
            };
            let row = |wire::Document { id, text, metadata, vector, height, .. }| {
                scan.row((id, text, &metadata), vector.unwrap_or_default(), height)
            };
            Ok(DocumentRows { rows: found.into_iter().map(row).collect(), next })
        };
        self.read_page(1, Box::pin(read)).await
    }

    async fn explain_search(&self, _: &Search) -> Result<SearchMethod> {
        self.read(async { local::search_method(&self.service.upstream.chain()) }).await
    }

    async fn history(&self, key: &str, from: u64) -> Result<HistoryPage> {
        let question = ShardCall::History { key: key.to_owned(), from };
        match self
            .read_page(self.history_weight(), async {
                scope::check(key)?;
                call(&self.service, self.shard_of(key), question).await
            })
            .await?
        {
            ShardReply::History(page) => Ok(page),
            _ => Err(wrong_reply()),
        }
    }

    async fn blocks(
        &self,
        shard: u16,
        heights: RangeInclusive<u64>,
        with_changes: bool,
    ) -> Result<Vec<BlockSummary>> {
        let weight = if with_changes { self.history_weight() } else { 1 };
        let blocks = async {
            scope::require_all("reading whole blocks")?;
            call(&self.service, shard, ShardCall::Blocks { heights, with_changes }).await
        };
        match self.read_page(weight, blocks).await? {
            ShardReply::Blocks(blocks) => Ok(blocks),
            _ => Err(wrong_reply()),
        }
    }

    async fn commit(&self, changeset: Changeset, begin: &Snapshot) -> Result<Receipt> {
        let begin = changeset.begin_height().map(|_| cut(begin));
        let commit = async {
            await_map(&self.service).await?;
            self.service.commit_transaction(Write { changeset, session: None }, begin, 0).await
        };
        let Written { committed, shard, .. } = as_part_of(&self.node, self.user.write(commit))
            .await?
            .map_err(|error| errors::of_commit(error, &self.service.upstream.chain()))?;
        Ok(Receipt { height: committed.height.0, hash: committed.block_hash.to_string(), shard })
    }

    async fn report(&self, shard: u16, report: Report) -> Result<Vec<Row>> {
        match self.call(shard, ShardCall::Report(report)).await? {
            ShardReply::Rows(rows) => Ok(rows),
            _ => Err(wrong_reply()),
        }
    }

    async fn compensation(&self, shard: u16, to: u64, from: u64) -> Result<Option<Changeset>> {
        self.require(AccessRole::Admin).await?;
        match self.call(shard, ShardCall::Compensation { to, from }).await? {
            ShardReply::Changeset(bytes) => {
                bytes.map(|bytes| Changeset::from_bytes(&bytes).map_err(|_| wrong_reply())).transpose()
            }
            _ => Err(wrong_reply()),
        }
    }

    /// It needs no quorum: it is asked for when there is none.
    async fn members(&self) -> Result<Vec<Member>> {
        as_part_of(&self.node, self.user.read(async { scope::require_all("the cluster's status") })).await?;
        let view = as_part_of(&self.node, status::of_cluster(&self.service)).await;
        let latest_term = view.members.iter().filter_map(|member| Some(member.status.as_ref()?.term)).max();
        let role = |status: wire::Status| match status.role == "leader" && Some(status.term) < latest_term {
            true => "former leader".to_owned(),
            false => status.role,
        };
        let member = |wire::MemberView { node, http_address, voter, status, .. }| Member {
            node,
            address: http_address,
            is_voter: voter,
            health: status
                .as_ref()
                .map_or_else(|| "unreachable".to_owned(), |status| status.health.status.to_string()),
            height: status.as_ref().map(|status| status.height),
            role: status.map(role),
        };
        Ok(view.members.into_iter().map(member).collect())
    }
}

fn cut(snapshot: &Snapshot) -> Cut {
    Cut::new(snapshot.heights.iter().copied().map(Height).collect())
}

fn wrong_reply() -> Error {
    Error::new(SqlState::INTERNAL_ERROR, "invalid message between nodes")
}
