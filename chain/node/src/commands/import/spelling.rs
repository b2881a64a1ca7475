//! Lets the ledger decide how the keys from Arrow and Excel are spelled.
//!
//! Release 0.1.2 spelled some of them differently. An import that it began must go on in its spelling, or every row
//! would be stored twice.

use tensor_client::Ledger;
use tensor_datasets::files::IdSpelling;
use tensor_tools::notice;

use super::contents::Contents;
use super::marker::Marker;
use super::table::Table;
use super::{ImportArgs, taken};
use crate::config::Config;
use crate::exit::Failure;

/// Returns the checked `current` table, or else the same rows in the spelling of 0.1.2 if the ledger has them so.
pub(super) fn settle<'a>(
    config: &Config,
    args: &'a ImportArgs,
    ledger: &Ledger,
    current: Table<'a>,
    marker_of: impl Fn(&Table<'_>) -> Marker,
) -> Result<Table<'a>, Failure> {
    let Some(difference) = current.respelling() else { return Ok(current) };
    if args.dialect.dialect().id_spelling.is_some() || marker_of(&current).exists(ledger)? {
        return Ok(current);
    }

    let file = args.file.display();
    let is_empty = ledger.chain().is_some_and(|chain| chain.height().0 == 0);
    if !is_empty {
        let contents = Contents::read(config, args, &args.columns, IdSpelling::V0_1_2)?;
        let mut earlier = Table::new(args, contents)?;
        // That release refused rows that fail the checks, so it cannot have imported them.
        let was_accepted = earlier.check(config).is_ok();
        if was_accepted
            && (marker_of(&earlier).exists(ledger)? || has_earlier_keys(ledger, &earlier, &current)?)
        {
            let message = format!(
                "{file}: the ledger has these rows as release 0.1.2 spelled them, so that spelling is kept; \
                 --id-spelling 0.1.3 gives the newer one"
            );
            notice::warning(&config.local(), message);
            return Ok(earlier);
        }
    }

    notice::warning(&config.local(), format_args!("{file}: {difference}"));
    Ok(current)
}

/// Whether the ledger holds more of the keys in the earlier spelling than in the current one.
fn has_earlier_keys(ledger: &Ledger, earlier: &Table<'_>, current: &Table<'_>) -> Result<bool, Failure> {
    let rows = 0..current.rows().min(earlier.rows());
    let differing: Vec<usize> = rows.filter(|&row| earlier.key(row) != current.key(row)).collect();
    let count = |table: &Table<'_>| {
        taken::count(ledger, &differing.iter().filter_map(|&row| table.stored_key(row)).collect())
    };

    let held = count(earlier)?;
    Ok(held > 0 && held > count(current)?)
}
