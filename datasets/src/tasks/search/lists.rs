//! Hands a kernel's lists of neighbours to one thread.
//!
//! The lists lie scattered in memory, so reading and freeing them can take longer than all threads took to find them. Other
//! threads do that first, and leave their content side by side.

use tensor_kernels::Threads;

use crate::workers::Workers;

/// The lists of one task.
const TASK_LISTS: usize = if cfg!(test) { 4 } else { 1 << 11 };

pub(super) fn visit_in_order<T: Copy + Send, E>(
    mut lists: Vec<Vec<T>>,
    threads: Threads,
    mut visit: impl FnMut(Vec<T>) -> Result<(), E>,
) -> Result<(), E> {
    let workers = Workers::new(threads, lists.len() / TASK_LISTS);
    if workers.count() == 1 {
        return lists.into_iter().try_for_each(visit);
    }

    let pack = |lists: &mut [Vec<T>]| {
        let lengths = Vec::from_iter(lists.iter().map(Vec::len));
        let packed = lists.concat();
        lists.fill_with(Vec::new);
        (packed, lengths)
    };
    workers.map_in_order(lists.chunks_mut(TASK_LISTS), pack, |(packed, lengths)| {
        let mut end = 0;
        lengths.into_iter().try_for_each(|length| {
            end += length;
            visit(packed[end - length..end].to_vec())
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn threads_keep_the_lists_and_their_order() {
        let lists = Vec::from_iter((0..200).map(|list| vec![list; list % 5]));
        let mut visited = Vec::new();
        let visit = |list| {
            visited.push(list);
            Ok::<_, ()>(())
        };
        assert_eq!(visit_in_order(lists.clone(), Threads::from_count(3), visit), Ok(()));
        assert_eq!(visited, lists);
    }
}
