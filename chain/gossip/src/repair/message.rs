//! The requests and responses of pushes and walks.
//!
//! ```text
//! message   version, checkpoint epoch, root, codebook (optional: epoch and hash), tag, body
//! entries   count, then each key and entry; vectors name their centroid if both sides have the codebook
//! ```

use tensor_chain::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use tensor_chain::hash::Hash;

use crate::clock::Stamp;
use crate::crdt::{Basis, Entry};
use crate::merkle::{Fingerprint, Position};
use crate::store::Checkpoint;

const VERSION: u8 = 1;

/// The most tree nodes that one request names.
pub(super) const MAX_POSITIONS: usize = 1_024;
/// The size at which a message takes no more entries. A quarter of the link's frame.
pub(super) const BATCH_BYTES: usize = 1 << 20;

/// The epoch and hash of a codebook.
pub(super) type CodebookId = (u64, Hash);
/// Keys with their entries, or with deltas of them.
pub(super) type Entries = Vec<(String, Entry)>;

pub(super) fn id_of(basis: &Basis) -> CodebookId {
    (basis.epoch(), basis.hash())
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Message {
    /// The sender's checkpoint epoch. Entries from another epoch are never merged: they could undo a deletion.
    pub(super) epoch: u64,
    pub(super) root: Hash,
    pub(super) codebook: Option<CodebookId>,
    pub(super) body: Body,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Body {
    /// Only the header: a probe, its response, and the response to a request from a later epoch.
    Root,
    /// The last checkpoint, for a peer that is behind.
    Checkpoint(Checkpoint),
    /// Asks for the fingerprints of these nodes' children or leaves.
    List {
        salt: u64,
        positions: Vec<Position>,
    },
    /// One list for each node of `List`.
    Listed(Vec<Vec<Fingerprint>>),
    Pull(Pull),
    Pulled(Pulled),
    /// Entries to merge, and whether to pass on those that are news.
    Push {
        relay: bool,
        entries: Entries,
    },
    /// The response to `Push`: whether every entry was accepted.
    Pushed {
        accepted: bool,
    },
    /// The response to a request that could not be served.
    Refused,
}

/// Asks for whatever the requester lacks in some buckets.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Pull {
    pub(super) salt: u64,
    pub(super) buckets: Vec<Wanted>,
    /// The requester's cells in the leaves that differ, so that one append does not resend a log.
    pub(super) held: Vec<Fingerprint>,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Wanted {
    pub(super) bucket: Position,
    /// The leaves to leave out. Naming the wanted ones instead would miss a key that was written again meanwhile.
    pub(super) equal: Vec<Fingerprint>,
    /// Large values older than this wait for a second pass, since the requester has probably overwritten them.
    pub(super) defer_before: Stamp,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Pulled {
    pub(super) entries: Entries,
    /// The held cells that the responder does not have.
    pub(super) lacking: Vec<Fingerprint>,
    /// Whether anything was deferred or did not fit.
    pub(super) more: bool,
}

impl Body {
    pub(super) fn entries(&self) -> &[(String, Entry)] {
        match self {
            Self::Push { entries, .. } | Self::Pulled(Pulled { entries, .. }) => entries,
            _ => &[],
        }
    }
}

impl Message {
    /// `shared` is the sender's codebook, if the receiver is known to have it too.
    pub(super) fn encode(&self, shared: Option<&Basis>) -> Vec<u8> {
        let mut writer = Writer::new();
        let w = &mut writer;
        w.u8(VERSION);
        w.varint(self.epoch);
        w.raw(&self.root);
        w.bool(self.codebook.is_some());
        if let Some((epoch, hash)) = &self.codebook {
            w.varint(*epoch);
            w.raw(hash);
        }
        match &self.body {
            Body::Root => w.u8(0),
            Body::Checkpoint(checkpoint) => {
                w.u8(1);
                checkpoint.encode(w);
            }
            Body::List { salt, positions } => {
                w.u8(2);
                w.u64(*salt);
                write_list(w, positions, Position::encode);
            }
            Body::Listed(lists) => {
                w.u8(3);
                write_list(w, lists, |list, w| write_fingerprints(w, list));
            }
            Body::Pull(pull) => {
                w.u8(4);
                w.u64(pull.salt);
                write_list(w, &pull.buckets, |wanted, w| {
                    wanted.bucket.encode(w);
                    write_fingerprints(w, &wanted.equal);
                    w.varint(wanted.defer_before.0);
                });
                write_fingerprints(w, &pull.held);
            }
            Body::Pulled(pulled) => {
                w.u8(5);
                write_entries(w, &pulled.entries, shared);
                write_fingerprints(w, &pulled.lacking);
                w.bool(pulled.more);
            }
            Body::Push { relay, entries } => {
                w.u8(6);
                w.bool(*relay);
                write_entries(w, entries, shared);
            }
            Body::Pushed { accepted } => {
                w.u8(7);
                w.bool(*accepted);
            }
            Body::Refused => w.u8(8),
        }
        writer.into_bytes()
    }

    /// `basis` is the receiver's codebook. Residuals against any other are an error.
    pub(super) fn decode(bytes: &[u8], basis: Option<&Basis>) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        let r = &mut reader;
        match r.u8()? {
            VERSION => {}
            got => return Err(DecodeError::UnknownTag { what: "version of a repair message", got }),
        }
        let (epoch, root) = (r.varint()?, r.array()?);
        let codebook = if r.bool()? { Some((r.varint()?, r.array()?)) } else { None };
        let shared = basis.filter(|&basis| codebook == Some(id_of(basis)));
        let body = match r.u8()? {
            0 => Body::Root,
            1 => Body::Checkpoint(Checkpoint::decode(r)?),
            2 => Body::List { salt: r.u64()?, positions: read_list(r, MAX_POSITIONS, Position::decode)? },
            3 => Body::Listed(read_list(r, MAX_POSITIONS, read_fingerprints)?),
            4 => Body::Pull(Pull {
                salt: r.u64()?,
                buckets: read_list(r, MAX_POSITIONS, read_wanted)?,
                held: read_fingerprints(r)?,
            }),
            5 => Body::Pulled(Pulled {
                entries: read_entries(r, shared)?,
                lacking: read_fingerprints(r)?,
                more: r.bool()?,
            }),
            6 => Body::Push { relay: r.bool()?, entries: read_entries(r, shared)? },
            7 => Body::Pushed { accepted: r.bool()? },
            8 => Body::Refused,
            got => return Err(DecodeError::UnknownTag { what: "repair message", got }),
        };
        reader.finish()?;
        Ok(Self { epoch, root, codebook, body })
    }
}

fn write_list<T>(writer: &mut Writer, items: &[T], write: impl Fn(&T, &mut Writer)) {
    writer.varint(items.len() as u64);
    items.iter().for_each(|item| write(item, writer));
}

fn write_fingerprints(writer: &mut Writer, fingerprints: &[Fingerprint]) {
    write_list(writer, fingerprints, |&fingerprint, writer| writer.u64(fingerprint));
}

fn write_entries(writer: &mut Writer, entries: &Entries, shared: Option<&Basis>) {
    write_list(writer, entries, |(key, entry), writer| {
        writer.str(key);
        entry.encode_against(writer, shared);
    });
}

/// The list grows as items are decoded, so a declared count allocates nothing.
fn read_list<T>(
    reader: &mut Reader<'_>,
    limit: usize,
    read: impl Fn(&mut Reader<'_>) -> Result<T, DecodeError>,
) -> Result<Vec<T>, DecodeError> {
    match reader.count(1)? {
        count if count > limit => Err(DecodeError::Invalid { what: "length of a list" }),
        count => (0..count).map(|_| read(reader)).collect(),
    }
}

fn read_fingerprints(reader: &mut Reader<'_>) -> Result<Vec<Fingerprint>, DecodeError> {
    read_list(reader, usize::MAX, |reader| reader.u64())
}

fn read_wanted(reader: &mut Reader<'_>) -> Result<Wanted, DecodeError> {
    let bucket = Position::decode(reader)?;
    if !bucket.is_bucket() {
        return Err(DecodeError::Invalid { what: "bucket" });
    }
    Ok(Wanted { bucket, equal: read_fingerprints(reader)?, defer_before: Stamp(reader.varint()?) })
}

fn read_entries(reader: &mut Reader<'_>, shared: Option<&Basis>) -> Result<Entries, DecodeError> {
    read_list(reader, usize::MAX, |reader| {
        let (key, entry) = (reader.str()?.to_owned(), Entry::decode_against(reader, shared)?);
        if entry.is_empty() { Err(DecodeError::Invalid { what: "empty entry" }) } else { Ok((key, entry)) }
    })
}
