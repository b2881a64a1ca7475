//! Writes rows in the formats of `COPY`.

use bytes::{BufMut, BytesMut};

use super::super::types::{Encoding, Field, TEXT};
use super::{BINARY_HEADER, Format, Style};
use crate::error::Result;
use crate::value::Value;

impl Format {
    pub(super) fn write_header(&self, fields: &[Field], out: &mut BytesMut) {
        if self.style == Style::Binary {
            out.put_slice(BINARY_HEADER);
        } else if self.has_header {
            let names: Vec<_> = fields.iter().map(|field| Value::from(field.name.as_str())).collect();
            self.write_line(&vec![Field::new("", TEXT); names.len()], &names, out);
        }
    }

    pub(super) fn write_row(&self, fields: &[Field], row: &[Value], out: &mut BytesMut) -> Result<()> {
        if self.style != Style::Binary {
            self.write_line(fields, row, out);
            return Ok(());
        }
        out.put_u16(fields.len() as u16);
        fields.iter().zip(row).try_for_each(|(field, value)| field.ty.encode(value, Encoding::Binary, out))
    }

    fn write_line(&self, fields: &[Field], row: &[Value], out: &mut BytesMut) {
        let mut text = BytesMut::new();
        for (index, (field, value)) in fields.iter().zip(row).enumerate() {
            if index > 0 {
                out.put_u8(self.delimiter);
            }
            text.clear();
            field.ty.write_text(value, &mut text);
            match (value, self.style) {
                (Value::Null, _) => out.put_slice(self.null.as_bytes()),
                (_, Style::Csv) => self.write_quoted(&text, row.len() == 1, out),
                _ => self.write_escaped(&text, out),
            }
        }
        out.put_u8(b'\n');
    }

    fn write_escaped(&self, text: &[u8], out: &mut BytesMut) {
        for &byte in text {
            match byte {
                0x08..=0x0d => out.put_slice(&[b'\\', b"btnvfr"[usize::from(byte - 0x08)]]),
                _ if byte == b'\\' || byte == self.delimiter => out.put_slice(&[b'\\', byte]),
                _ => out.put_u8(byte),
            }
        }
    }

    fn write_quoted(&self, text: &[u8], is_alone: bool, out: &mut BytesMut) {
        let is_special = |byte: &u8| [self.delimiter, self.quote, b'\n', b'\r'].contains(byte);
        let looks_like_end = is_alone && text == b"\\.";
        if text != self.null.as_bytes() && !looks_like_end && !text.iter().any(is_special) {
            return out.put_slice(text);
        }
        out.put_u8(self.quote);
        for &byte in text {
            out.put_bytes(byte, if byte == self.quote { 2 } else { 1 });
        }
        out.put_u8(self.quote);
    }
}
