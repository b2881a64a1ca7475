//! The frames of forwarding: a version byte, then a list of requests or of their responses, in order.
//!
//! Merges, and refusals by contracts or additions, have tags that cluster version 2 lacks. They occur only once every
//! member has version 3. Steps of two-phase commit occur only in a sharded cluster, which has version 4.

use bytes::Bytes;
use tensor_chain::addition::Merge;
use tensor_chain::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use tensor_chain::replicated::two_phase::{Step, StepOutcome};
use tensor_chain::verdict::Refusal;
use tensor_chain::{BlockHash, CodebookFault, ConflictCause, Height, Rejection};

use super::Caller;
use crate::api::{Committed, SubmitError, Write, WriteResult};

const VERSION: u8 = 1;

/// A frame takes no more writes once their [`cost`] has reached this. The last may have another MiB.
pub(super) const FULL_FRAME_BYTES: usize = 1 << 20;
/// What a write costs beside its changeset, in memory and in a frame.
const OVERHEAD_BYTES: usize = 256;
/// Maximum requests in a frame, and writes in a request.
const MAX_ITEMS: usize = FULL_FRAME_BYTES / OVERHEAD_BYTES;
/// Maximum bytes of stored values that the failed compare-and-swaps of one response show. All else in a
/// rejection is short or repeats the request, so a response always fits a frame.
const MAX_SHOWN_BYTES: usize = 3 << 19;
/// What a step costs beside its bytes. Its outcome may be much longer than itself, so a frame takes few.
const STEP_OVERHEAD_BYTES: usize = 32 << 10;

#[derive(Debug, PartialEq)]
pub(super) enum Request {
    /// Writes that are applied in order.
    Writes(Caller, Vec<Write>),
    Session(Caller),
    Step(Caller, Box<Step>),
}

#[derive(Debug, PartialEq)]
pub(super) enum Response {
    Writes(Vec<WriteResult>),
    Session(Result<u64, SubmitError>),
    Step(Result<StepOutcome, SubmitError>),
    /// The cluster does not accept the caller. Nothing was done.
    Denied,
}

/// Bytes that a write counts for in every limit.
pub(super) fn cost(write: &Write) -> usize {
    write.changeset.encoded_len() + OVERHEAD_BYTES
}

impl Request {
    pub(super) fn cost(&self) -> usize {
        match self {
            Self::Writes(_, writes) => writes.iter().map(cost).sum(),
            Self::Session(_) => OVERHEAD_BYTES,
            Self::Step(_, step) => step.to_bytes().len() + STEP_OVERHEAD_BYTES,
        }
    }

    /// Number of writes. Opening a session counts as one, and so does a step.
    pub(super) fn writes(&self) -> usize {
        match self {
            Self::Writes(_, writes) => writes.len(),
            Self::Session(_) | Self::Step(..) => 1,
        }
    }
}

pub(super) fn encode_frame<T: Encode>(items: &[T]) -> Bytes {
    let mut writer = Writer::with_capacity(items.iter().map(Encode::size_hint).sum());
    writer.u8(VERSION);
    encode_list(items, &mut writer, T::encode);
    writer.into_bytes().into()
}

pub(super) fn decode_frame<T: Decode>(frame: &[u8]) -> Result<Vec<T>, DecodeError> {
    let mut reader = Reader::new(frame);
    match reader.u8()? {
        VERSION => {}
        got => return Err(DecodeError::UnknownTag { what: "forwarding version", got }),
    }
    let items = decode_list(&mut reader, T::decode)?;
    reader.finish().map(|()| items)
}

/// Whether the bytes are a frame of requests or of responses.
pub(crate) fn fuzz_frames(bytes: &[u8]) -> bool {
    decode_frame::<Request>(bytes).is_ok() | decode_frame::<Response>(bytes).is_ok()
}

/// Encodes responses, leaving out the values that exceed [`MAX_SHOWN_BYTES`].
pub(super) fn encode_responses(mut responses: Vec<Response>) -> Bytes {
    let mut room = MAX_SHOWN_BYTES;
    for response in &mut responses {
        let Response::Writes(outcomes) = response else { continue };
        for outcome in outcomes {
            let Err(SubmitError::Refused(Refusal::Rejected(rejection))) = outcome else { continue };
            let Rejection::ValueDiffers { key, found: Some(found), .. } = rejection else { continue };
            match room.checked_sub(found.len()) {
                Some(left) => room = left,
                None => *rejection = Rejection::LongValueDiffers { key: std::mem::take(key) },
            }
        }
    }
    encode_frame(&responses)
}

fn encode_list<T>(items: &[T], writer: &mut Writer, encode: fn(&T, &mut Writer)) {
    writer.varint(items.len() as u64);
    items.iter().for_each(|item| encode(item, writer));
}

fn decode_list<T>(
    reader: &mut Reader<'_>,
    decode: fn(&mut Reader<'_>) -> Result<T, DecodeError>,
) -> Result<Vec<T>, DecodeError> {
    match reader.count(1)? {
        count @ ..=MAX_ITEMS => (0..count).map(|_| decode(reader)).collect(),
        _ => Err(DecodeError::Invalid { what: "number of forwarded requests" }),
    }
}

const WRITES: u8 = 0;
const SESSION: u8 = 1;
const DENIED: u8 = 2;
const STEP: u8 = 3;

impl Encode for Request {
    fn encode(&self, writer: &mut Writer) {
        match self {
            Self::Writes(caller, writes) => {
                writer.u8(WRITES);
                caller.encode(writer);
                encode_list(writes, writer, Write::encode);
            }
            Self::Session(caller) => {
                writer.u8(SESSION);
                caller.encode(writer);
            }
            Self::Step(caller, step) => {
                writer.u8(STEP);
                caller.encode(writer);
                step.encode(writer);
            }
        }
    }

    fn size_hint(&self) -> usize {
        if let Self::Step(_, step) = self { step.size_hint() } else { self.cost() }
    }
}

impl Decode for Request {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match reader.u8()? {
            WRITES => Ok(Self::Writes(Caller::decode(reader)?, decode_list(reader, Write::decode)?)),
            SESSION => Caller::decode(reader).map(Self::Session),
            STEP => Ok(Self::Step(Caller::decode(reader)?, Box::new(Step::decode(reader)?))),
            got => Err(DecodeError::UnknownTag { what: "forwarded request", got }),
        }
    }
}

impl Encode for Response {
    fn encode(&self, writer: &mut Writer) {
        match self {
            Self::Writes(outcomes) => {
                writer.u8(WRITES);
                encode_list(outcomes, writer, encode_outcome);
            }
            Self::Session(result) => {
                writer.u8(SESSION);
                writer.bool(result.is_ok());
                match result {
                    Ok(client) => writer.varint(*client),
                    Err(error) => encode_error(error, writer),
                }
            }
            Self::Step(result) => {
                writer.u8(STEP);
                writer.bool(result.is_ok());
                match result {
                    Ok(outcome) => outcome.encode(writer),
                    Err(error) => encode_error(error, writer),
                }
            }
            Self::Denied => writer.u8(DENIED),
        }
    }
}

impl Decode for Response {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match reader.u8()? {
            WRITES => decode_list(reader, decode_outcome).map(Self::Writes),
            SESSION if reader.bool()? => Ok(Self::Session(Ok(reader.varint()?))),
            SESSION => Ok(Self::Session(Err(decode_error(reader)?))),
            STEP if reader.bool()? => Ok(Self::Step(Ok(StepOutcome::decode(reader)?))),
            STEP => Ok(Self::Step(Err(decode_error(reader)?))),
            DENIED => Ok(Self::Denied),
            got => Err(DecodeError::UnknownTag { what: "forwarded response", got }),
        }
    }
}

const FAILED: u8 = 0;
const COMMITTED: u8 = 1;
const MERGED: u8 = 2;
const REFUSED: u8 = 3;

fn encode_outcome(outcome: &WriteResult, writer: &mut Writer) {
    match outcome {
        Ok(Committed { height, block_hash, log_index, merges }) => {
            writer.u8(if merges.is_empty() { COMMITTED } else { MERGED });
            height.encode(writer);
            block_hash.encode(writer);
            writer.varint(*log_index);
            if !merges.is_empty() {
                encode_list(merges, writer, Merge::encode);
            }
        }
        Err(SubmitError::Refused(refusal)) if !matches!(refusal, Refusal::Rejected(_)) => {
            writer.u8(REFUSED);
            refusal.encode(writer);
        }
        Err(error) => {
            writer.u8(FAILED);
            encode_error(error, writer);
        }
    }
}

fn decode_outcome(reader: &mut Reader<'_>) -> Result<WriteResult, DecodeError> {
    Ok(match reader.u8()? {
        FAILED => Err(decode_error(reader)?),
        REFUSED => Err(Refusal::decode(reader)?.into()),
        tag @ (COMMITTED | MERGED) => {
            let (height, block_hash) = (Height::decode(reader)?, BlockHash::decode(reader)?);
            let log_index = reader.varint()?;
            let merges = if tag == MERGED { decode_list(reader, Merge::decode)? } else { Vec::new() };
            Ok(Committed { height, block_hash, log_index, merges })
        }
        got => return Err(DecodeError::UnknownTag { what: "forwarded outcome", got }),
    })
}

const RETRY: u8 = 0;
const UNKNOWN: u8 = 1;
const BUSY: u8 = 2;
const DISK_FULL: u8 = 3;
const SESSION_EXPIRED: u8 = 4;
const SEQUENCE_TOO_OLD: u8 = 5;
const REJECTED: u8 = 6;
// A rejection's own encoding is for the session cache and drops long details. These keep them.
const KEY_CONFLICT: u8 = 7;
const KEY_ABSENT: u8 = 8;
const VALUE_DIFFERS: u8 = 9;
const LONG_VALUE_DIFFERS: u8 = 10;
const CODEBOOK_RECORD: u8 = 11;

fn encode_error(error: &SubmitError, writer: &mut Writer) {
    match error {
        // To the follower these are the same: nothing was appended, and it must find a leader.
        SubmitError::NotLeader { .. } | SubmitError::Retry | SubmitError::Stopped => writer.u8(RETRY),
        SubmitError::Unknown => writer.u8(UNKNOWN),
        SubmitError::Busy => writer.u8(BUSY),
        SubmitError::DiskFull { used_percent, limit_percent } => {
            writer.raw(&[DISK_FULL, *used_percent, *limit_percent]);
        }
        SubmitError::SessionExpired => writer.u8(SESSION_EXPIRED),
        SubmitError::SequenceTooOld { oldest } => {
            writer.u8(SEQUENCE_TOO_OLD);
            writer.varint(*oldest);
        }
        // No number is too old while 0 is accepted, so this is unambiguous.
        SubmitError::SequenceReused => encode_error(&SubmitError::SequenceTooOld { oldest: 0 }, writer),
        SubmitError::Refused(Refusal::Rejected(rejection)) => encode_rejection(rejection, writer),
        // Only a write is refused for another reason, and `encode_outcome` sends that.
        SubmitError::Refused(_) => encode_rejection(&Rejection::DetailsForgotten, writer),
    }
}

fn encode_rejection(rejection: &Rejection, writer: &mut Writer) {
    match rejection {
        Rejection::Conflict { cause: ConflictCause::Key { key }, with } => {
            writer.u8(KEY_CONFLICT);
            writer.str(key);
            with.encode(writer);
        }
        Rejection::KeyAbsent { key } => {
            writer.u8(KEY_ABSENT);
            writer.str(key);
        }
        Rejection::ValueDiffers { key, expected, found } => {
            writer.u8(VALUE_DIFFERS);
            writer.str(key);
            for value in [expected, found] {
                writer.bool(value.is_some());
                value.iter().for_each(|bytes| writer.bytes(bytes));
            }
        }
        Rejection::LongValueDiffers { key } => {
            writer.u8(LONG_VALUE_DIFFERS);
            writer.str(key);
        }
        // The decoder's error holds static texts, which cannot be sent.
        Rejection::Codebook(CodebookFault::Record(_)) => writer.u8(CODEBOOK_RECORD),
        short => {
            writer.u8(REJECTED);
            short.encode(writer);
        }
    }
}

fn decode_error(reader: &mut Reader<'_>) -> Result<SubmitError, DecodeError> {
    Ok(match reader.u8()? {
        RETRY => SubmitError::Retry,
        UNKNOWN => SubmitError::Unknown,
        BUSY => SubmitError::Busy,
        DISK_FULL => SubmitError::DiskFull { used_percent: reader.u8()?, limit_percent: reader.u8()? },
        SESSION_EXPIRED => SubmitError::SessionExpired,
        SEQUENCE_TOO_OLD => match reader.varint()? {
            0 => SubmitError::SequenceReused,
            oldest => SubmitError::SequenceTooOld { oldest },
        },
        tag => SubmitError::Refused(decode_rejection(tag, reader)?.into()),
    })
}

fn decode_rejection(tag: u8, reader: &mut Reader<'_>) -> Result<Rejection, DecodeError> {
    let key = |reader: &mut Reader<'_>| reader.str().map(str::to_owned);
    let value = |reader: &mut Reader<'_>| -> Result<Option<Vec<u8>>, DecodeError> {
        Ok(if reader.bool()? { Some(reader.bytes()?.to_vec()) } else { None })
    };
    Ok(match tag {
        REJECTED => Rejection::decode(reader)?,
        KEY_CONFLICT => {
            let cause = ConflictCause::Key { key: key(reader)? };
            Rejection::Conflict { cause, with: Height::decode(reader)? }
        }
        KEY_ABSENT => Rejection::KeyAbsent { key: key(reader)? },
        VALUE_DIFFERS => {
            Rejection::ValueDiffers { key: key(reader)?, expected: value(reader)?, found: value(reader)? }
        }
        LONG_VALUE_DIFFERS => Rejection::LongValueDiffers { key: key(reader)? },
        CODEBOOK_RECORD => {
            Rejection::Codebook(CodebookFault::Record(DecodeError::Invalid { what: "record" }))
        }
        got => return Err(DecodeError::UnknownTag { what: "forwarded error", got }),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::SessionRequest;
    use crate::link::MAX_FRAME_BYTES;
    use tensor_chain::replicated::two_phase::TxId;
    use tensor_chain::{Changeset, MAX_ECHOED_BYTES, MAX_KEY_BYTES, Operation};

    #[test]
    fn every_outcome_arrives_with_its_details() {
        let key = || "k".repeat(MAX_KEY_BYTES);
        let rejections = [
            Rejection::Conflict { cause: ConflictCause::Key { key: key() }, with: Height(3) },
            Rejection::Conflict { cause: ConflictCause::Delta { similarity: 0.75 }, with: Height(3) },
            Rejection::KeyAbsent { key: key() },
            Rejection::ValueDiffers { key: key(), expected: None, found: Some(vec![7; 5_000]) },
            Rejection::LongValueDiffers { key: key() },
            Rejection::BeginTooOld { begin: Height(1), tip: Height(2_000) },
        ];
        let errors = [
            SubmitError::Retry,
            SubmitError::Unknown,
            SubmitError::Busy,
            SubmitError::DiskFull { used_percent: 96, limit_percent: 95 },
            SubmitError::SessionExpired,
            SubmitError::SequenceTooOld { oldest: 9 },
            SubmitError::SequenceReused,
            SubmitError::Refused(Refusal::Locked { key: Some(key()) }),
        ];
        let committed =
            Committed { height: Height(1), block_hash: BlockHash([2; 32]), log_index: 3, merges: Vec::new() };
        let errors =
            errors.into_iter().chain(rejections.map(|rejection| SubmitError::Refused(rejection.into())));
        let responses = vec![
            Response::Writes(errors.map(Err).chain([Ok(committed)]).collect()),
            Response::Session(Ok(u64::MAX)),
            Response::Session(Err(SubmitError::Busy)),
            Response::Step(Ok(StepOutcome::Blocked { holders: vec![TxId([4; 16])] })),
            Response::Step(Err(SubmitError::Unknown)),
            Response::Denied,
        ];
        assert_eq!(decode_frame(&encode_frame(&responses)), Ok(responses));
    }

    #[test]
    fn the_format_is_stable_and_a_cut_or_later_frame_is_refused() {
        assert_eq!(encode_frame(&[Request::Session(Caller::Anonymous)])[..], [1, 1, 1, 1]);
        assert_eq!(encode_frame(&[Response::Writes(vec![Err(SubmitError::Busy)])])[..], [1, 1, 0, 1, 0, 2]);
        assert_eq!(
            encode_frame(&[Response::Writes(vec![Err(SubmitError::SequenceReused)])])[..],
            [1, 1, 0, 1, 0, 5, 0]
        );
        let changeset = Changeset::single(Operation::Delete { key: "k".to_owned() }).unwrap();
        let write = Write { changeset, session: Some(SessionRequest { client: 1, sequence: 2 }) };
        let requests = vec![
            Request::Writes(Caller::with_secret("secret"), vec![write]),
            Request::Session(Caller::Trusted),
            Request::Step(Caller::Anonymous, Box::new(Step::Forget { ids: vec![TxId([4; 16])] })),
        ];
        let frame = encode_frame(&requests);
        assert_eq!(decode_frame(&frame), Ok(requests));
        assert!((0..frame.len()).all(|len| decode_frame::<Request>(&frame[..len]).is_err()));
        assert!(decode_frame::<Request>(&[VERSION + 1, 0]).is_err());
    }

    #[test]
    fn a_response_with_many_stored_values_fits_a_frame() {
        let key = || "k".to_owned();
        let differs =
            Rejection::ValueDiffers { key: key(), expected: None, found: Some(vec![0; MAX_ECHOED_BYTES]) };
        let count = 2 * MAX_FRAME_BYTES / MAX_ECHOED_BYTES;
        let failed = |rejection| -> WriteResult { Err(Refusal::Rejected(rejection).into()) };
        let frame = encode_responses(vec![Response::Writes(vec![failed(differs.clone()); count])]);
        assert!(frame.len() < MAX_FRAME_BYTES);
        let responses: Vec<Response> = decode_frame(&frame).unwrap();
        let [Response::Writes(outcomes)] = &responses[..] else { unreachable!() };
        assert_eq!(outcomes[0], failed(differs));
        assert_eq!(outcomes[count - 1], failed(Rejection::LongValueDiffers { key: key() }));
    }
}
