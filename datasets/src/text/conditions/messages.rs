//! Compares chats message by message, so that a long prompt cannot outweigh a short question.

use super::{Evidence, Frequency};
use crate::text::shingles::messages::split_messages;

/// Whether both rows have as many messages, and each pair has a Jaccard index of at least 0.5.
pub(super) fn are_alike(a: &[u32], b: &[u32]) -> bool {
    let [a, b] = [a, b].map(split_messages);
    a.clone().count() == b.clone().count() && a.zip(b).all(|(a, b)| a == b || share_half(a, b))
}

fn share_half(a: &[u32], b: &[u32]) -> bool {
    let mut sorted = a.to_vec();
    sorted.sort_unstable();
    let shared = b.iter().filter(|column| sorted.binary_search(column).is_ok()).count();
    is_half(shared, a.len() + b.len())
}

/// Whether two sets have a Jaccard index of at least 0.5, if their sizes add up to `sizes`.
const fn is_half(shared: usize, sizes: usize) -> bool {
    3 * shared >= sizes
}

/// The evidence of the message for which that is rarest. The frequencies of the messages begin at `start`.
pub(super) fn evidence(messages: &[u32], mut start: usize, frequencies: &[Frequency]) -> Option<Evidence> {
    let mut ranges = Vec::new();
    for message in split_messages(messages) {
        ranges.push(start..start + message.len());
        start += message.len() + 1;
    }

    let mut rarest: Option<Evidence> = None;
    // The last messages are the most likely to be a chat's own.
    for range in ranges.into_iter().rev().filter(|range| !range.is_empty()) {
        let found = prefix(Vec::from_iter(range), frequencies);
        if found.rows == 0 {
            return Some(found);
        }
        rarest = rarest.filter(|rarest| rarest.rows <= found.rows).or(Some(found));
    }
    rarest
}

/// The prefix filter: those shingles of a message that can be the rarest which it shares with a like one.
fn prefix(mut positions: Vec<usize>, frequencies: &[Frequency]) -> Evidence {
    positions.sort_by_key(|&at| frequencies[at].rows);
    let size = positions.len();
    let can_be_rarest = |&(rank, at): &(usize, usize)| {
        let most_shared = size - rank;
        is_half(most_shared, size + most_shared.max(frequencies[at].shortest_message as usize))
    };
    Evidence::new(positions.into_iter().enumerate().filter(can_be_rarest).map(|(_, at)| at), frequencies)
}
