//! The grammar of the statements.

use super::tokens::Tokens;
use super::{Kind, Range, Statement};
use crate::error::{Error, Result, SqlState};
use crate::value::Type;

/// A statement's first keywords, the rest of its syntax, and the parser of that rest.
type Form = (&'static str, &'static str, fn(&mut Tokens) -> Result<Kind>);

const FORMS: [Form; 14] = [
    ("CHAIN HEIGHT", "", |_| Ok(Kind::Height)),
    ("CHAIN TIP", "", |_| Ok(Kind::Tip)),
    ("CHAIN BLOCK", " height", |rest| rest.argument(Type::Int8, "the height").map(Kind::Block)),
    ("CHAIN VERIFY", "", |_| Ok(Kind::Verify)),
    ("CHAIN HISTORY", " 'key'", |rest| rest.argument(Type::Text, "the key").map(Kind::History)),
    ("CHAIN SIMILAR", " [TRANSACTIONS] '[1,2,3]' [LIMIT k]", similar),
    ("CHAIN DRIFT", " [FROM height] [TO height]", |rest| range(rest).map(Kind::Drift)),
    ("SHOW CODEBOOK GLOBAL", "", |_| Ok(Kind::GlobalCodebook)),
    ("SHOW CODEBOOK LOCAL", " 'domain'", |rest| {
        rest.argument(Type::Text, "the domain").map(Kind::LocalCodebook)
    }),
    ("ANALYZE CODEBOOK TRANSITIONS", " [FROM height] [TO height]", |rest| range(rest).map(Kind::Transitions)),
    ("ROLLBACK CHAIN TO", " height", |rest| rest.argument(Type::Int8, "the height").map(Kind::Rollback)),
    ("CLUSTER STATUS", "", |_| Ok(Kind::ClusterStatus)),
    ("CLUSTER NODES", "", |_| Ok(Kind::ClusterNodes)),
    ("CLUSTER LEADER", "", |_| Ok(Kind::ClusterLeader)),
];

/// The keywords after which a statement must have one of the forms.
const FAMILIES: [&str; 4] = ["CHAIN", "SHOW CODEBOOK", "ANALYZE CODEBOOK", "CLUSTER"];

/// Parses one statement without its semicolon. `None` if it is not one of these statements.
pub fn parse(sql: &str) -> Result<Option<Statement>> {
    let Some(mut tokens) = may_match(sql).then(|| Tokens::of(sql)).flatten() else { return Ok(None) };
    if let Some((keywords, syntax, parse_rest)) = FORMS.into_iter().find(|form| tokens.take(form.0)) {
        let takes_shard = !keywords.starts_with("CLUSTER");
        tokens.usage = format!("{keywords}{syntax}{}", if takes_shard { " [ON SHARD n]" } else { "" });
        let kind = parse_rest(&mut tokens)?;
        let shard = if takes_shard { tokens.number_after("ON SHARD", "the shard")? } else { None };
        return Ok(Some(Statement { kind, shard, parameters: tokens.finish()? }));
    }
    if tokens.take("CLUSTER CONNECT") || tokens.take("CLUSTER DISCONNECT") {
        let message = "CLUSTER CONNECT and CLUSTER DISCONNECT work only in the shell `tensorchain sql`";
        return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message)
            .with_hint("To reach another cluster, open a new connection."));
    }
    let Some(family) = FAMILIES.into_iter().find(|family| tokens.take(family)) else { return Ok(None) };
    let forms = FORMS.iter().map(|form| form.0).filter(|keywords| keywords.starts_with(family));
    tokens.usage = forms.collect::<Vec<_>>().join(" or ");
    Err(tokens.unexpected())
}

/// Spares the other statements a second pass of the tokenizer.
fn may_match(sql: &str) -> bool {
    // The empty word is what a leading comment leaves.
    let first =
        sql.trim_start().split(|letter: char| !letter.is_ascii_alphabetic()).next().unwrap_or_default();
    ["", "CHAIN", "SHOW", "ANALYZE", "ROLLBACK", "CLUSTER"]
        .iter()
        .any(|word| word.eq_ignore_ascii_case(first))
}

fn similar(rest: &mut Tokens) -> Result<Kind> {
    let by_transaction = rest.take("TRANSACTIONS");
    let vector = rest.argument(Type::Vector, "the query")?;
    Ok(Kind::Similar { by_transaction, vector, limit: rest.number_after("LIMIT", "LIMIT")? })
}

fn range(rest: &mut Tokens) -> Result<Range> {
    Ok(Range { from: rest.number_after("FROM", "the height")?, to: rest.number_after("TO", "the height")? })
}
