//! What an index remembers of the file that it was built from: the names of its columns, and its ids.
//!
//! This is the index's attachment: [`MAGIC`], a line of JSON, the end of each id as a little-endian u64, and the ids in
//! UTF-8.

use serde::{Deserialize, Serialize};

const MAGIC: &[u8] = b"tensorchain origin 1\n";

#[derive(Debug, Default, Serialize, Deserialize)]
struct Head {
    columns: Vec<String>,
    id_column: Option<String>,
    ids: usize,
}

/// The columns and ids of the file behind an index. Empty for an index that a program has made.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct Origin<'a> {
    head: Head,
    ends: &'a [[u8; 8]],
    ids: &'a [u8],
}

impl<'a> Origin<'a> {
    #[must_use]
    pub fn encode(columns: &[String], id_column: Option<&str>, ids: &[String]) -> Vec<u8> {
        Self::encode_borrowed(columns, id_column, &Vec::from_iter(ids.iter().map(String::as_str)))
    }

    #[must_use]
    pub fn encode_borrowed(columns: &[String], id_column: Option<&str>, ids: &[&str]) -> Vec<u8> {
        let head =
            Head { columns: columns.to_vec(), id_column: id_column.map(str::to_owned), ids: ids.len() };
        let (mut bytes, mut end) =
            ([MAGIC, serde_json::json!(head).to_string().as_bytes(), b"\n"].concat(), 0);
        for id in ids {
            end += id.len() as u64;
            bytes.extend(end.to_le_bytes());
        }
        bytes.extend(ids.iter().flat_map(|id| id.as_bytes()));
        bytes
    }

    #[must_use]
    pub fn decode(attachment: &'a [u8]) -> Self {
        let decode = || {
            let bytes = attachment.strip_prefix(MAGIC)?;
            let line = bytes.iter().position(|&byte| byte == b'\n')?;
            let head: Head = serde_json::from_slice(&bytes[..line]).ok()?;
            let (ends, ids) = bytes[line + 1..].split_at_checked(head.ids.checked_mul(8)?)?;
            Some(Self { head, ends: ends.as_chunks().0, ids })
        };
        decode().unwrap_or_default()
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

    /// The rows that have an id. Their numbers must not be given to other rows, even after they are removed.
    #[must_use]
    pub const fn named_rows(&self) -> u64 {
        self.ends.len() as u64
    }

    /// The id of a row of the file. A row that a program has added since has none.
    #[must_use]
    pub fn id(&self, row: u64) -> Option<&'a str> {
        let end = |row: usize| usize::try_from(u64::from_le_bytes(*self.ends.get(row)?)).ok();
        let row = usize::try_from(row).ok()?;
        str::from_utf8(self.ids.get(row.checked_sub(1).map_or(Some(0), end)?..end(row)?)?).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_is_fixed() {
        let stored = b"tensorchain origin 1\n{\"columns\":[\"x\"],\"id_column\":\"url\",\"ids\":3}\n\
            \x02\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x05\0\0\0\0\0\0\0a\n\xc3\xa4b";
        let ids = ["a\n", "", "äb"].map(String::from);
        assert_eq!(Origin::encode(&["x".into()], Some("url"), &ids), stored);
        let origin = Origin::decode(stored);
        assert_eq!([0, 1, 2, 3].map(|row| origin.id(row)), [Some("a\n"), Some(""), Some("äb"), None]);
        assert_eq!((origin.columns(), origin.id_column()), (&["x".to_owned()][..], Some("url")));
        assert_eq!(Origin::decode(b"a program's own bytes").id_column(), None);
    }
}
