//! Checks the lengths that an Arrow file declares, because the library allocates them as they are, and its byte order.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};

use crate::files::error::{DAMAGED, Fault};
use crate::files::memory;
use crate::files::source::Source;

const MAGIC: &[u8] = b"ARROW1";

/// What the headers of a file's messages say.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Outline {
    /// It is a file, and not a stream.
    pub(crate) has_footer: bool,
    pub(crate) rows: usize,
    /// The most memory that one message takes.
    pub(crate) message_bytes: u64,
}

pub(crate) fn outline(source: &Source) -> Result<Outline, Fault> {
    let start = source.start()?;
    if start.starts_with(b"FEA1") {
        return Err(Fault::content("Feather version 1 is not read; save the table with version 2"));
    }
    let file = source.open()?;
    let mut file = Bounded { len: file.metadata()?.len(), file, outline: Outline::default() };
    if !start.starts_with(MAGIC) {
        let mut next = Some(0);
        while let Some(offset) = next.filter(|&offset| offset < file.len) {
            next = file.message(offset)?;
        }
        return Ok(file.outline);
    }
    let end = file.len.saturating_sub(MAGIC.len() as u64 + 4);
    let footer_len = file.length(end)?;
    let footer = file.bytes(end.checked_sub(footer_len).ok_or_else(damaged)?, footer_len)?;
    let footer = arrow_ipc::root_as_footer(&footer).map_err(|_| damaged())?;
    check_byte_order(footer.schema())?;
    for block in [footer.dictionaries(), footer.recordBatches()].into_iter().flatten().flatten() {
        let [offset, header, body] = [block.offset(), block.metaDataLength().into(), block.bodyLength()];
        file.check_range(
            offset.cast_unsigned(),
            header.cast_unsigned().saturating_add(body.cast_unsigned()),
        )?;
        file.message(offset.cast_unsigned())?;
    }
    Ok(Outline { has_footer: true, ..file.outline })
}

/// The library swaps no bytes, and would read a stream from a machine of the other order as other numbers.
fn check_byte_order(schema: Option<arrow_ipc::Schema<'_>>) -> Result<(), Fault> {
    if schema.is_none_or(|schema| schema.endianness().equals_to_target_endianness()) {
        return Ok(());
    }
    Err(Fault::content(
        "the file has the byte order of another kind of machine; read it with PyArrow and save it again",
    ))
}

fn damaged() -> Fault {
    Fault::content(format!("not an Arrow file, or {DAMAGED}"))
}

struct Bounded {
    file: File,
    len: u64,
    /// Of the messages that were checked.
    outline: Outline,
}

impl Bounded {
    fn check_range(&self, offset: u64, len: u64) -> Result<(), Fault> {
        if offset.saturating_add(len) <= self.len { memory::check(len) } else { Err(damaged()) }
    }

    fn bytes(&mut self, offset: u64, len: u64) -> Result<Vec<u8>, Fault> {
        self.check_range(offset, len)?;
        let mut bytes = vec![0; len as usize];
        self.file.seek(SeekFrom::Start(offset))?;
        self.file.read_exact(&mut bytes)?;
        Ok(bytes)
    }

    fn length(&mut self, offset: u64) -> Result<u64, Fault> {
        Ok(u32::from_le_bytes(self.bytes(offset, 4)?.try_into().unwrap_or_default()).into())
    }

    /// Checks one message, and returns where the next begins; `None` at the mark that ends a stream.
    fn message(&mut self, mut offset: u64) -> Result<Option<u64>, Fault> {
        if self.length(offset)? == u64::from(u32::MAX) {
            offset += 4;
        }
        let header_len = self.length(offset)?;
        if header_len == 0 {
            return Ok(None);
        }
        let header = self.bytes(offset + 4, header_len)?;
        let message = arrow_ipc::root_as_message(&header).map_err(|_| damaged())?;
        check_byte_order(message.header_as_schema())?;
        let (body, body_len) = (offset + 4 + header_len, message.bodyLength().cast_unsigned());
        self.check_range(body, body_len)?;
        let batch = message.header_as_record_batch().or_else(|| message.header_as_dictionary_batch()?.data());
        let mut total = body_len;
        if let Some(batch) = batch.filter(|batch| batch.compression().is_some()) {
            for buffer in batch.buffers().into_iter().flatten().filter(|buffer| buffer.length() >= 8) {
                // A buffer begins with its size after decompression, or with -1 if it is stored as it is.
                let size = self.bytes(body.saturating_add(buffer.offset().cast_unsigned()), 8)?;
                total = total.saturating_add(
                    i64::from_le_bytes(size.try_into().unwrap_or_default()).max(0).cast_unsigned(),
                );
            }
            memory::check(total)?;
        }

        let rows = message.header_as_record_batch().map_or(0, |batch| batch.length().max(0));
        self.outline.rows = self.outline.rows.saturating_add(rows as usize);
        self.outline.message_bytes = self.outline.message_bytes.max(total);
        Ok(Some(body + body_len))
    }
}

#[cfg(test)]
mod tests {
    use arrow_ipc::convert::IpcSchemaEncoder;
    use arrow_ipc::{Endianness, Message, MessageArgs, MessageHeader, Schema, SchemaArgs};

    use super::*;

    fn stream_of(endianness: Endianness) -> Vec<u8> {
        // The library lends its builder, but writes only this machine's order itself.
        let mut builder = IpcSchemaEncoder::new().schema_to_fb(&arrow_schema::Schema::empty());
        builder.reset();
        let schema = Schema::create(&mut builder, &SchemaArgs { endianness, ..SchemaArgs::default() });
        let header = Some(schema.as_union_value());
        let arguments = MessageArgs { header_type: MessageHeader::Schema, header, ..MessageArgs::default() };
        let message = Message::create(&mut builder, &arguments);
        builder.finish(message, None);

        let header = builder.finished_data();
        [&[0xff; 4], &(header.len() as u32).to_le_bytes(), header].concat()
    }

    #[test]
    fn a_stream_in_the_other_byte_order_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a.arrows");
        for order in [Endianness::Little, Endianness::Big] {
            std::fs::write(&path, stream_of(order)).unwrap();
            let refusal = outline(&Source::named(&path)).err().map(|fault| fault.into_error().to_string());
            assert_eq!(refusal.is_none(), order.equals_to_target_endianness());
            assert!(refusal.is_none_or(|message| message.contains("byte order")));
        }
    }
}
