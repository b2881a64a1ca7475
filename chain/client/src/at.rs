//! A point in a chain's past, as `--at` and `?at=` name it: a height, a time or a date.

use std::str::FromStr;

use chrono::{DateTime, NaiveDate, SecondsFormat};
use serde::Deserialize;
use tensor_chain::{ChainError, Height, MissingHistory, TensorChain};

/// A point in a chain's past.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
#[non_exhaustive]
pub enum At {
    /// The block at this height.
    Height(u64),
    /// The last block at or before this time, in milliseconds since 1970-01-01 UTC.
    Time(u64),
}

impl At {
    /// Whether it is a time, and its number.
    #[doc(hidden)]
    #[must_use]
    pub const fn parts(self) -> (bool, u64) {
        match self {
            Self::Height(height) => (false, height),
            Self::Time(unix_ms) => (true, unix_ms),
        }
    }

    /// The height that it names. A time before the first block names that block, whose state is empty.
    ///
    /// # Errors
    /// Storage cannot be read.
    pub fn height(self, chain: &TensorChain) -> Result<Height, ChainError> {
        match self {
            Self::Height(height) => Ok(Height(height)),
            Self::Time(unix_ms) => Ok(chain.height_at_time(unix_ms)?.unwrap_or(Height::GENESIS)),
        }
    }

    /// Like [`height`](Self::height), but a time that has been pruned names the horizon.
    #[doc(hidden)]
    pub fn horizon(self, chain: &TensorChain) -> Result<Height, ChainError> {
        self.height(chain).or_else(|error| match error.history() {
            Some(MissingHistory::Pruned { horizon }) => Ok(horizon),
            _ => Err(error),
        })
    }
}

/// A plain date means the end of that day in UTC, so that it includes the day's writes.
impl FromStr for At {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if let Ok(height) = text.parse() {
            return Ok(Self::Height(height));
        }
        let end_of_day = || {
            // The parser would take 26-01-31 for a day of the year 26.
            let date = NaiveDate::parse_from_str(text, "%Y-%m-%d").ok().filter(|_| text.len() == 10)?;
            Some(date.and_hms_milli_opt(23, 59, 59, 999)?.and_utc())
        };
        let time = DateTime::parse_from_rfc3339(text).ok().map(|time| time.to_utc()).or_else(end_of_day);
        let time =
            time.ok_or("expected a height, a date (2026-01-31) or an RFC 3339 time (2026-01-31T12:00:00Z)")?;
        time.timestamp_millis().try_into().map(Self::Time).map_err(|_| "expected a time in 1970 or later")
    }
}

impl TryFrom<String> for At {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

/// Formats a block's timestamp so that [`At`] reads it back exactly.
#[doc(hidden)]
#[must_use]
pub fn rfc3339(unix_ms: u64) -> String {
    let time = i64::try_from(unix_ms).ok().and_then(DateTime::from_timestamp_millis);
    time.map_or_else(|| format!("{unix_ms} ms"), |time| time.to_rfc3339_opts(SecondsFormat::Millis, true))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heights_times_and_dates_are_told_apart() {
        for (text, at) in [
            ("2026", At::Height(2026)),
            ("1970-01-01", At::Time(86_399_999)),
            ("1970-01-01T00:00:01.5Z", At::Time(1_500)),
            ("1970-01-01T02:00:00+01:00", At::Time(3_600_000)),
            (&*rfc3339(1_769_860_800_123), At::Time(1_769_860_800_123)),
        ] {
            assert_eq!(text.parse(), Ok(at), "{text}");
        }
        for text in ["", "-1", "today", "2026-02-30", "26-01-31", "2026-01-31T12:00:00", "1969-12-31"] {
            assert!(text.parse::<At>().is_err(), "{text}");
        }
    }
}
