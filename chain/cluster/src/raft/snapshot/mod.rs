//! The snapshot directory: creating, installing and exporting snapshots.
//!
//! ```text
//! snapshot/<index>.state  this node's newest snapshot; its blocks are the start of blocks.log
//! snapshot/installing/    a received snapshot that is being installed
//! ```
//!
//! An installation interrupted by a crash is finished first at the next start, because until then the chain
//! is between two log entries. It is complete once the state has its own name. A power loss can bring back any
//! part of `installing/` after that, which is only removed.

mod check;
pub(super) mod files;
pub(super) mod receiver;
mod repair;

use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, Read};
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tensor_chain::atomic_io::{AtomicWriter, settle_data_dir, sweep_orphans, sync_dir};
use tensor_chain::log::HeldLog;
use tensor_chain::replicated::{
    Horizon, LogPosition, MayOmit, ReplicatedChain, SnapshotDraft, SnapshotHeader,
};

use crate::api::Export;
use crate::raft::snapshot::files::{STATE, SnapshotFiles, in_file};
use crate::raft::snapshot::receiver::Receiving;

const INSTALLING: &str = "installing";

/// The directory of snapshots of one node.
#[derive(Debug)]
pub(super) struct Snapshots {
    dir: PathBuf,
    pub(super) receiving: Receiving,
    /// Whether the newest snapshot was found damaged when it was to be sent.
    is_damaged: AtomicBool,
}

/// A snapshot that is still to be written.
#[derive(Debug)]
pub(super) struct Draft {
    snapshot: SnapshotDraft,
    files: SnapshotFiles,
}

impl Snapshots {
    /// The snapshots of the chain in a directory. An installation that was cut short is finished, and what was being
    /// received is dropped. A damaged snapshot is made again.
    ///
    /// # Errors
    /// A medium that fails; a damaged snapshot that the index does not cover; a received one that cannot be installed.
    pub(super) fn open(data_dir: &Path, chain: &ReplicatedChain) -> io::Result<Self> {
        let snapshots = Self::of(data_dir);
        settle_data_dir(&snapshots.dir).map_err(io::Error::other)?;
        sweep_orphans(&snapshots.dir).map_err(io::Error::other)?;
        snapshots.receiving.begin_anew()?;
        let installing = snapshots.dir.join(INSTALLING);
        if snapshots.is_unfinished(&installing)? {
            tracing::info!("finishing the installation of a snapshot");
            snapshots.install_from(chain, &installing)?;
        } else if installing.exists() {
            // Installed, up to what was left to remove.
            snapshots.remove_installed(&installing)?;
        }
        snapshots.check_or_replace(chain)?;
        Ok(snapshots)
    }

    /// Like [`open`](Self::open), without checking or changing anything.
    pub(super) fn of(data_dir: &Path) -> Self {
        let dir = data_dir.join("snapshot");
        Self { receiving: Receiving::new(dir.clone()), dir, is_damaged: AtomicBool::new(false) }
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Asks the snapshots rather than the chain, which is back at its start if the index was discarded.
    fn is_unfinished(&self, installing: &Path) -> io::Result<bool> {
        let state = installing.join(STATE);
        if !state.exists() {
            return Ok(false);
        }
        let header = SnapshotHeader::read(BufReader::new(File::open(&state)?));
        let position = header.map_err(|error| in_file(&state, error))?.position;
        Ok(self.states()?.pop().is_none_or(|(newest, _)| newest < position.map_or(0, |at| at.index)))
    }

    /// Takes a snapshot of the chain's current state.
    pub(super) fn draft(&self, chain: &ReplicatedChain) -> io::Result<Draft> {
        let snapshot = chain.snapshot().map_err(io::Error::other)?;
        let header = snapshot.header().clone();
        let state = self.path_of(header.position);
        Ok(Draft { files: Self::own(header, state), snapshot })
    }

    /// The newest snapshot.
    pub(super) fn current(&self) -> io::Result<Option<SnapshotFiles>> {
        loop {
            let Some((_, state)) = self.states()?.pop() else { return Ok(None) };
            let file = match File::open(&state) {
                // A newer one has taken its place meanwhile.
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                file => file?,
            };
            let header = SnapshotHeader::read(BufReader::new(file));
            return Ok(Some(Self::own(header.map_err(|error| in_file(&state, error))?, state)));
        }
    }

    /// The newest snapshot and the blocks that it depends on as one byte stream, without what is `held`. `None` before
    /// the chain begins.
    pub(super) fn export(
        &self,
        chain: &Arc<ReplicatedChain>,
        held: HeldLog,
        may_omit: MayOmit,
    ) -> io::Result<Option<Export>> {
        // Said now, while there is a response to say it in.
        if let Some(damage) = chain.damage().first().filter(|_| may_omit != MayOmit::Damaged) {
            return Err(io::Error::other(format!("this node has a damaged block; ask another: {damage}")));
        }
        let Some(SnapshotFiles { header, state, .. }) = self.current()? else { return Ok(None) };
        let Some((position, tip)) = header.position.zip(header.tip) else { return Ok(None) };
        let (state, log) =
            (File::open(state)?, chain.download(held, tip, may_omit).map_err(io::Error::other)?);
        Ok(Some(Export {
            log_index: position.index,
            height: tip.height,
            len: state.metadata()?.len() + log.len,
            bytes: Box::new(state.chain(log.bytes)),
        }))
    }

    /// The horizon in the newest snapshot.
    pub(super) fn horizon(&self) -> io::Result<Option<Horizon>> {
        let Some((_, state)) = self.states()?.pop() else { return Ok(None) };
        Horizon::in_snapshot(BufReader::new(File::open(&state)?)).map_err(|error| in_file(&state, error))
    }

    /// How long ago the newest snapshot was made, as far as its file says.
    pub(super) fn age(&self) -> Option<Duration> {
        let (_, state) = self.states().ok()?.pop()?;
        fs::metadata(state).ok()?.modified().ok()?.elapsed().ok()
    }

    /// Brings the chain to a snapshot.
    pub(super) fn install(&self, chain: &ReplicatedChain, files: SnapshotFiles) -> io::Result<()> {
        let Some(received_in) = files.received_in else {
            // One that is here already, or lies elsewhere on this machine.
            let state = self.path_of(files.header.position);
            if files.state != state {
                let mut copy = AtomicWriter::for_data(&state).map_err(io::Error::other)?;
                io::copy(&mut File::open(&files.state)?, &mut copy)?;
                copy.commit().map_err(io::Error::other)?;
            }
            let state = BufReader::new(File::open(state)?);
            return chain.install_snapshot(state, None).map(drop).map_err(io::Error::other);
        };
        // The blocks that came go on from those that are here: a crash must not take them away.
        chain.sync().map_err(io::Error::other)?;
        let installing = self.dir.join(INSTALLING);
        fs::rename(&received_in.0, &installing)?;
        sync_dir(&self.dir).map_err(io::Error::other)?;
        self.install_from(chain, &installing)
    }

    fn install_from(&self, chain: &ReplicatedChain, installing: &Path) -> io::Result<()> {
        let state = installing.join(STATE);
        let open = || File::open(&state).map(BufReader::new);
        let header = SnapshotHeader::read(open()?).map_err(|error| in_file(&state, error))?;
        let applied = chain.applied().map_err(io::Error::other)?;
        if applied.is_none() || applied < header.position {
            chain.install_snapshot(open()?, Some(installing)).map_err(io::Error::other)?;
        }
        fs::rename(&state, self.path_of(header.position))?;
        sync_dir(&self.dir).map_err(io::Error::other)?;
        self.remove_installed(installing)
    }

    fn remove_installed(&self, installing: &Path) -> io::Result<()> {
        fs::remove_dir_all(installing)?;
        self.receiving.drop_unfinished();
        self.remove_older()
    }

    const fn own(header: SnapshotHeader, state: PathBuf) -> SnapshotFiles {
        SnapshotFiles { header, state, opened: OnceLock::new(), received_in: None }
    }

    fn path_of(&self, position: Option<LogPosition>) -> PathBuf {
        let index = position.map_or(0, |position| position.index);
        self.dir.join(format!("{index}.{STATE}"))
    }

    /// This node's own snapshots, ascending.
    fn states(&self) -> io::Result<Vec<(u64, PathBuf)>> {
        let mut states = Vec::new();
        for entry in fs::read_dir(&self.dir)? {
            let path = entry?.path();
            let name = path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
            let index = name.strip_suffix(STATE).and_then(|name| name.strip_suffix('.'));
            states.extend(index.and_then(|index| Some((index.parse().ok()?, path))));
        }
        states.sort_unstable();
        Ok(states)
    }

    fn remove_older(&self) -> io::Result<()> {
        let mut states = self.states()?;
        states.pop();
        states.into_iter().try_for_each(|(_, path)| match fs::remove_file(path) {
            // Another snapshot that was finished at the same time has done it.
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        })
    }
}

impl Draft {
    /// Writes the snapshot and makes it durable, in place of those before it.
    pub(super) fn finish(self) -> io::Result<SnapshotFiles> {
        let Self { snapshot, files } = self;
        let mut writer = BufWriter::new(AtomicWriter::for_data(&files.state).map_err(io::Error::other)?);
        snapshot.write(&mut writer).map_err(io::Error::other)?;
        let writer = writer.into_inner().map_err(io::IntoInnerError::into_error)?;
        writer.commit().map_err(io::Error::other)?;
        let dir = files.state.parent().map(Path::to_owned).unwrap_or_default();
        Snapshots::of(dir.parent().unwrap_or(Path::new(""))).remove_older()?;
        Ok(files)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::snapshot::files::{CHUNK_BYTES, Part};
    use crate::raft::snapshot::receiver::Held;
    use std::os::unix::fs::MetadataExt;
    use tempfile::TempDir;
    use tensor_chain::NodeId;
    use tensor_chain::log::LOG_FILE_NAME;
    use tensor_chain::replicated::{ReplicatedEntry, Write};
    use tensor_chain::{ChainConfig, Changeset, Operation, TensorStore};

    fn open(dir: &Path) -> ReplicatedChain {
        ReplicatedChain::open(TensorStore::open_replicated(dir).unwrap(), ChainConfig::default()).unwrap()
    }

    fn apply(chain: &ReplicatedChain, index: u64, entry: &ReplicatedEntry) {
        chain.apply(LogPosition { term: 1, index }, entry).unwrap();
    }

    /// A chain of some blocks, and its log.
    fn grown(dir: &Path) -> (ReplicatedChain, Vec<ReplicatedEntry>) {
        let chain = open(dir);
        let mut log = vec![chain.genesis_entry().unwrap()];
        apply(&chain, 1, &log[0]);
        for index in 2..12 {
            let put = Operation::Put { key: format!("key-{index}"), data: vec![7; 300_000] };
            let write = Write { changeset: Changeset::single(put).unwrap(), session: None };
            log.push(ReplicatedEntry::Batch(chain.propose(vec![write], 0).unwrap().unwrap()));
            apply(&chain, index, &log[index as usize - 1]);
        }
        (chain, log)
    }

    /// A chain of some blocks, its log, and a snapshot of it.
    struct Leader {
        dir: TempDir,
        chain: ReplicatedChain,
        log: Vec<ReplicatedEntry>,
        files: SnapshotFiles,
    }

    impl Leader {
        fn new() -> Self {
            let dir = tempfile::tempdir().unwrap();
            let (chain, log) = grown(dir.path());
            let own = Snapshots::open(dir.path(), &chain).unwrap();
            let files = own.draft(&chain).unwrap().finish().unwrap();
            Self { dir, chain, log, files }
        }
    }

    /// The chain in a directory after the first entries of a log, and its snapshots.
    fn follower(dir: &Path, log: &[ReplicatedEntry]) -> (ReplicatedChain, Snapshots) {
        let chain = open(dir);
        (1..).zip(log).for_each(|(index, entry)| apply(&chain, index, entry));
        let snapshots = Snapshots::open(dir, &chain).unwrap();
        (chain, snapshots)
    }

    /// A node that was sent a snapshot and has installed it.
    fn installed(dir: &Path, sent: (&ReplicatedChain, &SnapshotFiles)) -> (ReplicatedChain, Snapshots) {
        let ((chain, snapshots), from) = (follower(dir, &[]), NodeId([1; 32]));
        send(sent, (&chain, &snapshots), from);
        snapshots.install(&chain, snapshots.receiving.received(&chain, from).unwrap()).unwrap();
        (chain, snapshots)
    }

    /// Sends the parts as the leader does.
    fn send(
        (sender, files): (&ReplicatedChain, &SnapshotFiles),
        (chain, to): (&ReplicatedChain, &Snapshots),
        from: NodeId,
    ) {
        let held = to.receiving.offered(chain, from, &files.digest().unwrap()).unwrap();
        for (part, mut offset) in [(Part::State, held.state), (Part::Blocks, held.blocks)] {
            loop {
                let bytes = files.chunk(sender, part, offset).unwrap();
                assert!(bytes.len() <= CHUNK_BYTES);
                if bytes.is_empty() {
                    break;
                }
                to.receiving.receive(from, part, offset, &bytes).unwrap();
                offset += bytes.len() as u64;
            }
        }
    }

    #[test]
    fn a_snapshot_is_sent_to_its_end_though_a_newer_one_takes_its_place() {
        let leader = Leader::new();
        let state = || {
            let chunk =
                |number| leader.files.chunk(&leader.chain, Part::State, number * CHUNK_BYTES as u64).unwrap();
            (0..).map(chunk).take_while(|chunk| !chunk.is_empty()).flatten().collect::<Vec<_>>()
        };
        let before = state();
        apply(&leader.chain, 12, &leader.log[10]);
        let own = Snapshots::of(leader.dir.path());
        own.draft(&leader.chain).unwrap().finish().unwrap();
        assert!(!leader.files.state.exists());
        assert!(!before.is_empty() && state() == before);
    }

    #[test]
    fn blocks_that_are_here_are_not_sent_again() {
        let Leader { dir: _kept, chain: leader, log, files } = Leader::new();
        let dir = tempfile::tempdir().unwrap();
        let digest = files.digest().unwrap();
        let [from, other] = [1, 2].map(|byte| NodeId([byte; 32]));
        let (chain, snapshots) = follower(dir.path(), &[]);
        assert_eq!(
            snapshots.receiving.offered(&chain, other, &[9; 32]).unwrap(),
            Held { state: 0, blocks: 0 }
        );
        for index in 1..6 {
            apply(&chain, index, &log[index as usize - 1]);
        }
        let own_len = fs::metadata(dir.path().join(LOG_FILE_NAME)).unwrap().len();
        assert_eq!(
            snapshots.receiving.offered(&chain, from, &digest).unwrap(),
            Held { state: 0, blocks: own_len }
        );
        assert!(own_len > 1_000_000);
        // Another snapshot of the same node: its blocks are the same.
        assert_eq!(
            snapshots.receiving.offered(&chain, from, &[9; 32]).unwrap(),
            Held { state: 0, blocks: own_len }
        );
        send((&leader, &files), (&chain, &snapshots), from);
        let received = snapshots.receiving.received(&chain, from).unwrap();
        // One that came whole while the other is being installed waits for its own installation.
        send((&leader, &files), (&chain, &snapshots), other);
        let waiting = snapshots.receiving.received(&chain, other).unwrap();
        assert_eq!(
            snapshots.receiving.offered(&chain, other, &[9; 32]).unwrap(),
            Held { state: 0, blocks: own_len }
        );
        snapshots.install(&chain, received).unwrap();
        assert_eq!(place(&chain), place(&leader));
        assert!(!snapshots.receiving.received_from(other).exists(), "what came to nothing");
        snapshots.install(&chain, waiting).unwrap();

        // A log that goes on past the snapshot.
        drop((chain, snapshots));
        fs::remove_dir_all(dir.path().join("index")).unwrap();
        fs::remove_dir_all(dir.path().join("snapshot")).unwrap();
        let early = tempfile::tempdir().unwrap();
        let (shorter, early_own) = follower(early.path(), &log[..3]);
        let early_files = early_own.draft(&shorter).unwrap().finish().unwrap();
        let (chain, snapshots) = follower(dir.path(), &[]);
        send((&shorter, &early_files), (&chain, &snapshots), from);
        snapshots.install(&chain, snapshots.receiving.received(&chain, from).unwrap()).unwrap();
        assert_eq!(place(&chain), place(&shorter));
    }

    #[test]
    fn a_snapshot_takes_no_more_room_than_what_is_new() {
        let Leader { dir: _kept, chain: leader, log, files } = Leader::new();
        let dir = tempfile::tempdir().unwrap();
        let (chain, snapshots) = follower(dir.path(), &log[..8]);
        let from = NodeId([1; 32]);
        send((&leader, &files), (&chain, &snapshots), from);
        let received = fs::metadata(snapshots.receiving.received_from(from).join(LOG_FILE_NAME)).unwrap();
        let own = fs::metadata(dir.path().join(LOG_FILE_NAME)).unwrap();
        assert_eq!(received.len(), files.header.tip.unwrap().log_len);
        let (taken, new) = (received.blocks() * 512, received.len() - own.len());
        assert!(new > 500_000 && (new..new + 100_000).contains(&taken), "{taken} bytes for {new}");
        drop(snapshots.receiving.received(&chain, from).unwrap());
        let paths = fs::read_dir(&snapshots.dir).unwrap().map(|entry| entry.unwrap().path());
        assert_eq!(paths.collect::<Vec<_>>(), Vec::<PathBuf>::new(), "what is not installed is not kept");
    }

    fn place(chain: &ReplicatedChain) -> (Option<LogPosition>, tensor_chain::BlockHash) {
        (chain.applied().unwrap(), chain.chain().tip_hash())
    }

    #[test]
    fn an_installation_that_was_cut_short_is_finished_at_the_next_start() {
        let Leader { dir: _kept, chain: leader, log, files } = Leader::new();
        let dir = tempfile::tempdir().unwrap();
        let from = NodeId([1; 32]);
        let (chain, snapshots) = follower(dir.path(), &log[..1]);
        send((&leader, &files), (&chain, &snapshots), from);
        assert!(snapshots.receiving.receive(from, Part::Blocks, 5, b"x").is_err(), "a gap");
        let received = snapshots.receiving.received(&chain, from).unwrap();
        // The node died when a part of the blocks was there.
        fs::rename(&received.received_in.unwrap().0, snapshots.dir.join(INSTALLING)).unwrap();
        for index in 2..6 {
            apply(&chain, index, &log[index as usize - 1]);
        }
        drop((chain, snapshots));

        let chain = open(dir.path());
        let snapshots = Snapshots::open(dir.path(), &chain).unwrap();
        assert_eq!(place(&chain), place(&leader));
        assert_eq!(snapshots.current().unwrap().unwrap().header, files.header);
        assert!(!snapshots.dir.join(INSTALLING).exists());
        chain.chain().verify_full().unwrap();
    }

    #[test]
    fn what_an_installation_left_to_remove_is_removed_at_the_next_start() {
        let Leader { dir: source, chain: leader, files, .. } = Leader::new();
        let dir = tempfile::tempdir().unwrap();
        let (chain, snapshots) = installed(dir.path(), (&leader, &files));
        // The node died when the state had its place and the blocks beside it were not removed.
        let installing = snapshots.dir.join(INSTALLING);
        fs::create_dir(&installing).unwrap();
        fs::copy(source.path().join(LOG_FILE_NAME), installing.join(LOG_FILE_NAME)).unwrap();
        drop((chain, snapshots));

        let chain = open(dir.path());
        let snapshots = Snapshots::open(dir.path(), &chain).unwrap();
        assert_eq!(place(&chain), place(&leader));
        assert_eq!(snapshots.current().unwrap().unwrap().header, files.header);
        assert!(!installing.exists());
    }

    #[test]
    fn a_snapshot_that_was_installed_is_not_installed_again_over_what_came_later() {
        let Leader { dir: _kept, chain: leader, files, .. } = Leader::new();
        let dir = tempfile::tempdir().unwrap();
        let (chain, snapshots) = installed(dir.path(), (&leader, &files));
        let put = Operation::Put { key: "later".to_owned(), data: vec![1] };
        let write = Write { changeset: Changeset::single(put).unwrap(), session: None };
        let entry = ReplicatedEntry::Batch(leader.propose(vec![write], 0).unwrap().unwrap());
        [&leader, &chain].into_iter().for_each(|chain| apply(chain, 12, &entry));
        // The power was lost while the blocks beside the state had been removed and the removal of the state was not on
        // disk.
        let installing = snapshots.dir.join(INSTALLING);
        fs::create_dir(&installing).unwrap();
        fs::copy(&files.state, installing.join(STATE)).unwrap();
        drop((chain, snapshots));

        let chain = open(dir.path());
        Snapshots::open(dir.path(), &chain).unwrap();
        assert_eq!(place(&chain), place(&leader));
        assert!(!installing.exists());
    }

    #[test]
    fn a_state_that_comes_back_without_its_blocks_is_not_needed_by_a_node_without_an_index() {
        let Leader { dir: _kept, chain: leader, files, .. } = Leader::new();
        let dir = tempfile::tempdir().unwrap();
        let installing = installed(dir.path(), (&leader, &files)).1.dir.join(INSTALLING);
        fs::create_dir(&installing).unwrap();
        fs::copy(&files.state, installing.join(STATE)).unwrap();
        fs::remove_dir_all(dir.path().join("index")).unwrap();

        let chain = open(dir.path());
        let snapshots = Snapshots::open(dir.path(), &chain).unwrap();
        assert!(!installing.exists());
        snapshots.install(&chain, snapshots.current().unwrap().unwrap()).unwrap();
        assert_eq!(place(&chain), place(&leader));
    }

    #[test]
    fn a_damaged_snapshot_of_its_own_is_made_again_or_named() {
        let dir = tempfile::tempdir().unwrap();
        let (chain, _) = grown(dir.path());
        let own = Snapshots::open(dir.path(), &chain).unwrap();
        let files = own.draft(&chain).unwrap().finish().unwrap();
        let sound = fs::read(&files.state).unwrap();
        let empty = tempfile::tempdir().unwrap();
        let without_index = open(empty.path());
        for position in 0..sound.len() {
            let mut flipped = sound.clone();
            flipped[position] ^= 0x10;
            fs::write(&files.state, flipped).unwrap();
            let error = Snapshots::open(dir.path(), &without_index).unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::InvalidData, "byte {position}: {error}");
            assert!(error.to_string().contains(files.state.to_str().unwrap()), "{error}");

            Snapshots::open(dir.path(), &chain).unwrap();
            assert!(fs::read(&files.state).unwrap() == sound, "byte {position}");
        }
    }

    #[test]
    fn a_snapshot_that_is_cut_short_or_damaged_is_not_taken() {
        let Leader { dir: _kept, chain: leader, files, .. } = Leader::new();
        let dir = tempfile::tempdir().unwrap();
        let (chain, snapshots) = follower(dir.path(), &[]);
        let from = NodeId([1; 32]);
        send((&leader, &files), (&chain, &snapshots), from);
        let whole = |name: &str| {
            send((&leader, &files), (&chain, &snapshots), from);
            let file = snapshots.receiving.received_from(from).join(name);
            (fs::read(&file).unwrap(), file)
        };
        for name in [LOG_FILE_NAME, STATE] {
            let (sound, file) = whole(name);
            fs::write(&file, &sound[..sound.len() - 1]).unwrap();
            assert!(snapshots.receiving.received(&chain, from).is_err(), "{name} cut short");
            // It is gone: what is damaged must not be gone on with.
            let none = Held { state: 0, blocks: 0 };
            assert_eq!(snapshots.receiving.offered(&chain, from, &files.digest().unwrap()).unwrap(), none);
            for position in (0..sound.len()).step_by(sound.len().div_ceil(100)) {
                let (mut flipped, file) = whole(name);
                flipped[position] ^= 1;
                fs::write(&file, flipped).unwrap();
                assert!(snapshots.receiving.received(&chain, from).is_err(), "{name} byte {position}");
            }
        }
        send((&leader, &files), (&chain, &snapshots), from);
        assert_eq!(chain.applied().unwrap(), None);
        snapshots.install(&chain, snapshots.receiving.received(&chain, from).unwrap()).unwrap();
        assert_eq!(place(&chain), place(&leader));
    }
}
