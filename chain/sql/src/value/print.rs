//! Writes values in PostgreSQL's text format.

use std::fmt::{self, Display, Formatter, LowerExp, Write};

use chrono::DateTime;

use super::Value;

impl Display for Value {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => Ok(()),
            Self::Bool(truth) => f.write_char(if *truth { 't' } else { 'f' }),
            Self::Int(number) => write!(f, "{number}"),
            Self::Float(number) => float(f, *number, 1e15),
            Self::Text(text) => f.write_str(text),
            Self::Bytes(bytes) => {
                f.write_str("\\x")?;
                bytes.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
            }
            Self::Timestamp(micros) => timestamp(f, *micros),
            Self::Vector(components) => list(f, ['[', ']'], components, |f, x| float(f, *x, 1e6)),
            Self::Array(elements) => list(f, ['{', '}'], elements, element),
        }
    }
}

/// Displays a `real`, which has fewer digits than the `f64` that holds it.
pub(crate) struct Real(pub(crate) f64);

impl Display for Real {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        float(f, self.0 as f32, 1e6)
    }
}

/// The shortest digits that give the number back, with an exponent below 1e-4 and from `large` on.
fn float<T: Copy + Display + LowerExp + Into<f64>>(
    f: &mut Formatter<'_>,
    number: T,
    large: f64,
) -> fmt::Result {
    let wide: f64 = number.into();
    if wide.is_infinite() {
        return f.write_str(if wide < 0.0 { "-Infinity" } else { "Infinity" });
    }
    if wide == 0.0 || wide.is_nan() || (1e-4..large).contains(&wide.abs()) {
        return write!(f, "{number}");
    }
    let scientific = format!("{number:e}");
    let (digits, exponent) = scientific.split_once('e').ok_or(fmt::Error)?;
    match exponent.parse::<i32>().map_err(|_| fmt::Error)? {
        -4 => write!(f, "{number}"), // the f32 nearest to 1e-4 is below it
        exponent => write!(f, "{digits}e{exponent:+03}"),
    }
}

fn timestamp(f: &mut Formatter<'_>, micros: i64) -> fmt::Result {
    let Some(time) = DateTime::from_timestamp_micros(micros) else {
        return f.write_str(if micros < 0 { "-infinity" } else { "infinity" });
    };
    let text = time.format("%Y-%m-%d %H:%M:%S%.6f").to_string();
    write!(f, "{}+00", text.trim_end_matches('0').trim_end_matches('.'))
}

fn list<T>(
    f: &mut Formatter<'_>,
    [open, close]: [char; 2],
    items: &[T],
    write: impl Fn(&mut Formatter<'_>, &T) -> fmt::Result,
) -> fmt::Result {
    f.write_char(open)?;
    for (index, item) in items.iter().enumerate() {
        if index > 0 {
            f.write_char(',')?;
        }
        write(f, item)?;
    }
    f.write_char(close)
}

fn element(f: &mut Formatter<'_>, value: &Value) -> fmt::Result {
    if *value == Value::Null {
        return f.write_str("NULL");
    }
    let text = value.to_string();
    let is_special = |c: char| c.is_ascii_whitespace() || "{},\"\\".contains(c);
    if text.is_empty() || text.eq_ignore_ascii_case("null") || text.contains(is_special) {
        return write!(f, "\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""));
    }
    f.write_str(&text)
}
