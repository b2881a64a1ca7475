//! SHA-256 of many messages at once, with one message in each 32-bit lane (Gueron and Krasnov, *Simultaneous Hashing of
//! Multiple Messages*, 2012).
//!
//! Messages may have any mix of lengths: a lane that finishes one takes the next. Once too few lanes are busy to pay
//! for a step, their messages are finished one at a time.

mod compress;
mod message;

use sha2::block_api::compress256;

use self::compress::{INITIAL_STATE, Lanes, compress};
use self::message::{Block, Message};
use crate::platform::isa::Level;

/// Busy lanes from which a step pays: it takes less time than two blocks in portable code.
const MIN_BUSY_LANES: usize = 2;
/// The SHA instructions are about seven times as fast as portable code, so only AVX-512 with most of its lanes busy
/// beats them.
const MIN_BUSY_LANES_WITH_SHA: usize = 12;

/// Writes the digest of the prefix followed by each body.
pub(crate) fn sha256(level: Level, prefix: &[u8], bodies: &[&[u8]], digests: &mut [[u8; 32]]) {
    let job = HashJob { prefix, bodies, digests };
    let has_sha = is_x86_feature_detected!("sha");
    match level.avx512() {
        Some(simd) => job.run(simd, if has_sha { MIN_BUSY_LANES_WITH_SHA } else { MIN_BUSY_LANES }),
        None if has_sha => job.hash_serially(0),
        None => job.run(level.avx2(), MIN_BUSY_LANES),
    }
}

struct HashJob<'a> {
    prefix: &'a [u8],
    bodies: &'a [&'a [u8]],
    digests: &'a mut [[u8; 32]],
}

impl HashJob<'_> {
    /// Uses the lanes while at least `min_busy` of them are busy.
    fn run<L: Lanes<N>, const N: usize>(self, simd: L, min_busy: usize) {
        if self.bodies.len() < min_busy {
            return self.hash_serially(0);
        }

        // Each busy lane has the index of its message, and what is left of it.
        let mut busy: [Option<(usize, Message<'_>)>; N] = [const { None }; N];
        let mut states = [[0; N]; 8];
        let mut scratch = [[0; 64]; N];
        let mut next = 0;
        let mut busy_lanes = 0;
        loop {
            // Idle lanes take the next messages.
            for (lane, slot) in busy.iter_mut().enumerate().filter(|(_, slot)| slot.is_none()) {
                let Some(body) = self.bodies.get(next) else { break };
                *slot = Some((next, Message::new(self.prefix, body)));
                for (words, word) in states.iter_mut().zip(INITIAL_STATE) {
                    words[lane] = word;
                }
                next += 1;
                busy_lanes += 1;
            }
            if busy_lanes < min_busy {
                break;
            }

            let mut blocks: [&Block; N] = [&[0; 64]; N];
            for ((block, slot), scratch) in blocks.iter_mut().zip(&mut busy).zip(&mut scratch) {
                if let Some((_, message)) = slot {
                    *block = message.next_block(scratch);
                }
            }
            compress(simd, &mut states, &blocks);

            for (lane, slot) in busy.iter_mut().enumerate() {
                if let Some((at, _)) = slot.take_if(|(_, message)| message.is_done()) {
                    self.digests[at] = digest(states.each_ref().map(|words| words[lane]));
                    busy_lanes -= 1;
                }
            }
        }

        // Too few lanes are busy for another step.
        for (lane, slot) in busy.into_iter().enumerate() {
            let Some((at, message)) = slot else { continue };
            self.digests[at] = finish(states.each_ref().map(|words| words[lane]), message);
        }
        self.hash_serially(next);
    }

    /// Hashes the messages from `first` on, one at a time.
    fn hash_serially(self, first: usize) {
        for (digest, body) in self.digests.iter_mut().zip(self.bodies).skip(first) {
            *digest = finish(INITIAL_STATE, Message::new(self.prefix, body));
        }
    }
}

/// Hashes the rest of a message.
fn finish(mut state: [u32; 8], mut message: Message<'_>) -> [u8; 32] {
    let mut scratch = [0; 64];
    while !message.is_done() {
        match message.whole_blocks() {
            [] => compress256(&mut state, std::slice::from_ref(message.next_block(&mut scratch))),
            blocks => compress256(&mut state, blocks),
        }
    }
    digest(state)
}

fn digest(state: [u32; 8]) -> [u8; 32] {
    bytemuck::cast(state.map(u32::to_be_bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whatever this processor would choose, the lanes of each of its levels are tested at every limit.
    #[test]
    fn lanes_give_the_same_digests_wherever_they_stop() {
        let bytes: Vec<u8> = (0..400_u32).map(|at| (at * at % 251) as u8).collect();
        let bodies: Vec<&[u8]> = (0..40).map(|at| &bytes[at..][..at * at * 7 % 330]).collect();
        let mut expected = vec![[0; 32]; bodies.len()];
        crate::simd::sha256::reference::sha256(b"prefix", &bodies, &mut expected);
        for (level, least) in Level::all().flat_map(|level| (1..=17).map(move |least| (level, least))) {
            let mut digests = vec![[0; 32]; bodies.len()];
            let job = HashJob { prefix: b"prefix", bodies: &bodies, digests: &mut digests };
            match level.avx512() {
                Some(simd) => job.run(simd, least),
                None => job.run(level.avx2(), least),
            }
            assert_eq!(digests, expected, "{level:?}, {least}");
        }
    }
}
