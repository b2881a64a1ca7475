//! The sets of some consecutive texts, which one task makes.

use super::{ShingleOptions, Shingler};

#[derive(Default)]
pub(super) struct Chunk<'a> {
    pub texts: &'a [&'a str],
    /// The ascending columns of one text after another.
    pub columns: Vec<u32>,
    /// Where each text's columns end.
    pub ends: Vec<usize>,
    /// The whole hashes of all small sets.
    pub hashes: Vec<u64>,
}

impl<'a> Chunk<'a> {
    pub(super) fn new(texts: &'a [&'a str], options: &ShingleOptions) -> Self {
        let mut chunk = Self { texts, ends: Vec::with_capacity(texts.len()), ..Self::default() };
        let mut shingler = Shingler::new(options);
        for text in texts {
            let set = shingler.sorted_set_of(text);
            chunk.push_row(set.columns);
            chunk.hashes.extend_from_slice(set.hashes);
        }

        chunk.columns.shrink_to_fit();
        chunk.hashes.shrink_to_fit();
        chunk
    }

    pub(super) fn push_row(&mut self, columns: &[u32]) {
        self.columns.extend_from_slice(columns);
        self.ends.push(self.columns.len());
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = &[u32]> {
        let starts = std::iter::once(&0).chain(&self.ends);
        starts.zip(&self.ends).map(|(&start, &end)| &self.columns[start..end])
    }
}
