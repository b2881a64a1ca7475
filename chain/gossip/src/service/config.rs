//! What gossip needs from the program that runs it.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tensor_chain::GlobalCodebook;
use tensor_cluster::api::{Member, Peer};
use tensor_cluster::link::PeerLink;
use tensor_kernels::Kernels;

use super::GossipError;
use crate::{members, repair};

/// The range of every interval and timeout.
const SHORTEST: Duration = Duration::from_millis(1);
const LONGEST: Duration = Duration::from_secs(7 * 24 * 3600);

/// The node around gossip. Its methods are called often and must not block.
pub trait Host: Send + Sync + 'static {
    /// The voters and learners, this node included. Empty until it has joined a cluster.
    fn members(&self) -> Vec<Member>;

    /// The chain's codebook, if it has one. Return the same `Arc` for as long as it is unchanged.
    fn codebook(&self) -> Option<Arc<GlobalCodebook>> {
        None
    }

    /// Reports a member that announces other addresses than [`members`](Self::members) has. Repeated until they match.
    fn moved(&self, _peer: &Peer) {}

    /// Whether the other members deny that this node is one of them, as after a removal that it has missed.
    fn is_turned_away(&self) -> bool {
        false
    }

    /// Milliseconds since the Unix epoch, for the timestamps of writes.
    fn now_ms(&self) -> u64 {
        SystemTime::UNIX_EPOCH.elapsed().map_or(0, |since| since.as_millis() as u64)
    }
}

/// The links to the other nodes' two services.
#[derive(Clone)]
pub struct Links {
    /// Reaches their [`gossip_service`](super::Gossip::gossip_service).
    pub gossip: Arc<dyn PeerLink>,
    /// Reaches their [`repair_service`](super::Gossip::repair_service).
    pub repair: Arc<dyn PeerLink>,
}

impl fmt::Debug for Links {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Links").finish_non_exhaustive()
    }
}

/// Settings of one node. Every duration must be from 1 ms to 7 days.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Config {
    /// This node and the addresses that it advertises.
    pub me: Peer,
    /// Time between probes. At least 10 ms. Default: 1 s.
    pub probe_interval: Duration,
    /// Time that a suspect has to refute. Default: five probe intervals.
    pub suspicion_timeout: Option<Duration>,
    /// Time between batches of pushed writes. Default: 50 ms.
    pub push_interval: Duration,
    /// Time between rounds of anti-entropy. Default: 1 s.
    pub repair_interval: Duration,
    /// Time between automatic checkpoints. One is made only if there are tombstones to collect. Default: 60 s.
    pub checkpoint_interval: Duration,
    /// Timeout of a push, and of each step of a walk or a checkpoint. Default: 10 s.
    pub request_timeout: Duration,
    /// Fan-out and the limits of the push queue.
    pub repair: repair::Config,
    /// Seed for the choice of peers. Default: from the operating system.
    pub seed: Option<u64>,
    /// Uses the store on the async threads, so that a simulation needs no others. Default: false.
    pub inline_io: bool,
    /// The kernels that round and search patterns. Default: the fastest of this machine, on all cores.
    pub kernels: Option<Kernels>,
}

impl Config {
    /// The default settings for the node `me`.
    #[must_use]
    pub fn new(me: Peer) -> Self {
        Self {
            me,
            probe_interval: Duration::from_secs(1),
            suspicion_timeout: None,
            push_interval: Duration::from_millis(50),
            repair_interval: Duration::from_secs(1),
            checkpoint_interval: Duration::from_secs(60),
            request_timeout: Duration::from_secs(10),
            repair: repair::Config::default(),
            seed: None,
            inline_io: false,
            kernels: None,
        }
    }

    pub(super) fn detector(&self) -> Result<members::Config, GossipError> {
        let suspicion_timeout = self.suspicion_timeout.unwrap_or(self.probe_interval.saturating_mul(5));
        members::Config::new(self.probe_interval, suspicion_timeout)
            .map_err(|error| GossipError::Config(error.to_string()))
    }

    pub(super) fn check(&self) -> Result<(), GossipError> {
        let durations = [
            ("probe interval", self.probe_interval),
            ("push interval", self.push_interval),
            ("repair interval", self.repair_interval),
            ("checkpoint interval", self.checkpoint_interval),
            ("request timeout", self.request_timeout),
        ];
        match durations.into_iter().find(|(_, duration)| !(SHORTEST..=LONGEST).contains(duration)) {
            Some((name, duration)) => Err(GossipError::Config(format!(
                "the {name} is {duration:?}; it must be from 1 ms to 7 days"
            ))),
            None => Ok(()),
        }
    }
}
