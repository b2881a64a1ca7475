//! Timestamps, times of day and durations, without the zeros and zones that their storage adds.

use chrono::{NaiveDate, TimeDelta};

const MIDNIGHT: &str = "00:00:00";
const SECONDS_PER_MINUTE: i64 = 60;
const SECONDS_PER_HOUR: i64 = 3_600;
const SECONDS_PER_DAY: i64 = 86_400;

/// Takes the forms of ISO 8601. A date needs no change.
pub(super) fn spell(text: &mut String) {
    let spelled = if text.starts_with('P') {
        duration(text)
    } else if let Some((date, time)) = text.split_once([' ', 'T']) {
        timestamp(date, time)
    } else {
        clock(text).map(str::to_owned)
    };

    if let Some(spelled) = spelled {
        *text = spelled;
    }
}

/// In UTC, and only the date at midnight.
fn timestamp(date: &str, time: &str) -> Option<String> {
    if !date.contains('-') || !is_digits_with(date, b"+-") {
        return None;
    }
    let (time, zone) = time.split_at(time.find(['+', '-', 'Z']).unwrap_or(time.len()));
    let time = clock(time)?;

    match offset_seconds(zone)? {
        0 if time == MIDNIGHT => Some(date.to_owned()),
        0 => Some([date, time].join(" ")),
        offset => {
            let local = date.parse::<NaiveDate>().ok()?.and_time(time.parse().ok()?);
            let utc = local.checked_sub_signed(TimeDelta::seconds(offset))?;
            timestamp(&utc.date().to_string(), &utc.time().to_string())
        }
    }
}

/// Reads `Z`, `+01`, `+0530` or `-00:44:30`. No zone counts as UTC.
fn offset_seconds(zone: &str) -> Option<i64> {
    if matches!(zone, "" | "Z") {
        return Some(0);
    }

    let mut rest = zone.strip_prefix(['+', '-'])?;
    let mut seconds = 0;
    for unit in [SECONDS_PER_HOUR, SECONDS_PER_MINUTE, 1] {
        let Some((count, after)) = rest.split_at_checked(2) else { break };
        seconds += unit * i64::from(count.parse::<u8>().ok()?);
        rest = after.trim_start_matches(':');
    }
    rest.is_empty().then_some(if zone.starts_with('-') { -seconds } else { seconds })
}

/// Hours, minutes and seconds, without zeros at the end of a fraction.
fn clock(text: &str) -> Option<&str> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let is_clock = matches!(whole.as_bytes(), [_, .., b':', _, _, b':', _, _]) && is_digits_with(text, b":.");
    if !is_clock {
        return None;
    }

    Some(if fraction.trim_end_matches('0').is_empty() { whole } else { text.trim_end_matches('0') })
}

/// Writes `PT90S` or `P0M1DT90S` as a spreadsheet does. Months have no fixed length, so a duration with any stays.
fn duration(text: &str) -> Option<String> {
    let (long, seconds) = text.strip_circumfix('P', 'S')?.split_once('T')?;
    let days: u32 = match long {
        "" => 0,
        _ => long.strip_circumfix("0M", 'D')?.parse().ok()?,
    };
    let (sign, seconds) = seconds.split_at(usize::from(seconds.starts_with('-')));
    let (whole, fraction) = seconds.split_once('.').unwrap_or((seconds, ""));

    let total = whole.parse::<i64>().ok()?.checked_add(i64::from(days) * SECONDS_PER_DAY)?;
    let hours = total / SECONDS_PER_HOUR;
    let minutes = total % SECONDS_PER_HOUR / SECONDS_PER_MINUTE;
    let seconds = total % SECONDS_PER_MINUTE;
    Some([sign, clock(&format!("{hours:02}:{minutes:02}:{seconds:02}.{fraction}"))?].concat())
}

fn is_digits_with(text: &str, separators: &[u8]) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit() || separators.contains(&byte))
}
