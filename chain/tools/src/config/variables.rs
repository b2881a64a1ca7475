//! Warns of environment variables that have the program's prefix but are not settings.

use std::collections::BTreeMap;

use figment::providers::Env;
use figment::value::Value;

use super::layers::nearest;
use super::{NOT_SETTINGS, PREFIX};

/// The least Jaro-Winkler similarity at which a setting is suggested.
const LIKELY_TYPO: f64 = 0.85;

/// One warning for each unknown variable. Values are left out: a misspelt variable may hold a secret.
pub(super) fn warnings(settings: &BTreeMap<String, Value>) -> Vec<String> {
    let mut warnings = Vec::new();
    for (name, value) in Env::prefixed(PREFIX).iter() {
        let (key, name) = (name.as_str().to_lowercase(), name.as_str().to_uppercase());
        if settings.contains_key(&key)
            || NOT_SETTINGS.contains(&name.as_str())
            || is_service_link(&name, &value)
        {
            continue;
        }
        let known = settings.keys().cloned().chain(NOT_SETTINGS.iter().map(|name| name.to_lowercase()));
        let hint = match nearest(&key, known) {
            Some((similarity, known)) if similarity >= LIKELY_TYPO => {
                format!("; did you mean {PREFIX}{}?", known.to_uppercase())
            }
            _ => String::new(),
        };
        warnings.push(format!("ignoring the unknown variable {PREFIX}{}{hint}", name.escape_debug()));
    }
    warnings.sort();
    warnings
}

/// Whether Kubernetes set this variable for a service named `tensorchain` or `tensorchain-SUFFIX`. Nobody can act on a
/// warning about those, and every command would print dozens.
fn is_service_link(name: &str, value: &str) -> bool {
    let words: Vec<_> = name.split('_').collect();
    let is_protocol = |word: &str| ["TCP", "UDP", "SCTP"].iter().any(|name| word.eq_ignore_ascii_case(name));
    let is_url = value.split_once("://").is_some_and(|(scheme, _)| is_protocol(scheme));
    (words.last() == Some(&"PORT") && is_url)
        || words.windows(2).any(|pair| matches!(pair, ["SERVICE", "HOST" | "PORT"]))
        || words.windows(3).any(
            |three| matches!(three, ["PORT", port, protocol] if port.parse::<u16>().is_ok() && is_protocol(protocol)),
        )
}
