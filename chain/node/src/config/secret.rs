//! Reads a secret that is given directly or in a file.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use super::{COMMAND_LINE, optional_path};
use crate::exit::{Exit, Failure};

/// The longest token that is read from a file.
const MAX_SECRET_BYTES: u64 = 4_096;

/// The secret that the setting `key` holds, or the file that `key_file` names. If both are set, the usual precedence
/// decides.
pub(super) fn secret(
    key: &str,
    value: &str,
    file: &Path,
    origin: &dyn Fn(&str) -> String,
) -> Result<Option<String>, Failure> {
    let bad = |message: String| Failure::new(Exit::BadConfig, message);
    let value = (!value.is_empty()).then(|| value.to_owned());
    let Some(file) = optional_path(file)? else { return Ok(value) };
    let (of_value, of_file) = (origin(key), origin(&format!("{key}_file")));
    let rank = |from: &str| (from == COMMAND_LINE, from.starts_with("environment "));
    if value.is_some() && rank(&of_value) > rank(&of_file) {
        return Ok(value);
    }
    if value.is_some() && rank(&of_value) == rank(&of_file) {
        return Err(bad(format!(
            "{key} (from {of_value}) and {key}_file (from {of_file}) are both set: keep one"
        )));
    }
    let failed = |why: &str| bad(format!("{key}_file {} (from {of_file}): {why}", file.display()));
    let mut text = String::new();
    let read = File::open(&file).and_then(|file| file.take(MAX_SECRET_BYTES + 1).read_to_string(&mut text));
    let bytes = read.map_err(|error| failed(&error.to_string()))?;
    match text.trim() {
        _ if bytes as u64 > MAX_SECRET_BYTES => Err(failed(&format!("longer than {MAX_SECRET_BYTES} bytes"))),
        "" => Err(failed("the file is empty")),
        token if token.contains(char::is_control) => Err(failed("expected a token on a single line")),
        token => Ok(Some(token.to_owned())),
    }
}
