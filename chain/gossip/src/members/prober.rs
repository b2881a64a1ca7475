//! foca and its timers: the probe cycle, and the spreading of updates.

use std::collections::BTreeMap;
use std::num::{NonZeroU8, NonZeroUsize};
use std::time::Duration;
use std::{fmt, mem};

use foca::{Foca, Header, NoCustomBroadcast, Notification, PeriodicParams, Timer};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use tensor_chain::NodeId;
use tensor_chain::encoding::Writer;

use super::Config;
use super::packet::{Codec, MAX_MESSAGE_BYTES, Update, split_message, write_header};
use super::record::Id;

/// Members asked for an indirect probe, and told the news in each round.
const FANOUT: NonZeroUsize = NonZeroUsize::new(3).unwrap();

/// How often each node passes an update on. A given node misses it with a probability of about e⁻¹⁰.
const TRANSMISSIONS: NonZeroU8 = NonZeroU8::new(10).unwrap();

impl foca::Identity for Id {
    type Addr = NodeId;

    /// A new incarnation needs a signature, so foca never makes one.
    fn renew(&self) -> Option<Self> {
        None
    }

    fn addr(&self) -> NodeId {
        self.node
    }

    fn win_addr_conflict(&self, other: &Self) -> bool {
        self.incarnation > other.incarnation
    }
}

#[derive(Debug)]
pub(super) enum Output {
    Send(Header<Id>, Vec<Update>),
    /// The member answered neither the direct probe nor an indirect one.
    Unanswered(Id),
}

#[derive(Debug, Default)]
struct Runtime {
    now: Duration,
    /// By deadline, then by order of submission.
    timers: BTreeMap<(Duration, u64), Timer<Id>>,
    submitted: u64,
    outputs: Vec<Output>,
}

impl foca::Runtime<Id> for Runtime {
    fn notify(&mut self, _: Notification<'_, Id>) {}

    fn send_to(&mut self, _: Id, message: &[u8]) {
        match split_message(message) {
            Ok((header, updates)) => self.outputs.push(Output::Send(header, updates)),
            Err(error) => tracing::warn!(%error, "dropped an outgoing membership message"),
        }
    }

    fn submit_after(&mut self, timer: Timer<Id>, after: Duration) {
        // foca would run this timer only on the node that probed. Every node runs its own instead.
        if let Timer::ChangeSuspectToDown { member_id, .. } = timer {
            self.outputs.push(Output::Unanswered(member_id));
        } else {
            self.submitted += 1;
            self.timers.insert((self.now + after, self.submitted), timer);
        }
    }
}

pub(super) struct Prober {
    foca: Foca<Id, Codec, ChaCha8Rng, NoCustomBroadcast>,
    runtime: Runtime,
}

impl fmt::Debug for Prober {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("Prober").field(&self.id()).finish()
    }
}

impl Prober {
    pub(super) fn new(id: Id, config: Config, rng: &mut ChaCha8Rng) -> Self {
        let config = foca::Config {
            probe_period: config.probe_interval(),
            probe_rtt: config.probe_timeout(),
            num_indirect_probes: FANOUT,
            max_transmissions: TRANSMISSIONS,
            suspect_to_down_after: config.suspicion_timeout(),
            remove_down_after: None,
            max_packet_size: const { NonZeroUsize::new(MAX_MESSAGE_BYTES).unwrap() },
            notify_down_members: false,
            periodic_announce: None,
            periodic_announce_to_down_members: None,
            periodic_gossip: Some(PeriodicParams {
                frequency: config.gossip_interval(),
                num_members: FANOUT,
            }),
        };
        Self { foca: Foca::new(id, config, ChaCha8Rng::from_rng(rng), Codec), runtime: Runtime::default() }
    }

    pub(super) const fn id(&self) -> Id {
        *self.foca.identity()
    }

    pub(super) const fn set_time(&mut self, now: Duration) {
        self.runtime.now = now;
    }

    pub(super) fn next_timer(&self) -> Option<Duration> {
        self.runtime.timers.first_key_value().map(|((due, _), _)| *due)
    }

    pub(super) fn run_timers(&mut self) {
        while let Some(timer) = self.runtime.timers.first_entry()
            && timer.key().0 <= self.runtime.now
        {
            let timer = timer.remove();
            log(self.foca.handle_timer(timer, &mut self.runtime));
        }
    }

    pub(super) fn handle(&mut self, header: &Header<Id>) {
        let mut writer = Writer::new();
        write_header(header, &mut writer);
        log(self.foca.handle_data(writer.as_bytes(), &mut self.runtime));
    }

    /// Records a member's state. With `spread`, the others are told if it is news.
    pub(super) fn apply(&mut self, id: Id, state: foca::State, spread: bool) {
        log(self.foca.apply_many([Update::new(id, 0, state)].into_iter(), spread, &mut self.runtime));
    }

    pub(super) fn forget(&mut self, id: Id) {
        self.apply(id, foca::State::Down, false);
        log(self.foca.handle_timer(Timer::RemoveDown(id), &mut self.runtime));
    }

    /// Takes a new incarnation and starts to spread it.
    pub(super) fn renew(&mut self, id: Id) {
        self.runtime.timers.clear();
        log(self.foca.change_identity(id, &mut self.runtime));
        // This restarts the timers, which foca would otherwise leave until the next packet.
        log(self.foca.apply_many(std::iter::empty(), false, &mut self.runtime));
    }

    pub(super) fn take_outputs(&mut self) -> Vec<Output> {
        mem::take(&mut self.runtime.outputs)
    }
}

/// foca stays usable after each of its errors, and the next probe repeats whatever was lost.
fn log(result: Result<(), foca::Error>) {
    if let Err(error) = result {
        tracing::debug!(%error, "a step of the membership protocol failed");
    }
}
