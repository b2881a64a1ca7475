//! Names clusters of vectors by the words of some of their rows' texts.

use std::io;

use foldhash::HashMap;
use tensor_kernels::Threads;

use crate::text::{ENGLISH_STOP_WORDS, TermOptions, Terms, TextRows};

/// Words in a name.
const LEADING_WORDS: usize = 3;
/// The most rows of a cluster whose texts are read.
const ROWS_PER_CLUSTER: u64 = 100;

/// The ascending rows whose texts name the clusters: some of each, spread through the table.
#[must_use]
pub fn rows_for_names(assignments: &[u32], sizes: &[u64]) -> Vec<usize> {
    let mut seen = vec![0_u64; sizes.len()];
    let is_taken = |&row: &usize| {
        let cluster = assignments[row] as usize;
        seen[cluster] += 1;
        (seen[cluster] - 1).is_multiple_of(sizes[cluster].div_ceil(ROWS_PER_CLUSTER))
    };
    (0..assignments.len()).filter(is_taken).collect()
}

/// For each of `count` clusters, the words that weigh most above their mean in the others. `clusters` has that of each
/// text.
pub fn cluster_names(
    texts: &[String],
    clusters: &[u32],
    count: usize,
    threads: Threads,
) -> io::Result<Vec<String>> {
    let mut options = TermOptions::new(Terms::Words);
    options.whole_numbers = false;
    options.stop_words = ENGLISH_STOP_WORDS.to_owned();
    options.threads = threads;
    let TextRows { rows, terms } = TextRows::with_options(&[texts], &options)?;

    let mut sizes = vec![0_usize; count];
    let mut sums = vec![HashMap::<u32, f64>::default(); count];
    let mut totals = vec![0.0; terms.len()];
    for (row, cluster) in clusters.iter().map(|&cluster| cluster as usize).enumerate() {
        sizes[cluster] += 1;
        let (columns, weights) = rows[0].row(row);
        for (&column, &weight) in columns.iter().zip(weights) {
            *sums[cluster].entry(column).or_default() += f64::from(weight);
            totals[column as usize] += f64::from(weight);
        }
    }

    let name = |(sums, size): (HashMap<u32, f64>, usize)| {
        let lead = |(column, sum): (u32, f64)| {
            let elsewhere = (totals[column as usize] - sum) / (texts.len() - size).max(1) as f64;
            (sum / size as f64 - elsewhere, terms[column as usize].trim())
        };
        let mut leads = Vec::from_iter(sums.into_iter().map(lead));
        leads.retain(|(_, word)| word.contains(char::is_alphabetic));
        leads.sort_unstable_by(|a, b| b.0.total_cmp(&a.0).then(a.1.cmp(b.1)));
        Vec::from_iter(leads.iter().take(LEADING_WORDS).map(|&(_, word)| word)).join(", ")
    };
    Ok(sums.into_iter().zip(sizes).map(name).collect())
}
