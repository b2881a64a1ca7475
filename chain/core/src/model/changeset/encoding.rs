//! The canonical encoding of a changeset: optional begin height, reads, operations, optional delta.

use tensor_kernels::DeltaVector;

use super::{Changeset, Parts};
use crate::model::addition::Addition;
use crate::model::operation::Operation;
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use crate::primitives::ids::Height;

impl Changeset {
    /// Like `encode`, and reports where each operation ends.
    pub(crate) fn encode_noting(&self, writer: &mut Writer, note: &mut dyn FnMut(usize)) {
        self.0.encode_noting(self.0.has_results, writer, &mut |writer| note(writer.as_bytes().len()));
    }
}

impl Encode for Changeset {
    fn encode(&self, writer: &mut Writer) {
        self.encode_noting(writer, &mut |_| ());
    }

    fn size_hint(&self) -> usize {
        self.encoded_len()
    }
}

impl Parts {
    /// The length of the encoding. Only one operation is held at a time, so its bytes stay in the cache.
    pub(super) fn measure(&self) -> usize {
        let first = self.transactions.first().map_or(0, Operation::size_hint);
        let delta = self.delta.as_ref().map_or(0, Encode::size_hint);
        let (mut writer, mut len) = (Writer::with_capacity(16 + first.max(delta)), 0);
        self.encode_noting(self.has_results, &mut writer, &mut |writer| {
            len += writer.as_bytes().len();
            writer.clear();
        });
        len + writer.as_bytes().len()
    }

    /// The encoding without the results of additions.
    pub(super) fn request_bytes(&self) -> Vec<u8> {
        let mut writer = Writer::with_capacity(self.encoded_len);
        self.encode_request(&mut writer);
        writer.into_bytes()
    }

    /// Appends [`request_bytes`](Self::request_bytes).
    pub(super) fn encode_request(&self, writer: &mut Writer) {
        self.encode_noting(false, writer, &mut |_| ());
    }

    fn encode_noting(&self, with_results: bool, writer: &mut Writer, note: &mut dyn FnMut(&mut Writer)) {
        writer.bool(self.begin_height.is_some());
        if let Some(height) = self.begin_height {
            height.encode(writer);
        }
        writer.varint(self.reads.len() as u64);
        self.reads.iter().for_each(|key| writer.str(key));
        writer.varint(self.transactions.len() as u64);
        for operation in self.operations() {
            match operation {
                (Operation::Embed { vector, .. }, Some(addition)) => {
                    addition.encode(with_results.then_some(vector), writer);
                }
                (transaction, _) => transaction.encode(writer),
            }
            note(writer);
        }
        writer.bool(self.delta.is_some());
        if let Some(delta) = &self.delta {
            delta.encode(writer);
        }
    }

    fn decode_operation(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        let Some((addition, result)) = Addition::decode(reader)? else {
            self.transactions.push(Operation::decode(reader)?);
            return Ok(());
        };
        if !self.additions.is_empty() && self.has_results != result.is_some() {
            return Err(DecodeError::Invalid { what: "additions with and without results" });
        }
        self.has_results = result.is_some();
        let transaction = match result {
            Some(vector) => Operation::Embed { key: addition.key().to_owned(), vector },
            None => addition.placeholder(),
        };
        self.additions.push((self.transactions.len(), addition));
        self.transactions.push(transaction);
        Ok(())
    }
}

impl Decode for Changeset {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let before = reader.remaining();
        // Most have one operation; room for more is made as they come.
        let mut parts = Parts { transactions: Vec::with_capacity(1), ..Parts::default() };
        parts.begin_height = reader.bool()?.then(|| Height::decode(reader)).transpose()?;
        for _ in 0..reader.count(1)? {
            let key = reader.str()?.to_owned();
            if parts.reads.last().is_some_and(|last| *last >= key) {
                return Err(DecodeError::Invalid { what: "order of the keys read" });
            }
            parts.reads.insert(key);
        }
        for _ in 0..reader.count(2)? {
            parts.decode_operation(reader)?;
        }
        parts.delta = reader.bool()?.then(|| DeltaVector::decode(reader)).transpose()?;
        // Every changeset has one encoding: this one.
        let encoded_len = before - reader.remaining();
        let request_len = if parts.has_results { parts.request_bytes().len() } else { encoded_len };
        let changeset = parts.check().and_then(|()| Self::fitting(parts, encoded_len, request_len));
        changeset.map_err(|_| DecodeError::Invalid { what: "changeset" })
    }
}
