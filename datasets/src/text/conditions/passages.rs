//! Tells a text that shares only a template with another from a copy with an added sentence.
//!
//! A *passage* is a run of shingles that the other text lacks, as four new words give. Its frequency is that of its most
//! common shingle. Shingles that are five times as common as the rarest passage belong to a template. A text stays if,
//! without those, it shares fewer shingles than it has of its own.

use std::num::NonZeroUsize;

use super::{Evidence, Frequency};

const PASSAGE_WORDS: usize = 4;
const TEMPLATE_FACTOR: u64 = 5;

/// The rule for shingles of one length. Its lists have an item for each distinct shingle, in the order of the text.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Passages {
    /// The shingles of the shortest passage.
    len: usize,
}

impl Passages {
    pub(crate) const fn new(shingle_words: NonZeroUsize) -> Self {
        Self { len: shingle_words.get().saturating_add(PASSAGE_WORDS - 1) }
    }

    /// Whether the shingles that the other text lacks form a passage. Only then do the frequencies matter.
    pub(crate) fn exist_in(self, is_own: &[bool]) -> bool {
        is_own.split(|is_own| !is_own).any(|run| run.len() >= self.len)
    }

    /// Whether a text stays beside one that lacks the shingles which are its own.
    pub(crate) fn keep_text(self, is_own: &[bool], frequencies: &[Frequency]) -> bool {
        let windows = is_own.windows(self.len).zip(frequencies.windows(self.len));
        let passages = windows.filter(|(is_own, _)| is_own.iter().all(|&is_own| is_own));
        let Some(rarest) = passages.map(|(_, passage)| highest(passage)).min() else { return false };

        let rare = is_own.iter().zip(frequencies).filter(|&(_, &shingle)| !is_template(shingle, rarest));
        let own = rare.clone().filter(|&(&is_own, _)| is_own).count();
        rare.count() - own < own
    }

    /// Another text either has a shingle of the rarest run that could be a passage, or makes that the rarest passage. It
    /// must then have half of the shingles outside the template, and so one among just over half of them.
    pub(super) fn evidence(self, frequencies: &[Frequency]) -> Option<Evidence> {
        let (rarest, start) = frequencies.windows(self.len).map(highest).zip(0..).min()?;
        let mut positions =
            Vec::from_iter((0..frequencies.len()).filter(|&at| !is_template(frequencies[at], rarest)));
        positions.sort_by_key(|&at| frequencies[at].rows);
        positions.truncate(positions.len() / 2 + 1);

        positions.extend(start..start + self.len);
        positions.sort_unstable();
        positions.dedup();
        Some(Evidence::new(positions, frequencies))
    }
}

fn highest(passage: &[Frequency]) -> u32 {
    passage.iter().map(|shingle| shingle.rows).max().unwrap_or(0)
}

fn is_template(shingle: Frequency, rarest_passage: u32) -> bool {
    u64::from(shingle.rows) >= TEMPLATE_FACTOR * u64::from(rarest_passage)
}
