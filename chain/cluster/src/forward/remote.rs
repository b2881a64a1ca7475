//! Forwarding from a node that is not a member of the group, and so has to find the leader by other means.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tensor_chain::replicated::two_phase::{Step, StepOutcome};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{Instant, timeout};

use super::batcher::{Batcher, Framing, Job, Undelivered};
use super::messages::{FULL_FRAME_BYTES, Request, Response, cost};
use super::{Attempts, Caller, QUEUE_BYTES};
use crate::api::{Peer, SubmitError, Write, WriteResult};
use crate::link::PeerLink;
use crate::multiplexer::{ServiceId, ServiceLink};

/// Sends requests in batches to the [`Forwarder`](super::Forwarder) of one node, which is believed to lead its group.
///
/// Each request gets one attempt, as a [trusted](Caller::Trusted) caller. [`Retry`](SubmitError::Retry) means that
/// nothing was appended, perhaps because that node does not lead.
pub struct Remote {
    batcher: Batcher,
    room: Arc<Semaphore>,
    write_timeout: Duration,
}

impl fmt::Debug for Remote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Remote").finish_non_exhaustive()
    }
}

impl Remote {
    /// `link` must reach the group's replicas, like the one that they were started with.
    #[must_use]
    pub fn new(link: Arc<dyn PeerLink>, leader: Peer, write_timeout: Duration) -> Self {
        let link = Arc::new(ServiceLink { id: ServiceId::Forward, link });
        let batcher = Batcher::start(link, leader, Framing::SHARD, write_timeout, Arc::default());
        Self { batcher, room: Arc::new(Semaphore::new(QUEUE_BYTES)), write_timeout }
    }

    /// Submits as many of the first writes as fit a frame, at least one, and returns their results.
    pub async fn submit(&self, writes: &[Write]) -> Vec<WriteResult> {
        let mut bytes = 0;
        let fits = |write: &&Write| {
            let has_room = bytes < FULL_FRAME_BYTES;
            bytes += cost(write);
            has_room
        };
        let part: Vec<Write> = writes.iter().take_while(fits).cloned().collect();
        let count = part.len();
        match self.send(Request::Writes(Caller::Trusted, part)).await {
            Ok(Response::Writes(results)) if results.len() == count => results,
            other => vec![Err(other.err().unwrap_or(SubmitError::Unknown)); count],
        }
    }

    /// Proposes a step of two-phase commit.
    ///
    /// # Errors
    /// As [`Replica::propose`](crate::Replica::propose).
    pub async fn propose(&self, step: Step) -> Result<StepOutcome, SubmitError> {
        match self.send(Request::Step(Caller::Trusted, Box::new(step))).await? {
            Response::Step(result) => result,
            _ => Err(SubmitError::Unknown),
        }
    }

    async fn send(&self, request: Request) -> Result<Response, SubmitError> {
        let (reply, response) = oneshot::channel();
        let _room = Attempts::of(request.cost()).room(&self.room)?;
        self.batcher.push(Job { request, reply, queued: Instant::now(), _room });
        match timeout(self.write_timeout, response).await {
            Ok(Ok(Ok(response))) => Ok(response),
            Ok(Ok(Err(Undelivered::NotSent))) => Err(SubmitError::Retry),
            _ => Err(SubmitError::Unknown),
        }
    }
}
