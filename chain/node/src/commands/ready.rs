//! `ready`: the readiness check, with an optional wait.

use std::time::{Duration, Instant};

use clap::Args;
use tensor_client::wire::Problem;
use tensor_client::{AttemptError, ClientConfig, ClientError, Ledger, LedgerError};
use tensor_server::monitor::{
    ENTRIES_LOST_CHECK, FORKED_CHECK, INDEX_DAMAGED_CHECK, LOG_REVERTED_CHECK, STORAGE_FAULT_CHECK,
};
use tensor_tools::output;

use super::cluster_status::check_one_cluster;
use super::{cluster, source};
use crate::config::Config;
use crate::exit::{Exit, Failure};

/// Timeout of one request.
const ONCE: Duration = Duration::from_secs(1);
/// Default of `--timeout-ms`.
const DEFAULT_TIMEOUT_MS: u64 = 30_000;

/// Arguments of `ready`.
#[derive(Debug, Args)]
pub struct ReadyArgs {
    /// Wait until all endpoints are ready; exits with 7 on timeout.
    #[arg(long)]
    wait: bool,
    /// How long to wait, in milliseconds [default: 30000].
    #[arg(long, value_name = "MS", requires = "wait")]
    timeout_ms: Option<u64>,
    /// Accept nodes that respond but have no leader, as before `cluster init`.
    #[arg(long)]
    no_leader: bool,
}

pub(super) fn run(config: &Config, args: &ReadyArgs) -> Result<(), Failure> {
    let endpoints = cluster::endpoints(config);
    let timeout = match args.wait {
        true => Duration::from_millis(args.timeout_ms.unwrap_or(DEFAULT_TIMEOUT_MS)),
        false => ONCE,
    };
    let began = Instant::now();
    let mut statuses = Vec::new();
    for endpoint in &endpoints {
        let left = timeout.saturating_sub(began.elapsed());
        let timeouts = ClientConfig { attempt_timeout: ONCE, deadline: left };
        let ledger = source::connect(config, std::slice::from_ref(endpoint), timeouts)?;
        ledger
            .ask(|client| client.ready(!args.no_leader))
            .map_err(|error| not_ready(&ledger, args.wait, error))?;
        if endpoints.len() > 1 {
            // Readiness needs no token, and the status may.
            let timeouts = ClientConfig { attempt_timeout: ONCE, deadline: ONCE };
            let ledger = source::connect(config, std::slice::from_ref(endpoint), timeouts)?;
            statuses.extend(ledger.ask(|client| client.status()).ok().map(|status| (endpoint, status)));
        }
    }
    check_one_cluster(&Vec::from_iter(
        statuses.iter().map(|(endpoint, status)| (endpoint.as_str(), status)),
    ))?;

    let lines: String = endpoints.iter().map(|endpoint| format!("{endpoint} is ready\n")).collect();
    Ok(output::field(config.output, "ready", endpoints, lines)?)
}

/// An unavailable node is a timeout with `--wait`, and plain unavailability without.
fn not_ready(ledger: &Ledger, waited: bool, error: LedgerError) -> Failure {
    if let LedgerError::Cluster(error) = &error
        && let ClientError::Unavailable { last } = &**error
        && !error.is_tls_failure()
    {
        let why = failing_check(ledger, last).unwrap_or_else(|| last.to_string());
        return Failure::new(
            if waited { Exit::Timeout } else { Exit::Unavailable },
            format!("not ready: {why}"),
        );
    }
    error.into()
}

/// A node that has diverged, or lost files or entries, answers like one without a leader. Its health says more.
fn failing_check(ledger: &Ledger, last: &AttemptError) -> Option<String> {
    let AttemptError::Problem { endpoint, problem: Problem::NoLeader, .. } = last else { return None };
    let checks = ledger.ask(|client| client.status()).ok()?.health.checks;
    let failing = |name| checks.iter().find(|check| check.name == name && check.value > 0.0);
    let causes =
        [STORAGE_FAULT_CHECK, FORKED_CHECK, LOG_REVERTED_CHECK, ENTRIES_LOST_CHECK, INDEX_DAMAGED_CHECK];
    let check = causes.into_iter().find_map(failing)?;
    Some(format!("{endpoint}: {}", check.what))
}
