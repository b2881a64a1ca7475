//! Divides one component into groups by the rule of a third. That takes only counts of pairs, and no further scores.

use foldhash::HashMap;
use tensor_kernels::ScoredPair;

use super::components::root_in;

/// An estimate for a pair's entries in two maps.
pub(super) const BYTES_PER_PAIR: u64 = 64;
/// Two groups are united if one in so many of the pairs between them is within the threshold.
const PAIRS_PER_CLOSE_PAIR: u128 = 3;
/// Pairs between two checks for cancellation.
const ROUND_PAIRS: usize = 1 << 16;

/// The rows of the `pairs`, each with the lowest row of its group. A row stands for `weight` equal ones.
///
/// The pairs are taken in their order. The result is incomplete once `is_cancelled`.
pub(super) fn merge(
    pairs: &mut [ScoredPair],
    weight: &dyn Fn(u32) -> u64,
    is_cancelled: &dyn Fn() -> bool,
) -> Vec<(u32, u32)> {
    let rows = renumber(pairs);

    let mut forest = Forest::new(&rows, weight);
    for round in pairs.chunks(ROUND_PAIRS).take_while(|_| !is_cancelled()) {
        for pair in round {
            forest.link(pair.left, pair.right);
        }
    }
    for round in pairs.chunks(ROUND_PAIRS).take_while(|_| !is_cancelled()) {
        for pair in round {
            forest.try_uniting(pair.left, pair.right);
        }
    }
    (0..).zip(rows).map(|(node, row)| (row, forest.lowest_row(node))).collect()
}

/// Replaces the rows of the pairs by their positions in the list that it returns.
fn renumber(pairs: &mut [ScoredPair]) -> Vec<u32> {
    let mut rows = Vec::new();
    let mut positions = HashMap::default();
    for row in pairs.iter_mut().flat_map(|pair| [&mut pair.left, &mut pair.right]) {
        *row = *positions.entry(*row).or_insert_with(|| {
            rows.push(*row);
            rows.len() as u32 - 1
        });
    }
    rows
}

/// Union-find on the rows of a component.
struct Forest {
    parents: Vec<u32>,
    /// Valid for the roots.
    groups: Vec<Group>,
}

#[derive(Default)]
struct Group {
    lowest_row: u32,
    /// Counts the copies too.
    size: u64,
    /// For the root of each other group, the pairs with it that are within the threshold, if there are any.
    links: HashMap<u32, u64>,
}

impl Forest {
    fn new(rows: &[u32], weight: &dyn Fn(u32) -> u64) -> Self {
        let alone = |&row: &u32| Group { lowest_row: row, size: weight(row), ..Group::default() };
        Self { parents: (0..rows.len() as u32).collect(), groups: rows.iter().map(alone).collect() }
    }

    /// Adds a pair within the threshold. All must come before any groups are united.
    fn link(&mut self, a: u32, b: u32) {
        let pairs = self.groups[a as usize].size * self.groups[b as usize].size;
        self.groups[a as usize].links.insert(b, pairs);
        self.groups[b as usize].links.insert(a, pairs);
    }

    fn try_uniting(&mut self, left: u32, right: u32) {
        let [a, b] = [left, right].map(|node| root_in(&mut self.parents, node));
        if a == b {
            return;
        }

        let [first, second] = [a, b].map(|root| &self.groups[root as usize]);
        let close_pairs = first.links.get(&b).copied().unwrap_or(0);
        if PAIRS_PER_CLOSE_PAIR * u128::from(close_pairs) >= u128::from(first.size * second.size) {
            if first.links.len() >= second.links.len() { self.absorb(a, b) } else { self.absorb(b, a) }
        }
    }

    /// Takes time for each link of the `absorbed` group.
    fn absorb(&mut self, root: u32, absorbed: u32) {
        let Group { lowest_row, size, links } = std::mem::take(&mut self.groups[absorbed as usize]);
        self.parents[absorbed as usize] = root;
        for (other, pairs) in links {
            self.groups[other as usize].links.remove(&absorbed);
            if other != root {
                *self.groups[other as usize].links.entry(root).or_default() += pairs;
                *self.groups[root as usize].links.entry(other).or_default() += pairs;
            }
        }

        let group = &mut self.groups[root as usize];
        group.lowest_row = group.lowest_row.min(lowest_row);
        group.size += size;
    }

    fn lowest_row(&mut self, node: u32) -> u32 {
        self.groups[root_in(&mut self.parents, node) as usize].lowest_row
    }
}
