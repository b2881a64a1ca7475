//! Some disks fill up. Without a majority that has room, writes are refused as such, but reads and prunings work.

use tensor_client::Consistency;
use tensor_client::wire::Problem;

use super::oracle::Write;
use super::run::{Run, VOTERS, require};

/// With 4 % free a node refuses writes. With 2 % it is within its reserve, and refuses a leader's entries too.
const FREE_PERCENT: [u64; 4] = [2, 2, 2, 4];
/// So many values of [`GARBAGE_BYTES`] take over 4 % of the largest disk, so that pruning them cures it.
const GARBAGE_VALUES: usize = 12;
const GARBAGE_BYTES: usize = 500_000;
/// A follower checks its disk before it takes an entry of this size.
const LARGE_BYTES: usize = 80_000;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Cure {
    Pruning,
    /// The pruning frees too little, but it must commit.
    PruningAndSpace,
    Space,
}

pub fn fill_and_cure(run: &mut Run) {
    let cure = run.model.pick(&[Cure::Pruning, Cure::PruningAndSpace, Cure::Space]);
    if cure == Cure::Pruning {
        write_garbage(run);
    }
    for node in VOTERS {
        run.await_caught_up(node);
    }

    let [leader, first, second] = run.leader_and_followers();
    let followers = vec![first, second];
    let full =
        run.model.pick(&[followers.clone(), followers, vec![leader, first], vec![first, second, leader]]);
    fill(run, full[0]);
    if run.model.one_in(2) {
        // The other two are a majority with room, and the full one falls behind.
        let write = run.draw_write_of(LARGE_BYTES);
        run.commit(write);
    }
    for &node in &full[1..] {
        fill(run, node);
    }
    check_while_full(run, &full);

    if cure != Cure::Space {
        run.prune(run.oracle.height());
    }

    // One disk stays as it is until writes have succeeded.
    let (without_space, with_space) = full.split_at(if cure == Cure::Pruning { full.len() } else { 1 });
    make_room(run, with_space);
    let write = run.draw_write();
    run.commit(write);
    make_room(run, without_space);
}

fn write_garbage(run: &mut Run) {
    for len in [GARBAGE_BYTES; GARBAGE_VALUES].into_iter().chain([0]) {
        let write = Write { key: "key-garbage".to_owned(), ..run.draw_write_of(len) };
        run.commit(write);
    }
}

fn fill(run: &mut Run, node: usize) {
    let percent = run.model.pick(&FREE_PERCENT);
    run.note(format!("fill the disk of node {node} until {percent} % are free"));
    let disk = &run.disks[node];
    disk.fill(disk.size_kib() * percent / 100);
}

fn make_room(run: &mut Run, nodes: &[usize]) {
    for &node in nodes {
        run.note(format!("make room on node {node}"));
        run.disks[node].make_room();
    }
}

fn check_while_full(run: &mut Run, full: &[usize]) {
    // The leader may append this one before it learns of the full disks. A pruning then stands behind it.
    if run.model.one_in(2) {
        let write = run.draw_write_of(LARGE_BYTES);
        run.offer(write);
    }

    run.wait_until("the full disks are reported", |run| {
        require(!run.is_called_healthy(), "all is called healthy")
    });
    for &node in full {
        run.wait_until("a full node serves reads", |run| run.read(node, Consistency::Stale));
    }
    run.probe();

    // A follower takes entries down to its reserve, and may gain room by purging its Raft log.
    let write = run.draw_write();
    run.offer(write);
    run.wait_until("a write succeeds or is refused for a full disk", |run| match run.send() {
        Ok(()) | Err(Problem::DiskFull { .. }) => Ok(()),
        Err(problem) => Err(problem.into()),
    });
}
