//! The cells of any table as text, each with the type that it had, so that another format can restore it.

use std::collections::HashSet;
use std::sync::Arc;

use chrono::{Datelike, NaiveDate, NaiveDateTime, Timelike};
use serde::{Serialize, Serializer};
use serde_json::value::RawValue;

use super::marks::{Mark, Marks};
use super::non_finite::replace_non_finite;
use crate::files::rows::rounding::Number;

/// Ends a timestamp in UTC.
const UTC: &str = "+00:00";

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Scalar {
    #[default]
    Null,
    Boolean,
    Integer,
    Single,
    Double,
    Date,
    Timestamp,
    UtcTimestamp,
    Json,
    Text,
}

impl Scalar {
    pub(crate) const fn is_time(self) -> bool {
        matches!(self, Self::Date | Self::Timestamp | Self::UtcTimestamp)
    }
}

/// A list is written as JSON.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Type {
    pub(crate) scalar: Scalar,
    pub(crate) is_list: bool,
}

impl From<Scalar> for Type {
    fn from(scalar: Scalar) -> Self {
        Self { scalar, is_list: false }
    }
}

impl Type {
    /// The narrowest type that holds the values of both.
    pub(crate) fn join(self, other: Self) -> Self {
        use Scalar::{Date, Double, Integer, Json, Null, Single, Text, Timestamp};
        if self == Self::default() || other == Self::default() {
            return if self == Self::default() { other } else { self };
        }
        let scalar = match (self.scalar.min(other.scalar), self.scalar.max(other.scalar)) {
            (low, high) if low == high || low == Null => Some(high),
            (Integer | Single, Single | Double) => Some(Double),
            (Date, Timestamp) => Some(Timestamp),
            _ => None,
        };
        match scalar.filter(|_| self.is_list == other.is_list) {
            Some(scalar) => Self { scalar, is_list: self.is_list },
            None if self.is_json() && other.is_json() => Json.into(),
            None => Text.into(),
        }
    }

    /// Whether the text of a value is its JSON.
    pub(crate) fn is_json(self) -> bool {
        self.is_list
            || matches!(self.scalar, Scalar::Integer | Scalar::Single | Scalar::Double | Scalar::Json)
    }
}

/// One cell. The default is a null.
#[derive(Debug, Clone, Default)]
pub(crate) struct Field {
    pub(crate) kind: Type,
    pub(crate) text: Option<String>,
    pub(crate) marks: Marks,
    pub(crate) original: Option<Box<Original>>,
}

/// What a workbook needs beside the text to show one of its cells again.
#[derive(Debug, Clone)]
pub(crate) enum Original {
    /// A date is a number too.
    Number(f64, NumberFormat),
    /// A formula without a result, in pieces between which the number of its row belongs.
    Formula(Vec<String>, NumberFormat),
    /// The text of a formula that cannot be moved to another row.
    Text(String),
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum NumberFormat {
    /// These follow the reader's locale.
    BuiltIn(u8),
    Code(Arc<str>),
}

impl NumberFormat {
    /// The format that shows a date, a timestamp or a duration as this text.
    pub(crate) fn of_time(text: &str) -> Self {
        let code = match (text.contains('-'), text.contains(':')) {
            (true, true) => "yyyy-mm-dd hh:mm:ss",
            (true, false) => "yyyy-mm-dd",
            (false, _) => "[hh]:mm:ss",
        };
        Self::Code(format!("{code}{}", if text.contains('.') { ".000" } else { "" }).into())
    }
}

impl Field {
    pub(crate) fn new(scalar: Scalar, text: impl Into<String>) -> Self {
        Self { kind: scalar.into(), text: Some(text.into()), ..Self::default() }
    }

    pub(crate) const fn marked(self, mark: Mark) -> Self {
        self.marked_if(true, mark)
    }

    pub(crate) const fn marked_if(mut self, condition: bool, mark: Mark) -> Self {
        self.marks.add_if(condition, mark);
        self
    }

    fn of_numeral(scalar: Scalar, text: String) -> Self {
        let is_long =
            scalar == Scalar::Integer && text.parse().is_ok_and(|value: i64| value.unsigned_abs() > 1 << 53);
        Self::new(scalar, text).marked_if(is_long, Mark::LongInteger)
    }

    /// A cell of CSV. It is a number only if writing that number gives its value back: `007` and `+47` are text.
    pub(crate) fn of_csv(text: String) -> Self {
        let field = match &*text {
            "" => return Self::default(),
            // R's missing value, which is text only among other texts.
            "NA" => Self::new(Scalar::Null, text).marked(Mark::NotAvailable),
            "true" | "false" | "True" | "False" | "TRUE" | "FALSE" => Self::new(Scalar::Boolean, text),
            cell if let Some(scalar) = number_type(cell) => Self::of_numeral(scalar, text),
            cell => Self::new(parse_time(cell).map_or(Scalar::Text, |(scalar, _)| scalar), text),
        };
        field.marked(Mark::Inferred)
    }

    pub(crate) fn of_json(json: &str) -> Self {
        match json.as_bytes() {
            b"" | b"null" => Self::default(),
            b"true" | b"false" => Self::new(Scalar::Boolean, json),
            [b'"', ..] => match serde_json::from_str::<String>(json) {
                Ok(text) => Self::new(Scalar::Text, text),
                Err(_) => Self::new(Scalar::Text, json).marked(Mark::Escaped),
            },
            b"NaN" | b"Infinity" | b"-Infinity" => Self::new(Scalar::Double, json).marked(Mark::NotFinite),
            [b'[' | b'{', ..] if let Some(valid) = replace_non_finite(json, |_| "null") => {
                Self::of_json(&valid).marked(Mark::NotFinite)
            }
            [b'{', ..] => Self::new(Scalar::Json, json).marked(Mark::Nested),
            [b'[', ..] => {
                let mut list = Self::new(Scalar::Json, json).marked(Mark::Nested);
                let of_item = |item: &str| {
                    if item.starts_with('[') {
                        return Scalar::Json.into();
                    }
                    let item = Self::of_json(item);
                    list.marks |= item.marks;
                    item.kind
                };
                let mut items = items(json).into_iter().map(of_item);
                // Numbers beside texts would become texts.
                let same = |all: Type, item: Type| {
                    let both = all.join(item);
                    (both.scalar != Scalar::Text
                        || [all, item].iter().all(|one| *one == both || *one == Type::default()))
                    .then_some(both)
                };
                let kind = items.try_fold(Type::default(), same).map(|item| Type { is_list: true, ..item });
                Self { kind: kind.unwrap_or(list.kind), ..list }
            }
            _ => Self::of_numeral(number_type(json).unwrap_or(Scalar::Json), json.to_owned()),
        }
    }

    pub(crate) fn of_number(number: Number) -> Self {
        let field = match number {
            Number::Single(value) => Self::new(Scalar::Single, format!("{value:?}")),
            Number::Double(value) => Self::new(Scalar::Double, format!("{value:?}")),
            Number::UInt(value) if i64::try_from(value).is_err() => {
                Self::new(Scalar::Json, value.to_string())
            }
            integer => Self::of_numeral(Scalar::Integer, integer.to_string()),
        };
        field.marked_if(!number.to_f64().is_finite(), Mark::NotFinite)
    }

    /// A decimal keeps all its digits, so it is a number in JSON and text in Parquet.
    pub(crate) fn of_decimal(digits: &str, scale: i32) -> Self {
        let (sign, magnitude) = digits.split_at(usize::from(digits.starts_with('-')));
        let text = match usize::try_from(scale) {
            Ok(0) => digits.to_owned(),
            Ok(scale) => {
                let padded = format!("{magnitude:0>0$}", scale + 1);
                let (whole, fraction) = padded.split_at(padded.len() - scale);
                format!("{sign}{whole}.{fraction}")
            }
            Err(_) => format!("{digits}e{}", -scale),
        };
        Self::new(Scalar::Json, text)
    }

    /// A time in units of which a day has `per_day`, since 1970. Beyond the calendar it stays a number.
    pub(crate) fn of_time(value: i64, per_day: i64, scalar: Scalar) -> Self {
        let nanos = i128::from(value) * 86_400_000_000_000 / i128::from(per_day);
        let (seconds, nanos) =
            (i64::try_from(nanos.div_euclid(1_000_000_000)), nanos.rem_euclid(1_000_000_000));
        let time = seconds.ok().and_then(|seconds| chrono::DateTime::from_timestamp(seconds, nanos as u32));
        let Some(time) = time.map(|time| time.naive_utc()) else {
            return Self::of_number(Number::Int(value)).marked(Mark::Stored);
        };
        let text = match scalar {
            Scalar::Date => time.date().to_string(),
            Scalar::UtcTimestamp => format!("{time}{UTC}"),
            _ => time.to_string(),
        };
        if is_ordinary(time) {
            Self::new(scalar, text)
        } else {
            Self::new(Scalar::Text, text).marked(Mark::OtherTime)
        }
    }

    /// A time of day.
    pub(crate) fn of_clock(value: i64, per_day: i64) -> Self {
        let text = Self::of_time(value, per_day, Scalar::Timestamp).text.unwrap_or_default();
        Self::new(Scalar::Text, text.trim_start_matches("1970-01-01 ")).marked(Mark::OtherTime)
    }

    /// A length of time in the form of ISO 8601, such as `P14M3DT1.5S`.
    pub(crate) fn of_duration(months: i64, days: i64, value: i64, per_day: i64) -> Self {
        let seconds = Self::of_decimal(&value.to_string(), (per_day / 86_400).ilog10().cast_signed())
            .text
            .unwrap_or_default();
        let seconds = if seconds.contains('.') {
            seconds.trim_end_matches('0').trim_end_matches('.')
        } else {
            &seconds
        };
        let long = if (months, days) == (0, 0) { String::new() } else { format!("{months}M{days}D") };
        Self::new(Scalar::Text, format!("P{long}T{seconds}S")).marked(Mark::OtherTime)
    }

    /// Bytes that are not UTF-8 are written in hexadecimal.
    pub(crate) fn of_bytes(bytes: &[u8]) -> Self {
        Self::new(Scalar::Text, str::from_utf8(bytes).map_or_else(|_| hex(bytes), str::to_owned))
            .marked(Mark::Bytes)
    }

    pub(crate) fn of_list(items: Vec<Self>) -> Self {
        let (mut kind, mut marks, mut text) = (Type::default(), Marks::default(), "[".to_owned());
        for (at, item) in items.into_iter().enumerate() {
            kind = kind.join(if item.kind.is_list { Scalar::Json.into() } else { item.kind });
            marks |= item.marks_in_json(item.kind.is_list);
            text.push_str(if at > 0 { "," } else { "" });
            text.push_str(&item.to_json());
        }
        Self { kind: Type { is_list: true, ..kind }, text: Some(text + "]"), marks, original: None }
            .marked(Mark::Nested)
    }

    pub(crate) fn of_object(members: Vec<(&str, Self)>) -> Self {
        let (mut marks, mut texts) = (Marks::default(), Vec::new());
        for (name, value) in members {
            marks |= value.marks_in_json(true);
            texts.push(format!("{}:{}", serde_json::json!(name), value.to_json()));
        }
        Self { marks, ..Self::new(Scalar::Json, format!("{{{}}}", texts.join(","))) }.marked(Mark::Nested)
    }

    /// Its marks as a part of a list or an object, where a time that `loses_type` is mere text.
    fn marks_in_json(&self, loses_type: bool) -> Marks {
        let mut marks = self.marks;
        marks.add_if(loses_type && self.kind.scalar.is_time(), Mark::OtherTime);
        marks
    }

    fn to_json(&self) -> String {
        serde_json::to_string(&Typed(self.kind, self.text.as_deref())).unwrap_or_default()
    }
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes
        .iter()
        .flat_map(|byte| [byte >> 4, byte & 15])
        .filter_map(|digit| char::from_digit(digit.into(), 16))
        .collect()
}

fn number_type(text: &str) -> Option<Scalar> {
    let is_number = text.starts_with(|c: char| c == '-' || c.is_ascii_digit())
        && text.ends_with(|c: char| c.is_ascii_digit())
        && serde_json::from_str::<f64>(text).is_ok();
    // A code such as `12E3` has neither a point nor a signed exponent.
    let is_float = || text.contains('.') || text[1..].contains(['-', '+']);
    match text.parse::<i64>() {
        Ok(_) => is_number.then_some(Scalar::Integer),
        Err(_) => (is_number && is_float())
            .then(|| if is_exact_double(text) { Scalar::Double } else { Scalar::Json }),
    }
}

/// The digits of a number without its exponent, and without the zeros at both ends.
pub(crate) fn significant_digits(number: &str) -> impl Iterator<Item = u8> {
    let mantissa = number.split(['e', 'E']).next().unwrap_or_default();
    mantissa.trim_matches(['-', '0', '.']).bytes().filter(u8::is_ascii_digit)
}

/// Whether the nearest f64 prints as this number again, given as many digits.
fn is_exact_double(text: &str) -> bool {
    let (digits, value) = (significant_digits(text).count(), text.parse().unwrap_or(f64::NAN));
    let prints_as = |printed: String| significant_digits(&printed).eq(significant_digits(text));
    digits == 0
        || (digits <= f64::DIGITS as usize && value.is_normal())
        || prints_as(format!("{value:e}"))
        || prints_as(format!("{value:.0$e}", digits.min(99) - 1))
}

/// Whether a time has a year of four digits and whole microseconds, and is no leap second.
fn is_ordinary(time: NaiveDateTime) -> bool {
    (0..10_000).contains(&time.year())
        && time.nanosecond().is_multiple_of(1_000)
        && time.nanosecond() < 1_000_000_000
}

/// A date or a timestamp as [`Field::of_time`] writes it.
pub(crate) fn parse_time(text: &str) -> Option<(Scalar, NaiveDateTime)> {
    if text.as_bytes().get(4) != Some(&b'-') || text.len() < 10 {
        return None;
    }
    if text.len() == 10 {
        return Some((Scalar::Date, text.parse::<NaiveDate>().ok()?.into()));
    }
    let (scalar, local) =
        text.strip_suffix(UTC).map_or((Scalar::Timestamp, text), |local| (Scalar::UtcTimestamp, local));
    Some((scalar, local.replacen(' ', "T", 1).parse().ok().filter(|&time| is_ordinary(time))?))
}

/// The JSON of each item of a list.
pub(crate) fn items(list: &str) -> Vec<&str> {
    serde_json::from_str::<Vec<&RawValue>>(list).unwrap_or_default().into_iter().map(RawValue::get).collect()
}

/// Serializes a cell as the type of its column. A value that does not fit that type, such as `NaN`, is null.
pub(crate) struct Typed<'a>(pub(crate) Type, pub(crate) Option<&'a str>);

impl Serialize for Typed<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match *self {
            Self(kind, Some(text)) if kind.is_json() => {
                serde_json::from_str::<&RawValue>(text).ok().serialize(serializer)
            }
            Self(Type { scalar: Scalar::Boolean, .. }, Some(text)) => {
                text.to_ascii_lowercase().parse::<bool>().ok().serialize(serializer)
            }
            Self(kind, Some(text)) if kind.scalar.is_time() && parse_time(text).is_none() => {
                serializer.serialize_none()
            }
            Self(_, text) => text.serialize(serializer),
        }
    }
}

/// A column of an input table: its name, and the type that fits all its values.
#[derive(Debug, Clone, Eq)]
pub struct Heading {
    /// The name in the header.
    pub name: String,
    pub(crate) kind: Type,
    pub(crate) marks: Marks,
}

impl PartialEq for Heading {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name && self.kind == other.kind
    }
}

impl Heading {
    /// A column without cells.
    pub(crate) fn new(name: &str) -> Self {
        Self { name: name.to_owned(), kind: Type::default(), marks: Marks::default() }
    }

    /// Appends `_` to each name that an earlier heading has, or that is `taken`.
    pub fn make_distinct(headings: &mut [Self], taken: &[&str]) {
        let mut taken: HashSet<String> = taken.iter().copied().map(str::to_owned).collect();
        for Self { name, marks, .. } in headings {
            while !taken.insert(name.clone()) {
                name.push('_');
                marks.add_if(true, Mark::Renamed);
            }
        }
    }

    /// One of its cells as JSON of the column's type; null if it is no such value. A time is in ISO 8601.
    #[must_use]
    pub fn json_of(&self, cell: &str) -> serde_json::Value {
        if let Type { scalar: Scalar::Timestamp | Scalar::UtcTimestamp, is_list: false } = self.kind {
            return cell.replacen(' ', "T", 1).into();
        }
        serde_json::to_value(Typed(self.kind, Some(cell))).unwrap_or_default()
    }

    /// A column of f64.
    #[must_use]
    pub fn of_f64(name: &str) -> Self {
        Self { kind: Scalar::Double.into(), ..Self::new(name) }
    }

    /// A column of f32.
    #[must_use]
    pub fn of_f32(name: &str) -> Self {
        Self { kind: Scalar::Single.into(), ..Self::new(name) }
    }
}
