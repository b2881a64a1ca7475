//! Vector search against a brute-force model that reads the blocks, and the files of its index.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use tensor_chain::encoding::{Encode, Writer};
use tensor_chain::{
    Block, ChainConfig, Changeset, DeltaQuery, Height, MAX_NEAREST, MAX_VALUE_BYTES, NearestQuery, Operation,
    TensorChain, TensorStore,
};
use tensor_kernels::{DeltaVector, DenseView, Kernels, Metric, SparseVec, Wanted};

use crate::common::{chain, delete, delta, put};
use crate::replicated;

/// A seeded source of operations and queries. Few distinct values make many ties.
struct Random {
    state: u64,
    dim: usize,
}

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.state =
            self.state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.state >> 33) as usize % bound
    }

    fn vector(&mut self) -> Vec<f32> {
        let filled = if self.below(2) == 0 { 3 } else { (self.dim / 4).max(3) };
        let mut vector = vec![0.0; self.dim];
        vector[..filled].fill_with(|| [-1.0, 0.0, 0.3, 2.0][self.below(4)]);
        vector
    }

    fn operation(&mut self) -> Operation {
        let key = format!("{}/{}", ["a", "b", "é"][self.below(3)], self.below(60));
        match self.below(10) {
            0 => delete(&key),
            1 => put(&key, "plain"),
            2 => embed(&key, &[1.0, 2.0]),
            _ => embed(&key, &self.vector()),
        }
    }

    fn changeset(&mut self) -> Changeset {
        let operations = (0..=self.below(12)).map(|_| self.operation()).collect();
        let delta = (self.below(3) > 0).then(|| delta(&self.vector()));
        changeset(operations, delta)
    }

    fn grow(&mut self, chain: &TensorChain, blocks: usize) {
        for _ in 0..blocks {
            let mut block = chain.new_block();
            if self.below(2) == 0 {
                block = block.changeset(changeset(vec![put("first", "")], None));
            }
            chain.append_block(&block.changeset(self.changeset()).build().unwrap()).unwrap();
        }
    }
}

fn embed(key: &str, vector: &[f32]) -> Operation {
    Operation::Embed { key: key.to_owned(), vector: delta(vector) }
}

fn changeset(operations: Vec<Operation>, delta: Option<DeltaVector>) -> Changeset {
    Changeset::new(None, BTreeSet::new(), operations, delta).unwrap()
}

fn open(store: TensorStore, dim: usize) -> TensorChain {
    let embedding_dim = (dim as u32).try_into().unwrap();
    TensorChain::load_or_create(store, ChainConfig { embedding_dim, ..ChainConfig::default() }).unwrap()
}

fn open_dir(dir: &Path, dim: usize) -> TensorChain {
    open(TensorStore::open(dir).unwrap(), dim)
}

/// Writes enough of the log that the first search after opening seals a part.
fn pad(chain: &TensorChain) {
    let zero = DeltaVector::zero(chain.params().unwrap().embedding_dim.get());
    for bytes in [MAX_VALUE_BYTES, 16 << 10] {
        chain.commit_changeset(changeset(vec![put("padding", vec![0; bytes])], Some(zero.clone()))).unwrap();
    }
}

/// The reference backend's `k` nearest rows, ties in the order given.
fn brute_force<T: Clone>(rows: &[(T, SparseVec)], query: &[f32], metric: Metric, k: usize) -> Vec<(T, f64)> {
    let values = rows.iter().map(|row| row.1.to_dense()).collect::<Vec<_>>().concat();
    let corpus = DenseView::new(&values, rows.len(), query.len()).unwrap();
    let query = DenseView::new(query, 1, query.len()).unwrap();
    let found = Kernels::scalar().unwrap().search(corpus, query, metric, Wanted::Top(k)).unwrap().value;
    found[0].iter().map(|near| (rows[near.row as usize].0.clone(), near.score)).collect()
}

fn key_rows(blocks: &[Block], dim: usize, prefix: &str) -> Vec<((String, Height), SparseVec)> {
    let mut state = BTreeMap::new();
    for block in blocks {
        state.extend(
            block.transactions().map(|operation| (operation.key(), (block.header.height, operation))),
        );
    }
    let rows = state.into_values().filter_map(|(height, operation)| match operation {
        Operation::Embed { key, vector } if vector.dim() as usize == dim && key.starts_with(prefix) => {
            Some(((key.clone(), height), vector.to_sparse()))
        }
        _ => None,
    });
    rows.collect()
}

type Place = (Height, u32, Vec<String>);

fn delta_rows(blocks: &[Block], heights: &RangeInclusive<Height>, prefix: &str) -> Vec<(Place, SparseVec)> {
    let mut rows = Vec::new();
    for block in blocks.iter().filter(|block| heights.contains(&block.header.height)) {
        for (position, changeset) in (0..).zip(&block.changesets) {
            let keys: Vec<String> = changeset.writes().into_iter().map(str::to_owned).collect();
            if let Some(delta) = changeset.supplied_delta()
                && keys.iter().any(|key| key.starts_with(prefix))
            {
                rows.push(((block.header.height, position, keys), delta.to_sparse()));
            }
        }
    }
    rows
}

/// Compares random queries of all three kinds with the model, scores included.
fn check(chain: &TensorChain, random: &mut Random, queries: usize) {
    let blocks: Vec<Block> = chain.iter().map(Result::unwrap).collect();
    for number in 0..queries {
        let (vector, k) = (random.vector(), [1, 3, 10, MAX_NEAREST][random.below(4)]);
        let metric = [Metric::Cosine, Metric::Dot, Metric::L2][random.below(3)];
        let prefix = if number == 0 { "" } else { ["", "a/", "é", "b/1", "b/22", "c"][random.below(6)] };
        let at = if number % 2 == 0 { blocks.len() - 1 } else { random.below(blocks.len()) };
        let case = format!("k {k}, {metric}, prefix {prefix:?}, at {at} of {}", blocks.len());

        let query = NearestQuery::new(vector.clone(), k).metric(metric).prefix(prefix);
        let found =
            chain.nearest(&if number % 2 == 0 { query } else { query.at(Height(at as u64)) }).unwrap();
        assert_eq!(found.height, Height(at as u64));
        let found: Vec<_> =
            found.results.into_iter().map(|near| ((near.key, near.height), near.score)).collect();
        assert_eq!(
            found,
            brute_force(&key_rows(&blocks[..=at], random.dim, prefix), &vector, metric, k),
            "{case}"
        );

        let heights = Height(random.below(1 + number * 3) as u64)..=Height(at as u64 + 1);
        let query = DeltaQuery::new(vector.clone(), k).prefix(prefix).heights(heights.clone());
        let found = chain.similar_deltas(&query).unwrap().into_iter();
        let found: Vec<_> = found.map(|near| ((near.height, near.position, near.keys), near.score)).collect();
        assert_eq!(
            found,
            brute_force(&delta_rows(&blocks, &heights, prefix), &vector, Metric::Cosine, k),
            "{case}"
        );

        let row =
            |block: &Block| ((block.header.height, block.hash()), block.header.delta.to_sparse().unwrap());
        let rows: Vec<_> = blocks.iter().map(row).collect();
        let found = chain.similar(&SparseVec::from_dense(&vector).unwrap(), k).unwrap();
        let found: Vec<_> = found.into_iter().map(|near| ((near.height, near.hash), near.score)).collect();
        assert_eq!(found, brute_force(&rows, &vector, Metric::Cosine, k), "{case}");
    }
}

fn index_files(dir: &Path) -> Vec<PathBuf> {
    let of_kind = |kind| fs::read_dir(dir.join("vectors").join(kind)).into_iter().flatten();
    let files = ["blocks", "deltas", "keys"].into_iter().flat_map(of_kind);
    files.map(|entry| entry.unwrap().path()).collect::<BTreeSet<_>>().into_iter().collect()
}

/// A directory whose index has several sealed parts of each kind.
fn sealed(dir: &Path, random: &mut Random) {
    for blocks in [30, 3] {
        let chain = open_dir(dir, random.dim);
        random.grow(&chain, blocks);
        pad(&chain);
        check(&chain, random, 2);
    }
    assert_eq!(index_files(dir).len(), 12, "{:?}", index_files(dir));
}

#[test]
fn searches_equal_brute_force_while_a_chain_in_memory_grows() {
    for (state, dim) in [(1, 4), (2, 4), (3, 300)] {
        let (chain, mut random) = (open(TensorStore::new(), dim), Random { state, dim });
        for round in 0..16 {
            check(&chain, &mut random, 4);
            random.grow(&chain, 1 + round % 4);
        }
    }
}

#[test]
fn sealed_parts_are_merged_reopened_and_read_without_the_lock() {
    let (dir, mut random) = (tempfile::tempdir().unwrap(), Random { state: 4, dim: 300 });
    for _ in 0..4 {
        let chain = open_dir(dir.path(), random.dim);
        random.grow(&chain, 8);
        pad(&chain);
        check(&chain, &mut random, 4);
        random.grow(&chain, 2);
        check(&chain, &mut random, 4);
    }
    let files = index_files(dir.path());
    assert!((6..18).contains(&files.len()), "four parts of each kind were sealed, and merged: {files:?}");
    let written = || {
        index_files(dir.path())
            .iter()
            .map(|file| file.metadata().unwrap().modified().unwrap())
            .collect::<Vec<_>>()
    };
    let before = written();
    check(&open(TensorStore::open_read_only(dir.path()).unwrap(), random.dim), &mut random, 4);
    check(&open_dir(dir.path(), random.dim), &mut random, 4);
    assert_eq!(written(), before, "the files were used, not rebuilt");
}

#[test]
fn many_rows_are_sealed_and_packed_without_a_restart() {
    let (dir, mut random) = (tempfile::tempdir().unwrap(), Random { state: 5, dim: 256 });
    let chain = open_dir(dir.path(), random.dim);
    chain.update_vector_index().unwrap();
    for block in 0..16 {
        let mut operation = |row: usize| {
            let mut vector = vec![0.0; 256];
            vector[..4].fill_with(|| random.below(5) as f32 - 2.0);
            embed(&format!("{}/{}", ["a", "b"][row % 2], row * 16 + block), &vector)
        };
        let operations = (0..500).map(&mut operation).collect();
        chain.commit_changeset(changeset(operations, Some(DeltaVector::zero(256)))).unwrap();
        chain.update_vector_index().unwrap();
    }
    assert_eq!(index_files(dir.path()).len(), 2, "one part of keys, and nothing that was not searched");
    check(&chain, &mut random, 1);
    random.grow(&chain, 5);
    check(&chain, &mut random, 8);
}

#[test]
fn sparse_vectors_of_a_large_dimension_stay_small() {
    let (dir, mut random) = (tempfile::tempdir().unwrap(), Random { state: 6, dim: 10_000 });
    let chain = open_dir(dir.path(), random.dim);
    let operation = |row: u32| {
        let values = vec![1.0 + random.below(2) as f32, 0.3];
        let vector = SparseVec::new(10_000, vec![row % 3, 1_000 + row], values).unwrap();
        Operation::Embed { key: format!("a/{row}"), vector: DeltaVector::from_sparse(&vector).unwrap() }
    };
    chain.commit_changeset(changeset((0..120).map(operation).collect(), None)).unwrap();
    pad(&chain);
    check(&chain, &mut random, 4);
    // So many rows are ranked without being made dense.
    let blocks: Vec<Block> = chain.iter().map(Result::unwrap).collect();
    for metric in [Metric::Cosine, Metric::Dot, Metric::L2] {
        let vector = random.vector();
        let found = chain.nearest(&NearestQuery::new(vector.clone(), 110).metric(metric)).unwrap().results;
        let found: Vec<_> = found.into_iter().map(|near| ((near.key, near.height), near.score)).collect();
        assert_eq!(found, brute_force(&key_rows(&blocks, 10_000, ""), &vector, metric, 110), "{metric}");
    }
    let bytes: u64 = index_files(dir.path()).iter().map(|file| file.metadata().unwrap().len()).sum();
    assert!((2_000..20_000).contains(&bytes), "{bytes}");
}

#[test]
fn damaged_missing_and_foreign_files_change_no_answer() {
    let [dir, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let mut random = Random { state: 7, dim: 4 };
    sealed(dir.path(), &mut random);
    sealed(other.path(), &mut random);
    let read = |dir: &Path| -> Vec<_> {
        index_files(dir).into_iter().map(|file| (fs::read(&file).unwrap(), file)).collect()
    };
    let (own, foreign) = (read(dir.path()), read(other.path()));
    let restore = || {
        fs::remove_dir_all(dir.path().join("vectors")).unwrap();
        for (bytes, file) in &own {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, bytes).unwrap();
        }
    };
    // Each file of each part, in all three kinds at once.
    for (nth, damage) in (0..4).flat_map(|nth| (0..4).map(move |damage| (nth, damage))) {
        restore();
        for ((bytes, file), (foreign, _)) in own.iter().zip(&foreign).skip(nth).step_by(4) {
            let mut flipped = bytes.clone();
            flipped[bytes.len() * 2 / 3] ^= 0x40;
            match damage {
                0 => fs::remove_file(file),
                1 => fs::write(file, &bytes[..bytes.len() / 2]),
                2 => fs::write(file, flipped),
                _ => fs::write(file, foreign),
            }
            .unwrap();
        }
        check(&open_dir(dir.path(), 4), &mut random, 2);
    }

    // As after a restore of another chain with the same heights.
    restore();
    own.iter().zip(&foreign).for_each(|((_, file), (bytes, _))| fs::write(file, bytes).unwrap());
    let chain = open_dir(dir.path(), 4);
    check(&chain, &mut random, 2);

    // While they are mapped.
    index_files(dir.path()).iter().for_each(|file| fs::write(file, "").unwrap());
    check(&chain, &mut random, 2);
    fs::remove_dir_all(dir.path().join("vectors")).unwrap();
    check(&chain, &mut random, 2);
    drop(chain);

    // Where they cannot be written.
    fs::write(dir.path().join("vectors"), "").unwrap();
    check(&open_dir(dir.path(), 4), &mut random, 2);
}

#[test]
fn the_labels_file_has_the_documented_bytes() {
    let dir = tempfile::tempdir().unwrap();
    let chain = open_dir(dir.path(), 300);
    let mut vector = vec![0.0; 300];
    vector[7] = 1.5;
    chain.auto_commit(embed("k", &vector)).unwrap();
    chain.delete("k").unwrap();
    pad(&chain);
    chain.update_vector_index().unwrap();

    let tip = chain.tip_hash();
    let labels = |version: u32| {
        let mut bytes = Writer::new();
        bytes.raw(b"TCVECTOR");
        bytes.u32(version);
        bytes.raw(b"\x04keys\0\x04");
        tip.encode(&mut bytes);
        bytes.raw(b"\0"); // no dense rows
        bytes.raw(b"\x01\x01\x01k"); // "k" at height 1
        bytes.raw(b"\x01\0\0\0\0\x01\x07\0\0\0\0\0\xc0\x3f"); // row 0 has 1.5 at index 7
        bytes.raw(b"\x01\x01k\x02"); // "k" ends at height 2
        bytes.raw(&vec![0; if version == 1 { 0 } else { 34 }]); // no dropped rows, no columns
        bytes.u32(crc32c::crc32c(bytes.as_bytes()));
        bytes.into_bytes()
    };
    let file = dir.path().join("vectors/keys/0-4.labels");
    assert_eq!(fs::read(&file).unwrap(), labels(2));

    // Version 1 is used as it is.
    drop(chain);
    fs::write(&file, labels(1)).unwrap();
    let found = open_dir(dir.path(), 300).nearest(&NearestQuery::new(vector, 1).at(Height(1))).unwrap();
    assert!(format!("{found:?}").contains("\"k\""), "{found:?}");
    assert_eq!(fs::read(&file).unwrap(), labels(1));
}

#[test]
fn a_replica_answers_alike_after_a_snapshot_install() {
    let (dir, mut random) = (tempfile::tempdir().unwrap(), Random { state: 8, dim: 128 });
    let (leader, follower) = (replicated::node_in(dir.path()), replicated::node(2));
    let genesis = leader.genesis_entry().unwrap();
    for node in [&leader, &follower] {
        node.apply(replicated::at(1), &genesis).unwrap();
    }
    for index in 2..30 {
        let write = tensor_chain::replicated::Write { changeset: random.changeset(), session: None };
        let entry = replicated::batch(&leader, vec![write]);
        leader.apply(replicated::at(index), &entry).unwrap();
        if index < 12 {
            follower.apply(replicated::at(index), &entry).unwrap();
        }
    }
    check(follower.chain(), &mut random, 4);
    let (_, snapshot) = replicated::snapshot(&leader);
    leader.sync().unwrap();
    follower.install_snapshot(&snapshot[..], Some(dir.path())).unwrap();
    assert_eq!(follower.chain().height(), Height(28));
    check(follower.chain(), &mut random, 4);
}

#[test]
fn searches_beside_a_writer_see_exactly_the_height_they_report() {
    let chain = chain();
    chain.auto_commit(embed("k", &[1.0, 0.0, 0.0, 0.0])).unwrap();
    std::thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                for _ in 0..200 {
                    let query = NearestQuery::new(vec![1.0, 0.0, 0.0, 0.0], 5).metric(Metric::Dot);
                    let found = chain.nearest(&query).unwrap();
                    let results: Vec<_> =
                        found.results.iter().map(|near| (near.height, near.score)).collect();
                    assert_eq!(results, [(found.height, found.height.0 as f64)]);
                }
            });
        }
        for height in 2..200_u8 {
            chain.auto_commit(embed("k", &[f32::from(height), 0.0, 0.0, 0.0])).unwrap();
        }
    });
}

#[test]
fn a_stored_vector_reads_back_and_bad_queries_name_their_cause() {
    let chain = chain();
    chain.auto_commit(embed("k", &[1.0, 0.0, -0.5, 2.0])).unwrap();
    chain.put("k", "plain").unwrap();
    let stored = chain.get_vector("k", Some(Height(1))).unwrap().unwrap();
    assert_eq!((stored.values, stored.height), (vec![1.0, 0.0, -0.5, 2.0], Height(1)));
    assert_eq!(chain.get_vector("k", None).unwrap(), None);
    assert_eq!(chain.get_vector("absent", None).unwrap(), None);

    let error = |query: NearestQuery| chain.nearest(&query).unwrap_err().to_string();
    let query = |k| NearestQuery::new(vec![1.0; 4], k);
    assert_eq!(
        error(NearestQuery::new(vec![1.0], 1)),
        "the vector has 1 components, but the chain's dimension is 4"
    );
    assert_eq!(
        error(NearestQuery::new(vec![0.0, f32::NAN, 0.0, 0.0], 1)),
        "component 1 of the vector is not a finite number"
    );
    assert_eq!(error(query(MAX_NEAREST + 1)), "k is 10001: at most 10000 is allowed");
    assert_eq!(error(query(1).at(Height(3))), "height 3 is above the tip, which is at height 2");
    assert_eq!(chain.nearest(&query(0).at(Height(1))).unwrap().results, []);
}
