//! `ready`: the readiness check, with an optional wait.

use std::fmt;
use std::time::{Duration, Instant};

use clap::Args;
use serde::Serialize;
use tensor_client::blocking::Node;
use tensor_client::wire::Problem;
use tensor_client::{AttemptError, ClientConfig, ClientError};
use tensor_server::monitor::LOG_REVERTED_CHECK;

use super::cluster;
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::output;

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

#[derive(Serialize)]
struct Ready {
    ready: Vec<String>,
}

impl fmt::Display for Ready {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.ready.iter().try_for_each(|endpoint| writeln!(f, "{endpoint} is ready"))
    }
}

pub(super) fn run(config: &Config, args: &ReadyArgs) -> Result<(), Failure> {
    let endpoints = cluster::endpoints(config);
    let timeout = match args.wait {
        true => Duration::from_millis(args.timeout_ms.unwrap_or(DEFAULT_TIMEOUT_MS)),
        false => ONCE,
    };
    let began = Instant::now();
    for endpoint in &endpoints {
        let left = timeout.saturating_sub(began.elapsed());
        let timeouts = ClientConfig { attempt_timeout: ONCE, deadline: left };
        let node = config.connect_blocking(std::slice::from_ref(endpoint), timeouts)?;
        node.wait(node.client().ready(!args.no_leader))
            .map_err(|error| not_ready(&node, args.wait, error))?;
    }
    Ok(output::answer(config.output, &Ready { ready: endpoints })?)
}

/// An unavailable node is a timeout with `--wait`, and plain unavailability without.
fn not_ready(node: &Node, waited: bool, error: ClientError) -> Failure {
    match error {
        error if error.is_tls_failure() => error.into(),
        ClientError::Unavailable { last } => {
            let exit = if waited { Exit::Timeout } else { Exit::Unavailable };
            let why = reverted_log(node, &last).unwrap_or_else(|| last.to_string());
            Failure::new(exit, format!("not ready: {why}"))
        }
        error => error.into(),
    }
}

/// A node whose log has reverted answers like one without a leader. Its health check has the cause and the remedy.
fn reverted_log(node: &Node, last: &AttemptError) -> Option<String> {
    let AttemptError::Problem { endpoint, problem: Problem::NoLeader } = last else { return None };
    let checks = node.wait(node.client().status()).ok()?.health.checks;
    let check = checks.into_iter().find(|check| check.name == LOG_REVERTED_CHECK && check.value > 0.0)?;
    Some(format!("{endpoint}: {}", check.what))
}
