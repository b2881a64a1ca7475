//! Numbered lists, stored one after the other.

use super::buckets::Buckets;

/// The members of some numbered groups.
pub(crate) struct Groups<T = u32> {
    len: usize,
    buckets: Buckets,
    members: Vec<T>,
}

impl<T: Copy + Default> Groups<T> {
    /// Sorts pairs of a group and a member into `len` groups. The members of each keep their order.
    pub(crate) fn new(len: usize, entries: impl Iterator<Item = (u32, T)> + Clone) -> Self {
        let mut buckets = Buckets::of_keys(len, entries.clone().map(|(group, _)| group));
        let mut members = vec![T::default(); entries.clone().count()];
        entries.for_each(|(group, member)| members[buckets.place(group)] = member);
        Self { len, buckets, members }
    }

    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    #[inline(always)]
    pub(crate) fn members(&self, group: usize) -> &[T] {
        &self.members[self.buckets.range(group as u32)]
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &[T]> {
        (0..self.len).map(|group| self.members(group))
    }
}
