//! The spelling of numbers and times as ids. Ids become the keys of a ledger, so it must never change.

use arrow_schema::{DataType, TimeUnit};
use chrono::DateTime;

use super::values::{Value, extension};
use crate::files::cells::field::Field;

/// `None` if the id is the text of the cell. Parquet has no unit of seconds, so those count as milliseconds.
pub(super) fn id(value: Value<'_>) -> Option<String> {
    if let Some((digits, scale)) = value.decimal() {
        return Some(if scale == 0 { digits } else { format!("{digits}e{}", -i32::from(scale)) });
    }
    Some(match *value.array.data_type() {
        DataType::Timestamp(unit, _) => timestamp(value.ticks(), unit)
            .filter(|_| !value.is(extension::LEGACY_TIMESTAMP))
            .unwrap_or_else(|| value.ticks().to_string()),
        DataType::Time32(TimeUnit::Second) => (value.ticks() * 1_000).to_string(),
        DataType::Time32(_) | DataType::Time64(_) | DataType::Duration(_) => value.ticks().to_string(),
        DataType::FixedSizeBinary(_) if value.is(extension::INTERVAL) => {
            Field::of_bytes(value.binary()?).text?
        }
        _ => value.number().filter(|number| !number.to_f64().is_nan())?.to_string(),
    })
}

/// `None` where the date would lose digits.
fn timestamp(ticks: i64, unit: TimeUnit) -> Option<String> {
    const MILLIS: &str = "%Y-%m-%d %H:%M:%S%.3f %:z";
    const MICROS: &str = "%Y-%m-%d %H:%M:%S%.6f %:z";
    let (time, format) = match unit {
        TimeUnit::Second => (DateTime::from_timestamp(ticks, 0), MILLIS),
        TimeUnit::Millisecond => (DateTime::from_timestamp_millis(ticks), MILLIS),
        TimeUnit::Microsecond => (DateTime::from_timestamp_micros(ticks), MICROS),
        TimeUnit::Nanosecond => ((ticks % 1_000 == 0).then(|| DateTime::from_timestamp_nanos(ticks)), MICROS),
    };
    Some(time?.format(format).to_string())
}
