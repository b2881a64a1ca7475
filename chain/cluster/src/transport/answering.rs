//! Serves streams opened by a peer: passes requests to the service and sends the responses back.
//!
//! Each stream has its own task, which ends with the stream, so a cancelled request stops the work on its
//! response.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::{BoxStream, StreamExt, unfold};
use tensor_chain::NodeId;
use tokio_util::task::TaskTracker;

use super::frame::Exchange;
use super::stream::{MessageStream, RecvHalf, StreamError};
use crate::link::PeerService;

/// Answers one peer.
pub(super) struct Answering {
    pub(super) service: Arc<dyn PeerService>,
    pub(super) peer: NodeId,
    pub(super) tasks: TaskTracker,
}

impl Answering {
    /// Starts to answer on a stream.
    pub(super) fn begin(&self, exchange: Exchange, stream: MessageStream) {
        let (service, peer) = (Arc::clone(&self.service), self.peer);
        self.tasks.spawn(async move {
            // The peer sees how the stream ended, and there is no local caller to report to.
            let _ = match exchange {
                Exchange::Call => answer_call(&*service, peer, stream).await,
                Exchange::Stream => answer_stream(&*service, peer, stream).await,
            };
        });
    }
}

async fn answer_call(
    service: &dyn PeerService,
    peer: NodeId,
    MessageStream { mut sender, mut receiver }: MessageStream,
) -> Result<(), StreamError> {
    let Some(request) = receiver.recv().await? else { return Ok(()) };
    let answer = tokio::select! {
        answer = service.call(peer, request) => answer,
        () = sender.given_up() => return Ok(()),
    };
    if let Some(answer) = answer {
        sender.send(answer).await?;
    }
    sender.finish();
    receiver.recv().await.map(drop) // its end
}

async fn answer_stream(
    service: &dyn PeerService,
    peer: NodeId,
    MessageStream { mut sender, receiver }: MessageStream,
) -> Result<(), StreamError> {
    let mut answers = service.stream(peer, messages(receiver));
    loop {
        let answer = tokio::select! {
            answer = answers.next() => answer,
            () = sender.given_up() => return Ok(()),
        };
        match answer {
            Some(answer) => sender.send(answer).await?,
            None => break,
        }
    }
    sender.finish();
    Ok(())
}

/// The messages of a stream until its end, or until it is given up.
fn messages(receiver: RecvHalf) -> BoxStream<'static, Bytes> {
    let next = |mut receiver: RecvHalf| async move {
        let message = receiver.recv().await.ok().flatten()?;
        Some((message, receiver))
    };
    unfold(receiver, next).boxed()
}
