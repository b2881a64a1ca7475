//! Tests that damage to a block log is detected, never sent to peers, and repaired only with the original bytes.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use tempfile::TempDir;

use super::{LogPosition, LogRepair, Repair, ReplicatedChain, ReplicatedEntry, Write};
use crate::storage::log::records::content_of;
use crate::storage::log::{BlockLog, FileLog, Frame, LOG_FILE_NAME, Scan};
use crate::{ChainConfig, Changeset, Height, Operation, TensorStore};

/// A chain of three blocks in a directory, with its sound log and the offsets of its records.
struct Sample {
    chain: ReplicatedChain,
    sound: Vec<u8>,
    offsets: Vec<usize>,
    dir: TempDir,
}

impl Sample {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let store = TensorStore::open_replicated(dir.path()).unwrap();
        let chain = ReplicatedChain::open(store, ChainConfig::default()).unwrap();
        chain.apply(LogPosition { term: 1, index: 1 }, &chain.genesis_entry().unwrap()).unwrap();
        for index in 2..4 {
            let put = Operation::Put { key: format!("key-{index}"), data: vec![7; 130] };
            let write = Write { changeset: Changeset::single(put).unwrap(), session: None };
            let entry = ReplicatedEntry::Batch(chain.propose(vec![write], 0).unwrap().unwrap());
            chain.apply(LogPosition { term: 1, index }, &entry).unwrap();
        }
        chain.sync().unwrap();
        let sound = fs::read(dir.path().join(LOG_FILE_NAME)).unwrap();
        let blocks = chain.chain().store().blocks().map(|block| block.unwrap().0 as usize);
        let offsets = [0].into_iter().chain(blocks).chain([sound.len()]).collect();
        Self { chain, sound, offsets, dir }
    }

    fn file(&self) -> PathBuf {
        self.dir.path().join(LOG_FILE_NAME)
    }

    fn flip(&self, at: usize) {
        let file = OpenOptions::new().write(true).open(self.file()).unwrap();
        file.write_all_at(&[self.sound[at] ^ 0x10], at as u64).unwrap();
    }
}

/// Repairs as a node does, from a sound log.
fn repair_from(repair: &LogRepair, offset: u64, sound: &[u8], offsets: &[usize]) {
    let end = offsets.iter().find(|&&next| next as u64 > offset).unwrap();
    let mend = || repair.mend(offset, Some(&sound[offset as usize..*end])).unwrap();
    let mut result = mend();
    if let Repair::NextFirst(next) = result {
        repair_from(repair, next, sound, offsets);
        result = mend();
    }
    assert_eq!(result, Repair::Done, "offset {offset}");
}

#[test]
fn every_flipped_byte_is_found_withheld_and_repaired() {
    let sample = Sample::new();
    let Sample { chain, sound, offsets, .. } = &sample;
    for at in 0..sound.len() {
        sample.flip(at);
        let offset = *offsets.iter().rfind(|&&offset| offset <= at).unwrap() as u64;
        assert_eq!(chain.scrub(Height(3)).unwrap(), (Height(3), 0));
        assert!(chain.damaged_records().into_keys().eq([offset]), "byte {at}");
        assert!(chain.read_record(offset).is_err() && chain.read_log(offset..offset + 1).is_err());
        repair_from(&chain.repair().unwrap(), offset, sound, offsets);
        chain.mark_repaired(offset);
        assert_eq!(chain.read_log(at as u64..sound.len() as u64).unwrap(), sound[at..]);
    }
    assert!(chain.read_record(offsets[2] as u64 + 1).is_err() && chain.damaged_records().is_empty());
}

#[test]
fn reads_note_the_damage_that_they_meet() {
    let sample = Sample::new();
    let (chain, offsets) = (sample.chain.chain(), &sample.offsets);
    sample.flip(offsets[1] + 30);
    sample.flip(offsets[4] - 20);
    assert!(chain.store().block(Height::GENESIS).is_err() && chain.get("key-3").is_err());
    assert!(sample.chain.damaged_records().into_keys().eq([offsets[1] as u64, offsets[3] as u64]));
}

#[test]
fn a_closed_log_with_damage_in_every_record_is_repaired() {
    for is_clean in [true, false] {
        let sample = Sample::new();
        sample.offsets[1..].iter().for_each(|end| sample.flip(end - 5));
        if is_clean {
            sample.chain.close().unwrap();
        }
        let (file, Sample { chain, sound, offsets, dir }) = (sample.file(), sample);
        drop(chain);
        let repair = LogRepair::of_dir(dir.path()).unwrap();
        assert_eq!(repair.next_damage(0), Some(0));
        repair_from(&repair, 0, &sound, &offsets);
        assert_eq!((repair.next_damage(0), fs::read(file).unwrap()), (None, sound));
    }
}

/// Each copy has right checksums and one wrong byte in its block: in the header, the changesets or the lists.
#[test]
fn a_copy_that_differs_is_refused_whatever_its_checksums() {
    let sample = Sample::new();
    let log = sample.chain.chain().store().log().unwrap();
    let frames: Vec<Frame> = Scan::new(log, log.start()).map(Result::unwrap).collect();
    sample.offsets[2..4].iter().for_each(|start| sample.flip(start + 40));
    let damaged = fs::read(sample.file()).unwrap();
    let repair = sample.chain.repair().unwrap();
    for (height, Frame { offset, end, payload, .. }) in frames.iter().enumerate().skip(1).rev() {
        for at in (0..payload.len()).step_by(13).chain([payload.len() - 1]) {
            let (mut forged, dir) = (frames.clone(), tempfile::tempdir().unwrap());
            forged[height].payload[at] ^= 1;
            let other = FileLog::create_with(dir.path(), log.params(), forged.into_iter().map(Ok)).unwrap();
            assert_eq!(other.end(), log.end());
            let copy = &fs::read(dir.path().join(LOG_FILE_NAME)).unwrap()[*offset as usize..*end as usize];
            assert!(content_of(copy, *offset).is_some());
            assert_ne!(repair.mend(*offset, Some(copy)).unwrap(), Repair::Done, "block {height}, byte {at}");
        }
        assert_eq!(fs::read(sample.file()).unwrap()[..*end as usize], damaged[..*end as usize]);
        repair_from(&repair, *offset, &sample.sound, &sample.offsets);
    }
}
