//! Tests the tree against a naive reference implementation, and proofs against tampering.

use std::assert_matches;
use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use crate::model::operation::Operation;
use crate::primitives::encoding::{Decode, DecodeError, Encode};
use crate::primitives::hash::Hash;
use crate::storage::index::{Index, Keyspace, MemoryIndex};

type State = BTreeMap<Vec<u8>, (Height, Vec<u8>)>;
/// Keys to set or to remove.
type Batch = Vec<(Vec<u8>, Option<Vec<u8>>)>;

/// The root by its definition: every leaf at once, no storage, no order of arrival.
fn root_by_definition(state: &State) -> StateRoot {
    fn subtree(leaves: &[(Hash, Hash)], depth: usize) -> Hash {
        match leaves {
            [] => [0; 32],
            [(key, value)] => sha256(&[&[0], key, value]),
            _ => {
                let is_right = |leaf: &&(Hash, Hash)| leaf.0[depth / 8] >> (7 - depth % 8) & 1 == 1;
                let (right, left): (Vec<_>, Vec<_>) = leaves.iter().partition(is_right);
                sha256(&[&[1], &subtree(&left, depth + 1), &subtree(&right, depth + 1)])
            }
        }
    }
    let leaves: Vec<(Hash, Hash)> =
        state.iter().map(|(key, (height, value))| (sha256(&[key]), value_hash(*height, value))).collect();
    StateRoot(subtree(&leaves, 0))
}

/// A tree, its index, and what they should hold.
#[derive(Default)]
struct Kept {
    tree: StateTree,
    index: MemoryIndex,
    state: State,
    blocks: Vec<Vec<Changeset>>,
}

impl Kept {
    /// Applies a block, as the chain does.
    fn change(&mut self, batch: &Batch) {
        let height = self.tree.height().next().unwrap();
        for (key, value) in batch {
            match value {
                Some(value) => self.state.insert(key.clone(), (height, value.clone())),
                None => self.state.remove(key),
            };
        }
        self.tree = std::mem::take(&mut self.tree).apply(&self.index, height, &changesets(batch)).unwrap();
        self.index.write(self.tree.save_if_due()).unwrap();
        self.blocks.push(changesets(batch));
    }

    /// Goes on with what the index has, and the blocks above its height.
    fn crash(&mut self) {
        let mut tree = StateTree::saved_in(&self.index).unwrap();
        for changesets in &self.blocks[tree.height().0 as usize..] {
            let height = tree.height().next().unwrap();
            tree = tree.apply(&self.index, height, changesets).unwrap();
        }
        self.tree = tree;
    }

    /// Goes on with what the index has once all is saved.
    fn reopen(&mut self) {
        self.index.write(self.tree.save()).unwrap();
        self.tree = StateTree::saved_in(&self.index).unwrap();
    }
}

fn changesets(batch: &Batch) -> Vec<Changeset> {
    let changeset = |(key, value)| {
        let key = String::from_utf8(key).unwrap();
        Changeset::single(match value {
            Some(data) => Operation::Put { key, data },
            None => Operation::Delete { key },
        })
    };
    batch.iter().cloned().map(changeset).collect::<Result<_, _>>().unwrap()
}

fn root(index: &MemoryIndex) -> Result<StateRoot, IndexError> {
    Ok(StateTree::saved_in(index)?.root())
}

fn prove(
    index: &MemoryIndex,
    key: &[u8],
    present: Option<(Height, Vec<u8>)>,
) -> Result<StateProof, IndexError> {
    StateTree::saved_in(index)?.prove(index, key, present)
}

fn batches() -> impl Strategy<Value = Vec<Batch>> {
    let key = prop_oneof![(0..40_u8).prop_map(|key| vec![key]), proptest::sample::select(crowded_keys())];
    let value = proptest::option::weighted(0.6, proptest::collection::vec(any::<u8>(), 0..3));
    proptest::collection::vec(proptest::collection::vec((key, value), 0..12), 1..20)
}

/// Pages of the trie over the keys: sectors with a key, and places at every fourth level below with two keys or more.
fn pages(state: &State) -> usize {
    let hashes: Vec<Hash> = state.keys().map(|key| sha256(&[key])).collect();
    let prefixes = |depth: usize| hashes.iter().map(move |hash| (0..depth).map(|at| bit(hash, at)).collect());
    let shared = (8..256).step_by(4).map(|depth| {
        let mut counts = BTreeMap::<Vec<bool>, u32>::new();
        prefixes(depth).for_each(|prefix| *counts.entry(prefix).or_default() += 1);
        counts.values().filter(|&&count| count > 1 || depth == 8).count()
    });
    shared.take_while(|&count| count > 0).sum()
}

/// Keys whose hashes are in two sectors, so that a few of them make deep pages.
fn crowded_keys() -> &'static [Vec<u8>] {
    static KEYS: std::sync::LazyLock<Vec<Vec<u8>>> = std::sync::LazyLock::new(|| {
        let keys = (0_u32..).map(|number| number.to_string().into_bytes());
        keys.filter(|key| sha256(&[key])[0].is_multiple_of(128)).take(64).collect()
    });
    &KEYS
}

/// The index of those keys, one of them, and the page below its sector's that leads to it.
fn deep_page() -> (MemoryIndex, &'static [u8], Vec<u8>) {
    let mut kept = Kept::default();
    kept.change(&crowded_keys().iter().map(|key| (key.clone(), Some(vec![1]))).collect());
    kept.reopen();
    let mut pages = crowded_keys().iter().map(|key| (key, Path::above(&sha256(&[key]), 12).to_key()));
    let (key, page) =
        pages.find(|(_, page)| kept.index.get(Keyspace::Tree, page).unwrap().is_some()).unwrap();
    (kept.index, key, page)
}

proptest! {
    #[test]
    fn the_root_is_that_of_the_definition_and_nothing_stale_stays(batches in batches(), reopens: [[bool; 2]; 20]) {
        let mut kept = Kept::default();
        for (batch, reopens) in batches.iter().zip(reopens) {
            kept.change(batch);
            if reopens == [true; 2] {
                kept.reopen();
            } else if reopens[0] {
                kept.crash();
            }
            prop_assert_eq!(kept.tree.root(), root_by_definition(&kept.state));
        }
        kept.reopen();
        let entries = kept.index.entries(Keyspace::Tree).unwrap().count();
        prop_assert_eq!(entries, pages(&kept.state) + usize::from(entries > 0));
        kept.change(&kept.state.keys().map(|key| (key.clone(), None)).collect());
        kept.reopen();
        prop_assert_eq!(kept.tree.root(), StateRoot([0; 32]));
        prop_assert!(kept.index.entries(Keyspace::Tree).unwrap().count() <= 1);
    }

    #[test]
    fn no_bytes_are_taken_for_a_page_but_its_own(
        bytes in proptest::collection::vec(prop_oneof![4 => 0..4_u8, 1 => any::<u8>()], 0..400),
        flipped: proptest::sample::Index,
    ) {
        let (index, proven, key) = deep_page();
        let sound = index.get(Keyspace::Tree, &key).unwrap().unwrap();
        let (mut damaged, bit) = (sound.clone(), flipped.index(8 * sound.len()));
        damaged[bit / 8] ^= 1 << (bit % 8);
        for page in [bytes, damaged, sound[..bit / 8].to_vec(), [sound, vec![0]].concat()] {
            index.write(vec![IndexOp::put(Keyspace::Tree, key.clone(), page)]).unwrap();
            let error = prove(&index, proven, Some((Height(1), vec![1]))).unwrap_err();
            prop_assert_eq!(error.to_string(), corrupt(key.clone()).to_string());
        }
    }

    #[test]
    fn every_key_has_a_proof_and_no_other(batches in batches(), bystander in 40..60_u8) {
        let mut kept = Kept::default();
        batches.iter().for_each(|batch| kept.change(batch));
        let Kept { tree, index, state, .. } = kept;
        let root = tree.root();
        for key in (0..40).chain([bystander]).map(|key| vec![key]) {
            let present = state.get(&key).cloned();
            let proof = tree.prove(&index, &key, present.clone()).unwrap();
            let expected = present.as_ref().map(|(height, value)| (*height, value.as_slice()));
            prop_assert_eq!(proof.verify(&root, &key).unwrap(), expected);
            prop_assert_eq!(&StateProof::from_bytes(&proof.to_bytes()).unwrap(), &proof);
            // Under another root it proves nothing, and the index contradicts another value.
            let mut other_root = root;
            other_root.0[0] ^= 1;
            prop_assert!(proof.verify(&other_root, &key).is_err());
            for other in [None, Some((Height(1), b"other".to_vec()))] {
                if other == present {
                    continue;
                }
                let contradiction = tree.prove(&index, &key, other).is_err_and(|error| error.needs_rebuild());
                prop_assert!(contradiction);
            }
        }
    }
}

/// 64 keys in one batch: a state deep enough that proofs have every part.
fn sample() -> (MemoryIndex, State) {
    let mut kept = Kept::default();
    kept.change(&(0..64).map(|key| (vec![key], Some(vec![key; 5]))).collect());
    kept.reopen();
    (kept.index, kept.state)
}

#[test]
fn every_flipped_bit_of_a_proof_is_found() {
    let (index, state) = sample();
    let root = root(&index).unwrap();
    // A present key, and absent ones whose ways end in nothing and in another key.
    let mut kinds = [0; 3];
    for key in (60..100).map(|key| vec![key]) {
        let bytes = prove(&index, &key, state.get(&key).cloned()).unwrap().to_bytes();
        kinds[usize::from(bytes[0])] += 1;
        for bit in 0..bytes.len() * 8 {
            let mut tampered = bytes.clone();
            tampered[bit / 8] ^= 1 << (bit % 8);
            if let Ok(proof) = StateProof::from_bytes(&tampered) {
                assert_eq!(proof.to_bytes(), tampered);
                assert!(proof.verify(&root, &key).is_err(), "key {key:?} bit {bit}");
            }
        }
        for len in 0..bytes.len() {
            assert!(StateProof::from_bytes(&bytes[..len]).is_err());
        }
    }
    assert!(kinds.iter().all(|&count| count > 0), "{kinds:?}");
}

#[test]
fn a_proof_is_for_its_key_alone() {
    let (index, state) = sample();
    let root = root(&index).unwrap();
    for proven in (0..80).map(|key| vec![key]) {
        let proof = prove(&index, &proven, state.get(&proven).cloned()).unwrap();
        for asked in (0..80).map(|key| vec![key]).filter(|asked| *asked != proven) {
            // A proof of absence may hold for a neighbour as well, but then the neighbour is absent.
            if let Ok(answer) = proof.verify(&root, &asked) {
                assert_eq!((answer, state.get(&asked)), (None, None), "{proven:?} for {asked:?}");
            }
        }
    }
}

#[test]
fn the_present_key_itself_is_no_proof_of_absence() {
    let (index, state) = sample();
    let (key, (height, value)) = state.first_key_value().unwrap();
    let proof = prove(&index, key, Some((*height, value.clone()))).unwrap().to_bytes();
    // The same siblings, but behind the claim that another key is there, which is this very key.
    let siblings = &proof[2 + 1 + value.len()..];
    let forged = [&[1], &sha256(&[key])[..], &value_hash(*height, value), siblings].concat();
    let forged = StateProof::from_bytes(&forged).unwrap();
    assert_eq!(forged.verify(&root(&index).unwrap(), key), Err(ProofError::SameKey));
}

#[test]
fn more_siblings_than_bits_are_refused() {
    let mut bytes = vec![0];
    bytes.extend([0x81, 2]); // 257
    bytes.extend([0; 257 * 32]);
    let refused = DecodeError::Invalid { what: "number of siblings" };
    assert_eq!(StateProof::from_bytes(&bytes), Err(refused));
}

#[test]
fn a_missing_or_unreadable_or_other_page_is_named() {
    let (index, _, key) = deep_page();
    let sound = index.get(Keyspace::Tree, &key).unwrap().unwrap();
    let other = index.get(Keyspace::Tree, &Path::above(&[0; 32], 8).to_key()).unwrap().unwrap();
    assert_ne!(sound, other);
    for op in [
        IndexOp::put(Keyspace::Tree, key.clone(), other),
        IndexOp::put(Keyspace::Tree, key.clone(), vec![3]),
        IndexOp::put(Keyspace::Tree, key.clone(), vec![]),
        IndexOp::delete(Keyspace::Tree, key.clone()),
    ] {
        index.write(vec![op]).unwrap();
        let everything = changesets(&crowded_keys().iter().map(|key| (key.clone(), None)).collect());
        let error = StateTree::saved_in(&index).unwrap().apply(&index, Height(2), &everything).unwrap_err();
        assert_matches!(error, IndexError::Corrupt { space: Keyspace::Tree, key: named } if named == key);
    }
}

#[test]
fn a_tree_over_its_budget_frees_all_but_the_top_pages() {
    let mut kept = Kept::default();
    kept.change(&crowded_keys().iter().map(|key| (key.clone(), Some(vec![1]))).collect());
    let evicted = kept.tree.nodes.bytes();
    kept.reopen();
    assert_eq!(evicted, kept.tree.nodes.bytes());
    assert!(evicted < 64 * size_of::<nodes::Leaf>() + 63 * 80, "{evicted} bytes");
}

#[test]
fn keys_that_come_and_go_take_no_more_memory() {
    let mut kept = Kept::default();
    let mut round = || {
        for value in [Some(vec![1]), Some(vec![2]), None] {
            kept.change(&(0..4).map(|key| (vec![key], value.clone())).collect());
        }
        kept.tree.nodes.bytes()
    };
    assert_eq!(round(), round());
}

#[test]
fn a_value_hash_binds_value_and_height() {
    assert_ne!(value_hash(Height(1), b"v"), value_hash(Height(2), b"v"));
    assert_ne!(value_hash(Height(1), b"v"), value_hash(Height(1), b"w"));
}
