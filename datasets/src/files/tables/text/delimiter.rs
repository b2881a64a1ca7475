//! Finds the delimiter of a CSV file by trying each on its first records.

use super::SAMPLE_BYTES;
use super::csv_file::sample;
use super::csv_layout::Record;
use crate::files::source::Source;

const TRIAL_BYTES: usize = SAMPLE_BYTES / 16;

/// The delimiter that the user or the file names, or else the candidate whose records `rank` puts highest; of equals,
/// the last. If it ranks none, the comma.
pub(super) fn find<R: Ord>(
    source: &Source,
    candidates: &[u8],
    rank: impl Fn(u8, &[Record]) -> Option<R>,
) -> u8 {
    let declared = || sample(source, b',', 0).ok()?.first()?.declared_delimiter();
    if let Some(named) = source.delimiter().or_else(declared) {
        return named;
    }

    let mut ranks = Vec::new();
    for &delimiter in candidates {
        let quoted = sample(source, delimiter, TRIAL_BYTES);
        // Only the right delimiter gives more cells than memory holds.
        if quoted.as_ref().is_err_and(|fault| fault.is_shortage()) {
            return delimiter;
        }

        // Under a wrong delimiter a quote may open that never closes, so only the chosen one may fail. Between tabs and
        // spaces, a quote may be an ordinary character.
        let may_be_plain = quoted.is_err() || matches!(delimiter, b'\t' | b' ');
        let quoted = quoted.ok().and_then(|records| rank(delimiter, &records));
        let plain = may_be_plain.then(|| sample(&source.without_quotes(), delimiter, TRIAL_BYTES).ok());
        let plain = plain.flatten().and_then(|records| rank(delimiter, &records));
        ranks.extend(quoted.max(plain).map(|rank| (rank, delimiter)));
    }
    ranks.into_iter().max_by(|a, b| a.0.cmp(&b.0)).map_or(b',', |(_, delimiter)| delimiter)
}
