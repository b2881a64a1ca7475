//! The grammar of the statements.

use super::argument::Arguments;
use super::{Kind, Range, Statement};
use crate::error::{Error, Result, SqlState};
use crate::syntax::Reader;
use crate::value::Type;

/// A statement's first keywords, the rest of its syntax, and the parser of that rest.
type Form = (&'static str, &'static str, fn(&mut Arguments<'_, '_>) -> Result<Kind>);

const FORMS: [Form; 14] = [
    ("CHAIN HEIGHT", "", |_| Ok(Kind::Height)),
    ("CHAIN TIP", "", |_| Ok(Kind::Tip)),
    ("CHAIN BLOCK", " height", |rest| rest.read(Type::Int8, "the height").map(Kind::Block)),
    ("CHAIN VERIFY", "", |_| Ok(Kind::Verify)),
    ("CHAIN HISTORY", " 'key'", |rest| rest.read(Type::Text, "the key").map(Kind::History)),
    ("CHAIN SIMILAR", " [TRANSACTIONS] '[1,2,3]' [LIMIT k]", similar),
    ("CHAIN DRIFT", " [FROM height] [TO height]", |rest| range(rest).map(Kind::Drift)),
    ("SHOW CODEBOOK GLOBAL", "", |_| Ok(Kind::GlobalCodebook)),
    ("SHOW CODEBOOK LOCAL", " 'domain'", |rest| rest.read(Type::Text, "the domain").map(Kind::LocalCodebook)),
    ("ANALYZE CODEBOOK TRANSITIONS", " [FROM height] [TO height]", |rest| range(rest).map(Kind::Transitions)),
    ("ROLLBACK CHAIN TO", " height", |rest| rest.read(Type::Int8, "the height").map(Kind::Rollback)),
    ("CLUSTER STATUS", "", |_| Ok(Kind::ClusterStatus)),
    ("CLUSTER NODES", "", |_| Ok(Kind::ClusterNodes)),
    ("CLUSTER LEADER", "", |_| Ok(Kind::ClusterLeader)),
];

/// The keywords after which a statement must have one of the forms.
const FAMILIES: [&str; 4] = ["CHAIN", "SHOW CODEBOOK", "ANALYZE CODEBOOK", "CLUSTER"];

/// Returns `None`, and takes no token, if the statement is of another kind.
pub(crate) fn parse(reader: &mut Reader<'_>) -> Result<Option<Statement>> {
    if let Some((keywords, syntax, parse_rest)) = FORMS.into_iter().find(|form| reader.take(form.0)) {
        let takes_shard = !keywords.starts_with("CLUSTER");
        let read = |mut rest: Arguments<'_, '_>| {
            let kind = parse_rest(&mut rest)?;
            let shard = if takes_shard { rest.number_after("ON SHARD", "the shard")? } else { None };
            Ok(Some(Statement { kind, shard, parameters: rest.finish()? }))
        };
        let shard = if takes_shard { " [ON SHARD n]" } else { "" };
        return read(Arguments::new(reader))
            .map_err(|error: Error| error.with_hint(format!("Use {keywords}{syntax}{shard}.")));
    }
    if reader.take_any(&["CLUSTER CONNECT", "CLUSTER DISCONNECT"]) {
        let message = "CLUSTER CONNECT and CLUSTER DISCONNECT work only in the shell `tensorchain sql`";
        return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message)
            .with_hint("To reach another cluster, open a new connection."));
    }
    let Some(family) = FAMILIES.into_iter().find(|family| reader.take(family)) else { return Ok(None) };
    let forms: Vec<_> =
        FORMS.iter().map(|form| form.0).filter(|keywords| keywords.starts_with(family)).collect();
    Err(reader.syntax_error_at_next().with_hint(format!("Use {}.", forms.join(" or "))))
}

fn similar(rest: &mut Arguments<'_, '_>) -> Result<Kind> {
    let by_transaction = rest.reader.take("TRANSACTIONS");
    let vector = rest.read(Type::Vector, "the query")?;
    Ok(Kind::Similar { by_transaction, vector, limit: rest.number_after("LIMIT", "LIMIT")? })
}

fn range(rest: &mut Arguments<'_, '_>) -> Result<Range> {
    Ok(Range { from: rest.number_after("FROM", "the height")?, to: rest.number_after("TO", "the height")? })
}
