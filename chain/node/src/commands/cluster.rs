//! `cluster`: bootstrap, membership changes and leadership transfer, through the admin API.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use futures_util::FutureExt;
use serde::Serialize;
use tensor_chain::Parameters;
use tensor_client::{Admin, AttemptError, Client, ClientConfig, ClientError, Ledger, LedgerError, wire};
use tensor_server::monitor::SHARDS_WITHOUT_LEADER_CHECK;
use tensor_shards::map::MAX_SHARDS;
use tensor_tools::config::Format;
use tensor_tools::progress::Progress;
use tensor_tools::{notice, output};

use super::{InitArgs, cluster_status, shards, source, tickets};
use crate::config::Config;
use crate::exit::{Exit, Failure};

/// Timeout of a status request.
pub(super) const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
/// How long `cluster remove` waits for a member's replicas to move.
const REMOVAL_WAIT: Duration = Duration::from_secs(600);
/// Digits of a whole id.
const ID_DIGITS: usize = 64;

/// Subcommands of `cluster`. All but `status` and `members` need the admin token: TENSORCHAIN_ADMIN_TOKEN.
#[derive(Debug, Subcommand)]
#[non_exhaustive]
pub enum ClusterAction {
    /// Bootstrap a new cluster with this node as its only voter. Its parameters cannot be changed later.
    Init(ClusterInitArgs),
    /// Show the members and their health. Exits with 0 if healthy, 3 if degraded, 4 without a quorum or a response.
    Status,
    /// Show which members one node sees as healthy, suspect, failed or left. Needs no quorum.
    ///
    /// This is what gossip has told the first node that responds. Exits with 0 whatever it shows.
    Members,
    /// Print a single-use join token for `tensorchain node --join TICKET`.
    Ticket {
        /// How long the ticket is valid.
        #[arg(long, value_name = "SECONDS", default_value_t = 3_600)]
        valid_for: u64,
    },
    /// List the join tickets that can still be used, without their secrets.
    Tickets,
    /// Revoke a join ticket. Revoking the token that issued it does so too.
    RevokeTicket {
        /// Its id, from `cluster tickets`, or the ticket itself.
        ticket: String,
    },
    /// Re-add a former member as a learner, or change a member's addresses. New nodes join with a ticket instead.
    AddLearner(PeerArgs),
    /// Promote a caught-up learner to voter.
    Promote {
        /// The node id, or a unique prefix of it.
        node: String,
        /// Skip the catch-up check and the wait after the last membership change. Still refused if the cluster would
        /// lose its quorum.
        #[arg(long)]
        force: bool,
    },
    /// Remove a member. If it is reachable, its CRDT writes are first copied to another member.
    ///
    /// Waits up to 10 minutes for its replicas of shards to move to other members.
    Remove {
        /// The node id, or a unique prefix of it.
        node: String,
    },
    /// Transfer leadership to another voter.
    ///
    /// With shards, it concerns the one that --shard names, or else shard 0.
    Transfer {
        /// The node id, or a unique prefix of it.
        node: String,
    },
    /// Spread the shards' replicas over all members, and wait until they have moved.
    ///
    /// The cluster keeps serving. Exits with 7 if --wait times out; the moves continue.
    Rebalance {
        /// How long to wait; 0 only starts the moves.
        #[arg(long, value_name = "SECONDS", default_value_t = 600)]
        wait: u64,
    },
    /// Make the node take a Raft snapshot and compact its log.
    Snapshot,
    /// Move the keys that `verify` finds in the wrong shard to their own.
    ///
    /// A key that its own shard has also written or deleted is listed and left. Exits with 3 if any is left.
    RepairKeys {
        /// Delete those keys from the wrong shard, whose blocks keep their values.
        #[arg(long)]
        discard: bool,
    },
}

/// Arguments of `cluster init`.
#[derive(Debug, Default, Args)]
#[non_exhaustive]
pub struct ClusterInitArgs {
    /// The parameters of the chain.
    #[command(flatten)]
    pub chain: InitArgs,
    /// Split the keys over N shards, 1 to 64, each with its own chain and replicas [default: 1].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=i64::from(MAX_SHARDS)))]
    pub shards: Option<u16>,
}

/// A node and where it listens.
#[derive(Debug, Args)]
pub struct PeerArgs {
    /// The node id.
    node: String,
    /// Its address for Raft traffic.
    #[arg(value_name = "HOST:PORT")]
    peer_address: String,
    /// Its address for the HTTP API.
    #[arg(value_name = "HOST:PORT")]
    http_address: String,
}

/// The nodes to ask: those that were named, or the one that listens here.
pub(super) fn endpoints(config: &Config) -> Vec<String> {
    match config.endpoints.is_empty() {
        true => vec![format!("http://{}", config.node.listen_http)],
        false => config.endpoints.clone(),
    }
}

/// How the first node that answers sees the cluster.
pub(super) fn seen(config: &Config) -> Result<wire::Status, Failure> {
    Ok(status_client(config)?.ask(Client::status)?)
}

/// A client that soon gives up on a node that hangs.
fn status_client(config: &Config) -> Result<Ledger, Failure> {
    let endpoints = endpoints(config);
    // Time for each, should those before it hang.
    let deadline = STATUS_TIMEOUT.saturating_mul(endpoints.len().try_into().unwrap_or(u32::MAX));
    source::connect(config, &endpoints, ClientConfig { attempt_timeout: STATUS_TIMEOUT, deadline })
}

/// The id of the one member whose id begins so.
fn member(config: &Config, ledger: &Ledger, id: String) -> Result<String, Failure> {
    if id.len() == ID_DIGITS {
        return Ok(id);
    }
    seen(config)?; // says so where nobody answers
    let members = ledger.ask(|_| cluster_status::known_members(config).map(Ok))?;
    let mut named = members.into_iter().map(|member| member.node).filter(|node| node.starts_with(&id));
    match (named.next(), named.next()) {
        (Some(node), None) => Ok(node),
        (None, _) => Err(Failure::new(Exit::Failed, format!("no member id starts with {id:?}"))),
        _ => Err(Failure::new(Exit::Usage, format!("several members have an id that starts with {id:?}"))),
    }
}

pub(super) fn run(config: &Config, command: ClusterAction) -> Result<(), Failure> {
    let ledger = &source::connect(config, &endpoints(config), ClientConfig::default())?;
    let admin = || source::admin(config, ledger);
    let with_member = |id| Ok::<_, Failure>((admin()?, member(config, ledger, id)?));
    match command {
        ClusterAction::Init(args) => {
            init(config, args.chain.parameters()?, args.shards.unwrap_or(1), &admin()?)
        }
        ClusterAction::Rebalance { wait } => shards::rebalance(config, &admin()?, Duration::from_secs(wait)),
        ClusterAction::RepairKeys { discard } => shards::repair_keys(config, &admin()?, discard),
        ClusterAction::Status => cluster_status::run(config, ledger),
        ClusterAction::Members => {
            let members = status_client(config)?.ask(Client::members)?;
            Ok(output::answer(config.output, &members)?)
        }
        ClusterAction::Ticket { valid_for } => tickets::issue(config, &admin()?, valid_for),
        ClusterAction::Tickets => tickets::list(config, &admin()?),
        ClusterAction::RevokeTicket { ticket } => tickets::revoke(config, &admin()?, ticket),
        ClusterAction::AddLearner(PeerArgs { node, peer_address, http_address }) => {
            let peer = wire::Peer { node: member(config, ledger, node)?, peer_address, http_address };
            done(config, "added", admin()?.administer(|admin| admin.add_learner(&peer)))
        }
        ClusterAction::Promote { node, force } => {
            let (ledger, id) = with_member(node)?;
            let promoted = match force {
                true => ledger.administer(|admin| admin.promote_by_force(&id)),
                false => ledger.administer(|admin| admin.promote(&id)),
            };
            if force && promoted.is_ok() {
                warn_if_silent(config, &ledger, &id);
            }
            done(config, "promoted", promoted)
        }
        ClusterAction::Remove { node } => remove(config, &admin()?, node),
        ClusterAction::Transfer { node } => {
            let (ledger, id) = with_member(node)?;
            done(config, "asked", ledger.administer(|admin| admin.transfer(&id)))
        }
        ClusterAction::Snapshot => done(config, "asked", admin()?.administer(Admin::snapshot)),
    }
}

/// A voter that does not respond enlarges the quorum and does not help to reach it.
fn warn_if_silent(config: &Config, ledger: &Ledger, id: &str) {
    // The promotion has succeeded, so a failure here only costs the warning.
    let Ok(view) = ledger.ask(Client::cluster) else { return };
    if view.members.iter().any(|member| member.node == id && member.error.is_some()) {
        notice::warning(
            &config.local(),
            format_args!(
                "node {id:.12} does not respond, and now counts towards the quorum: start it, or remove it"
            ),
        );
    }
}

/// Names the shards in which no replica can move, except those that are in `named` already.
fn warn_of_stalled_shards(config: &Config, map: &wire::ShardMap, named: &mut BTreeSet<u16>) {
    // Without a leader in shard 0, the removal does not begin.
    if !shards::are_led(map) {
        return;
    }
    for shard in map.shards.iter().filter(|shard| shard.leader.is_none()).map(|shard| shard.shard) {
        if named.insert(shard) {
            notice::warning(
                &config.local(),
                format_args!(
                    "waiting for shard {shard}, which has no leader: start a majority of its voters. If you interrupt \
                     this command, the node's replicas still move, and repeating it completes the removal"
                ),
            );
        }
    }
}

fn remove(config: &Config, ledger: &Ledger, id: String) -> Result<(), Failure> {
    // No member may have the prefix, but the cluster may know it as that of one which is already removed.
    let (id, unknown) = match member(config, ledger, id.clone()) {
        Ok(whole) => (whole, None),
        Err(unknown) if unknown.exit() == Exit::Failed => (id, Some(unknown)),
        Err(failure) => return Err(failure),
    };

    // An attempt lasts until the client's deadline, so the cause of a wait is looked up before the first.
    let mut stalled = BTreeSet::new();
    let has_shards = |status: wire::Status| {
        status.health.checks.iter().any(|check| check.name == SHARDS_WITHOUT_LEADER_CHECK)
    };
    if unknown.is_none()
        && seen(config).is_ok_and(has_shards)
        && let Ok(map) = ledger.ask(Client::shards)
    {
        warn_of_stalled_shards(config, &map, &mut stalled);
    }

    let started = Instant::now();
    let mut progress = None;
    let mut may_be_done = false;
    while let Err(error) = ledger.administer(|admin| admin.remove(&id)) {
        let error = match error {
            LedgerError::Cluster(error) if error.problem().is_none() => *error,
            refusal => return Err(unknown.unwrap_or_else(|| refusal.into())),
        };
        may_be_done |= matches!(error, ClientError::Unknown { .. });
        // While replicas move, the client's deadline mostly ends in the middle of an attempt, with an unknown outcome.
        let may_pass = matches!(
            error,
            ClientError::Unknown { .. }
                | ClientError::Unavailable {
                    last: AttemptError::Problem { problem: wire::Problem::MembershipChangeInProgress, .. }
                }
        );
        let map = may_pass.then(|| ledger.ask(Client::shards).ok()).flatten();
        let Some(map) = map.filter(shards::are_led) else {
            return Err(match error {
                ClientError::Unavailable { last } if may_be_done => ClientError::Unknown { last }.into(),
                error => error.into(),
            });
        };
        warn_of_stalled_shards(config, &map, &mut stalled);
        if started.elapsed() >= REMOVAL_WAIT {
            let message = "the node is not removed yet: follow its replicas' moves with `tensorchain shards`, then repeat this";
            return Err(Failure::new(if may_be_done { Exit::Timeout } else { Exit::Unavailable }, message));
        }
        progress.get_or_insert_with(|| {
            notice::info(&config.local(), format_args!("waiting for the node's replicas to move"));
            Progress::spinner(&config.local(), "moving")
        });
    }
    drop(progress);
    done(config, "removed", Ok(()))
}

#[derive(Serialize)]
struct Initialized {
    done: &'static str,
    parameters: wire::Parameters,
    shards: u16,
}

fn init(config: &Config, parameters: Parameters, shards: u16, ledger: &Ledger) -> Result<(), Failure> {
    match shards {
        2.. => ledger.administer(|admin| admin.initialize_sharded(shards, parameters.into())),
        _ if parameters == Parameters::default() => ledger.administer(Admin::initialize),
        _ => ledger.administer(|admin| admin.initialize_with(parameters.into())),
    }?;

    let answer = Initialized { done: "initialized", parameters: parameters.into(), shards };
    output::answer_as(config.output, &answer, &answer.done)?;

    // On stderr, because scripts compare stdout with that one word.
    if config.output == Format::Table {
        let shards = if shards > 1 { format!(", {shards} shards") } else { String::new() };
        notice::info(&config.local(), format_args!("permanent parameters: {parameters}{shards}"));
    }
    Ok(())
}

fn done(config: &Config, what: &str, outcome: Result<(), LedgerError>) -> Result<(), Failure> {
    outcome?;
    Ok(output::field(config.output, "done", what, what)?)
}
