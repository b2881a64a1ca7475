//! Checks the settings of SQL.

use std::time::Duration;

use tensor_sql::MemoryBudget;

use super::Raw;
use tensor_server::http::SqlConfig;

/// The settings, or the key, the value and the valid values of the one that is wrong.
pub(super) fn checked(
    raw: &Raw,
    is_memory_given: bool,
) -> Result<SqlConfig, (&'static str, String, &'static str)> {
    let timeout = |key, ms: u64| match ms {
        1..=86_400_000 => Ok(Duration::from_millis(ms)),
        _ => Err((key, ms.to_string(), "1 to 86400000")),
    };
    let mut config = SqlConfig::default();
    if !raw.listen_pg.is_empty() {
        config.listen =
            Some(raw.listen_pg.parse().map_err(|_| ("listen_pg", raw.listen_pg.clone(), "ADDRESS:PORT"))?);
    }
    config.max_connections = match raw.sql_max_connections {
        count @ 1..=10_000 => count,
        other => return Err(("sql_max_connections", other.to_string(), "1 to 10000")),
    };
    config.limits.memory = match raw.sql_memory_mib {
        // Only the default has a reserve for sorts: an operator's limit holds for everything.
        _ if !is_memory_given => MemoryBudget::default(),
        mib @ 16..=1_000_000 => MemoryBudget::new(mib.saturating_mul(1 << 20)),
        other => return Err(("sql_memory_mib", other.to_string(), "16 to 1000000")),
    };
    config.limits.statement_timeout = timeout("sql_statement_timeout_ms", raw.sql_statement_timeout_ms)?;
    config.limits.transaction_timeout =
        timeout("sql_transaction_timeout_ms", raw.sql_transaction_timeout_ms)?;
    Ok(config)
}
