//! The pieces that the text formats share: origins, numbers, base64 and lists of hashes.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::error::AuditError;
use crate::primitives::hash::Hash;
use crate::primitives::identity::NOTE_PREFIX;
use crate::primitives::ids::ChainId;

/// The name of a chain's log: the first line of its checkpoints, and the name of every key that signs them.
pub(super) fn origin(chain: ChainId) -> String {
    format!("{NOTE_PREFIX}{chain}")
}

pub(super) fn parse_origin(text: &str) -> Option<ChainId> {
    text.strip_prefix(NOTE_PREFIX)?.parse().ok().filter(|&chain| origin(chain) == text)
}

/// Parses a decimal number without sign or leading zeros.
pub(super) fn parse_number(text: &str) -> Option<u64> {
    text.parse().ok().filter(|number: &u64| number.to_string() == text)
}

pub(super) fn to_base64(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

pub(super) fn from_base64(text: &str) -> Option<Vec<u8>> {
    STANDARD.decode(text).ok()
}

pub(super) fn parse_hash(text: &str) -> Option<Hash> {
    from_base64(text)?.try_into().ok()
}

/// Splits a proof into the lines after its format line, and its checkpoint.
pub(super) fn split_proof<'t>(
    text: &'t str,
    format_line: &str,
) -> Result<(std::str::Split<'t, char>, &'t str), AuditError> {
    let invalid = |reason: String| AuditError::format("proof", reason);
    let rest = text.strip_prefix(format_line).and_then(|rest| rest.strip_prefix('\n'));
    let rest = rest.ok_or_else(|| invalid(format!("the first line is not {format_line}")))?;
    let (lines, checkpoint) = rest.split_once("\n\n").ok_or_else(|| invalid("no checkpoint".to_owned()))?;
    Ok((lines.split('\n'), checkpoint))
}

/// Parses a line such as `index 7`.
pub(super) fn parse_field(line: Option<&str>, name: &str) -> Result<u64, AuditError> {
    let number = line.and_then(|line| parse_number(line.strip_prefix(name)?.strip_prefix(' ')?));
    number.ok_or_else(|| AuditError::format("proof", format!("expected the line `{name} NUMBER`")))
}

pub(super) fn parse_path<'t>(lines: impl Iterator<Item = &'t str>) -> Result<Vec<Hash>, AuditError> {
    let path: Option<Vec<Hash>> = lines.map(parse_hash).collect();
    path.ok_or_else(|| AuditError::format("proof", "expected one hash of 32 bytes per line, in base64"))
}

pub(super) fn write_path(f: &mut fmt::Formatter<'_>, path: &[Hash]) -> fmt::Result {
    path.iter().try_for_each(|hash| writeln!(f, "{}", to_base64(hash)))
}
