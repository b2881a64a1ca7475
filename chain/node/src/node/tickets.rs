//! The unused join tickets that this node has issued. They are kept only in memory, so a restart invalidates them. So
//! does a change of leader, because an admin could neither list nor revoke them at the new one.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tensor_chain::replicated::Tokens;
use tensor_chain::{ChainId, NodeId};
use tensor_client::wire::TicketInfo;
use tensor_cluster::api::Peer;
use tensor_cluster::forward::Caller;
use tensor_cluster::ticket::{MAX_TICKET_PEERS, Ticket, TicketError};

/// Most tickets at a time. The ones that would expire first make room.
const MOST: usize = 1_024;

/// By secret.
#[derive(Debug, Default)]
pub(super) struct Tickets {
    issued: Mutex<BTreeMap<[u8; 16], Issued>>,
}

#[derive(Debug)]
struct Issued {
    id: String,
    issuer: Caller,
    leadership: Leadership,
    /// When it ceases to be accepted.
    expires_unix_s: u64,
    /// The node that showed it first. It may show it again, as it may not have heard what became of its attempt; no
    /// other may.
    shown_by: Option<NodeId>,
}

/// When a node led.
#[derive(Debug, Clone, Copy)]
pub(super) struct Leadership {
    pub(super) term: u64,
    /// The changes of leader that it has seen. Being elected again is none.
    pub(super) changes: u64,
}

impl Tickets {
    /// Forgets the tickets that have expired, whose token is gone, or since whose issue another node has led.
    pub(super) fn usable(&self, tokens: &Tokens, now: Leadership) -> &Self {
        self.lock().retain(|_, Issued { issuer, leadership, expires_unix_s, .. }| {
            // The count may rise a moment after the term.
            let has_led_since = leadership.term == now.term || leadership.changes == now.changes;
            has_led_since && issuer.is_accepted(tokens) && now_s() < *expires_unix_s
        });
        self
    }

    /// The tickets, in the order in which they expire.
    pub(super) fn list(&self, tokens: &Tokens) -> Vec<TicketInfo> {
        let describe = |issued: &Issued| {
            let token = tokens.list().iter().find(|token| issued.issuer == Caller::Token(token.hash));
            TicketInfo::new(issued.id.clone(), token.map(|token| token.name.clone()), issued.expires_unix_s)
        };
        let mut list: Vec<_> = self.lock().values().map(describe).collect();
        list.sort_by_key(|ticket| ticket.expires_unix_s);
        list
    }

    /// Returns whether there was a ticket with this id.
    pub(super) fn revoke(&self, id: &str) -> bool {
        self.lock().extract_if(.., |_, issued| issued.id == id).count() > 0
    }

    /// A new ticket that names these nodes.
    pub(super) fn issue(
        &self,
        cluster: ChainId,
        mut peers: Vec<Peer>,
        valid_for: Duration,
        (issuer, leadership): (Caller, Leadership),
    ) -> Result<String, TicketError> {
        peers.truncate(MAX_TICKET_PEERS);
        let expires_unix_s = now_s().saturating_add(valid_for.as_secs());
        let ticket = Ticket::issue(cluster, peers, expires_unix_s)?;
        let text = ticket.encode()?;
        let mut issued = self.lock();
        if issued.len() == MOST {
            let first = issued.iter().min_by_key(|(_, issued)| issued.expires_unix_s);
            first.map(|(secret, _)| *secret).map(|secret| issued.remove(&secret));
        }
        issued.insert(
            ticket.secret,
            Issued { id: ticket.id(), issuer, leadership, expires_unix_s, shown_by: None },
        );
        tracing::info!(id = ticket.id(), expires_unix_s, "issued a join ticket");
        Ok(text)
    }

    /// Whether the ticket admits this node.
    pub(super) fn show(&self, ticket: &Ticket, node: NodeId) -> bool {
        let mut issued = self.lock();
        let valid = issued.get_mut(&ticket.secret).filter(|issued| now_s() < issued.expires_unix_s);
        valid.is_some_and(|issued| *issued.shown_by.get_or_insert(node) == node)
    }

    /// Marks the ticket as used.
    pub(super) fn spend(&self, ticket: &Ticket) {
        self.lock().remove(&ticket.secret);
    }

    /// Spends the tickets that members have shown. A node hangs up once it sees itself as a member, which can end its
    /// request before [`spend`](Self::spend).
    pub(super) fn spend_those_of(&self, is_member: impl Fn(NodeId) -> bool) {
        self.lock().retain(|_, issued| !issued.shown_by.is_some_and(&is_member));
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<[u8; 16], Issued>> {
        self.issued.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn now_s() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(u64::MAX, |now| now.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId([7; 32]);
    const ISSUER: (Caller, Leadership) = (Caller::Trusted, Leadership { term: 3, changes: 1 });

    fn peer() -> Peer {
        Peer { node: NodeId([1; 32]), peer_address: "a:1".to_owned(), http_address: "b:1".to_owned() }
    }

    #[test]
    fn a_ticket_admits_one_node_in_time() {
        let tickets = Tickets::default();
        let issue = |seconds| {
            let text =
                tickets.issue(ChainId([2; 32]), vec![peer()], Duration::from_secs(seconds), ISSUER).unwrap();
            Ticket::decode(&text).unwrap()
        };
        let (ticket, expired) = (issue(60), issue(0));
        assert!(tickets.show(&ticket, NODE));
        assert!(!tickets.show(&ticket, NodeId([8; 32])), "another has shown it");
        assert!(tickets.show(&ticket, NODE), "its first attempt may have been lost");
        tickets.spend(&ticket);
        assert!(!tickets.show(&ticket, NODE));
        assert!(!tickets.show(&expired, NODE));
        // What the text says of the time is not what counts.
        assert!(!tickets.show(&Ticket { expires_unix_s: u64::MAX, ..expired }, NODE));
        assert!(!tickets.show(&Ticket::issue(ChainId([2; 32]), vec![peer()], u64::MAX).unwrap(), NODE));
    }

    #[test]
    fn a_ticket_is_spent_once_its_node_is_a_member() {
        let tickets = Tickets::default();
        let [joined, joining, unused] = [(); 3].map(|()| {
            let text = tickets.issue(ChainId([2; 32]), vec![peer()], Duration::from_secs(60), ISSUER);
            Ticket::decode(&text.unwrap()).unwrap()
        });
        let other = NodeId([8; 32]);
        assert!(tickets.show(&joined, NODE) && tickets.show(&joining, other));
        tickets.spend_those_of(|node| node == NODE);
        assert!(!tickets.show(&joined, NODE));
        assert!(tickets.show(&joining, other) && tickets.show(&unused, NODE));
    }

    #[test]
    fn a_ticket_outlasts_an_election_but_not_another_leader() {
        let (tickets, tokens) = (Tickets::default(), Tokens::default());
        tickets.issue(ChainId([2; 32]), vec![peer()], Duration::from_secs(60), ISSUER).unwrap();
        let left = |term, changes| tickets.usable(&tokens, Leadership { term, changes }).list(&tokens).len();
        assert_eq!([left(3, 2), left(4, 1), left(5, 3)], [1, 1, 0]);
    }

    #[test]
    fn the_ticket_that_would_expire_first_makes_room() {
        let tickets = Tickets::default();
        let issue = |seconds| {
            let text =
                tickets.issue(ChainId([2; 32]), vec![peer()], Duration::from_secs(seconds), ISSUER).unwrap();
            Ticket::decode(&text).unwrap()
        };
        let (short, long) = (issue(100), issue(2_000_000));
        (0..MOST as u64 - 1).for_each(|n| drop(issue(1_000 + n)));
        assert!(!tickets.show(&short, NODE));
        assert!(tickets.show(&long, NODE));
    }
}
