//! Exports a snapshot from a node whose disk is full or whose files are gone. Writing a Raft snapshot first, as usual,
//! could stop that node.

use std::io::{self, Cursor, Read, Write};
use std::sync::Arc;

use tensor_chain::log::HeldLog;
use tensor_chain::replicated::{MayOmit, ReplicatedChain, SnapshotDraft};

use crate::api::{AdminError, Export};
use crate::raft::replica::Replica;
use crate::raft::runtime::blocking::blocking;

/// The most memory for a snapshot's state, which consists mostly of client sessions. The blocks are streamed.
const MAX_STATE_BYTES: usize = 256 << 20;

impl Replica {
    /// Exports everything that is applied, and keeps the snapshot's state in memory instead of a file.
    pub(super) async fn export_from_memory(
        &self,
        held: HeldLog,
        may_omit: MayOmit,
    ) -> Result<Export, AdminError> {
        // No entry is applied while the state machine runs this.
        let chain = Arc::clone(&self.inner.chain);
        let captured = self.raft().with_state_machine(|_| Box::pin(blocking(move || chain.snapshot()))).await;
        let captured = captured.map_err(|_| AdminError::Stopped)?;
        let draft = captured.map_err(failed)?.map_err(failed)?;

        let chain = Arc::clone(&self.inner.chain);
        blocking(move || export(draft, &chain, held, may_omit)).await.map_err(failed)?
    }
}

fn export(
    draft: SnapshotDraft,
    chain: &Arc<ReplicatedChain>,
    held: HeldLog,
    may_omit: MayOmit,
) -> Result<Export, AdminError> {
    if may_omit != MayOmit::Damaged
        && let Some(damage) = chain.damage().first()
    {
        return Err(failed(format!("this node has a damaged block; ask another: {damage}")));
    }
    let Some((position, tip)) = draft.header().position.zip(draft.header().tip) else {
        return Err(failed("the chain has no genesis block yet"));
    };

    let mut state = StateBuffer::default();
    draft.write(&mut state).map_err(failed)?;
    let log = chain.download(held, tip, may_omit).map_err(failed)?;

    Ok(Export {
        log_index: position.index,
        height: tip.height,
        len: state.0.len() as u64 + log.len,
        bytes: Box::new(Cursor::new(state.0).chain(log.bytes)),
    })
}

fn failed(reason: impl ToString) -> AdminError {
    AdminError::SnapshotFailed { reason: reason.to_string() }
}

/// Takes up to [`MAX_STATE_BYTES`].
#[derive(Default)]
struct StateBuffer(Vec<u8>);

impl Write for StateBuffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.0.len() + bytes.len() > MAX_STATE_BYTES {
            return Err(io::Error::other(
                "this node's disk is full or faulty, and its sessions are too large to copy in memory",
            ));
        }
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
