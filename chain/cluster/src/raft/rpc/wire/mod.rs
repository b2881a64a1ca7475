//! The form in which openraft's messages travel between nodes.
//!
//! Nodes of different releases talk to each other, and openraft changes its structs between versions. So they are
//! converted to the types here, whose fields and variants must keep their order: postcard writes no names.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use openraft::raft::{
    AppendEntriesRequest, StreamAppendError, TransferLeaderError, TransferLeaderRequest, VoteRequest,
    VoteResponse,
};
use openraft::vote::RaftLeaderId;
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tensor_chain::replicated::LogPosition;

use crate::raft::command::Command;
use crate::raft::rpc::messages::AppendResponse;
use crate::raft::types::{Addresses, Entry, LogId, Payload, RaftNode, TypeConfig, Vote, log_id, position};

/// A type that is sent as another.
pub(super) trait Wire: Sized {
    type Form: Serialize + DeserializeOwned;

    fn to_form(&self) -> Self::Form;

    /// `None` if no correct node sends this.
    fn from_form(form: Self::Form) -> Option<Self>;
}

pub(super) fn serialize<T: Wire, S: Serializer>(value: &T, serializer: S) -> Result<S::Ok, S::Error> {
    value.to_form().serialize(serializer)
}

pub(super) fn deserialize<'de, T: Wire, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
    T::from_form(T::Form::deserialize(deserializer)?).ok_or_else(|| D::Error::custom("invalid Raft message"))
}

#[derive(Serialize, Deserialize)]
pub(super) struct LogIdForm {
    term: u64,
    index: u64,
}

#[derive(Serialize, Deserialize)]
pub(super) struct VoteForm {
    term: u64,
    /// Always there.
    node: Option<RaftNode>,
    committed: bool,
}

#[derive(Serialize, Deserialize)]
pub(super) enum PayloadForm {
    Blank,
    Normal(Command),
    Membership { voters: Vec<BTreeSet<RaftNode>>, nodes: BTreeMap<RaftNode, Addresses> },
}

#[derive(Serialize, Deserialize)]
pub(super) struct AppendForm {
    vote: VoteForm,
    previous: Option<LogIdForm>,
    entries: Vec<(LogIdForm, PayloadForm)>,
    committed: Option<LogIdForm>,
}

#[derive(Serialize, Deserialize)]
pub(super) enum AppendedForm {
    All,
    UpTo(Option<LogIdForm>),
    Conflict,
    HigherVote(VoteForm),
}

#[derive(Serialize, Deserialize)]
pub(super) enum NotStreamedForm {
    Conflict(LogIdForm),
    HigherVote(VoteForm),
}

#[derive(Serialize, Deserialize)]
pub(super) struct VoteRequestForm {
    vote: VoteForm,
    last: Option<LogIdForm>,
    is_transfer: bool,
}

#[derive(Serialize, Deserialize)]
pub(super) struct VoteResponseForm {
    vote: VoteForm,
    granted: bool,
    last: Option<LogIdForm>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct TransferForm {
    from: VoteForm,
    to: RaftNode,
    last: Option<LogIdForm>,
}

#[derive(Serialize, Deserialize)]
pub(super) enum NotTransferredForm {
    VoteChanged { expected: VoteForm, actual: VoteForm },
    LogNotFlushed { expected: Option<LogIdForm>, actual: Option<LogIdForm> },
}

impl Wire for () {
    type Form = ();

    fn to_form(&self) {}

    fn from_form((): ()) -> Option<Self> {
        Some(())
    }
}

impl<T: Wire> Wire for Option<T> {
    type Form = Option<T::Form>;

    fn to_form(&self) -> Self::Form {
        self.as_ref().map(T::to_form)
    }

    fn from_form(form: Self::Form) -> Option<Self> {
        form.map_or(Some(None), |form| T::from_form(form).map(Some))
    }
}

impl<T: Wire, E: Wire> Wire for Result<T, E> {
    type Form = Result<T::Form, E::Form>;

    fn to_form(&self) -> Self::Form {
        self.as_ref().map(T::to_form).map_err(E::to_form)
    }

    fn from_form(form: Self::Form) -> Option<Self> {
        form.map_or_else(|error| E::from_form(error).map(Err), |value| T::from_form(value).map(Ok))
    }
}

impl Wire for LogId {
    type Form = LogIdForm;

    fn to_form(&self) -> LogIdForm {
        let LogPosition { term, index } = position(self);
        LogIdForm { term, index }
    }

    fn from_form(LogIdForm { term, index }: LogIdForm) -> Option<Self> {
        Some(log_id(LogPosition { term, index }))
    }
}

impl Wire for Vote {
    type Form = VoteForm;

    fn to_form(&self) -> VoteForm {
        VoteForm {
            term: self.leader_id.term,
            node: Some(self.leader_id.voted_for),
            committed: self.committed,
        }
    }

    fn from_form(VoteForm { term, node, committed }: VoteForm) -> Option<Self> {
        Some(Self { leader_id: RaftLeaderId::new(term, node?), committed })
    }
}

impl Wire for Entry {
    type Form = (LogIdForm, PayloadForm);

    fn to_form(&self) -> Self::Form {
        let payload = match &self.payload {
            Payload::Blank => PayloadForm::Blank,
            Payload::Normal(command) => PayloadForm::Normal(command.clone()),
            Payload::Membership(membership) => PayloadForm::Membership {
                voters: membership.get_joint_config().clone(),
                nodes: membership.nodes().map(|(node, addresses)| (*node, addresses.clone())).collect(),
            },
        };
        (self.log_id.to_form(), payload)
    }

    fn from_form((id, payload): Self::Form) -> Option<Self> {
        let payload = match payload {
            PayloadForm::Blank => Payload::Blank,
            PayloadForm::Normal(command) => Payload::Normal(command),
            PayloadForm::Membership { voters, nodes } => {
                Payload::Membership(openraft::Membership::new(voters, nodes).ok()?)
            }
        };
        Some(Self { log_id: Wire::from_form(id)?, payload })
    }
}

impl Wire for AppendEntriesRequest<TypeConfig> {
    type Form = AppendForm;

    fn to_form(&self) -> AppendForm {
        AppendForm {
            vote: self.vote.to_form(),
            previous: self.prev_log_id.to_form(),
            entries: self.entries.iter().map(Wire::to_form).collect(),
            committed: self.leader_commit.to_form(),
        }
    }

    fn from_form(form: AppendForm) -> Option<Self> {
        Some(Self {
            vote: Wire::from_form(form.vote)?,
            prev_log_id: Wire::from_form(form.previous)?,
            entries: form.entries.into_iter().map(Wire::from_form).collect::<Option<_>>()?,
            leader_commit: Wire::from_form(form.committed)?,
        })
    }
}

impl Wire for AppendResponse {
    type Form = AppendedForm;

    fn to_form(&self) -> AppendedForm {
        match self {
            Self::Success => AppendedForm::All,
            Self::PartialSuccess(last) => AppendedForm::UpTo(last.to_form()),
            Self::Conflict => AppendedForm::Conflict,
            Self::HigherVote(vote) => AppendedForm::HigherVote(vote.to_form()),
        }
    }

    fn from_form(form: AppendedForm) -> Option<Self> {
        match form {
            AppendedForm::All => Some(Self::Success),
            AppendedForm::UpTo(last) => Wire::from_form(last).map(Self::PartialSuccess),
            AppendedForm::Conflict => Some(Self::Conflict),
            AppendedForm::HigherVote(vote) => Wire::from_form(vote).map(Self::HigherVote),
        }
    }
}

impl Wire for StreamAppendError<TypeConfig> {
    type Form = NotStreamedForm;

    fn to_form(&self) -> NotStreamedForm {
        match self {
            Self::Conflict(id) => NotStreamedForm::Conflict(id.to_form()),
            Self::HigherVote(vote) => NotStreamedForm::HigherVote(vote.to_form()),
        }
    }

    fn from_form(form: NotStreamedForm) -> Option<Self> {
        match form {
            NotStreamedForm::Conflict(id) => Wire::from_form(id).map(Self::Conflict),
            NotStreamedForm::HigherVote(vote) => Wire::from_form(vote).map(Self::HigherVote),
        }
    }
}

impl Wire for VoteRequest<TypeConfig> {
    type Form = VoteRequestForm;

    fn to_form(&self) -> VoteRequestForm {
        let (vote, last) = (self.vote.to_form(), self.last_log_id.to_form());
        VoteRequestForm { vote, last, is_transfer: self.leadership_transfer_from.is_some() }
    }

    fn from_form(form: VoteRequestForm) -> Option<Self> {
        let (vote, last_log_id) = (Wire::from_form(form.vote)?, Wire::from_form(form.last)?);
        // The form does not name the leader that handed over. The candidate's own vote stands in, which overrides no
        // lease, until the receiver has worked out who it was.
        Some(Self { vote, last_log_id, leadership_transfer_from: form.is_transfer.then_some(vote) })
    }
}

impl Wire for VoteResponse<TypeConfig> {
    type Form = VoteResponseForm;

    fn to_form(&self) -> VoteResponseForm {
        let (vote, last) = (self.vote.to_form(), self.last_log_id.to_form());
        VoteResponseForm { vote, granted: self.vote_granted, last }
    }

    fn from_form(form: VoteResponseForm) -> Option<Self> {
        let (vote, last_log_id) = (Wire::from_form(form.vote)?, Wire::from_form(form.last)?);
        Some(Self { vote, vote_granted: form.granted, last_log_id })
    }
}

impl Wire for TransferLeaderRequest<TypeConfig> {
    type Form = TransferForm;

    fn to_form(&self) -> TransferForm {
        let (from, last) = (self.from_leader().to_form(), self.last_log_id().map(LogId::to_form));
        TransferForm { from, to: *self.to_node_id(), last }
    }

    fn from_form(form: TransferForm) -> Option<Self> {
        Some(Self::new(Wire::from_form(form.from)?, form.to, Wire::from_form(form.last)?))
    }
}

impl Wire for TransferLeaderError<TypeConfig> {
    type Form = NotTransferredForm;

    fn to_form(&self) -> NotTransferredForm {
        match self {
            Self::VoteChanged { expected, actual } => {
                NotTransferredForm::VoteChanged { expected: expected.to_form(), actual: actual.to_form() }
            }
            Self::LogNotFlushed { expected, actual } => {
                NotTransferredForm::LogNotFlushed { expected: expected.to_form(), actual: actual.to_form() }
            }
        }
    }

    fn from_form(form: NotTransferredForm) -> Option<Self> {
        Some(match form {
            NotTransferredForm::VoteChanged { expected, actual } => {
                Self::VoteChanged { expected: Wire::from_form(expected)?, actual: Wire::from_form(actual)? }
            }
            NotTransferredForm::LogNotFlushed { expected, actual } => {
                Self::LogNotFlushed { expected: Wire::from_form(expected)?, actual: Wire::from_form(actual)? }
            }
        })
    }
}
