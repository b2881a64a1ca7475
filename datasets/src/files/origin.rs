//! What an index remembers of the table that it was built from: the names of its columns and of its rows.
//!
//! This is the index's attachment: a line with the version, a line of JSON, the end of each name as a little-endian u64, and
//! the names in UTF-8. In version 1 they are those of the rows 0, 1, 2 and so on. Version 2 has the ascending number of each
//! named row before the ends.

use serde::{Deserialize, Serialize};

const CONSECUTIVE_ROWS: &[u8] = b"tensorchain origin 1\n";
const LISTED_ROWS: &[u8] = b"tensorchain origin 2\n";

#[derive(Debug, Default, Serialize, Deserialize)]
struct Head {
    columns: Vec<String>,
    id_column: Option<String>,
    ids: usize,
}

/// The names of an index's columns and rows. Empty for an index that has none.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct Origin<'a> {
    head: Head,
    /// Empty in version 1.
    rows: &'a [[u8; 8]],
    ends: &'a [[u8; 8]],
    names: &'a [u8],
}

impl<'a> Origin<'a> {
    /// `names` are in ascending order of their rows.
    #[must_use]
    pub fn encode(columns: &[String], id_column: Option<&str>, names: &[(u64, &str)]) -> Vec<u8> {
        let head =
            Head { columns: columns.to_vec(), id_column: id_column.map(str::to_owned), ids: names.len() };
        let are_consecutive = names.last().is_none_or(|&(row, _)| row == names.len() as u64 - 1);
        let version = if are_consecutive { CONSECUTIVE_ROWS } else { LISTED_ROWS };

        let mut bytes = [version, serde_json::json!(head).to_string().as_bytes(), b"\n"].concat();
        if !are_consecutive {
            bytes.extend(names.iter().flat_map(|(row, _)| row.to_le_bytes()));
        }
        let mut end = 0;
        for (_, name) in names {
            end += name.len() as u64;
            bytes.extend(end.to_le_bytes());
        }
        bytes.extend(names.iter().flat_map(|(_, name)| name.as_bytes()));
        bytes
    }

    /// Empty unless the attachment has this format.
    #[must_use]
    pub fn decode(attachment: &'a [u8]) -> Self {
        Self::try_decode(attachment).unwrap_or_default()
    }

    /// Whether another program has attached these bytes.
    #[must_use]
    pub fn is_foreign(attachment: &'a [u8]) -> bool {
        !attachment.is_empty() && Self::try_decode(attachment).is_none()
    }

    fn try_decode(attachment: &'a [u8]) -> Option<Self> {
        let bytes =
            attachment.strip_prefix(CONSECUTIVE_ROWS).or_else(|| attachment.strip_prefix(LISTED_ROWS))?;
        let line = bytes.iter().position(|&byte| byte == b'\n')?;
        let head: Head = serde_json::from_slice(&bytes[..line]).ok()?;

        let table_bytes = head.ids.checked_mul(size_of::<u64>())?;
        let row_bytes = if attachment.starts_with(LISTED_ROWS) { table_bytes } else { 0 };
        let (rows, rest) = bytes[line + 1..].split_at_checked(row_bytes)?;
        let (ends, names) = rest.split_at_checked(table_bytes)?;
        Some(Self { head, rows: rows.as_chunks().0, ends: ends.as_chunks().0, names })
    }

    /// The column of each component, if they have names.
    #[must_use]
    pub fn columns(&self) -> &[String] {
        &self.head.columns
    }

    #[must_use]
    pub fn id_column(&self) -> Option<&str> {
        self.head.id_column.as_deref()
    }

    /// The name of a row, if it has one.
    #[must_use]
    pub fn id(&self, row: u64) -> Option<&'a str> {
        if self.rows.is_empty() {
            return self.name_at(usize::try_from(row).ok()?);
        }
        self.name_at(self.rows.binary_search_by_key(&row, |&bytes| u64::from_le_bytes(bytes)).ok()?)
    }

    /// Each named row with its name, in ascending order.
    pub fn names(&self) -> impl DoubleEndedIterator<Item = (u64, &'a str)> {
        let row_at = |at: usize| self.rows.get(at).map_or(at as u64, |&bytes| u64::from_le_bytes(bytes));
        (0..self.ends.len()).filter_map(move |at| Some((row_at(at), self.name_at(at)?)))
    }

    fn name_at(&self, at: usize) -> Option<&'a str> {
        let end = |at: usize| usize::try_from(u64::from_le_bytes(*self.ends.get(at)?)).ok();
        str::from_utf8(self.names.get(at.checked_sub(1).map_or(Some(0), end)?..end(at)?)?).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_of_consecutive_rows_is_fixed() {
        let stored = b"tensorchain origin 1\n{\"columns\":[\"x\"],\"id_column\":\"url\",\"ids\":3}\n\
            \x02\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x05\0\0\0\0\0\0\0a\n\xc3\xa4b";
        assert_eq!(Origin::encode(&["x".into()], Some("url"), &[(0, "a\n"), (1, ""), (2, "äb")]), stored);
        let origin = Origin::decode(stored);
        assert_eq!([0, 1, 2, 3].map(|row| origin.id(row)), [Some("a\n"), Some(""), Some("äb"), None]);
        assert_eq!((origin.columns(), origin.id_column()), (&["x".to_owned()][..], Some("url")));
        assert_eq!(Origin::decode(b"a program's own bytes").id_column(), None);
    }

    #[test]
    fn the_format_of_listed_rows_is_fixed() {
        let stored = b"tensorchain origin 2\n{\"columns\":[],\"id_column\":\"url\",\"ids\":2}\n\
            \x01\0\0\0\0\0\0\0\0\0\0\0\0\x01\0\0\x01\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0abc";
        let names = [(1, "a"), (1 << 40, "bc")];
        assert_eq!(Origin::encode(&[], Some("url"), &names), stored);
        let origin = Origin::decode(stored);
        assert_eq!([0, 1, 1 << 40].map(|row| origin.id(row)), [None, Some("a"), Some("bc")]);
        assert!(origin.names().eq(names));
    }
}
