//! A pruned chain against a twin that keeps everything, and what its files hold afterwards.

use std::assert_matches;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tensor_chain::audit::{BlockTree, audit_dir_with_archive};
use tensor_chain::{
    ChainConfig, ChainError, Changeset, DeltaQuery, Height, MissingHistory, NearestQuery, Operation,
    Rejection, TensorChain, TensorStore, TransactionFailure, VectorError, VerifyDepth, verify_dir,
};
use tensor_kernels::Kernels;

use crate::common::{HandClock, config, delete, delta, put};

const KEYS: usize = 12;

/// With a clock that stands still, two copies of a directory make the same blocks.
fn open(dir: &Path) -> TensorChain {
    let config = ChainConfig { clock: Arc::new(HandClock::default()), ..config() };
    let chain = TensorChain::with_config(TensorStore::open(dir).unwrap(), config);
    chain.initialize().unwrap();
    chain
}

fn files_below(dir: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    paths.flat_map(|path| if path.is_dir() { files_below(&path) } else { vec![path] }).collect()
}

fn files_with(dir: &Path, bytes: &[u8]) -> Vec<PathBuf> {
    let holds = |path: &PathBuf| fs::read(path).unwrap().windows(bytes.len()).any(|part| part == bytes);
    files_below(dir).into_iter().filter(holds).collect()
}

fn verify(dir: &Path) -> Result<Height, ChainError> {
    verify_dir(dir, VerifyDepth::Full).map(|report| report.height)
}

struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % bound
    }

    fn key(&mut self) -> String {
        format!("key-{}", self.below(KEYS))
    }

    fn vector(&mut self) -> Vec<f32> {
        vec![1.0, self.below(9) as f32 - 4.0, self.below(9) as f32 - 4.0, self.below(3) as f32]
    }

    /// A height from the horizon to the tip, often one of those two.
    fn height(&mut self, chain: &TensorChain) -> Height {
        let (first, last) = (chain.horizon().0, chain.height().0);
        Height([first, last, first + self.below((last - first + 1) as usize) as u64][self.below(3)])
    }

    fn operation(&mut self) -> Operation {
        let key = self.key();
        match self.below(6) {
            0 | 1 => delete(&key),
            2 => put(&key, self.below(1_000).to_string()),
            3 => put(&key, self.below(1_000).to_string().repeat(100)),
            _ => Operation::Embed { key, vector: delta(&self.vector()) },
        }
    }

    /// Some begin at an earlier height, so their verdicts depend on the history since.
    fn changeset(&mut self, chain: &TensorChain) -> Changeset {
        let begin = (self.below(2) == 0).then(|| self.height(chain));
        let reads = begin.iter().map(|_| self.key()).collect();
        let operations = (0..=self.below(3)).map(|_| self.operation()).collect();
        let delta = (self.below(2) == 0).then(|| delta(&self.vector()));
        Changeset::new(begin, reads, operations, delta).unwrap()
    }
}

/// All that a chain says about a height.
fn answers(chain: &TensorChain, at: Height, query: &[f32]) -> Vec<String> {
    let mut answers = vec![
        format!("{:?}", chain.get_block(at).unwrap()),
        format!("{:?}", chain.list_at("", None, 100, at).unwrap()),
        format!("{:?}", chain.nearest(&NearestQuery::new(query.to_vec(), 5).at(at)).unwrap()),
        format!(
            "{:?}",
            chain.similar_deltas(&DeltaQuery::new(query.to_vec(), 5).heights(at..=chain.height())).unwrap()
        ),
    ];
    for key in (0..KEYS).map(|key| format!("key-{key}")) {
        answers.push(format!("{:?}", chain.get_with_height(&key, at).unwrap()));
        answers.push(format!("{:?}", chain.get_vector(&key, Some(at)).map_err(|error| error.to_string())));
        answers.push(format!("{:?}", chain.history_page(&key, at).unwrap()));
        answers.push(format!("{:?}", chain.prove(&key).unwrap()));
    }
    answers
}

#[test]
#[ignore = "slow tier"]
fn at_and_above_the_horizon_a_chain_answers_and_decides_like_one_that_keeps_everything() {
    for seed in 0..4 {
        let (dir, mut random) = (tempfile::tempdir().unwrap(), Random(seed));
        let [path, twin_path] = ["pruned", "twin"].map(|name| dir.path().join(name));
        let mut chain = open(&path);
        chain.backup(&twin_path).unwrap();
        fs::copy(path.join("identity.key"), twin_path.join("identity.key")).unwrap();
        let (twin, mut refused) = (open(&twin_path), 0);
        for step in 0..200 {
            let (changeset, key, vector) = (random.changeset(&chain), random.key(), random.vector());
            let is_addition = random.below(6) == 0;
            let [got, expected] = [&chain, &twin].map(|chain| match is_addition {
                true => format!("{:?}", chain.add(&key, delta(&vector))),
                false => format!("{:?}", chain.commit_changeset_detailed(changeset.clone())),
            });
            assert_eq!(got, expected, "seed {seed}, step {step}");
            refused += usize::from(got.starts_with("Err"));
            match random.below(30) {
                0..3 => drop(chain.prune(random.height(&chain), None).unwrap()),
                lost @ 3..6 => {
                    chain.close().unwrap();
                    let rebuilt = ["index", "vectors"].get(lost - 3).map(|name| path.join(name));
                    rebuilt
                        .filter(|dir| dir.exists())
                        .into_iter()
                        .for_each(|dir| fs::remove_dir_all(dir).unwrap());
                    chain = open(&path);
                }
                6..14 => {}
                _ => continue,
            }
            let at = random.height(&chain);
            let pairs = answers(&chain, at, &vector).into_iter().zip(answers(&twin, at, &vector));
            pairs.for_each(|(got, expected)| assert_eq!(got, expected, "seed {seed}, step {step}, at {at}"));
        }
        assert!(
            refused > 10 && chain.horizon() > Height(50),
            "{refused} refused, horizon {}",
            chain.horizon()
        );
        let [proof, expected] =
            [&chain, &twin].map(|chain| format!("{:?}", BlockTree::new().prove_extension(chain, 3).unwrap()));
        assert_eq!(proof, expected);
        chain.close().unwrap();
        assert_eq!(verify(&path).unwrap(), twin.height());
    }
}

/// With few keys most sectors of the tree are empty or a single leaf; with many, none is.
#[test]
fn a_proof_of_an_earlier_height_is_the_one_that_was_given_then() {
    for keys in [3, 2_000] {
        let (dir, mut random) = (tempfile::tempdir().unwrap(), Random(keys as u64));
        let (chain, mut given) = (open(dir.path()), Vec::new());
        for height in (1..=4).map(Height) {
            let operation = |_| match (format!("key-{}", random.below(keys)), random.below(4)) {
                (key, 0) => delete(&key),
                (key, len) => put(&key, height.to_string().repeat(100 * len - 99)),
            };
            let operations = (0..keys.min(900)).map(operation).collect();
            chain.commit_changeset(Changeset::new(None, [].into(), operations, None).unwrap()).unwrap();
            let asked = (0..KEYS).map(|key| format!("key-{key}"));
            given.extend(asked.map(|key| (height, chain.prove(&key).unwrap(), key)));
        }
        // Some follow a proof of the same height, whose sectors are remembered, and some one of another.
        for horizon in [Height::GENESIS, Height(2)] {
            chain.prune(horizon, None).unwrap();
            for (height, proof, key) in &given {
                let again = chain.prove_at(key, *height).ok();
                assert_eq!(again.as_ref(), (*height >= horizon).then_some(proof), "{key} at {height}");
            }
        }
        assert!(chain.prove_at("key-0", Height(5)).is_err());
    }
}

#[test]
fn below_the_horizon_reads_name_it_and_transactions_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let chain = open(dir.path());
    for n in 0..6 {
        chain
            .auto_commit(Operation::Embed { key: "key".into(), vector: delta(&[1.0, n as f32, 0.0, 0.0]) })
            .unwrap();
    }
    let (horizon, below) = (Height(4), Height(3));
    let planned = chain.plan_pruning(horizon).unwrap();
    assert_eq!((planned.blocks, planned.writes, chain.horizon()), (4, 3, Height::GENESIS));
    assert_eq!(chain.prune(horizon, None).unwrap(), planned);
    assert_eq!(chain.prune(below, None).unwrap().horizon, horizon);
    assert_matches!(chain.prune(Height(7), None), Err(ChainError::BlockNotFound(Height(7))));
    let Err(VectorError::Chain(search)) = chain.nearest(&NearestQuery::new(vec![1.0; 4], 1).at(below)) else {
        panic!("a search below the horizon was answered");
    };
    let reads = [
        chain.get_at("key", below).err(),
        chain.get_block(below).err(),
        chain.list_at("", None, 9, below).err(),
    ];
    for error in reads.into_iter().map(Option::unwrap).chain([search]) {
        assert_eq!(error.history(), Some(MissingHistory::Pruned { horizon }));
        assert!(error.to_string().contains("horizon") && error.to_string().contains('4'), "{error}");
    }
    let begun_at =
        |height| Changeset::new(Some(height), BTreeSet::new(), vec![put("other", "x")], None).unwrap();
    let refusal = chain.commit_changeset(begun_at(below)).unwrap_err();
    assert_matches!(
        refusal,
        ChainError::TransactionFailed(TransactionFailure::Rejected(Rejection::BeginTooOld { .. }))
    );
    chain.commit_changeset(begun_at(horizon)).unwrap();
    let usage = chain.usage().unwrap();
    assert_eq!((usage.live_keys, usage.horizon, usage.is_pruning), (2, horizon, false));
}

#[test]
#[ignore = "slow tier"]
fn a_value_that_is_deleted_and_pruned_is_in_no_file() {
    let dir = tempfile::tempdir().unwrap();
    let (short, long) = ("hK3v9Qx7Lm2Zp8Wc", "Tj6Rb4Yn1Fs5Gd0A");
    let vector = [0.123_456, -0.654_321, 0.777_777, 0.314_159];
    let mut chain = open(dir.path());
    chain.put("short", short).unwrap();
    chain.put("long", long.repeat(100)).unwrap();
    chain.put("kept", "Ue8Io2Pa7Sd3Fg9H").unwrap();
    chain.auto_commit(Operation::Embed { key: "vector".into(), vector: delta(&vector) }).unwrap();
    let stored = chain.get("vector").unwrap().unwrap();
    let floats = chain
        .get_embedding("vector")
        .unwrap()
        .unwrap()
        .to_sparse()
        .values()
        .iter()
        .flat_map(|x| x.to_le_bytes())
        .collect();
    chain.nearest(&NearestQuery::new(vector.to_vec(), 1)).unwrap();
    // Closing writes both indexes.
    chain.close().unwrap();
    let secrets = [short.into(), long.into(), stored, floats];
    for secret in &secrets[..3] {
        assert!(!files_with(dir.path(), secret).is_empty(), "{secret:?}");
    }
    chain = open(dir.path());
    for key in ["short", "long", "vector"] {
        chain.delete(key).unwrap();
    }
    chain.prune(chain.height(), None).unwrap();
    for secret in &secrets {
        assert_eq!(files_with(dir.path(), secret), [""; 0].map(PathBuf::from), "{secret:?}");
    }
    assert!(!files_with(dir.path(), b"Ue8Io2Pa7Sd3Fg9H").is_empty());
}

#[test]
fn with_its_archive_a_chain_is_verified_from_genesis() {
    let (dir, mut random) = (tempfile::tempdir().unwrap(), Random(7));
    let [path, archive, late] = ["chain", "archive", "late"].map(|name| dir.path().join(name));
    let chain = open(&path);
    for to in [&archive, &archive] {
        (0..20).for_each(|_| _ = chain.auto_commit(random.operation()).unwrap());
        chain.prune(Height(chain.height().0 - 5), Some(to)).unwrap();
    }
    chain.put("key", "value").unwrap();
    chain.close().unwrap();
    let audit = |archive| {
        audit_dir_with_archive((&path, archive), VerifyDepth::Full, Kernels::scalar().unwrap(), None, None)
    };
    let whole = audit(&archive).unwrap();
    assert_eq!((whole.first_height, whole.report.height), (Height::GENESIS, Height(41)));

    let chain = open(&path);
    chain.put("key", "another").unwrap();
    chain.put("key", "a third").unwrap();
    chain.prune(chain.height(), Some(&late)).unwrap();
    chain.close().unwrap();
    assert!(audit(&archive).is_err(), "the archive ends below the horizon");
}

#[test]
fn any_changed_byte_of_a_base_fails_verification() {
    let dir = tempfile::tempdir().unwrap();
    let chain = open(dir.path());
    (0..3).for_each(|n| _ = chain.put(format!("key-{n}"), "value").unwrap());
    chain.prune(Height(3), None).unwrap();
    chain.close().unwrap();
    let is_base = |path: &PathBuf| path.file_name().unwrap().to_str().unwrap().starts_with("base-");
    let base = files_below(dir.path()).into_iter().find(is_base).unwrap();
    let bytes = fs::read(&base).unwrap();
    assert_eq!(verify(dir.path()).unwrap(), Height(3));
    for place in 0..bytes.len() {
        let mut changed = bytes.clone();
        changed[place] ^= 0x40;
        fs::write(&base, changed).unwrap();
        assert!(verify(dir.path()).is_err(), "byte {place} of {}", bytes.len());
    }
}

#[test]
fn a_backup_that_is_updated_follows_the_chain_across_a_horizon() {
    let (dir, mut random) = (tempfile::tempdir().unwrap(), Random(9));
    let (chain, copy) = (open(&dir.path().join("chain")), dir.path().join("copy"));
    chain.backup(&copy).unwrap();
    // Pruned not at all, below the copy's tip, and above it.
    for kept in [None, Some(15), Some(2), None] {
        (0..10).for_each(|_| _ = chain.auto_commit(random.operation()).unwrap());
        kept.into_iter().for_each(|kept| _ = chain.prune(Height(chain.height().0 - kept), None).unwrap());
        assert_eq!(chain.update_backup(&copy).unwrap(), chain.height());
        assert_eq!(verify(&copy).unwrap(), chain.height());
    }
    let other = open(&dir.path().join("other"));
    other.put("key", "value").unwrap();
    assert!(other.update_backup(&copy).is_err());
    assert_eq!(open(&copy).state_root(), chain.state_root());
}
