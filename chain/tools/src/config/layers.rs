//! The sources of settings as figment providers, and their errors in plain words.

use std::collections::BTreeMap;
use std::path::Path;

use figment::error::{Actual, Kind};
use figment::providers::{Env, Format as _, Serialized, Toml};
use figment::value::{Dict, Map, Value};
use figment::{Figment, Metadata, Profile, Provider};

use super::{PREFIX, Raw, SECRETS};

/// A provider under a name of ours, so that `config show --origin` speaks of flags, not of types.
pub(super) struct Named<P>(pub(super) &'static str, pub(super) P);

impl<P: Provider> Provider for Named<P> {
    fn metadata(&self) -> Metadata {
        Metadata::named(self.0)
    }

    fn data(&self) -> Result<Map<Profile, Dict>, figment::Error> {
        self.1.data()
    }
}

/// Environment variables as they were written: only what is a number by default is read as one. Figment itself would
/// take a directory named `2024` for a number and a token of digits for another.
pub(super) struct AsWritten<'d> {
    pub(super) variables: Env,
    pub(super) defaults: &'d BTreeMap<String, Value>,
}

impl Provider for AsWritten<'_> {
    fn metadata(&self) -> Metadata {
        self.variables.metadata()
    }

    fn data(&self) -> Result<Map<Profile, Dict>, figment::Error> {
        let value = |key: &str, text: String| match (self.defaults.get(key), text.parse::<u64>()) {
            (Some(Value::Num(..)), Ok(number)) => Value::from(number),
            (Some(Value::Bool(..)), _) if matches!(text.as_str(), "true" | "1") => Value::from(true),
            (Some(Value::Bool(..)), _) if matches!(text.as_str(), "false" | "0") => Value::from(false),
            _ => Value::from(text),
        };
        let settings = self.variables.iter().filter(|(key, _)| self.defaults.contains_key(key.as_str()));
        let dict = settings.map(|(key, text)| (key.to_string(), value(key.as_str(), text)));
        Ok(Profile::Default.collect(dict.collect()))
    }
}

/// Every key with its default.
pub(super) fn defaults() -> Result<BTreeMap<String, Value>, String> {
    Figment::from(Serialized::defaults(Raw::default())).extract().map_err(in_words)
}

/// What is wrong, without a secret: neither its value nor a line of the file, which may hold one.
pub(super) fn in_words(error: figment::Error) -> String {
    let words = error.into_iter().map(|mut error| {
        let secret = error.path.iter().any(|key| SECRETS.contains(&key.as_str()));
        match &mut error.kind {
            Kind::InvalidType(found, _) | Kind::InvalidValue(found, _) if secret => {
                *found = Actual::Other("a value that is not shown".to_owned());
            }
            Kind::Message(message) => *message = without_excerpt(message),
            _ => {}
        }
        error.to_string()
    });
    format!("configuration: {}", words.collect::<Vec<_>>().join("; "))
}

/// A syntax error without the lines that quote the file: `1 | key = value` and the mark below it.
fn without_excerpt(message: &str) -> String {
    let quotes =
        |line: &&str| line.trim_start_matches(|c: char| c == ' ' || c.is_ascii_digit()).starts_with('|');
    let lines = message.lines().filter(|line| !quotes(line));
    lines.collect::<Vec<_>>().join(": ")
}

/// The file, which must exist: a path that was asked for is never passed over.
pub(super) fn read_file(path: &Path) -> Result<figment::providers::Data<Toml>, String> {
    std::fs::metadata(path).map_err(|error| format!("configuration file {}: {error}", path.display()))?;
    Ok(Toml::file(path).search(false))
}

/// Refuses keys that do not exist and names the nearest that does.
pub(super) fn check_keys(figment: &Figment, known: &BTreeMap<String, Value>) -> Result<(), String> {
    let found: BTreeMap<String, Value> = figment.extract().map_err(in_words)?;
    let Some(key) = found.keys().find(|key| !known.contains_key(*key)) else { return Ok(()) };
    let hint = nearest(key, known.keys().cloned())
        .map_or(String::new(), |(_, known)| format!("; did you mean {known:?}?"));
    Err(format!("unknown configuration key {key:?} (from {}){hint}", origin(figment, key)))
}

pub(super) fn origin(figment: &Figment, key: &str) -> String {
    let Some(metadata) = figment.find_metadata(key) else { return "unknown".to_owned() };
    match (&metadata.source, metadata.name.contains("environment")) {
        (_, true) => format!("environment {PREFIX}{}", key.to_uppercase()),
        (Some(source), false) => source.to_string(),
        (None, false) => metadata.name.to_string(),
    }
}

/// The known name that is most like `key`, with their similarity from 0 to 1.
pub(super) fn nearest(key: &str, known: impl Iterator<Item = String>) -> Option<(f64, String)> {
    let scored = known.map(|name| (strsim::jaro_winkler(key, &name), name));
    scored.max_by(|a, b| a.0.total_cmp(&b.0).then_with(|| b.1.cmp(&a.1)))
}
