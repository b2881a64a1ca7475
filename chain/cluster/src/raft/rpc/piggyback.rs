//! Piggybacks the commit index on the next entry, if one follows soon.
//!
//! openraft sends each new commit index at once in an empty AppendEntries request. That doubles the number of
//! messages just when the leader has a client to answer. The next request on the stream carries the same
//! information, and its response counts for both.

use std::time::Duration;

use futures_util::stream::{self, Stream, StreamExt};
use openraft::raft::AppendEntriesRequest;
use tokio::time::{Instant, timeout_at};

use crate::raft::types::TypeConfig;

/// How long a request without entries waits for another.
const WAIT: Duration = Duration::from_millis(1);

type Append = AppendEntriesRequest<TypeConfig>;

/// Drops each empty request that is soon followed by another. A heartbeat is alone in its stream, and is not delayed.
pub(in crate::raft) fn piggybacked(
    requests: impl Stream<Item = Append> + Unpin,
) -> impl Stream<Item = Append> {
    stream::unfold(requests.fuse(), |mut requests| async move {
        let mut request = requests.next().await?;
        let due = Instant::now() + WAIT;
        while request.entries.is_empty()
            && let Ok(Some(next)) = timeout_at(due, requests.next()).await
        {
            request = next;
        }
        Some((request, requests))
    })
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tensor_chain::replicated::LogPosition;

    use super::*;
    use crate::raft::types::{Entry, Payload, RaftNode, Vote, log_id};

    /// Requests that say 0, 1, … of what is committed, with an entry where `true`.
    fn requests(have_entries: &[bool]) -> impl Stream<Item = Append> + Unpin {
        stream::iter((0..).zip(have_entries).map(|(index, has_entry)| {
            let log_id = log_id(LogPosition { term: 1, index });
            let entries = Vec::from_iter(has_entry.then_some(Entry { log_id, payload: Payload::Blank }));
            let vote = Vote::new_committed(1, RaftNode([0; 32]));
            Append { vote, prev_log_id: None, leader_commit: Some(log_id), entries }
        }))
    }

    fn committed(request: Append) -> u64 {
        request.leader_commit.unwrap().index()
    }

    #[tokio::test]
    async fn only_what_another_request_repeats_is_left_out_and_the_last_does_not_wait() {
        let sent = piggybacked(requests(&[true, false, false, true, true, false, false])).map(committed);
        assert_eq!(sent.collect::<Vec<_>>().now_or_never().unwrap(), [0, 3, 4, 6]);
    }

    #[tokio::test]
    async fn a_commit_that_no_entry_follows_goes_by_itself() {
        let sent = piggybacked(requests(&[true, false]).chain(stream::pending())).map(committed);
        let sent = tokio::time::timeout(Duration::from_secs(60), sent.take(2).collect::<Vec<_>>());
        assert_eq!(sent.await.unwrap(), [0, 1]);
    }
}
