//! The values by which one of several duplicates is preferred: numbers, Booleans, dates and timestamps.

use chrono::{NaiveDate, NaiveDateTime};

use super::spelling::CellType;
use crate::files::error::Fault;
use crate::memory::check_memory;

/// What programs write for a missing value, beside NaN.
const MISSING: [&str; 8] = ["", "NA", "N/A", "n/a", "<NA>", "NULL", "null", "None"];
const IS_TIME: u128 = 1 << u32::BITS;
/// Added to what an integer loses as f64, so that this fits 31 bits without a sign.
const REMAINDER_BIAS: i128 = 1 << 30;
/// Characters of a cell in an error.
const SHOWN_CHARS: usize = 40;

/// A value in a form that sorts as an integer. The default is a missing value, which is the lowest.
///
/// From the highest bits down it holds the nearest f64, what an integer differs from that, and whether it is a time.
/// The lowest 32 bits are left for a row.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Preference(u128);

impl Preference {
    /// NaN is a missing value.
    #[must_use]
    pub fn of_float(value: f64) -> Self {
        if value.is_nan() { Self::default() } else { Self::new(value, 0) }
    }

    /// Integers that f64 would round keep their order.
    #[must_use]
    pub fn of_integer(value: i128) -> Self {
        let rounded = value as f64;
        Self::new(rounded, value - rounded as i128)
    }

    fn new(value: f64, remainder: i128) -> Self {
        // Adding 0 turns -0 into 0.
        let bits = (value + 0.0).to_bits();
        let ordered = if value < 0.0 { !bits } else { bits | 1 << 63 };
        let remainder = (remainder + REMAINDER_BIAS).clamp(0, 2 * REMAINDER_BIAS - 1).cast_unsigned();
        Self(u128::from(ordered) << 64 | remainder << 33)
    }

    /// Reads the text of a cell. The error says what was expected.
    pub fn parse(text: &str) -> Result<Self, String> {
        match text.trim() {
            text if MISSING.contains(&text) => Ok(Self::default()),
            text if let Ok(value) = text.parse() => Ok(Self::of_integer(value)),
            text if let Ok(value) = text.parse() => Ok(Self::of_float(value)),
            "true" | "True" | "TRUE" => Ok(Self::of_integer(1)),
            "false" | "False" | "FALSE" => Ok(Self::of_integer(0)),
            text => Self::of_time(text).ok_or_else(|| {
                let shown: String = text.chars().take(SHOWN_CHARS).collect();
                format!("got {shown:?}, expected a number, or a date such as 2024-05-31")
            }),
        }
    }

    /// As [`parse`](Self::parse), for the cell of a `row` of a file.
    pub(crate) fn of_cell(text: Option<&str>, row: usize) -> Result<Self, Fault> {
        Self::parse(text.unwrap_or_default())
            .map_err(|reason| Fault::content(format!("--prefer: row {row}: {reason}")))
    }

    fn of_time(text: &str) -> Option<Self> {
        let mut in_utc = text.to_owned();
        CellType::Time.spell(&mut in_utc);
        let time: NaiveDateTime = match in_utc.parse::<NaiveDate>() {
            Ok(date) => date.into(),
            Err(_) => in_utc.replacen(' ', "T", 1).parse().ok()?,
        };

        let time = time.and_utc();
        let nanoseconds =
            i128::from(time.timestamp()) * 1_000_000_000 + i128::from(time.timestamp_subsec_nanos());
        Some(Self(Self::of_integer(nanoseconds).0 | IS_TIME))
    }

    /// The rows from the highest value to the lowest, ties by the lower row. The error says why there is no order.
    pub fn order(mut values: Vec<Self>) -> Result<Vec<u32>, String> {
        let is_time = |value: &Self| value.0 & IS_TIME != 0;
        let mut present = values.iter().filter(|&&value| value != Self::default()).map(is_time);
        match present.next() {
            None if values.is_empty() => {}
            None => return Err("all values are missing".to_owned()),
            Some(first) if present.any(|other| other != first) => {
                return Err(
                    "some values are numbers and some are dates, which have no common order".to_owned()
                );
            }
            Some(_) => {}
        }
        let rows = u32::try_from(values.len()).map_err(|_| format!("there are over {} rows", u32::MAX))?;
        check_memory(4 * u64::from(rows)).map_err(|error| error.to_string())?;

        for (value, row) in values.iter_mut().zip(0..rows) {
            value.0 |= u128::from(!row);
        }
        values.sort_unstable();
        Ok(values.iter().rev().map(|value| !(value.0 as u32)).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn order(cells: &[&str]) -> Result<Vec<u32>, String> {
        Preference::order(cells.iter().map(|cell| Preference::parse(cell)).collect::<Result<_, _>>()?)
    }

    #[test]
    fn the_highest_value_comes_first_and_a_missing_one_last() {
        assert_eq!(
            order(&["", "-inf", "9", "10", "NaN", "-0.0", "0", "9.0"]).unwrap(),
            [3, 2, 7, 5, 6, 1, 0, 4]
        );
        assert_eq!(order(&["9007199254740992", "9007199254740993", "-1.5", "-1"]).unwrap(), [1, 0, 3, 2]);
    }

    #[test]
    fn times_are_ordered_in_utc_to_the_nanosecond() {
        let times =
            ["2024-05-31T01:00:00+02:00", "2024-05-31", "2024-05-31 00:00:00.000000001", "1960-01-01"];
        assert_eq!(order(&times).unwrap(), [2, 1, 0, 3]);
    }

    #[test]
    fn values_without_an_order_are_refused() {
        assert!(order(&["1", "high"]).unwrap_err().contains("\"high\""));
        assert!(order(&["2024", "2024-05-31"]).unwrap_err().contains("no common order"));
        assert!(order(&["", "null"]).unwrap_err().contains("missing"));
    }
}
