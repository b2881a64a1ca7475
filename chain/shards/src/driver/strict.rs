//! Strict cuts, which lock every shard.
//!
//! Back-to-back cuts would starve the writers. The leader of shard 0 therefore takes the cuts of all nodes, one at a
//! time, and pauses after each for as long as it took.

use std::time::Duration;

use bytes::Bytes;
use tensor_chain::encoding::Encode;
use tensor_chain::replicated::two_phase::{Part, Tx};
use tensor_cluster::api::SubmitError;
use tensor_cluster::forward::Caller;
use tokio::time::{Instant, sleep_until};

use super::service::Request;
use super::transaction::Split;
use super::{CommitError, Driver};
use crate::cut::{Cut, CutError};
use crate::groups::Topic;
use crate::map::ROOT;

/// Leaves a caller most of its timeout after a cut that was slow.
const MAX_PAUSE: Duration = Duration::from_secs(2);
/// A caller may wait for the rest of one cut, the pause, and a cut of its own.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// Starts a response that reports a full disk. No token has this byte, so earlier releases report a failure too.
const DISK_FULL: u8 = 0xff;

#[derive(Debug)]
pub(super) struct LastCut {
    began: Instant,
    result: Result<Cut, CutError>,
    pause_until: Instant,
}

impl Driver {
    /// Returns heights that all shards had at one moment during the call. A [`cut`](Self::cut) reads them at different
    /// moments, so it can hold a write to one shard and lack an earlier write to another.
    ///
    /// It locks every shard, so all writes wait for the length of one commit. Calls in quick succession wait for the
    /// writers in turn, and those that wait together share a cut, on whichever node.
    ///
    /// # Errors
    /// A shard does not respond, or stays locked by another transaction.
    pub async fn strict_cut(&self) -> Result<Cut, CutError> {
        if self.0.shards.count() == 1 {
            return self.cut().await;
        }
        if !self.may_restart() {
            // The leader may be of a release that does not know the request.
            return self.strict_cut_here().await;
        }
        let request = Request::StrictCut.to_bytes().into();
        let within = self.0.shards.stretched(CALL_TIMEOUT);
        let response = self.0.shards.call_leader(ROOT, Topic::Driver, request, within).await;
        match response.as_deref() {
            Ok(&[DISK_FULL, used_percent, limit_percent]) => {
                Err(CutError::DiskFull { used_percent, limit_percent })
            }
            Ok(token) => {
                str::from_utf8(token).ok().and_then(|token| token.parse().ok()).ok_or(CutError::NotLocked)
            }
            Err(_) => Err(CutError::NotLocked),
        }
    }

    /// Responds with the token, with the usage of a full disk, or with nothing if the shards could not be locked.
    pub(super) async fn serve_strict_cut(&self) -> Bytes {
        match self.strict_cut_here().await {
            Ok(cut) => cut.to_string().into(),
            Err(CutError::DiskFull { used_percent, limit_percent }) => {
                vec![DISK_FULL, used_percent, limit_percent].into()
            }
            Err(_) => Bytes::new(),
        }
    }

    async fn strict_cut_here(&self) -> Result<Cut, CutError> {
        let (driver, asked) = (self.clone(), Instant::now());
        // In a task, so that a caller who gives up leaves no shard locked.
        let task = tokio::spawn(async move { driver.strict_cut_after(asked).await });
        task.await.unwrap_or(Err(CutError::NotLocked))
    }

    async fn strict_cut_after(&self, asked: Instant) -> Result<Cut, CutError> {
        let mut last = self.0.last_strict_cut.lock().await;
        match &*last {
            Some(last) if last.began > asked => return last.result.clone(),
            Some(last) => sleep_until(last.pause_until).await,
            None => {}
        }
        let began = Instant::now();
        let result = self.lock_all_shards().await;
        let pause_until = Instant::now() + began.elapsed().min(MAX_PAUSE);
        *last = Some(LastCut { began, result: result.clone(), pause_until });
        result
    }

    async fn lock_all_shards(&self) -> Result<Cut, CutError> {
        let (shards, started_ms) = (0..self.0.shards.count(), self.0.config.clock.now_ms());
        let tx = Tx::new(self.unique_id(started_ms), shards.clone(), started_ms);
        let parts = shards.clone().map(|shard| (shard, Part::Exclusive)).collect();
        let commit =
            self.commit_across(Caller::Trusted, tx, Split { parts, additions: Vec::new() }, true).await;
        let receipts = commit.map_err(cut_error)?.receipts;
        // A part that writes nothing has the tip as its receipt, and no tip moved while all were locked.
        let height = |shard| receipts.get(&shard).map(|receipt| receipt.height);
        shards.map(height).collect::<Option<_>>().map(Cut::new).ok_or(CutError::NotLocked)
    }
}

fn cut_error(error: CommitError) -> CutError {
    match error {
        CommitError::Write(SubmitError::DiskFull { used_percent, limit_percent }) => {
            CutError::DiskFull { used_percent, limit_percent }
        }
        _ => CutError::NotLocked,
    }
}
