//! Client sessions: cached outcomes that make retried requests apply exactly once.
//!
//! Sessions are replicated state, so they are bounded and evicted deterministically. At [`MAX_SESSIONS`] clients, the
//! few that have been idle for the most log entries are evicted, with a precision of [`USE_NOTED_EVERY`] entries. An
//! outcome is evicted once it is [`REMEMBERED_PER_SESSION`] or more below its client's highest sequence number, or by
//! [pruning](prune).
//!
//! ```text
//! n                      number of clients
//! c client               index of an entry of late that it used, its highest sequence number; once pruning has
//!                        evicted outcomes, the lowest number that it may use
//! u that index, client   the same the other way round, for finding the most silent one
//! r client, slot         sequence number and outcome of the newest request whose number, modulo
//!                        [`REMEMBERED_PER_SESSION`], is the slot; from cluster version 2 on, also its digest
//! w                      in a shard that adopts sessions, the highest id that it has evicted
//! ```
//!
//! Shard 0 issues the ids of a sharded cluster, in ascending order. Another shard adopts an id on its first use there,
//! unless it may have evicted it before: a retry would then be applied again.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use super::entry::SessionRequest;
use super::outcome::Remembered;
use super::two_phase::TxId;
use crate::model::changeset::Changeset;
use crate::model::rejection::Rejection;
use crate::model::verdict::Refusal;
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use crate::primitives::ids::Height;
use crate::storage::error::StoreError;
use crate::storage::index::{Index, IndexError, IndexOp, Keyspace};

/// Maximum number of client sessions.
pub const MAX_SESSIONS: u64 = 1 << 16;
/// Clients that are forgotten at once where there are too many: to find one takes about as long as to find them all.
const FORGOTTEN_AT_ONCE: usize = 16;
/// Log entries after which it is noted again that a client is not silent: to note it with every request would double
/// what the index has to write for one.
const USE_NOTED_EVERY: u64 = 1_024;
/// Number of outcomes cached per client.
pub const REMEMBERED_PER_SESSION: u64 = 1_024;

/// Outcomes after which pruning leaves the other clients for next time, since its changes are one batch in memory.
const PRUNED_AT_ONCE: usize = 1 << 22;

/// Ids from an offset lie between this and its double: above every log index, and exact as JSON numbers.
pub(super) const FIRST_OFFSET_ID: u64 = 1 << 52;

/// The first half of a changeset's digest. It tells a retry from a different request with the same number.
pub(super) type RequestDigest = [u8; 16];

/// The begin height of a lone operation is left out. A node sets it when it evaluates a condition such as `If-Match`,
/// so it differs between the attempts of one request. That of an addition is the client's own, and counts.
pub(super) fn request_digest(changeset: &Changeset) -> RequestDigest {
    let is_bare =
        changeset.reads().is_empty() && changeset.supplied_delta().is_none() && !changeset.has_additions();
    let digest = match changeset.transactions() {
        // Cannot fail: without its begin height the changeset is smaller.
        [lone] if is_bare && changeset.begin_height().is_some() => {
            Changeset::single(lone.clone()).map_or_else(|_| changeset.digest(), |single| single.digest())
        }
        _ => changeset.digest(),
    };
    std::array::from_fn(|place| digest[place])
}

/// Whether a request may be applied.
#[derive(Debug, PartialEq)]
pub(super) enum Admission {
    Fresh,
    Known(Remembered),
    Reused,
    Expired,
    TooOld { oldest: u64 },
}

/// The memory as the entry at one index of the log changes it.
pub(super) struct Sessions<'i> {
    index: &'i dyn Index,
    log_index: u64,
    adopts: bool,
    clients: BTreeMap<u64, Client>,
    outcomes: BTreeMap<SessionRequest, (Remembered, Option<RequestDigest>)>,
}

/// A client before the entry and after it.
struct Client {
    before: Known,
    is_adopted: bool,
    highest: Option<u64>,
}

/// The stored record of a client's session.
#[derive(Clone, Copy)]
struct Known {
    last_used: u64,
    highest: Option<u64>,
    /// The outcomes of all lower sequence numbers are pruned.
    lowest: u64,
}

impl<'i> Sessions<'i> {
    pub(super) const fn new(index: &'i dyn Index, log_index: u64) -> Self {
        Self { index, log_index, adopts: false, clients: BTreeMap::new(), outcomes: BTreeMap::new() }
    }

    /// Whether unknown ids are adopted.
    pub(super) fn adopting(self, adopts: bool) -> Self {
        Self { adopts, ..self }
    }

    /// Whether a request may be applied. One that may be counts as asked from here on. An outcome that was
    /// remembered without a digest answers every request with its number.
    pub(super) fn admit(
        &mut self,
        request: SessionRequest,
        digest: Option<RequestDigest>,
    ) -> Result<Admission, StoreError> {
        let SessionRequest { client, sequence } = request;
        if !self.clients.contains_key(&client) {
            let (before, is_adopted) = match known(self.index, client)? {
                Some(before) => (before, false),
                None if self.adopts && client > number(self.index, WATERMARK)? => {
                    (Known { last_used: self.log_index, highest: None, lowest: 0 }, true)
                }
                None => return Ok(Admission::Expired),
            };
            self.clients.insert(client, Client { before, is_adopted, highest: before.highest });
        }
        let Some(Client { before, highest, .. }) = self.clients.get_mut(&client) else {
            return Ok(Admission::Expired);
        };
        let oldest = oldest(*highest).max(before.lowest);
        if sequence < oldest {
            return Ok(Admission::TooOld { oldest });
        }
        // Of what lies above all that was asked before nothing can be remembered.
        if Some(sequence) <= before.highest
            && let Some((remembered, first)) = remembered(self.index, request)?
        {
            // The attempts of a transaction across shards are one request.
            let request_of = |digest: Option<RequestDigest>| digest.map(|digest| TxId(digest).request());
            let is_retry = first.is_none() || request_of(first) == request_of(digest);
            return Ok(if is_retry { Admission::Known(remembered) } else { Admission::Reused });
        }
        *highest = (*highest).max(Some(sequence));
        Ok(Admission::Fresh)
    }

    /// Remembers the outcome of a request that was admitted.
    pub(super) fn remember(
        &mut self,
        request: SessionRequest,
        digest: Option<RequestDigest>,
        outcome: Remembered,
    ) {
        self.outcomes.insert(request, (outcome, digest));
    }

    /// What the index has to write.
    pub(super) fn into_ops(self) -> Result<Vec<IndexOp>, StoreError> {
        let mut ops = Vec::new();
        let adopted = self.clients.values().filter(|client| client.is_adopted).count();
        if adopted > 0
            && let Some(evicted) = make_room(self.index, adopted, &self.clients, &mut ops)?
        {
            ops.push(put_number(WATERMARK, evicted.max(number(self.index, WATERMARK)?)));
        }
        for (&client, Client { before, is_adopted, highest }) in &self.clients {
            let mut now = Known { highest: *highest, ..*before };
            if *is_adopted {
                ops.push(used(client, now));
            } else if self.log_index.saturating_sub(before.last_used) >= USE_NOTED_EVERY {
                now.last_used = self.log_index;
                ops.push(IndexOp::delete(Keyspace::Sessions, used_key(before.last_used, client)));
                ops.push(used(client, now));
            }
            ops.push(record(client, now));
        }
        // Ascending by sequence number: of a slot the newest is written last.
        for (request, (outcome, digest)) in self.outcomes {
            ops.push(OutcomeRow { sequence: request.sequence, outcome, digest }.put(request.client));
        }
        Ok(ops)
    }
}

/// Opens a session as cluster version 1 does: its id is the index of the entry.
pub(super) fn open(index: &dyn Index, log_index: u64) -> Result<Vec<IndexOp>, StoreError> {
    open_as(index, log_index, log_index)
}

/// The id for a number, or the next one that no session has.
pub(super) fn unused_id(index: &dyn Index, mut number: u64) -> Result<u64, StoreError> {
    loop {
        let client = FIRST_OFFSET_ID + number % FIRST_OFFSET_ID;
        if known(index, client)?.is_none() {
            return Ok(client);
        }
        number = client + 1;
    }
}

/// Opens a session with an unused id. If there are too many sessions, those idle for longest are evicted.
pub(super) fn open_as(index: &dyn Index, id: u64, log_index: u64) -> Result<Vec<IndexOp>, StoreError> {
    let new = Known { last_used: log_index, highest: None, lowest: 0 };
    let mut ops = vec![record(id, new), used(id, new)];
    make_room(index, 1, &BTreeMap::new(), &mut ops)?;
    Ok(ops)
}

/// Counts `added` new sessions. If that makes too many, evicts those idle for longest, other than the ones `in_use`,
/// and returns the highest id among them.
fn make_room(
    index: &dyn Index,
    added: usize,
    in_use: &BTreeMap<u64, Client>,
    ops: &mut Vec<IndexOp>,
) -> Result<Option<u64>, StoreError> {
    let (mut count, mut evicted) = (number(index, COUNT)? + added as u64, None);
    if count > MAX_SESSIONS {
        let idle = most_silent(index, FORGOTTEN_AT_ONCE.max(in_use.len()))?;
        for (last_used, client) in idle.into_iter().filter(|(_, client)| !in_use.contains_key(client)) {
            let Some(Known { highest, .. }) = known(index, client)? else { continue };
            ops.push(IndexOp::delete(Keyspace::Sessions, client_key(client)));
            ops.push(IndexOp::delete(Keyspace::Sessions, used_key(last_used, client)));
            // Slots are used from the first on.
            let used = highest.map_or(0, |highest| highest.saturating_add(1).min(REMEMBERED_PER_SESSION));
            let slots = (0..used).map(|sequence| slot_key(SessionRequest { client, sequence }));
            ops.extend(slots.map(|key| IndexOp::delete(Keyspace::Sessions, key)));
            count -= 1;
            evicted = evicted.max(Some(client));
        }
    }
    ops.push(put_number(COUNT, count));
    Ok(evicted)
}

/// The number in a row; 0 if there is none.
fn number(index: &dyn Index, key: &[u8]) -> Result<u64, StoreError> {
    index.get(Keyspace::Sessions, key)?.map_or(Ok(0), |bytes| decode(&bytes, |reader| reader.u64()))
}

fn put_number(key: &[u8], number: u64) -> IndexOp {
    IndexOp::put(Keyspace::Sessions, key.to_vec(), number.to_le_bytes().to_vec())
}

/// The lowest sequence number that is accepted from a client whose highest is given.
fn oldest(highest: Option<u64>) -> u64 {
    highest.map_or(0, |highest| highest.saturating_sub(REMEMBERED_PER_SESSION - 1))
}

/// What a client was answered, if its slot does not hold the answer to another request.
fn remembered(
    index: &dyn Index,
    request: SessionRequest,
) -> Result<Option<(Remembered, Option<RequestDigest>)>, StoreError> {
    let Some(bytes) = index.get(Keyspace::Sessions, &slot_key(request))? else { return Ok(None) };
    let OutcomeRow { sequence, outcome, digest } = OutcomeRow::read(&bytes)?;
    Ok((sequence == request.sequence).then_some((outcome, digest)))
}

/// Evicts each client's outcomes up to its last commit below `height`, so that sessions that were left open do not fill
/// the disk. Takes the values out of the other outcomes of failed compare-and-swaps, so that pruning erases them too.
pub(super) fn prune(index: &dyn Index, height: Height) -> Result<Vec<IndexOp>, StoreError> {
    let mut clients = Vec::new();
    index.scan(Keyspace::Sessions, b"c", None, &mut |key, _| {
        clients.extend(key.last_chunk().copied().map(u64::from_be_bytes));
        ControlFlow::Continue(())
    })?;
    let mut ops = Vec::new();
    for client in clients {
        let Some(before) = known(index, client)? else { continue };
        let outcomes = outcomes(index, client)?;
        let is_old = |row: &&OutcomeRow| matches!(row.outcome, Remembered::Committed { height: at, .. } if at < height);
        let last = outcomes.iter().filter(is_old).map(|row| row.sequence).max();
        let lowest = last.filter(|_| ops.len() < PRUNED_AT_ONCE).map_or(0, |last| last.saturating_add(1));
        if lowest > before.lowest {
            ops.push(record(client, Known { lowest, ..before }));
        }
        for OutcomeRow { sequence, outcome, digest } in outcomes {
            let request = SessionRequest { client, sequence };
            if sequence < lowest {
                ops.push(IndexOp::delete(Keyspace::Sessions, slot_key(request)));
            } else if let Remembered::Refused(Refusal::Rejected(Rejection::ValueDiffers { key, .. })) =
                outcome
            {
                let outcome = Remembered::Refused(Rejection::LongValueDiffers { key }.into());
                ops.push(OutcomeRow { sequence, outcome, digest }.put(client));
            }
        }
    }
    Ok(ops)
}

/// What a slot holds.
struct OutcomeRow {
    sequence: u64,
    outcome: Remembered,
    digest: Option<RequestDigest>,
}

impl OutcomeRow {
    fn read(bytes: &[u8]) -> Result<Self, StoreError> {
        decode(bytes, |reader| {
            let (sequence, outcome) = (reader.u64()?, Remembered::decode(reader)?);
            let digest = if reader.remaining() > 0 { Some(reader.array()?) } else { None };
            Ok(Self { sequence, outcome, digest })
        })
    }

    fn put(&self, client: u64) -> IndexOp {
        let mut row = Writer::new();
        row.u64(self.sequence);
        self.outcome.encode(&mut row);
        if let Some(digest) = self.digest {
            row.raw(&digest);
        }
        let key = slot_key(SessionRequest { client, sequence: self.sequence });
        IndexOp::put(Keyspace::Sessions, key, row.into_bytes())
    }
}

fn outcomes(index: &dyn Index, client: u64) -> Result<Vec<OutcomeRow>, StoreError> {
    let mut rows = Vec::new();
    let prefix = [b"r".as_slice(), &client.to_be_bytes()].concat();
    index.scan(Keyspace::Sessions, &prefix, None, &mut |_, row| {
        rows.push(OutcomeRow::read(row));
        ControlFlow::Continue(())
    })?;
    rows.into_iter().collect()
}

fn known(index: &dyn Index, client: u64) -> Result<Option<Known>, StoreError> {
    let Some(bytes) = index.get(Keyspace::Sessions, &client_key(client))? else { return Ok(None) };
    decode(&bytes, |reader| {
        let last_used = reader.u64()?;
        let highest = match reader.bool()? {
            true => Some(reader.u64()?),
            false => None,
        };
        let lowest = if reader.remaining() > 0 { reader.u64()? } else { 0 };
        Ok(Some(Known { last_used, highest, lowest }))
    })
}

fn record(client: u64, Known { last_used, highest, lowest }: Known) -> IndexOp {
    let mut record = Writer::new();
    record.u64(last_used);
    record.bool(highest.is_some());
    if let Some(highest) = highest {
        record.u64(highest);
    }
    if lowest > 0 {
        record.u64(lowest);
    }
    IndexOp::put(Keyspace::Sessions, client_key(client), record.into_bytes())
}

fn used(client: u64, Known { last_used, .. }: Known) -> IndexOp {
    IndexOp::put(Keyspace::Sessions, used_key(last_used, client), Vec::new())
}

/// When each of the clients was used that have been silent for longest, and its number.
fn most_silent(index: &dyn Index, count: usize) -> Result<Vec<(u64, u64)>, IndexError> {
    let mut silent = Vec::with_capacity(count);
    index.scan(Keyspace::Sessions, b"u", None, &mut |key, _| {
        let number = |bytes: &[u8]| <[u8; 8]>::try_from(bytes).ok().map(u64::from_be_bytes);
        let row = key.split_at_checked(9);
        silent.extend(row.and_then(|(used, client)| Some((number(used.get(1..)?)?, number(client)?))));
        if silent.len() < count { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    Ok(silent)
}

fn decode<T>(
    bytes: &[u8],
    read: impl FnOnce(&mut Reader<'_>) -> Result<T, DecodeError>,
) -> Result<T, StoreError> {
    read(&mut Reader::new(bytes)).map_err(StoreError::Session)
}

const COUNT: &[u8] = b"n";
const WATERMARK: &[u8] = b"w";

fn client_key(client: u64) -> Vec<u8> {
    [b"c".as_slice(), &client.to_be_bytes()].concat()
}

fn used_key(last_used: u64, client: u64) -> Vec<u8> {
    [b"u".as_slice(), &last_used.to_be_bytes(), &client.to_be_bytes()].concat()
}

/// Requests that may be remembered at the same time have different ones.
fn slot_key(SessionRequest { client, sequence }: SessionRequest) -> Vec<u8> {
    let slot = (sequence % REMEMBERED_PER_SESSION) as u16; // below 1,024
    [b"r".as_slice(), &client.to_be_bytes(), &slot.to_be_bytes()].concat()
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::model::rejection::Rejection;
    use crate::storage::index::MemoryIndex;

    const CLIENT: u64 = 1;

    fn index_with_client() -> MemoryIndex {
        let index = MemoryIndex::new();
        index.write(open(&index, CLIENT).unwrap()).unwrap();
        index
    }

    const fn committed(height: u64, log_index: u64) -> Remembered {
        Remembered::Committed { height: Height(height), log_index, merges: Vec::new() }
    }

    fn rows(index: &MemoryIndex) -> u64 {
        index.entries(Keyspace::Sessions).unwrap().count() as u64
    }

    /// Asks one request in an entry of its own and remembers its outcome where it is fresh.
    fn ask(index: &MemoryIndex, log_index: u64, client: u64, sequence: u64) -> Admission {
        let request = SessionRequest { client, sequence };
        let mut sessions = Sessions::new(index, log_index);
        let admission = sessions.admit(request, None).unwrap();
        if admission == Admission::Fresh {
            sessions.remember(request, None, committed(sequence, log_index));
        }
        index.write(sessions.into_ops().unwrap()).unwrap();
        admission
    }

    #[test]
    fn a_request_is_fresh_once_in_any_order_inside_the_window_and_refused_below_it() {
        let index = index_with_client();
        assert_eq!(ask(&index, 2, CLIENT, 5), Admission::Fresh);
        assert_eq!(ask(&index, 3, CLIENT, 4), Admission::Fresh);
        let second = committed(4, 3);
        assert_eq!(ask(&index, 4, CLIENT, 4), Admission::Known(second));
        let first = committed(5, 2);
        assert_eq!(ask(&index, 4, CLIENT, 5), Admission::Known(first.clone()));
        // 1,024 are remembered: 5 to 1,028, and then 6 to 1,029.
        assert_eq!(ask(&index, 5, CLIENT, 1_028), Admission::Fresh);
        assert_eq!(ask(&index, 6, CLIENT, 5), Admission::Known(first));
        assert_eq!(ask(&index, 7, CLIENT, 4), Admission::TooOld { oldest: 5 });
        assert_eq!(ask(&index, 8, CLIENT, 1_029), Admission::Fresh);
        assert_eq!(ask(&index, 9, CLIENT, 5), Admission::TooOld { oldest: 6 });
        assert_eq!(ask(&index, 9, 77, 1), Admission::Expired);
    }

    #[test]
    fn pruning_evicts_old_outcomes_and_their_requests_are_never_applied_again() {
        const OTHER: u64 = 2;
        let index = index_with_client();
        index.write(open(&index, OTHER).unwrap()).unwrap();
        for (client, sequence) in [(CLIENT, 3), (CLIENT, 4), (CLIENT, 5), (OTHER, 7)] {
            assert_eq!(ask(&index, 3, client, sequence), Admission::Fresh);
        }
        let before = rows(&index);
        for height in [5, 2] {
            index.write(prune(&index, Height(height)).unwrap()).unwrap();
            assert_eq!(rows(&index), before - 2);
            assert_eq!(ask(&index, 4, CLIENT, 5), Admission::Known(committed(5, 3)));
            assert_eq!(ask(&index, 4, CLIENT, 4), Admission::TooOld { oldest: 5 });
            assert_eq!(ask(&index, 4, OTHER, 7), Admission::Known(committed(7, 3)));
        }
        assert_eq!(ask(&index, 5, CLIENT, 6), Admission::Fresh);
        assert_eq!(ask(&index, 6, CLIENT, 3), Admission::TooOld { oldest: 5 });
    }

    #[test]
    fn a_client_takes_no_more_than_its_window_however_long_it_asks_and_however_far_it_jumps() {
        let index = index_with_client();
        for (log_index, sequence) in (2..).zip((0..3_000).chain([40_000, u64::MAX])) {
            assert_eq!(ask(&index, log_index, CLIENT, sequence), Admission::Fresh);
        }
        // Client, its place among the silent, the number of clients, outcomes.
        assert_eq!(rows(&index), 3 + REMEMBERED_PER_SESSION);
        // Slots still hold what is below the window, and the window more than what was asked.
        assert_eq!(ask(&index, 5_000, CLIENT, 2_999), Admission::TooOld { oldest: u64::MAX - 1_023 });
        assert_eq!(ask(&index, 5_001, CLIENT, u64::MAX - 7), Admission::Fresh);
    }

    #[test]
    fn two_requests_of_one_entry_leave_only_what_the_window_holds() {
        let index = index_with_client();
        let mut sessions = Sessions::new(&index, 2);
        for sequence in [1, 5_121] {
            let request = SessionRequest { client: CLIENT, sequence };
            assert_eq!(sessions.admit(request, None).unwrap(), Admission::Fresh);
            sessions.remember(request, None, Remembered::Refused(Rejection::DetailsForgotten.into()));
        }
        index.write(sessions.into_ops().unwrap()).unwrap();
        let forgotten = Admission::Known(Remembered::Refused(Rejection::DetailsForgotten.into()));
        assert_eq!(ask(&index, 3, CLIENT, 5_121), forgotten, "of the same slot as 1");
        assert_eq!(rows(&index), 4);
    }

    #[test]
    fn that_a_client_is_not_silent_is_noted_now_and_then() {
        let index = index_with_client();
        let noted = || most_silent(&index, 1).unwrap();
        for (sequence, log_index) in [CLIENT + 1, CLIENT + USE_NOTED_EVERY - 1].into_iter().enumerate() {
            assert_eq!(ask(&index, log_index, CLIENT, sequence as u64), Admission::Fresh);
            assert_eq!(noted(), [(CLIENT, CLIENT)]);
        }
        let late = CLIENT + USE_NOTED_EVERY;
        assert_eq!(ask(&index, late, CLIENT, 2), Admission::Fresh);
        assert_eq!(noted(), [(late, CLIENT)]);
        // Client, its place among the silent, the number of clients, three outcomes.
        assert_eq!(rows(&index), 3 + 3);
    }

    #[test]
    fn a_shard_adopts_an_id_once_and_never_after_evicting_it() {
        let index = MemoryIndex::new();
        let adopt = |log_index, clients: &[u64]| {
            let mut sessions = Sessions::new(&index, log_index).adopting(true);
            let admit = |&client: &u64| sessions.admit(SessionRequest { client, sequence: 1 }, None).unwrap();
            let admissions: Vec<_> = clients.iter().map(admit).collect();
            index.write(sessions.into_ops().unwrap()).unwrap();
            admissions
        };
        assert_eq!(adopt(1, &[10, 20]), [Admission::Fresh, Admission::Fresh]);
        assert_eq!(number(&index, COUNT).unwrap(), 2);
        index.write(vec![put_number(COUNT, MAX_SESSIONS)]).unwrap();
        // 20 is evicted, and 10 is in use.
        assert_eq!(adopt(2, &[10, 30]), [Admission::Fresh, Admission::Fresh]);
        assert_eq!(adopt(3, &[10, 15, 20]), [Admission::Fresh, Admission::Expired, Admission::Expired]);
        assert_eq!(number(&index, COUNT).unwrap(), MAX_SESSIONS);
    }

    #[test]
    fn of_too_many_clients_the_most_silent_ones_are_forgotten() {
        let index = MemoryIndex::new();
        for client in 1..=MAX_SESSIONS {
            index.write(open(&index, client).unwrap()).unwrap();
        }
        // When it was issued, so that this one stays the most silent but for one.
        for sequence in [0, 5, 1_500] {
            assert_eq!(ask(&index, 2, 2, sequence), Admission::Fresh);
        }
        let later = MAX_SESSIONS + 1;
        assert_eq!(ask(&index, later, 1, 1), Admission::Fresh);
        index.write(open(&index, later + 1).unwrap()).unwrap();
        let last_forgotten = FORGOTTEN_AT_ONCE as u64 + 1;
        for (client, is_forgotten) in [(2, true), (last_forgotten, true), (last_forgotten + 1, false)] {
            assert_eq!(ask(&index, later + 2, client, 1) == Admission::Expired, is_forgotten, "{client}");
        }
        assert_matches!(ask(&index, later + 3, 1, 1), Admission::Known(_));
        assert_eq!(ask(&index, later + 4, later + 1, 1), Admission::Fresh);
        // There is room for those that follow. Two rows for each client, their number, one outcome each of three.
        let left = MAX_SESSIONS + 1 - FORGOTTEN_AT_ONCE as u64;
        assert_eq!(rows(&index), 2 * left + 1 + 3);
        index.write(open(&index, later + 5).unwrap()).unwrap();
        assert_eq!(rows(&index), 2 * (left + 1) + 1 + 3);
    }
}
