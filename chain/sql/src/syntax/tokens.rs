//! Takes sqlparser's tokens, and corrects them where PostgreSQL reads the text otherwise.

use sqlparser::ast;
use sqlparser::tokenizer::{Span, Token, TokenWithSpan, Tokenizer};

use super::{DIALECT, Text, is_word, split};
use crate::budget::{Reservation, hold, step};
use crate::error::{Error, Result, SqlState};

/// Most tokens of a statement.
const MAX_TOKENS: usize = 250_000;
/// The work of one pass over a token.
pub(super) const STEPS: usize = 64;
/// The words that begin a large node of the tree.
const QUERY_WORDS: [&str; 8] = ["select", "values", "with", "table", "insert", "update", "delete", "merge"];
const QUERY_BYTES: usize = 16 << 10;

/// The tokens, and the memory for them and their syntax tree.
pub(super) fn read(text: Text<'_>) -> Result<(Vec<TokenWithSpan>, Reservation)> {
    let (mut items, mut filled, mut tree) = (0, 0, 0);
    for item in split::items(text.0).map(|item| &text.0[item]) {
        step(item.len())?;
        (items, filled) = (items + 1, filled + item.len());
        tree += match item {
            "," | ")" | "]" => 0,
            _ if QUERY_WORDS.iter().any(|word| word.eq_ignore_ascii_case(item)) => QUERY_BYTES,
            _ => size_of::<ast::Expr>(),
        };
    }
    // Each character of space is a token too.
    let spaces = text.0.len() - filled;
    if items > MAX_TOKENS || spaces > 2 * MAX_TOKENS {
        let error = Error::new(
            SqlState::STATEMENT_TOO_COMPLEX,
            format!("the statement has more than {MAX_TOKENS} tokens"),
        );
        return Err(error.with_hint("Pass long lists and vectors as parameters, or use COPY."));
    }
    let memory = hold((items + spaces) * size_of::<TokenWithSpan>() + tree + 2 * filled)?;
    step((items + spaces) * STEPS + 4 * filled)?;
    let read = Tokenizer::new(DIALECT, text.0).tokenize_with_location().map_err(|error| {
        text.error(
            SqlState::SYNTAX_ERROR,
            format!("syntax error: {}", error.message.to_lowercase()),
            error.location,
        )
    })?;
    let mut tokens = Vec::with_capacity(read.len());
    for token in read {
        push(&mut tokens, token);
    }
    Ok((tokens, memory))
}

fn push(tokens: &mut Vec<TokenWithSpan>, TokenWithSpan { token, span }: TokenWithSpan) {
    let here = |token| TokenWithSpan::new(token, span);
    let before = |back: usize| tokens.len().checked_sub(back).map(|index| &tokens[index].token);
    let is_label = || {
        let last = tokens.iter().rev().find(|last| !matches!(last.token, Token::Whitespace(_)));
        last.is_some_and(|last| is_word(&last.token, "as") || last.token == Token::Period)
    };
    match (&token, before(1)) {
        _ if is_word(&token, "isnull") && !is_label() => {
            tokens.extend(["IS", "NULL"].map(Token::make_keyword).map(here));
        }
        // sqlparser gives these the precedence of `=`. In PostgreSQL they bind tighter, like all custom operators.
        (Token::Spaceship | Token::TwoWayArrow, _) => {
            tokens.push(here(Token::CustomBinaryOperator(token.to_string())))
        }
        (Token::Gt, Some(Token::Plus)) if before(2) == Some(&Token::Lt) => {
            let span = Span::union_iter(tokens.drain(tokens.len() - 2..).map(|part| part.span));
            tokens.push(TokenWithSpan::new(Token::CustomBinaryOperator("<+>".to_owned()), span));
        }
        (Token::CustomBinaryOperator(symbol), _) => match without_sign(symbol) {
            Some(parts) => tokens.extend(parts.map(here)),
            None => tokens.push(here(token)),
        },
        _ => tokens.push(here(token)),
    }
}

/// An operator and the sign that follows it without a space, as in `a>-1`.
fn without_sign(symbol: &str) -> Option<[Token; 2]> {
    let (operator, sign) = match symbol.strip_suffix('-') {
        Some(operator) => (operator, Token::Minus),
        None => (symbol.strip_suffix('+')?, Token::Plus),
    };
    let known =
        [Token::Lt, Token::LtEq, Token::Eq, Token::Neq, Token::GtEq, Token::Gt, Token::Mul, Token::Div];
    Some([known.into_iter().find(|token| token.to_string() == operator)?, sign])
}
