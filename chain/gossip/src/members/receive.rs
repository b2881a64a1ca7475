//! Incoming packets. Each is checked as a whole before any of it takes effect.

use std::time::Duration;

use foca::Message;
use tensor_chain::NodeId;
use tensor_chain::encoding::{Decode, DecodeError};

use super::packet::{Packet, header};
use super::record::{Id, Record, Status};
use super::{Event, Membership, State};

impl Membership {
    /// Handles a packet whose sender the link has authenticated. A bad packet is counted and changes nothing.
    pub fn receive(&mut self, now: Duration, from: NodeId, bytes: &[u8]) {
        self.advance(now);
        if self.has_left() {
            return;
        }
        self.statistics.packets_received += 1;
        match Packet::from_bytes(bytes).and_then(|packet| self.check(from, &packet).map(|()| packet)) {
            Ok(packet) => self.accept(now, packet),
            Err(error) => {
                self.statistics.refused_packets += 1;
                tracing::debug!(%from, %error, "refused a membership packet");
            }
        }
        self.flush(now);
    }

    /// The latest incarnation known of this node or another member.
    fn incarnation_of(&self, node: NodeId) -> Option<u64> {
        if node == self.own.node {
            return Some(self.prober.id().incarnation);
        }
        self.others.get(&node).map(|other| other.member.incarnation)
    }

    /// Whether a record would change anything. A node forgets its incarnation when it restarts, so it may have
    /// signed the same number twice.
    fn is_news(&self, record: &Record) -> bool {
        self.incarnation_of(record.id.node).is_some_and(|known| record.id.incarnation > known)
            || (record.id == self.prober.id() && Some(record) != self.record.as_ref())
    }

    fn check(&self, from: NodeId, packet: &Packet) -> Result<(), DecodeError> {
        let (src, dst) = (packet.header.src, packet.header.dst);
        if src.node != from || dst.node != self.own.node || from == self.own.node {
            return Err(DecodeError::Invalid { what: "sender or receiver" });
        }
        if packet.records.iter().any(|record| self.is_news(record) && !record.is_signed_by_subject()) {
            return Err(DecodeError::Invalid { what: "signature of a member record" });
        }
        let is_unproved = |id: Id| {
            self.incarnation_of(id.node).is_some_and(|known| id.incarnation > known)
                && !packet.records.iter().any(|record| record.id == id)
        };
        if packet.updates.iter().map(|update| *update.id()).chain([src, dst]).any(is_unproved) {
            return Err(DecodeError::Invalid { what: "incarnation without a record" });
        }
        Ok(())
    }

    fn accept(&mut self, now: Duration, packet: Packet) {
        let (src, message) = (packet.header.src, packet.header.message.clone());
        let refuted = self.refute(&packet);
        for record in &packet.records {
            self.learn(src.node, record);
        }
        let Some(sender) = self.others.get_mut(&src.node) else {
            // A node that is still catching up on Raft's log does not know all who probe it.
            match message {
                Message::Ping(number) => self.send(src.node, Message::Ack(number), Vec::new()),
                Message::Announce => self.send(src.node, Message::Gossip, Vec::new()),
                _ => {}
            }
            return;
        };
        sender.member.heard = true;
        if sender.id() != src || !sender.member.state.is_live() {
            // The answer tells it what to refute. One that has just left needs none.
            if sender.id() != src || sender.member.state != State::Left {
                self.send(src.node, Message::Gossip, Vec::new());
            }
            return;
        }

        sender.member.root = Some(packet.root);
        if let Message::Ack(number) = message
            && let Some((.., sent)) = self.probe.take_if(|probe| (probe.0, probe.1) == (src.node, number))
        {
            let sample = now.saturating_sub(sent);
            sender.member.rtt = Some(sender.member.rtt.map_or(sample, |rtt| (rtt * 3 + sample) / 4));
        }
        if matches!(message, Message::Ping(_) | Message::Ack(_)) {
            self.events.push(Event::Root { node: src.node, root: packet.root });
        }
        for update in packet.updates.iter().filter(|update| update.state() == foca::State::Suspect) {
            self.suspect(*update.id());
        }
        if refuted || message == Message::Announce {
            self.send(src.node, Message::Gossip, Vec::new());
        }
        if !matches!(message, Message::Announce | Message::Gossip) {
            self.prober.handle(&header(src, self.prober.id(), message));
        }
    }

    /// Takes a new incarnation if the packet doubts the current one, or has a record from before a restart.
    fn refute(&mut self, packet: &Packet) -> bool {
        let id = self.prober.id();
        let doubted = (packet.doubts_receiver && packet.header.dst == id)
            || packet
                .updates
                .iter()
                .any(|update| *update.id() == id && update.state() == foca::State::Suspect);
        let forgotten =
            packet.records.iter().filter(|record| record.id.node == id.node && self.is_news(record));
        let latest = forgotten.map(|record| record.id.incarnation).max();
        let Some(previous) = latest.or(doubted.then_some(id.incarnation)) else { return false };
        if latest.is_none() {
            self.clock.slow_down();
        }
        self.statistics.refutations += 1;
        self.renew(previous, self.status());
        true
    }

    fn learn(&mut self, from: NodeId, record: &Record) {
        let node = record.id.node;
        let Some(other) = self.others.get_mut(&node) else { return };
        let is_news = record.id.incarnation > other.member.incarnation;
        // A node that restarted elsewhere cannot learn its old incarnation until others dial its new address.
        // So its own word counts even if it is stale.
        if let Status::Moved { replaces, to } = &record.status
            && *replaces == other.addresses
            && (is_news || (from == node && other.record.as_ref() != Some(record)))
        {
            self.events.push(Event::Moved(to.clone()));
        }
        if is_news {
            other.member.incarnation = record.id.incarnation;
            other.record = Some(record.clone());
            let left = record.status == Status::Left;
            self.prober.apply(record.id, if left { foca::State::Down } else { foca::State::Alive }, true);
            self.set_state(node, if left { State::Left } else { State::Healthy });
        }
    }
}
