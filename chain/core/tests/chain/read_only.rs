//! Reading a data directory without its lock.

use std::assert_matches;
use std::fs;
use std::io::Write;
use std::ops::ControlFlow;
use std::path::Path;

use tensor_chain::log::LOG_FILE_NAME;
use tensor_chain::{ChainError, DirWatch, Height, TensorChain, TensorStore, dump_dir};

fn chain_in(store: TensorStore) -> TensorChain {
    let chain = TensorChain::new(store, "test");
    chain.initialize().unwrap();
    chain
}

fn open(dir: &Path) -> TensorChain {
    chain_in(TensorStore::open(dir).unwrap())
}

fn poll(watch: &mut DirWatch) -> Result<Vec<u64>, ChainError> {
    let mut heights = Vec::new();
    watch.poll(|block| {
        heights.push(block.header.height.0);
        ControlFlow::Continue(())
    })?;
    Ok(heights)
}

fn tear(dir: &Path) {
    fs::File::options().append(true).open(dir.join(LOG_FILE_NAME)).unwrap().write_all(b"TCFR half").unwrap();
}

#[test]
fn a_read_only_store_is_a_snapshot_that_refuses_commits_and_repairs_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let writer = open(dir.path());
    writer.put("k", "1").unwrap();
    let reader = chain_in(TensorStore::open_read_only(dir.path()).unwrap());
    writer.put("k", "2").unwrap();
    assert_eq!(reader.get("k").unwrap(), Some(b"1".to_vec()));
    assert!(reader.put("k", "3").unwrap_err().to_string().contains("read-only"));

    drop(writer);
    tear(dir.path());
    let log = fs::read(dir.path().join(LOG_FILE_NAME)).unwrap();
    let reader = chain_in(TensorStore::open_read_only(dir.path()).unwrap());
    assert_eq!(reader.get("k").unwrap(), Some(b"2".to_vec()));
    reader.close().unwrap();
    assert_eq!(fs::read(dir.path().join(LOG_FILE_NAME)).unwrap(), log);
    assert!(!dir.path().join("CLEAN").exists());
}

#[test]
fn a_watch_goes_on_after_pruning_unless_it_would_skip_a_block() {
    let dir = tempfile::tempdir().unwrap();
    let chain = open(dir.path());
    let mut watches = (1..=4).map(|last| {
        let mut watch = DirWatch::new(dir.path(), None).unwrap();
        chain.put("k", "").unwrap();
        assert_eq!(poll(&mut watch).unwrap(), [last]);
        watch
    });
    let [mut behind, mut just_below, mut at_horizon, mut above] = [(); 4].map(|()| watches.next().unwrap());
    chain.prune(Height(3), None).unwrap();
    chain.put("k", "").unwrap();
    assert!(poll(&mut behind).unwrap_err().to_string().contains("pruned"));
    assert_eq!(poll(&mut just_below).unwrap(), [3, 4, 5]);
    assert_eq!(poll(&mut at_horizon).unwrap(), [4, 5]);
    assert_eq!(poll(&mut above).unwrap(), [5]);
}

#[test]
fn a_watch_reports_each_block_once_across_a_crash() {
    let dir = tempfile::tempdir().unwrap();
    let chain = open(dir.path());
    chain.put("a", "").unwrap();
    let mut new = DirWatch::new(dir.path(), None).unwrap();
    let mut all = DirWatch::new(dir.path(), Some(Height::GENESIS)).unwrap();
    assert_matches!(DirWatch::new(dir.path(), Some(Height(3))), Err(ChainError::BlockNotFound(Height(2))));
    assert!(poll(&mut new).unwrap().is_empty());
    chain.put("b", "").unwrap();
    drop(chain);
    tear(dir.path());
    assert_eq!(poll(&mut new).unwrap(), [2]);
    assert!(poll(&mut new).unwrap().is_empty());

    let chain = open(dir.path());
    chain.put("c", "").unwrap();
    chain.close().unwrap();
    assert_eq!(poll(&mut new).unwrap(), [3]);
    assert_eq!(poll(&mut all).unwrap(), [0, 1, 2, 3]);
}

#[test]
fn a_watch_fails_if_the_directory_goes_back_to_a_backup() {
    let parent = tempfile::tempdir().unwrap();
    let (dir, backup) = (parent.path().join("data"), parent.path().join("backup"));
    let chain = open(&dir);
    chain.backup(&backup).unwrap();
    chain.put("lost", "").unwrap();
    drop(chain);
    let mut watch = DirWatch::new(&dir, None).unwrap();
    fs::remove_dir_all(&dir).unwrap();
    fs::rename(&backup, &dir).unwrap();
    assert!(poll(&mut watch).unwrap_err().to_string().contains("blocks are lost"));
    let chain = open(&dir);
    chain.put("else", "").unwrap();
    chain.put("more", "").unwrap();
    assert!(poll(&mut watch).unwrap_err().to_string().contains("blocks are lost"));
}

#[test]
fn a_log_that_is_being_written_is_not_reported_as_corrupt() {
    let dir = tempfile::tempdir().unwrap();
    open(dir.path()).close().unwrap();
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for _ in 0..10 {
                let chain = open(dir.path());
                chain.put("k", "").unwrap();
                chain.close().unwrap();
            }
        });
        while !writer.is_finished() {
            dump_dir(dir.path(), |_| ControlFlow::Continue(())).unwrap();
        }
    });
}
