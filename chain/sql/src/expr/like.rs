//! The patterns of `LIKE`: `%` stands for any text, `_` for one character, and a backslash escapes the next.

use crate::budget::step;
use crate::error::{Error, Result, SqlState};

/// Most characters that one match may compare. It may take the product of the lengths.
const MAX_STEPS: usize = 50_000_000;
/// Comparisons are reported to the budget in batches.
const BATCH: usize = 1_024;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Symbol {
    Literal(char),
    One,
    Any,
}

fn symbols(pattern: &str) -> Result<Vec<Symbol>> {
    let (mut characters, mut symbols) = (pattern.chars(), Vec::new());
    let unfinished =
        || Error::new(SqlState::INVALID_ESCAPE_SEQUENCE, "LIKE pattern must not end with escape character");
    while let Some(character) = characters.next() {
        symbols.push(match character {
            '%' => Symbol::Any,
            '_' => Symbol::One,
            '\\' => Symbol::Literal(characters.next().ok_or_else(unfinished)?),
            other => Symbol::Literal(other),
        });
    }
    Ok(symbols)
}

/// What every text that matches the pattern starts with.
pub(crate) fn prefix(pattern: &str) -> String {
    let literal = |symbol| if let Symbol::Literal(character) = symbol { Some(character) } else { None };
    symbols(pattern).unwrap_or_default().into_iter().map_while(literal).collect()
}

/// The same pattern with the backslash in place of another escape character, or of none.
pub(super) fn with_backslash(pattern: &str, escape: &str) -> Result<String> {
    if escape.chars().count() > 1 {
        return Err(Error::new(
            SqlState::INVALID_ESCAPE_SEQUENCE,
            "the escape string must be empty or one character",
        ));
    }
    let (mut characters, mut rewritten) = (pattern.chars(), String::new());
    while let Some(character) = characters.next() {
        match character {
            _ if escape.starts_with(character) => {
                rewritten.extend(['\\'].into_iter().chain(characters.next()))
            }
            '\\' => rewritten.push_str(r"\\"),
            other => rewritten.push(other),
        }
    }
    Ok(rewritten)
}

pub(crate) fn matches(text: &str, pattern: &str) -> Result<bool> {
    let symbols = symbols(pattern)?;
    let (mut rest, mut next) = (text.chars(), 0);
    // Only the last `%` ever has to take more text.
    let mut retry = None;
    for count in 1..=MAX_STEPS {
        if count % BATCH == 0 {
            step(BATCH)?;
        }
        let before = rest.clone();
        match (symbols.get(next), rest.next()) {
            (None, None) => return Ok(true),
            (Some(Symbol::Any), _) if next + 1 == symbols.len() => return Ok(true),
            (Some(Symbol::Any), _) => (rest, retry) = (before.clone(), Some((before, next))),
            (Some(Symbol::One), Some(_)) => {}
            (Some(&Symbol::Literal(wanted)), Some(found)) if wanted == found => {}
            (Some(_), None) => return Ok(false),
            (_, Some(_)) => {
                let Some((from, any)) = &mut retry else { return Ok(false) };
                from.next();
                (rest, next) = (from.clone(), *any);
            }
        }
        next += 1;
    }
    Err(Error::new(
        SqlState::PROGRAM_LIMIT_EXCEEDED,
        format!("a LIKE pattern needs more than {MAX_STEPS} steps"),
    ))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn by_definition(text: &[char], symbols: &[Symbol]) -> bool {
        match (symbols, text) {
            ([], _) => text.is_empty(),
            ([Symbol::Any, rest @ ..], _) => (0..=text.len()).any(|skip| by_definition(&text[skip..], rest)),
            ([symbol, rest @ ..], [first, text @ ..]) => {
                [Symbol::One, Symbol::Literal(*first)].contains(symbol) && by_definition(text, rest)
            }
            (_, []) => false,
        }
    }

    proptest! {
        #[test]
        fn matching_follows_the_definition(text in "[aé%]{0,6}", pattern in r"([aé%%_]|\\%){0,5}") {
            let expected = by_definition(&text.chars().collect::<Vec<_>>(), &symbols(&pattern)?);
            prop_assert_eq!(matches(&text, &pattern)?, expected);
            prop_assert!(!expected || text.starts_with(&prefix(&pattern)));
        }
    }
}
