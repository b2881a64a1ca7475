//! `cluster status`: reports the members as the cluster sees them, through any one endpoint. Prints a report
//! even if no node responds.

mod forks;
mod outage;

use std::fmt;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;
use serde::Serialize;
use tensor_client::{ClientConfig, ClientError, Ledger, wire};
use tensor_server::monitor::{
    FORKED_CHECK, QUORUM_MISSING, REMOVED_CHECK, SHARDS_WITHOUT_LEADER_CHECK, degrades_cluster,
};
use tensor_tools::output;

use self::forks::Fork;
use self::outage::Outage;
use super::cluster::{STATUS_TIMEOUT, endpoints};
use crate::config::Config;
use crate::exit::{Exit, Failure};

/// Timeout of the cluster's view: a node may wait for the leader, and then for the members.
const VIEW_TIMEOUT: Duration = Duration::from_secs(6);

/// How a cluster is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Health {
    /// Every member answers and is healthy.
    Healthy,
    /// A majority of the voters has a leader, but not everyone is healthy, or the chain has forked.
    Degraded,
    /// No majority of the voters answers and knows a leader.
    NoQuorum,
    /// Nobody who answers knows who the members are.
    Unknown,
}

/// Whether a node follows or leads with a quorum. Those that have lost it still name the last leader.
fn is_led(status: &wire::Status) -> bool {
    status.leader.is_some() && !fails(status, QUORUM_MISSING)
}

/// Whether a check has found anything, whatever its thresholds.
pub(super) fn fails(status: &wire::Status, name: &str) -> bool {
    status.health.checks.iter().any(|check| check.name == name && check.value > 0.0)
}

fn has_check(status: &wire::Status, name: &str) -> bool {
    status.health.checks.iter().any(|check| check.name == name)
}

/// The reports of the members that respond.
fn statuses(members: &[MemberStatus]) -> Vec<&wire::Status> {
    members.iter().filter_map(|member| member.said.status()).collect()
}

impl Health {
    /// Of the members as they were found.
    fn of(members: &[MemberStatus]) -> Self {
        if members.is_empty() {
            return Self::Unknown;
        }

        // Over a slow or one-way link, followers still hear a leader that no longer hears them.
        let lost = statuses(members).into_iter().filter(|status| status.role == "leader" && !is_led(status));
        let lost_term = lost.map(|leader| leader.term).max();
        // One that answers and hears no leader is of no more use to a client than one that does not answer.
        let follows = |status: &wire::Status| is_led(status) && Some(status.term) != lost_term;
        let voters = || members.iter().filter(|member| member.voter);
        let led = voters().filter(|voter| voter.said.status().is_some_and(follows)).count();
        if led * 2 <= voters().count() {
            return Self::NoQuorum;
        }

        let is_healthy = |member: &MemberStatus| {
            member.said.status().is_some_and(|status| !degrades_cluster(&status.health))
        };
        if members.iter().all(is_healthy) { Self::Healthy } else { Self::Degraded }
    }

    const fn exit(self) -> Exit {
        match self {
            Self::Healthy => Exit::Ok,
            Self::Degraded => Exit::Degraded,
            Self::NoQuorum | Self::Unknown => Exit::Unavailable,
        }
    }
}

impl fmt::Display for Health {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Healthy => "is healthy",
            Self::Degraded => "is degraded",
            Self::NoQuorum => "has no quorum",
            Self::Unknown => "is in an unknown state: no member answers",
        })
    }
}

/// What a node says of itself, or why it says nothing.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "snake_case")]
enum Said {
    Status(Box<wire::Status>),
    Error(String),
}

impl Said {
    fn status(&self) -> Option<&wire::Status> {
        match self {
            Self::Status(status) => Some(status),
            Self::Error(_) => None,
        }
    }
}

/// The cluster as one node lists it, each member in its own words, and what came of each endpoint that was named.
#[derive(Serialize)]
struct ClusterStatus {
    health: Health,
    /// Whether this command or any member has found a fork.
    forked: bool,
    /// Those that this command has found.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    forks: Vec<Fork>,
    #[serde(skip_serializing_if = "Option::is_none")]
    no_quorum: Option<Outage>,
    /// The node that asked the members; `None` if this command had to.
    reported_by: Option<String>,
    from_leader: bool,
    /// `None` if no member responds, or the one that was asked predates cluster versions.
    versions: Option<wire::Versions>,
    members: Vec<MemberStatus>,
    endpoints: Vec<EndpointStatus>,
    /// The scheme of the members' URLs.
    #[serde(skip)]
    scheme: &'static str,
}

#[derive(Serialize)]
struct MemberStatus {
    node: String,
    http_address: String,
    voter: bool,
    #[serde(flatten)]
    said: Said,
}

#[derive(Serialize)]
struct EndpointStatus {
    /// Whether the request failed because of the CA or the token.
    #[serde(skip)]
    bad_credentials: bool,
    endpoint: String,
    #[serde(flatten)]
    said: Said,
}

impl EndpointStatus {
    /// Whether a member says that it listens there.
    fn is_of(&self, http_address: &str) -> bool {
        self.endpoint
            .trim_end_matches('/')
            .split_once("://")
            .is_some_and(|(_, address)| address == http_address)
    }
}

impl fmt::Display for ClusterStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fork = if self.forked { ": its chain has forked" } else { "" };
        writeln!(f, "cluster {}{fork}", self.health)?;
        self.write_members(f)?;
        if let Some(versions) = &self.versions {
            write!(f, "{versions}")?;
        }
        if let Some(node) = self.reported_by.as_ref().filter(|_| !self.from_leader) {
            writeln!(f, "no leader reported: this is the view of node {node:.12}")?;
        }
        for EndpointStatus { endpoint, said, .. } in self.endpoints_besides() {
            write!(f, "{endpoint}: ")?;
            match said {
                Said::Error(error) => writeln!(f, "{error}")?,
                Said::Status(status) if status.joining => writeln!(
                    f,
                    "node {:.12} is joining a cluster: it waits for the members that its ticket names",
                    status.node
                )?,
                Said::Status(status) if status.members.is_empty() => {
                    let way = match self.members.is_empty() {
                        true => "`tensorchain cluster init` creates one",
                        // It has made itself a cluster id, and this cluster would not know it.
                        false => "to join this one, start it with `--join TICKET` and an empty directory",
                    };
                    writeln!(f, "node {:.12} is not part of a cluster yet: {way}", status.node)?
                }
                Said::Status(status) if self.has(&status.node) => writeln!(
                    f,
                    "node {:.12}, a member that is registered under a different address",
                    status.node
                )?,
                Said::Status(status) => writeln!(f, "node {:.12} is not a member", status.node)?,
            }
        }

        self.write_forks(f)?;
        let mut answers = self.endpoints.iter().filter_map(|endpoint| endpoint.said.status());
        let removed = answers.find(|status| has_check(status, REMOVED_CHECK));
        if let Some(wire::Status { node, .. }) = removed {
            writeln!(
                f,
                "node {node:.12} has been removed from the cluster: stop it, and ask a current member"
            )?;
        } else if let Some(outage) = &self.no_quorum {
            write!(f, "{outage}")?;
        } else if statuses(&self.members).iter().any(|status| fails(status, SHARDS_WITHOUT_LEADER_CHECK)) {
            let remedy = match statuses(&self.members).len() < self.members.len() {
                true => "restart the nodes that are down",
                false => "stop the nodes that have lost its entries, put its folders back, start them again",
            };
            writeln!(
                f,
                "a shard may have no quorum: {remedy}, and replace no node until `tensorchain shards` shows a \
                 leader for each"
            )?;
        }
        Ok(())
    }
}

impl ClusterStatus {
    fn has(&self, node: &str) -> bool {
        self.members.iter().any(|member| member.node == node)
    }

    /// The endpoints that the table of members does not cover: other addresses, and members that respond to the
    /// cluster but not to this command.
    fn endpoints_besides(&self) -> impl Iterator<Item = &EndpointStatus> {
        let is_known = |endpoint: &EndpointStatus| {
            let is_shown =
                |member: &MemberStatus| endpoint.said.status().is_some() || member.said.status().is_none();
            self.members.iter().any(|member| endpoint.is_of(&member.http_address) && is_shown(member))
        };
        self.endpoints.iter().filter(move |endpoint| !is_known(endpoint))
    }

    fn write_forks(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for fork in &self.forks {
            writeln!(f, "{fork}")?;
        }
        if self.forked {
            writeln!(
                f,
                "each side of the fork may have acknowledged writes that the other lacks: stop the clients, keep \
                 every data directory, and run `tensorchain snapshot save FILE --stale` at a node of each side"
            )?;
        }
        Ok(())
    }

    /// A line a member, and one for each value that is not as it should be.
    fn write_members(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.members.is_empty() {
            return Ok(());
        }
        writeln!(
            f,
            "{:<12}  {:<8}  {:<9}  {:>5}  {:>9}  {:>9}  {:>9}  {:<12}  clients",
            "node", "member", "role", "term", "applied", "height", "final", "state"
        )?;
        let scheme = self.scheme;
        for MemberStatus { node, http_address, voter, said } in &self.members {
            let kind = if *voter { "voter" } else { "learner" };
            write!(f, "{:.12}  {kind:<8}  ", node)?;
            match said {
                Said::Status(status) => writeln!(
                    f,
                    "{:<9}  {:>5}  {:>9}  {:>9}  {:>9}  {:.12}  {scheme}://{http_address}",
                    status.role,
                    status.term,
                    status.applied.unwrap_or(0),
                    status.height,
                    status.finalized.as_ref().map_or(0, |finalized| finalized.height),
                    status.state_hash,
                )?,
                Said::Error(error) => writeln!(f, "{scheme}://{http_address}: {error}")?,
            }
        }
        for MemberStatus { node, said, .. } in &self.members {
            let checks = said.status().into_iter().flat_map(|status| &status.health.checks);
            for check in checks.filter(|check| check.band != wire::Band::Healthy) {
                writeln!(f, "{node:.12}  {check}")?;
            }
        }
        Ok(())
    }
}

pub(super) fn run(config: &Config, ledger: &Ledger) -> Result<(), Failure> {
    let found = ledger.ask(|_| assess(config).map(Ok))?;
    if found.members.is_empty() && found.endpoints.iter().any(|asked| asked.bad_credentials) {
        // That says nothing about the cluster, so fail like any other command, with the remedy.
        ledger.ask(|client| client.status())?;
    }
    let answers = found.endpoints.iter().filter_map(|asked| Some((&*asked.endpoint, asked.said.status()?)));
    check_one_cluster(&Vec::from_iter(answers))?;
    output::answer(config.output, &found)?;
    match found.health.exit() {
        Exit::Ok => Ok(()),
        exit => Err(Failure::silent(exit)),
    }
}

/// Fails if two endpoints have no member in common. A client would write to one of them and read from the other.
pub(super) fn check_one_cluster(answers: &[(&str, &wire::Status)]) -> Result<(), Failure> {
    let members = || answers.iter().filter(|(_, status)| !status.members.is_empty());
    for ((one, first), (other, second)) in members().flat_map(|one| members().map(move |other| (one, other)))
    {
        let is_in_second = |node: &str| second.members.iter().any(|member| member.node == node);
        if !first.members.iter().any(|member| is_in_second(&member.node)) {
            let message =
                format!("{one} and {other} belong to different clusters: name the nodes of only one");
            return Err(Failure::new(Exit::BadConfig, message));
        }
    }
    Ok(())
}

/// The members' reports, and what follows from comparing them.
async fn assess(config: &Config) -> ClusterStatus {
    let mut found = collect(config).await;
    if found.forks.iter().any(Fork::needs_confirmation) {
        let suspected = found.forks;
        found = collect(config).await;
        found.forks.retain(|fork| !fork.needs_confirmation() || suspected.contains(fork));
    }

    let is_reported = statuses(&found.members).iter().any(|status| fails(status, FORKED_CHECK));
    found.forked = is_reported || !found.forks.is_empty();
    found.health = match Health::of(&found.members) {
        Health::Healthy if found.forked => Health::Degraded,
        health => health,
    };
    if found.health == Health::NoQuorum {
        found.no_quorum = Some(Outage::of(&found.members, found.forked));
    }
    found
}

/// Asks the endpoints for their own status, and the best informed one for the cluster's.
async fn collect(config: &Config) -> ClusterStatus {
    let mut found = ClusterStatus {
        health: Health::Unknown,
        forked: false,
        forks: Vec::new(),
        no_quorum: None,
        reported_by: None,
        from_leader: false,
        versions: None,
        members: Vec::new(),
        endpoints: ask_endpoints(config).await,
        scheme: "http",
    };
    let Some((endpoint, status)) = best_informed(&found.endpoints) else { return found };
    if endpoint.starts_with("https://") {
        found.scheme = "https";
    }

    let (view, versions) = ask_view(config, endpoint).await;
    found.versions = versions;
    let views = match view {
        Some(view) => {
            found.reported_by = Some(view.reported_by);
            found.from_leader = view.from_leader;
            view.members
        }
        None => {
            let listed = status.members.iter().cloned();
            listed.map(|m| wire::MemberView::new(m.node, m.http_address, m.voter)).collect()
        }
    };

    let members = views.into_iter().map(|view| member(config, view, found.scheme, &found.endpoints));
    found.members = join_all(members).await;
    found.forks = Fork::among(&statuses(&found.members));
    found
}

async fn ask_endpoints(config: &Config) -> Vec<EndpointStatus> {
    let ask_endpoint = async |endpoint: String| {
        let (said, bad_credentials) = ask(config, &endpoint).await;
        EndpointStatus { bad_credentials, endpoint, said }
    };
    join_all(endpoints(config).into_iter().map(ask_endpoint)).await
}

/// The members that the endpoints know of; none where nobody answers.
pub(super) async fn known_members(config: &Config) -> Vec<wire::Member> {
    let endpoints = ask_endpoints(config).await;
    best_informed(&endpoints).map(|(_, status)| status.members.clone()).unwrap_or_default()
}

/// The member that hears a leader and has applied most. One that was removed or cut off may list other members.
fn best_informed(endpoints: &[EndpointStatus]) -> Option<(&str, &wire::Status)> {
    let said = endpoints.iter().filter_map(|asked| Some((asked.endpoint.as_str(), asked.said.status()?)));
    let members = said.filter(|(_, status)| !status.members.is_empty());
    members.max_by_key(|(_, status)| (is_led(status), status.term, status.applied))
}

/// `None` if the node has stopped responding.
async fn ask_view(config: &Config, endpoint: &str) -> (Option<wire::ClusterView>, Option<wire::Versions>) {
    let timeouts = ClientConfig { attempt_timeout: VIEW_TIMEOUT, deadline: VIEW_TIMEOUT };
    let Ok(client) = config.connect_with(&[endpoint.to_owned()], timeouts) else { return (None, None) };
    tokio::join!(client.cluster().map(Result::ok), client.versions().map(Result::ok))
}

/// A member that reports to no other node, as while it starts, is asked directly.
async fn member(
    config: &Config,
    view: wire::MemberView,
    scheme: &str,
    endpoints: &[EndpointStatus],
) -> MemberStatus {
    let wire::MemberView { node, http_address, voter, status, error, .. } = view;
    let said = match (status, error, endpoints.iter().find(|endpoint| endpoint.is_of(&http_address))) {
        (Some(status), ..) => Said::Status(Box::new(status)),
        (None, Some(error), _) => Said::Error(error),
        (None, None, Some(asked)) => asked.said.clone(),
        (None, None, None) => ask(config, &format!("{scheme}://{http_address}")).await.0,
    };
    let said = match said {
        Said::Status(status) if status.node != node => {
            Said::Error(format!("node {:.12} responds at this address", status.node))
        }
        said => said,
    };
    MemberStatus { node, http_address, voter, said }
}

/// Also returns whether the CA or the token is at fault.
async fn ask(config: &Config, endpoint: &str) -> (Said, bool) {
    let timeouts = ClientConfig { attempt_timeout: STATUS_TIMEOUT, deadline: STATUS_TIMEOUT };
    let client = match config.connect_with(&[endpoint.to_owned()], timeouts) {
        Ok(client) => client,
        Err(failure) => return (Said::Error(failure.message().unwrap_or_default().to_owned()), false),
    };
    match client.status().await {
        Ok(status) => (Said::Status(Box::new(status)), false),
        Err(ref error @ ClientError::Unavailable { ref last }) => {
            (Said::Error(last.to_string()), error.is_tls_failure())
        }
        Err(error) => (Said::Error(error.to_string()), error.refused().is_some()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    use wire::Band::{self, Critical, Healthy, Warning};

    /// One that answers hears its leader or not; it names the last one all the same.
    fn member(voter: bool, found: Option<(bool, Band)>) -> MemberStatus {
        let leader = json!({ "node": "a", "http_address": "b" });
        let said = found.map(|(led, band)| {
            let status = json!({
                "node": "a", "role": "follower", "term": 1, "height": 0, "tip_hash": "", "state_hash": "",
                "members": [], "version": "", "isa": "", "device": "", "uptime_ms": 0,
                "leader": leader, "health": { "status": band, "checks": [
                    { "name": QUORUM_MISSING, "what": "", "value": f64::from(u8::from(!led)), "band": band },
                ] },
            });
            Said::Status(serde_json::from_value(status).unwrap())
        });
        let said = said.unwrap_or_else(|| Said::Error("cannot reach b".to_owned()));
        MemberStatus { node: "a".to_owned(), http_address: "b".to_owned(), voter, said }
    }

    #[test]
    fn followers_of_a_leader_that_has_lost_its_quorum_are_no_quorum() {
        for (term, health) in [(1, Health::NoQuorum), (0, Health::Degraded)] {
            let mut leader = member(true, Some((false, Critical)));
            if let Said::Status(status) = &mut leader.said {
                status.role = "leader".to_owned();
                status.term = term;
            }
            let follower = || member(true, Some((true, Healthy)));
            assert_eq!(Health::of(&[leader, follower(), follower()]), health, "a leader of term {term}");
        }
    }

    #[test]
    fn a_majority_of_the_voters_with_a_leader_is_a_quorum() {
        let well = Some((true, Healthy));
        let voters = |found: &[Option<(bool, Band)>]| {
            Health::of(&found.iter().map(|found| member(true, *found)).collect::<Vec<_>>())
        };
        assert_eq!(voters(&[well, well, well]), Health::Healthy);
        assert_eq!(voters(&[well, None, well]), Health::Degraded);
        assert_eq!(voters(&[well, Some((true, Warning)), well]), Health::Degraded);
        assert_eq!(voters(&[well, Some((false, Critical)), well]), Health::Degraded);
        assert_eq!(voters(&[well, None, None]), Health::NoQuorum);
        assert_eq!(voters(&[Some((false, Critical)); 3]), Health::NoQuorum, "they answer, and nobody leads");
        assert_eq!(voters(&[well, None]), Health::NoQuorum);
        assert_eq!(voters(&[]), Health::Unknown, "nobody says who they are");
        // A learner that is away degrades, and one that is there does not help.
        assert_eq!(Health::of(&[member(true, well), member(false, None)]), Health::Degraded);
        assert_eq!(Health::of(&[member(true, None), member(false, well)]), Health::NoQuorum);
    }
}
