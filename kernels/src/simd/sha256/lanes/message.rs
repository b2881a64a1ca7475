//! A message in two parts as the padded blocks of FIPS 180-4, section 5.1.1.

const BLOCK_BYTES: usize = 64;
/// Where the last block holds the length of the message.
const LENGTH_OFFSET: usize = BLOCK_BYTES - size_of::<u64>();
/// The one bit that follows the message.
const END_MARKER: u8 = 0x80;

/// What the compression function takes.
pub(super) type Block = [u8; BLOCK_BYTES];

/// The rest of a message.
pub(super) struct Message<'a> {
    prefix: &'a [u8],
    body: &'a [u8],
    /// The length of the whole message.
    bits: u64,
    stage: Stage,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Bytes,
    /// The bytes and the one bit after them left no room for the length.
    Length,
    Done,
}

impl<'a> Message<'a> {
    #[inline]
    pub(super) const fn new(prefix: &'a [u8], body: &'a [u8]) -> Self {
        Self { prefix, body, bits: 8 * (prefix.len() as u64 + body.len() as u64), stage: Stage::Bytes }
    }

    #[inline]
    pub(super) fn is_done(&self) -> bool {
        self.stage == Stage::Done
    }

    /// Takes all blocks that come next and need no copy.
    #[inline]
    pub(super) fn whole_blocks(&mut self) -> &'a [Block] {
        let part = if self.prefix.is_empty() { &mut self.body } else { &mut self.prefix };
        let (blocks, rest) = part.as_chunks();
        *part = rest;
        blocks
    }

    /// Takes the next block. It is assembled in `scratch`, unless it lies within the body.
    #[inline]
    pub(super) fn next_block<'s>(&mut self, scratch: &'s mut Block) -> &'s Block
    where
        'a: 's,
    {
        if self.prefix.is_empty()
            && let Some((block, rest)) = self.body.split_first_chunk()
        {
            self.body = rest;
            return block;
        }

        *scratch = [0; BLOCK_BYTES];
        let mut len = 0;
        for part in [&mut self.prefix, &mut self.body] {
            let (bytes, rest) = part.split_at(part.len().min(BLOCK_BYTES - len));
            *part = rest;
            match bytes {
                // A tag, or the end of a tree node, is not worth a call.
                [] => {}
                [byte] => scratch[len] = *byte,
                _ => scratch[len..][..bytes.len()].copy_from_slice(bytes),
            }
            len += bytes.len();
        }

        // Pad as far as this block has room.
        if len < BLOCK_BYTES && self.stage == Stage::Bytes {
            scratch[len] = END_MARKER;
            len += 1;
            self.stage = Stage::Length;
        }
        if len <= LENGTH_OFFSET {
            scratch[LENGTH_OFFSET..].copy_from_slice(&self.bits.to_be_bytes());
            self.stage = Stage::Done;
        }
        scratch
    }
}
