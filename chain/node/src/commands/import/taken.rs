//! Finds out which of an import's keys the ledger has already.

use std::collections::HashSet;

use tensor_client::Ledger;

use super::table::{Table, untouched};
use crate::exit::{Exit, Failure};

/// For more keys than this, a node is asked for a listing instead of each key.
const MAX_LOOKUPS: usize = 256;

/// Refuses row numbers as keys if they are taken. Every file has the same ones, so they name no row of the user's.
pub(super) fn check_row_numbers(ledger: &Ledger, table: &Table<'_>) -> Result<(), Failure> {
    if table.has_key_column() || ledger.chain().is_some_and(|chain| chain.height().0 == 0) {
        return Ok(());
    }
    match count(ledger, &(0..table.rows()).filter_map(|row| table.stored_key(row)).collect())? {
        0 => Ok(()),
        taken => {
            let message = format!(
                "the rows are numbered from {:?}, and the ledger has {taken} of these keys already; give this file \
                 a --prefix or a --key-column, or pass --replace to overwrite them",
                table.key(0)
            );
            Err(untouched(&Failure::new(Exit::Failed, message)))
        }
    }
}

pub(super) fn count(ledger: &Ledger, keys: &HashSet<String>) -> Result<usize, Failure> {
    if ledger.chain().is_none() && keys.len() > MAX_LOOKUPS {
        let prefix = keys.iter().map(String::as_str).reduce(common_prefix).unwrap_or_default();
        return Ok(ledger.keys(prefix, None)?.keys.iter().filter(|&key| keys.contains(key)).count());
    }

    let mut held = 0;
    for key in keys {
        held += usize::from(ledger.get(key)?.is_some());
    }
    Ok(held)
}

fn common_prefix<'a>(first: &'a str, second: &'a str) -> &'a str {
    let shared = first.chars().zip(second.chars()).take_while(|(own, other)| own == other);
    &first[..shared.map(|(own, _)| own.len_utf8()).sum()]
}
