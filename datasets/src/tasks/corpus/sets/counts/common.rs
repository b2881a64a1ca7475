//! The shingles that many of the wanted rows have, such as those of a prompt. Sorting them would take most of the time.

use foldhash::HashMap;

use super::Kind;
use crate::tasks::corpus::sets::bits::Bits;
use crate::tasks::corpus::sets::disk::{OwnedSet, SetReader};
use crate::tasks::corpus::sets::error::SetError;
use crate::tasks::corpus::sets::job::Job;
use crate::text::conditions::Frequency;

const SAMPLE_ROWS: usize = 1 << 10;
/// A shingle is common if the sample has it so often.
const MIN_SAMPLED: usize = 16;

/// Which shingles are in here decides only the time.
#[derive(Default)]
pub(super) struct Common {
    slots: HashMap<u32, u32>,
    frequencies: Tally,
}

/// The frequency of the shingle in each slot, among some rows.
#[derive(Clone, Default)]
pub(super) struct Tally(Vec<Frequency>);

impl Common {
    /// Chooses the shingles, without counting them.
    pub(super) fn choose(job: &Job<'_>, kind: Kind, wanted: &Bits) -> Result<Self, SetError> {
        let capacity = job.limits.row_bytes / size_of::<u32>();
        let mut reader = SetReader::sequential(&job.sets);
        let mut set = OwnedSet::default();
        let mut sample = Vec::new();
        let rows = (0..job.sets.rows).filter(|&row| wanted.contains(row));
        for row in rows.step_by(wanted.count() / SAMPLE_ROWS + 1) {
            job.check_cancelled()?;
            let location = reader.locate(row)?;
            if sample.len() + location.words() as usize <= capacity {
                reader.read_set(location, &mut set)?;
                sample.extend(kind.parts_of(&set).flat_map(|(_, columns)| columns));
            }
        }

        sample.sort_unstable();
        let common = sample.chunk_by(u32::eq).filter(|equal| equal.len() >= MIN_SAMPLED);
        let slots = HashMap::from_iter(common.map(|equal| equal[0]).zip(0..));
        let frequencies = Tally(vec![Frequency { rows: 0, shortest_message: u32::MAX }; slots.len()]);
        Ok(Self { slots, frequencies })
    }

    /// An empty tally, as long as none has been [added](Self::add).
    pub(super) fn tally(&self) -> Tally {
        self.frequencies.clone()
    }

    /// Counts a column of a message with this `size`, and returns true, if it is common.
    #[inline]
    pub(super) fn count(&self, tally: &mut Tally, column: u32, size: u32) -> bool {
        let Some(&slot) = self.slots.get(&column) else { return false };
        merge(&mut tally.0[slot as usize], Frequency { rows: 1, shortest_message: size });
        true
    }

    pub(super) fn add(&mut self, tally: Tally) {
        self.frequencies.0.iter_mut().zip(tally.0).for_each(|(total, part)| merge(total, part));
    }

    #[inline]
    pub(super) fn frequency_of(&self, column: u32) -> Option<Frequency> {
        self.slots.get(&column).map(|&slot| self.frequencies.0[slot as usize])
    }
}

#[inline]
fn merge(total: &mut Frequency, part: Frequency) {
    total.rows = total.rows.saturating_add(part.rows);
    total.shortest_message = total.shortest_message.min(part.shortest_message);
}
