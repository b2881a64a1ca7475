//! Multiplies a probe with single targets, and decides which of a pair's meetings reports it.

use std::cmp::Ordering;

use bytemuck::cast_slice;

use super::lists::Member;
use super::ranks::UNSHARED;
use super::rows::CodedEntry;

/// The magnitudes of one probe by rank.
pub(super) struct ScatteredProbe<'a> {
    magnitudes: Vec<u16>,
    probe: Member<'a>,
}

impl<'a> ScatteredProbe<'a> {
    pub(super) fn new(rank_count: usize) -> Self {
        Self { magnitudes: vec![0; rank_count], probe: Member::default() }
    }

    #[inline(always)]
    pub(super) fn load(&mut self, probe: Member<'a>) {
        let magnitudes = &mut self.magnitudes[..];
        for entry in self.probe.suffix() {
            magnitudes[entry.rank() as usize] = 0;
        }
        for entry in probe.suffix() {
            magnitudes[entry.rank() as usize] = entry.magnitude() as u16;
        }
        self.probe = probe;
    }

    #[inline(always)]
    fn magnitude_at(&self, entry: CodedEntry) -> u32 {
        self.magnitudes[entry.rank() as usize].into()
    }

    /// Whether the pair reaches its cutoff, and is to be reported here: in the first list that it shares, by the row
    /// with the greater shared mass, or in a tie by the left one.
    #[inline(always)]
    pub(super) fn reports(&self, target: &Member<'a>, probe_is_left: bool) -> bool {
        let is_reporter = match self.compare_shared_masses(target) {
            None | Some(Ordering::Less) => false,
            Some(Ordering::Equal) => probe_is_left,
            Some(Ordering::Greater) => true,
        };
        is_reporter && !share_a_column(self.probe.earlier(), target.earlier())
    }

    /// The probe's with the target's; `None` if the dot product of their suffixes misses the cutoff.
    #[inline(always)]
    fn compare_shared_masses(&self, target: &Member<'a>) -> Option<Ordering> {
        let cutoff = self.probe.cutoff.max(target.cutoff);
        // Copies are common, and have quadratically many pairs.
        let bytes = |member: &Member<'a>| cast_slice::<_, u8>(member.suffix());
        if self.probe.mass == target.mass && bytes(&self.probe) == bytes(target) {
            return (target.mass >= cutoff).then_some(Ordering::Equal);
        }

        let dot: u32 =
            target.suffix().iter().map(|&entry| entry.magnitude() * self.magnitude_at(entry)).sum();
        if dot < cutoff {
            return None;
        }

        let mut probe_mass = 0;
        let mut target_mass = 0;
        for &entry in target.suffix() {
            let magnitude = self.magnitude_at(entry);
            probe_mass += magnitude * magnitude;
            target_mass += entry.mass() * magnitude.min(1);
        }
        Some(probe_mass.cmp(&target_mass))
    }
}

/// Merges from the end, where the columns are commoner and the entries are in the cache.
fn share_a_column(mut a: &[CodedEntry], mut b: &[CodedEntry]) -> bool {
    while let (Some(x), Some(y)) = (a.last(), b.last()) {
        if x.rank() == y.rank() {
            return x.rank() != UNSHARED;
        }
        a = &a[..a.len() - usize::from(x > y)];
        b = &b[..b.len() - usize::from(x < y)];
    }
    false
}
