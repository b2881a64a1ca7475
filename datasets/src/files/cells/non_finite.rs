//! `NaN` and `Infinity`, which are not JSON, but which Python's `json` writes.

use crate::files::error::Fault;
use crate::files::memory;

/// A text with numbers of the same length in place of these words, so that a strict parser finds each value where it
/// is.
pub(crate) struct Masked<'a> {
    original: &'a str,
    copy: Option<String>,
}

impl<'a> Masked<'a> {
    pub(crate) fn new(original: &'a str) -> Result<Self, Fault> {
        if !may_have_non_finite(original) {
            return Ok(Self { original, copy: None });
        }
        memory::check(2 * original.len() as u64)?;
        Ok(Self { original, copy: replace_non_finite(original, |word| &"0.0000000"[..word.len()]) })
    }

    pub(crate) fn valid(&self) -> &str {
        self.copy.as_deref().unwrap_or(self.original)
    }

    /// What the original has in the place of a slice of [`valid`](Self::valid).
    #[expect(clippy::expect_used, reason = "the parser only returns slices of its input")]
    pub(crate) fn original(&self, part: &str) -> &'a str {
        &self.original[self.valid().substr_range(part).expect("a slice of the valid text")]
    }
}

pub(crate) fn may_have_non_finite(json: &str) -> bool {
    json.contains("NaN") || json.contains("Infinity")
}

/// The text with a replacement for each of these words outside its strings; `None` if it has none.
pub(crate) fn replace_non_finite(json: &str, replacement: impl Fn(&str) -> &'static str) -> Option<String> {
    if !may_have_non_finite(json) {
        return None;
    }
    let (mut replaced, mut copied, mut at, mut in_string) = (String::new(), 0, 0, false);
    while let Some(rest @ [byte, ..]) = json.as_bytes().get(at..) {
        match ["NaN", "Infinity", "-Infinity"]
            .into_iter()
            .find(|word| !in_string && rest.starts_with(word.as_bytes()))
        {
            Some(word) => {
                replaced.extend([&json[copied..at], replacement(word)]);
                at += word.len();
                copied = at;
            }
            None => {
                in_string ^= *byte == b'"';
                at += if *byte == b'\\' { 2 } else { 1 };
            }
        }
    }
    (copied > 0).then(|| replaced + &json[copied..])
}
