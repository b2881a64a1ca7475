//! JSON in texts, with the operators and the output of PostgreSQL's `jsonb`.

use serde_json::{Map, Value as Json};

use super::Value;
use crate::error::{Error, Result, SqlState};

pub(crate) fn parse(text: &str) -> Result<Json> {
    serde_json::from_str(text).map_err(|error| {
        Error::new(
            SqlState::INVALID_TEXT_REPRESENTATION,
            format!("invalid input syntax for type json: {error}"),
        )
    })
}

pub(crate) fn text(json: &Json) -> String {
    match json {
        Json::Array(items) => format!("[{}]", items.iter().map(text).collect::<Vec<_>>().join(", ")),
        Json::Object(fields) => object_text(fields),
        scalar => scalar.to_string(),
    }
}

/// Shorter names come first.
pub(crate) fn object_text(fields: &Map<String, Json>) -> String {
    let mut fields: Vec<_> = fields.iter().collect();
    fields.sort_by_key(|&(name, _)| (name.len(), name));
    let fields =
        fields.into_iter().map(|(name, value)| format!("{}: {}", Json::from(name.as_str()), text(value)));
    format!("{{{}}}", fields.collect::<Vec<_>>().join(", "))
}

/// `->`, or `->>` if `unquotes`. A negative index counts from the end.
pub(crate) fn member(json: &Json, name: &Value, unquotes: bool) -> Value {
    let member = match (json, name) {
        (Json::Object(fields), Value::Text(name)) => fields.get(name),
        (Json::Array(items), &Value::Int(index)) => {
            usize::try_from(if index < 0 { index + (items.len() as u64).cast_signed() } else { index })
                .ok()
                .and_then(|index| items.get(index))
        }
        _ => None,
    };
    match member {
        Some(Json::Null) if unquotes => Value::Null,
        Some(Json::String(text)) if unquotes => Value::text_of(text.clone().into_bytes()),
        member => member.map(text).into(),
    }
}

/// `@>`. Only at the top does an array contain a scalar. `step` is called for each comparison.
pub(crate) fn contains(whole: &Json, part: &Json, step: &impl Fn() -> Result<()>) -> Result<bool> {
    let is_element = whole.is_array() && !part.is_array() && !part.is_object();
    if is_element { has(whole, &Json::Array(vec![part.clone()]), step) } else { has(whole, part, step) }
}

fn has(whole: &Json, part: &Json, step: &impl Fn() -> Result<()>) -> Result<bool> {
    step()?;
    match (whole, part) {
        (Json::Object(whole), Json::Object(part)) => first(
            part.iter().map(|(name, part)| whole.get(name).map_or(Ok(false), |whole| has(whole, part, step))),
            false,
        ),
        (Json::Array(whole), Json::Array(part)) => first(
            part.iter().map(|part| first(whole.iter().map(|whole| has(whole, part, step)), true)),
            false,
        ),
        (Json::Number(a), Json::Number(b)) if a.is_f64() != b.is_f64() => {
            let (float, integer) = if a.is_f64() { (a, b) } else { (b, a) };
            Ok(float.as_f64().filter(|float| float.fract() == 0.0).map(|float| float as i128)
                == integer.as_i128())
        }
        _ => Ok(whole == part),
    }
}

/// The first result that is an error or `decisive`, or else the opposite of that.
fn first(mut results: impl Iterator<Item = Result<bool>>, decisive: bool) -> Result<bool> {
    results.find(|result| result.as_ref().map_or(true, |found| *found == decisive)).unwrap_or(Ok(!decisive))
}
