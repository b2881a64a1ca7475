//! A calendar day. Only what daily data needs: ISO text both ways, order, and midnight UTC.

use std::fmt;
use std::str::FromStr;

use chrono::{Datelike, NaiveDate, NaiveTime};

/// A day of the Gregorian calendar, 0001-01-01 to 9999-12-31, written `YYYY-MM-DD`.
///
/// ```
/// use tensor_datasets::Date;
/// let day: Date = "2015-01-15".parse()?;
/// assert_eq!(day.unix_ms(), 1_421_280_000_000);
/// assert_eq!(day.to_string(), "2015-01-15");
/// # Ok::<(), tensor_datasets::BadDate>(())
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Date(NaiveDate);

/// Text that is not a day of the calendar.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{got:?} is not a date of the form YYYY-MM-DD")]
pub struct BadDate {
    /// The text as given.
    pub got: String,
}

impl Date {
    /// Milliseconds from 1970-01-01 to midnight UTC at the start of this day; negative before.
    #[must_use]
    pub fn unix_ms(self) -> i64 {
        self.0.and_time(NaiveTime::MIN).and_utc().timestamp_millis()
    }
}

impl FromStr for Date {
    type Err = BadDate;

    fn from_str(text: &str) -> Result<Self, BadDate> {
        // chrono also takes signs, spaces and shorter numbers.
        let is_plain = |date: &NaiveDate| (1..=9999).contains(&date.year()) && date.to_string() == text;
        text.parse().ok().filter(is_plain).map(Self).ok_or_else(|| BadDate { got: text.to_owned() })
    }
}

impl fmt::Display for Date {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn date(text: &str) -> Date {
        text.parse().unwrap()
    }

    #[test]
    fn midnight_utc_of_known_days() {
        for (text, days) in
            [("1970-01-01", 0), ("1969-12-31", -1), ("2000-02-29", 11_016), ("2000-03-01", 11_017)]
        {
            assert_eq!(date(text).unix_ms(), days * 86_400_000, "{text}");
        }
    }

    #[test]
    fn a_day_is_written_as_it_was_read() {
        for text in ["0001-01-01", "0987-06-05", "2000-02-29", "9999-12-31"] {
            assert_eq!(date(text).to_string(), text);
        }
    }

    #[test]
    fn what_is_not_a_day_is_refused() {
        let bad =
            ["", "2015", "2015-1-15", "2015-01-32", "2015-13-01", "2015-00-10", "2015-01-00", "1900-02-29"];
        for text in bad.into_iter().chain(["0000-01-01", "2015-01-15 ", "+015-01-15", "2015-01-15-1"]) {
            assert!(text.parse::<Date>().is_err(), "{text:?}");
        }
    }
}
