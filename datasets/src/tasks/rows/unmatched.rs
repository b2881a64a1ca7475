//! The rows of a second table that are in no block, with a key from each table to show why.

use super::blocks::Block;

/// Characters of a cell in a warning.
const SHOWN_CHARS: usize = 60;

#[derive(Debug)]
pub struct UnmatchedKeys {
    pub rows: usize,
    /// The key of one of these rows, quoted.
    pub example: String,
    /// A key of the first table, if possible one that the second lacks.
    pub first_example: String,
}

impl UnmatchedKeys {
    /// Takes the [`blocks`](super::blocks()) of these keys. A key has NUL between its cells, and begins with a space if
    /// one of them is unknown.
    pub fn find<K: AsRef<str>>(blocks: &[Block], first: &[K], second: &[K]) -> Option<Self> {
        let mut is_matched = vec![false; second.len()];
        for &row in blocks.iter().flat_map(|block| &block.second) {
            is_matched[row as usize] = true;
        }
        let unmatched = || (0..second.len()).filter(|&row| !is_matched[row]).map(|row| second[row].as_ref());
        let example = unmatched().min_by_key(|key| has_no_value(key))?;

        let key_of = |block: &Block| first[block.first[0] as usize].as_ref();
        let block =
            blocks.iter().min_by_key(|block| (has_no_value(key_of(block)), !block.second.is_empty()))?;
        Some(Self { rows: unmatched().count(), example: shown(example), first_example: shown(key_of(block)) })
    }
}

fn has_no_value(key: &str) -> bool {
    key.is_empty() || key.starts_with(' ')
}

fn shown(key: &str) -> String {
    if key.starts_with(' ') {
        return "an unknown value".to_owned();
    }

    let quoted = |cell: &str| format!("{:?}", String::from_iter(cell.chars().take(SHOWN_CHARS)));
    key.split('\0').map(quoted).collect::<Vec<_>>().join(" with ")
}
