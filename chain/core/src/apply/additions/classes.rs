//! Classifies each addition that has a begin height against the additions to its key since. One kernel call covers
//! the whole batch, unless there are very many pairs.

use std::collections::BTreeMap;

use tensor_kernels::{ConflictClass, DeltaVector, KernelError};

use crate::apply::head::{Head, Rules};
use crate::delta::conflict_detector::similarity;
use crate::model::addition::{Addition, Fault, Merge};
use crate::model::changeset::Changeset;
use crate::model::operation::BEGIN_WINDOW;
use crate::primitives::ids::Height;

/// Pairs after which a kernel call is full. All of them may be listed, and the list is held in memory.
const MAX_PAIRS: usize = if cfg!(test) { 4 } else { 1 << 22 };

/// The additions of a batch, in order, and how they relate to earlier ones.
#[derive(Debug, Default)]
pub(crate) struct Classes<'b> {
    entries: Vec<Entry<'b>>,
    /// How many additions of the batch have been applied to each key.
    applied: BTreeMap<&'b str, usize>,
}

#[derive(Debug)]
struct Entry<'b> {
    row: usize,
    addition: &'b Addition,
    /// `None` also if it is outside the begin window: the changeset is rejected for that.
    begin: Option<Height>,
    /// Its relations to the additions in blocks since.
    committed: Relations,
    /// The entries of earlier rows that it is not orthogonal to. They count only if they are applied.
    earlier: Vec<(usize, ConflictClass)>,
    is_applied: bool,
}

/// How one addition relates to a set of others.
#[derive(Debug, Clone, Default)]
struct Relations {
    count: usize,
    /// The closest relation that can merge, orthogonal ones aside.
    closest: Option<ConflictClass>,
    /// The first conflict.
    conflict: Option<Fault>,
}

/// An addition that entries are compared with.
#[derive(Debug, Clone, Copy)]
enum Other<'h> {
    Committed(Height, &'h DeltaVector),
    Entry(usize),
}

/// Entries of one key and dimension, and some of what they are compared with.
type Comparison<'c> = (&'c [usize], &'c [Other<'c>]);

impl<'b> Classes<'b> {
    pub(crate) fn find(rules: &Rules, head: &Head, batch: &'b [Changeset]) -> Result<Self, KernelError> {
        let mut classes = Self::list(batch, head.tip.height);
        let groups = classes.group(head);
        let (mut call, mut pairs) = (Vec::new(), 0);
        for (entries, others) in &groups {
            for others in others.chunks((MAX_PAIRS / entries.len()).max(1)) {
                call.push((&entries[..], others));
                pairs += entries.len() * others.len();
                if pairs >= MAX_PAIRS {
                    classes.compare(rules, &std::mem::take(&mut call))?;
                    pairs = 0;
                }
            }
        }
        classes.compare(rules, &call)?;
        Ok(classes)
    }

    fn list(batch: &'b [Changeset], tip: Height) -> Self {
        let mut entries = Vec::new();
        for (row, changeset) in batch.iter().enumerate() {
            let begin =
                changeset.begin_height().filter(|&begin| begin <= tip && tip.0 - begin.0 <= BEGIN_WINDOW);
            entries.extend(changeset.additions().map(|(_, addition)| Entry {
                row,
                addition,
                begin,
                committed: Relations::default(),
                earlier: Vec::new(),
                is_applied: false,
            }));
        }
        Self { entries, applied: BTreeMap::new() }
    }

    /// For each key and dimension: the entries with a begin height, and all that any of them may be concurrent with.
    /// Counts the committed ones for each entry.
    fn group<'h>(&mut self, head: &'h Head) -> Vec<(Vec<usize>, Vec<Other<'h>>)> {
        let mut by_key = BTreeMap::<_, Vec<usize>>::new();
        for (number, Entry { addition, .. }) in self.entries.iter().enumerate() {
            by_key.entry((addition.key(), addition.delta().dim())).or_default().push(number);
        }
        let mut groups = Vec::new();
        for ((key, dim), all) in by_key {
            let begins = all.iter().filter_map(|&number| Some((number, self.entries[number].begin?)));
            let (classified, begins): (Vec<_>, Vec<_>) = begins.unzip();
            let (Some(&oldest), Some(&last)) = (begins.iter().min(), classified.last()) else { continue };
            let since = head.additions.since(key, oldest);
            let committed: Vec<_> = since.filter(|(_, delta)| delta.dim() == dim).collect();
            for (&number, begin) in classified.iter().zip(begins) {
                let before = committed.partition_point(|(height, _)| *height <= begin);
                self.entries[number].committed.count = committed.len() - before;
            }
            let committed = committed.into_iter().map(|(height, delta)| Other::Committed(height, delta));
            let earlier = all.into_iter().take_while(|&number| number < last).map(Other::Entry);
            groups.push((classified, committed.chain(earlier).collect()));
        }
        groups
    }

    /// Makes one kernel call, and records the pairs that are concurrent.
    fn compare(&mut self, rules: &Rules, comparisons: &[Comparison<'_>]) -> Result<(), KernelError> {
        let of_entry = |&number: &usize| self.entries[number].addition.delta();
        let mut deltas = Vec::with_capacity(comparisons.len());
        for (entries, others) in comparisons {
            let others = others.iter().map(|other| match other {
                Other::Committed(_, delta) => delta,
                Other::Entry(number) => of_entry(number),
            });
            deltas.push([entries.iter().map(of_entry).collect(), others.collect()]);
        }
        let lists = rules.conflict_detector.classes_on_one_key(&deltas)?;
        for ((entries, others), list) in comparisons.iter().zip(lists) {
            for pair in list.pairs() {
                self.record(entries[pair.left as usize], others[pair.right as usize], pair.class);
            }
        }
        Ok(())
    }

    fn record(&mut self, number: usize, other: Other<'_>, class: ConflictClass) {
        let Entry { row, addition, begin, .. } = self.entries[number];
        match other {
            Other::Committed(with, delta) if begin.is_some_and(|begin| begin < with) => {
                self.entries[number].committed.add(class, || conflict(addition, delta, with));
            }
            Other::Entry(earlier) if self.entries[earlier].row < row => {
                self.entries[number].earlier.push((earlier, class));
            }
            _ => {}
        }
    }

    /// What becomes of each addition of a row, given the rows accepted before it into the block at `height`.
    pub(crate) fn merges(&self, row: usize, height: Height) -> Result<Vec<Merge>, Fault> {
        let entries = self.entries[self.first_of(row)..].iter().take_while(|entry| entry.row == row);
        entries.map(|entry| self.relations(entry, height).merge(entry.addition)).collect()
    }

    fn relations(&self, entry: &Entry<'_>, height: Height) -> Relations {
        let mut relations = entry.committed.clone();
        if entry.begin.is_some() {
            relations.count += self.applied.get(entry.addition.key()).unwrap_or(&0);
        }
        for (other, class) in entry.earlier.iter().map(|&(number, class)| (&self.entries[number], class)) {
            if other.is_applied {
                relations.add(class, || conflict(entry.addition, other.addition.delta(), height));
            }
        }
        relations
    }

    /// Records that a row was accepted, so that later rows are classified against it.
    pub(crate) fn accept(&mut self, row: usize, merges: &[Merge]) {
        let first = self.first_of(row);
        for (entry, _) in self.entries[first..].iter_mut().zip(merges).filter(|(_, merge)| merge.applied) {
            entry.is_applied = true;
            *self.applied.entry(entry.addition.key()).or_default() += 1;
        }
    }

    fn first_of(&self, row: usize) -> usize {
        self.entries.partition_point(|entry| entry.row < row)
    }
}

impl Relations {
    fn add(&mut self, class: ConflictClass, conflict: impl FnOnce() -> Fault) {
        match class {
            ConflictClass::Conflicting => self.conflict = self.conflict.take().or_else(|| Some(conflict())),
            // With key overlap allowed, only a zero delta is ambiguous, and adding zero disturbs nothing.
            ConflictClass::Orthogonal | ConflictClass::Ambiguous => {}
            _ if Merge::rank(Some(class)) > Merge::rank(self.closest) => self.closest = Some(class),
            _ => {}
        }
    }

    fn merge(self, addition: &Addition) -> Result<Merge, Fault> {
        let is_duplicate = addition.deduplicates() && self.closest == Some(ConflictClass::Identical);
        match self.conflict {
            // A duplicate changes nothing, so it cannot conflict.
            Some(fault) if !is_duplicate => Err(fault),
            _ => Ok(Merge {
                applied: !is_duplicate,
                concurrent: self.count as u32, // at most 1,000 in each block of the window
                class: self.closest.or((self.count > 0).then_some(ConflictClass::Orthogonal)),
                rounded: false,
            }),
        }
    }
}

fn conflict(addition: &Addition, other: &DeltaVector, with: Height) -> Fault {
    Fault::Conflict { key: addition.key().to_owned(), with, similarity: similarity(addition.delta(), other) }
}
