//! The wait-for graph and its cycle search.

use std::collections::HashMap;
use std::hash::Hash;

use super::policy::{VictimPolicy, Weight};

/// Which transactions wait for which. Results depend only on the order of the calls that built it.
#[derive(Debug, Clone)]
pub struct WaitForGraph<Id> {
    /// Position in `transactions`. Never iterated.
    numbers: HashMap<Id, usize>,
    transactions: Vec<(Id, Weight)>,
    /// Waiter and holder, by number.
    edges: Vec<(usize, usize)>,
}

/// A cycle of waiting transactions.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Deadlock<Id> {
    /// Each waits for the next, and the last for the first.
    pub cycle: Vec<Id>,
    /// The one to abort.
    pub victim: Id,
}

#[derive(Clone, Copy)]
enum Visit {
    Pending,
    /// On the search path, at this depth.
    OnPath(usize),
    /// It is a victim, or reaches no cycle.
    Done,
}

impl<Id> Default for WaitForGraph<Id> {
    fn default() -> Self {
        Self { numbers: HashMap::new(), transactions: Vec::new(), edges: Vec::new() }
    }
}

impl<Id: Copy + Ord + Hash> WaitForGraph<Id> {
    /// Records what the victim policy needs to know about a transaction.
    pub fn describe(&mut self, id: Id, weight: Weight) {
        let number = self.number(id);
        self.transactions[number].1 = weight;
    }

    /// Records that `waiter` needs a lock of `holder`. A transaction that waits for itself is a cycle of one.
    pub fn add_wait(&mut self, waiter: Id, holder: Id) {
        let edge = (self.number(waiter), self.number(holder));
        self.edges.push(edge);
    }

    /// Finds cycles until none would be left without their victims. No cycle contains the victim of an earlier one.
    ///
    /// The depth-first search keeps its path on the heap, so a chain of any length is safe. It takes time in
    /// proportion to the edges plus the lengths of the cycles that it returns.
    #[must_use]
    pub fn deadlocks(&self, policy: VictimPolicy) -> Vec<Deadlock<Id>> {
        let (starts, holders) = self.adjacency();
        // The first edge of each transaction that may still lead to a cycle.
        let mut next = starts.clone();
        let mut visits = vec![Visit::Pending; self.transactions.len()];
        let (mut path, mut found) = (Vec::new(), Vec::new());
        for root in 0..visits.len() {
            if matches!(visits[root], Visit::Pending) {
                visits[root] = Visit::OnPath(0);
                path.push(root);
            }
            while let Some(&waiter) = path.last() {
                let Some(&holder) = holders[next[waiter]..starts[waiter + 1]].first() else {
                    visits[waiter] = Visit::Done;
                    path.pop();
                    continue;
                };
                match visits[holder] {
                    Visit::Done => next[waiter] += 1,
                    Visit::Pending => {
                        visits[holder] = Visit::OnPath(path.len());
                        path.push(holder);
                    }
                    Visit::OnPath(depth) => {
                        let id = |number: usize| self.transactions[number].0;
                        let rank = |&at: &usize| (policy.score(self.transactions[path[at]].1), id(path[at]));
                        let at = (depth..path.len()).max_by_key(rank).unwrap_or(depth);
                        let victim = path[at];
                        let cycle = path[depth..].iter().copied().map(id).collect();
                        found.push(Deadlock { cycle, victim: id(victim) });
                        // Those behind the victim may be in other cycles. None is below `root`, so the loop reaches
                        // them.
                        path.drain(at..).for_each(|number| visits[number] = Visit::Pending);
                        visits[victim] = Visit::Done;
                    }
                }
            }
        }
        found
    }

    fn number(&mut self, id: Id) -> usize {
        *self.numbers.entry(id).or_insert_with(|| {
            self.transactions.push((id, Weight::default()));
            self.transactions.len() - 1
        })
    }

    /// Compressed sparse rows: transaction `n` waits for `holders[starts[n]..starts[n + 1]]`.
    fn adjacency(&self) -> (Vec<usize>, Vec<usize>) {
        let mut starts = vec![0; self.transactions.len() + 1];
        self.edges.iter().for_each(|&(waiter, _)| starts[waiter] += 1);
        for number in 1..starts.len() {
            starts[number] += starts[number - 1];
        }
        let mut holders = vec![0; self.edges.len()];
        for &(waiter, holder) in self.edges.iter().rev() {
            starts[waiter] -= 1;
            holders[starts[waiter]] = holder;
        }
        (starts, holders)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    fn graph(edges: impl IntoIterator<Item = (u32, u32)>) -> WaitForGraph<u32> {
        let mut graph = WaitForGraph::default();
        edges.into_iter().for_each(|(waiter, holder)| graph.add_wait(waiter, holder));
        graph
    }

    /// Drops edges to transactions that wait for nobody, until only cycles and their waiters are left.
    fn has_cycle(mut edges: Vec<(u32, u32)>) -> bool {
        while let Some(at) = edges.iter().position(|edge| edges.iter().all(|other| other.0 != edge.1)) {
            edges.swap_remove(at);
        }
        !edges.is_empty()
    }

    #[test]
    fn each_policy_chooses_its_victim_inside_the_cycle() {
        let mut graph = graph([(9, 0), (0, 1), (1, 2), (2, 3), (3, 0)]);
        let weights = [(0, 9, 5, 1), (1, 1, 5, 1), (2, 5, 7, 3), (3, 5, 5, 4), (9, 99, 99, 99)];
        for (id, started_ms, priority, locks) in weights {
            graph.describe(id, Weight { started_ms, priority, locks });
        }
        for (policy, victim) in VictimPolicy::ALL.into_iter().zip(0..) {
            assert_eq!(graph.deadlocks(policy), [Deadlock { cycle: vec![0, 1, 2, 3], victim }], "{policy}");
            assert_eq!(policy.to_string().parse(), Ok(policy));
        }
        assert!("newest".parse::<VictimPolicy>().is_err());
    }

    #[test]
    fn a_long_chain_needs_no_stack_and_the_highest_id_breaks_a_tie() {
        let mut graph = graph((0..100_000).map(|id| (id, id + 1)));
        assert_eq!(graph.deadlocks(VictimPolicy::Youngest), []);
        graph.add_wait(100_000, 0);
        let found = graph.deadlocks(VictimPolicy::Youngest);
        assert_eq!((found.len(), found[0].cycle.len(), found[0].victim), (1, 100_001, 100_000));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn every_cycle_is_real_and_none_survives_the_victims(
            mut edges in proptest::collection::vec((0..12u32, 0..12u32), 0..30),
        ) {
            for Deadlock { cycle, victim } in graph(edges.clone()).deadlocks(VictimPolicy::Youngest) {
                prop_assert_eq!(cycle.iter().max(), Some(&victim));
                for (&waiter, &holder) in cycle.iter().zip(cycle.iter().cycle().skip(1)) {
                    prop_assert!(edges.contains(&(waiter, holder)));
                }
                edges.retain(|&(waiter, holder)| waiter != victim && holder != victim);
            }
            prop_assert!(!has_cycle(edges));
        }
    }
}
