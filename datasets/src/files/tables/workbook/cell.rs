//! The text, the type and the number format of one cell of a sheet.

use calamine::{Data, ExcelDateTime, Style};

use crate::files::cells::field::{Field, NumberFormat, Original, Scalar, parse_time};
use crate::files::cells::marks::Mark;

/// The ids of a workbook's own formats begin here.
const FIRST_CUSTOM_FORMAT: u32 = 164;
const DAYS_FROM_1900_TO_1904: f64 = 1_462.0;
/// The number that 1 January 10000 would have.
const END_OF_CALENDAR: f64 = 2_958_466.0;

/// `None` for `General`.
pub(super) fn number_format(style: &Style) -> Option<NumberFormat> {
    let format = style.number_format.as_ref()?;
    let is_general = format.format_code.eq_ignore_ascii_case("general");
    match format.format_id? {
        // The short dates, and the formats whose codes only a locale defines.
        id @ 1..FIRST_CUSTOM_FORMAT if is_general || matches!(id, 14 | 22) => {
            Some(NumberFormat::BuiltIn(id as u8))
        }
        _ => (!is_general).then(|| NumberFormat::Code(format.format_code.as_str().into())),
    }
}

pub(super) fn field(value: &Data, format: Option<&NumberFormat>, is_1904: bool) -> Field {
    let field = match value {
        Data::Empty => Field::default(),
        Data::Bool(value) => Field::new(Scalar::Boolean, value.to_string()),
        Data::Int(value) => number(*value as f64, format),
        Data::Float(value) => number(*value, format),
        Data::DateTime(value) => time(value, format, is_1904),
        Data::DateTimeIso(text) | Data::DurationIso(text) => of_time_text(text.clone()),
        Data::String(text) => Field::new(Scalar::Text, text),
        // Like a null, it leaves the type of its column alone.
        Data::Error(error) => Field::new(Scalar::Null, error.to_string()).marked(Mark::Error),
    };
    field.marked(Mark::FromSheet)
}

fn number(value: f64, format: Option<&NumberFormat>) -> Field {
    let is_integer = value.fract() == 0.0 && value.abs() < i64::MAX as f64;
    let plain = Field::new(if is_integer { Scalar::Integer } else { Scalar::Double }, value.to_string());
    let Some(format) = format else { return plain };
    let field = match format {
        NumberFormat::Code(code) if &**code == "@" || (&**code == "0" && is_integer) => plain,
        // Such as a postcode.
        NumberFormat::Code(code) if is_integer && value >= 0.0 && code.bytes().all(|byte| byte == b'0') => {
            Field::new(Scalar::Text, format!("{value:00$}", code.len().min(255))).marked(Mark::LeadingZeros)
        }
        _ => plain.marked(Mark::NumberFormat),
    };
    Field { original: Some(Box::new(Original::Number(value, format.clone()))), ..field }
}

fn time(time: &ExcelDateTime, format: Option<&NumberFormat>, is_1904: bool) -> Field {
    let days = time.as_f64();
    let has_date = days >= 1.0 && time.is_datetime();
    let serial = if has_date && is_1904 { days + DAYS_FROM_1900_TO_1904 } else { days };
    // Such as 20240131, typed into a column of dates.
    if days < 0.0 || (has_date && serial >= END_OF_CALENDAR) {
        return number(days, format);
    }

    let (year, month, day, hour, minute, second, milli) = time.to_ymd_hms_milli();
    let fraction = if milli > 0 { format!(".{milli:03}") } else { String::new() };
    let date = format!("{year:04}-{month:02}-{day:02}");
    let clock = format!("{minute:02}:{second:02}{fraction}");
    let text = match (hour, minute, second, milli) {
        _ if !has_date => format!("{:02}:{clock}", (days * 86_400_000.0).round() as u64 / 3_600_000),
        (0, 0, 0, 0) => date,
        _ => format!("{date} {hour:02}:{clock}"),
    };

    let format = format.cloned().unwrap_or_else(|| NumberFormat::of_time(&text));
    Field { original: Some(Box::new(Original::Number(serial, format))), ..of_time_text(text) }
}

fn of_time_text(text: String) -> Field {
    match parse_time(&text) {
        Some((scalar, _)) => Field::new(scalar, text),
        None => Field::new(Scalar::Text, text).marked(Mark::OtherTime),
    }
}
