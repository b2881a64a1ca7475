//! The task of finding the documents in memory that contain a test item. [`corpus`](super::corpus) does so for shards.

use std::io;

use tensor_kernels::{Control, Threads};

use super::duplicates::Duplicates;
use crate::text::containment::{Search, TestItems};
use crate::workers::Workers;

/// Bytes of text in one task.
const TASK_BYTES: usize = 1 << 18;
/// Even an empty text costs about as much as this many bytes.
const ROW_BYTES: usize = 32;

/// The documents that contain an item, with their shares of it. The item is the row that is "kept" for a document.
///
/// A cancelled `control` gives [`io::ErrorKind::Interrupted`].
pub fn contaminated<T: AsRef<str> + Sync>(
    documents: &[T],
    items: &TestItems,
    threads: Threads,
    control: &Control,
) -> io::Result<Duplicates> {
    u32::try_from(documents.len() + items.count()).map_err(io::Error::other)?;
    let mut bytes = 0;
    let tasks = Vec::from_iter(documents.split_inclusive(|document| {
        bytes = bytes % TASK_BYTES + document.as_ref().len() + ROW_BYTES;
        bytes >= TASK_BYTES
    }));

    control.begin(tasks.len() as u64);
    let by_task = Workers::new(threads, tasks.len()).map(tasks, |documents| {
        let mut search = Search::default();
        let documents = documents.iter().take_while(|_| !control.is_cancelled());
        let found = Vec::from_iter(documents.map(|document| items.find(document.as_ref(), &mut search)));
        control.advance(1);
        found
    });
    if control.is_cancelled() {
        return Err(io::ErrorKind::Interrupted.into());
    }

    let mut dropped = Duplicates::new(documents.len())?;
    for (row, found) in by_task.into_iter().flatten().enumerate() {
        if let Some((item, share)) = found {
            dropped.assign(row, documents.len() + item as usize, share);
        }
    }
    control.finish();
    Ok(dropped)
}
