//! Explains why a cluster has no quorum, and which copy of its data is the most complete.

use std::fmt;

use serde::Serialize;
use tensor_client::wire::Status;
use tensor_server::monitor::{
    BLOCKS_DAMAGED_CHECK, ENTRIES_LOST_CHECK, LOG_REVERTED_CHECK, SHARDS_WITHOUT_LEADER_CHECK,
    STORAGE_FAULT_CHECK,
};

use super::{MemberStatus, fails, has_check, statuses};

/// The members of a cluster without a quorum.
#[derive(Serialize)]
pub(super) struct Outage {
    voters: usize,
    /// The voters that do not respond.
    down: Vec<String>,
    /// The voters that respond, but have lost log entries.
    may_not_vote: Vec<String>,
    /// Among the members that respond. `None` after a fork, where no copy contains the others.
    most_complete: Option<DataCopy>,
    #[serde(skip)]
    all_respond: bool,
    #[serde(skip)]
    is_forked: bool,
    #[serde(skip)]
    has_shards: bool,
}

#[derive(Serialize)]
struct DataCopy {
    node: String,
    applied: u64,
    height: u64,
    /// The highest index in any responding member's log.
    last_log: u64,
}

impl Outage {
    pub(super) fn of(members: &[MemberStatus], is_forked: bool) -> Self {
        let voters: Vec<_> = members.iter().filter(|member| member.voter).collect();
        let mut down = Vec::new();
        let mut may_not_vote = Vec::new();
        for voter in &voters {
            match voter.said.status() {
                None => down.push(voter.node.clone()),
                Some(status) if has_lost_entries(status) => may_not_vote.push(voter.node.clone()),
                Some(_) => {}
            }
        }

        let responding = statuses(members);
        Self {
            voters: voters.len(),
            down,
            may_not_vote,
            most_complete: if is_forked { None } else { most_complete(&responding) },
            all_respond: responding.len() == members.len(),
            is_forked,
            has_shards: responding.iter().any(|status| has_check(status, SHARDS_WITHOUT_LEADER_CHECK)),
        }
    }

    fn write_cause(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let quorum = self.voters / 2 + 1;
        let able = self.voters - self.down.len() - self.may_not_vote.len();
        writeln!(f, "an election needs {quorum} of the {} voters, and {able} can vote", self.voters)?;
        for node in &self.down {
            writeln!(f, "  node {node:.12} is down or unreachable")?;
        }
        for node in &self.may_not_vote {
            writeln!(f, "  node {node:.12} may not vote, because its log has lost entries")?;
        }
        if self.is_forked {
            writeln!(f, "  but a node that has seen a leader of the other side of the fork no longer votes")?;
        } else if able >= quorum {
            writeln!(f, "  if they elect no leader soon, check the network between them")?;
        }
        Ok(())
    }
}

fn has_lost_entries(status: &Status) -> bool {
    fails(status, ENTRIES_LOST_CHECK) || fails(status, LOG_REVERTED_CHECK)
}

/// The member that has applied most. Among equals, one with sound files and then the longest log.
fn most_complete(responding: &[&Status]) -> Option<DataCopy> {
    let is_sound = |status| !fails(status, BLOCKS_DAMAGED_CHECK) && !fails(status, STORAGE_FAULT_CHECK);
    let best = responding.iter().max_by_key(|status| (status.applied, is_sound(status), status.last_log))?;
    Some(DataCopy {
        node: best.node.clone(),
        applied: best.applied?,
        height: best.height,
        last_log: responding.iter().filter_map(|status| status.last_log).max().unwrap_or(0),
    })
}

impl fmt::Display for Outage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "no majority of the voters has a leader: restart the nodes that are down, and do not wipe their data"
        )?;
        self.write_cause(f)?;

        let Some(DataCopy { node, applied, height, last_log }) = &self.most_complete else { return Ok(()) };
        writeln!(
            f,
            "of the members that respond, node {node:.12} has the most complete copy: applied {applied}, \
             height {height}"
        )?;
        if self.has_shards {
            writeln!(f, "  that is shard 0; in another shard, another member may have more")?;
        }
        if last_log > applied {
            writeln!(
                f,
                "  the log entries up to {last_log} are not applied yet, and may hold acknowledged writes"
            )?;
        }
        if !self.may_not_vote.is_empty() {
            writeln!(
                f,
                "  a node that has lost entries may have more blocks: `tensorchain verify DIR` counts them"
            )?;
        }
        if !self.all_respond {
            writeln!(f, "  a member that is down may have more: keep every data directory")?;
        }
        Ok(())
    }
}
