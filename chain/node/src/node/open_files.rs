//! Raises the open-file limit and caps client connections, so that storage never runs out of file
//! descriptors.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Raises the open-file limit as far as allowed, and returns the limit on client connections: half of that, or `wanted`
/// if it is less.
pub(super) fn connections(wanted: usize) -> usize {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let raised = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
    let limit = if raised.is_ok() { maximum } else { current };
    let room = limit.map_or(usize::MAX, |files| usize::try_from(files / 2).unwrap_or(usize::MAX));
    if room < wanted {
        tracing::warn!(
            open_files = limit,
            connections = room,
            "the open-file limit is low; reducing the client connection limit"
        );
    }
    wanted.min(room)
}
