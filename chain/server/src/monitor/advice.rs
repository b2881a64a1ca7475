//! Explanations and remedies for the findings of a [`Diagnosis`].
//!
//! A node cannot know that another has all its data, so no remedy deletes a directory.

use tensor_chain::NodeId;
use tensor_cluster::Timing;
use tensor_cluster::api::Diagnosis;

/// For a follower that has stopped taking entries.
pub(crate) const TOO_FULL_TO_FOLLOW: &str = "this node serves no reads, because its disk has no room for the latest \
    writes: run `tensorchain prune`, or add space. Delete nothing in a data directory";

/// For a node that its members refuse.
pub(crate) const REMOVED: &str =
    "this node has been removed from the cluster: stop it, and use a current member";

/// The remedy that needs neither a quorum nor the history.
const RESCUE: &str = "save its data with `tensorchain snapshot save FILE --stale` at its endpoint";

/// As `cluster status` shows it.
fn short_id(node: &NodeId) -> String {
    format!("{:.12}", node.to_string())
}

/// The longest measured round trip as a multiple of the timing's limit, to two decimals.
pub(crate) fn round_trip_ratio(diagnosis: &Diagnosis) -> Option<f64> {
    let (_, round_trip) = diagnosis.farthest()?;
    let ratio = round_trip.div_duration_f64(diagnosis.timing.max_round_trip());
    ratio.is_finite().then(|| (ratio * 100.0).round() / 100.0)
}

/// Names the longest measured round trip, the limit and, beyond the limit, the preset to use.
pub(crate) fn round_trip(diagnosis: &Diagnosis) -> Option<String> {
    let (node, round_trip) = diagnosis.farthest()?;
    let limit = diagnosis.timing.max_round_trip();
    let fitting = Timing::presets().into_iter().find(|(_, preset)| round_trip <= preset.max_round_trip());
    let remedy = match fitting {
        _ if round_trip <= limit => String::new(),
        Some((name, _)) => format!(": set timing = \"{name}\" on every node"),
        None => format!(
            ": no preset supports that; \"wan\" is the slowest, for up to {} ms",
            Timing::wan().max_round_trip().as_millis()
        ),
    };
    Some(format!(
        "the round trip to node {} is {} ms, and the timing allows {} ms{remedy}",
        short_id(&node),
        round_trip.as_millis(),
        limit.as_millis()
    ))
}

/// Names the first damaged block, and the remedy.
pub(crate) fn damaged_blocks(diagnosis: &Diagnosis) -> Option<String> {
    let first = diagnosis.damaged_blocks.first()?;
    Some(format!(
        "damaged blocks: bring up a member that has sound copies. If there is none, keep this node running and \
         {RESCUE}; {first}"
    ))
}

/// Names the storage fault, and what to do before the process ends.
pub(crate) fn storage_fault(diagnosis: &Diagnosis) -> Option<String> {
    let fault = diagnosis.storage_fault.as_ref()?;
    Some(format!(
        "this node takes no writes because of a storage fault: {fault}. Do not stop it yet, since its open files may \
         be the only copy: first {RESCUE}"
    ))
}

/// Says why this node does not vote, and what ends that.
pub(crate) fn lost_entries(diagnosis: &Diagnosis) -> Option<String> {
    let evidence = diagnosis.lost_entries.as_ref()?;
    Some(format!(
        "this node may not vote until it has caught up with a leader that was elected without it: start the other \
         voters, and keep every data directory; {evidence}"
    ))
}

/// Says why this node cannot serve clients whoever leads, if that is so.
pub(crate) fn out_of_service(diagnosis: &Diagnosis) -> Option<String> {
    if diagnosis.storage_fault.is_some() {
        return storage_fault(diagnosis);
    }
    if diagnosis.diverged.is_some() {
        return forks(diagnosis);
    }
    log_reverted(diagnosis).or_else(|| damaged_index(diagnosis))
}

/// Names the damage in the index, and the remedy.
pub(crate) fn damaged_index(diagnosis: &Diagnosis) -> Option<String> {
    let damage = diagnosis.damaged_index.as_ref()?;
    Some(format!("restart this node, which then rebuilds its damaged index, and check its disk; {damage}"))
}

/// Says what to do if this node's log has reverted.
pub(crate) fn log_reverted(diagnosis: &Diagnosis) -> Option<String> {
    diagnosis.log_reverted.then(|| {
        format!(
            "this node has lost log entries that it acknowledged, as when its directory is put back to an earlier \
             copy. It catches up under another leader. {} Or run `tensorchain cluster remove` for it and join with an \
             empty directory, but keep the old one",
            change_of_leader(diagnosis)
        )
    })
}

/// How the shards with a reverted replica get another leader.
fn change_of_leader(diagnosis: &Diagnosis) -> String {
    let shards: Vec<_> = diagnosis.reverted_shards.iter().map(|shard| format!("`--shard {shard}`")).collect();
    let flags =
        if shards.is_empty() { String::new() } else { format!(", with {}", shards.join(" and then ")) };
    format!(
        "If the leader does not hand over by itself, move it to a sound voter (`tensorchain cluster transfer`{flags}), \
         or restart it."
    )
}

/// The number of members whose chains are known to differ. A leader that has contradicted this node is one.
pub(crate) fn forked_members(diagnosis: &Diagnosis) -> usize {
    diagnosis.forks.len().max(usize::from(diagnosis.diverged.is_some()))
}

/// Gives the evidence of a fork.
pub(crate) fn forks(diagnosis: &Diagnosis) -> Option<String> {
    let mut forks = Vec::new();
    if let Some(evidence) = &diagnosis.diverged {
        forks.push(format!("this node has diverged, and neither follows nor votes: {evidence}"));
    }
    for (node, evidence) in &diagnosis.forks {
        forks.push(format!("node {} has diverged from this one: {evidence}", short_id(node)));
    }
    if forks.is_empty() {
        return None;
    }

    Some(format!(
        "the chain has forked, so stop the clients and keep every data directory; {}",
        forks.join("; ")
    ))
}

/// Names the voters whose full disks keep this leader from committing.
pub(crate) fn full_voters(diagnosis: &Diagnosis) -> Option<String> {
    if diagnosis.full_voters.is_empty() {
        return None;
    }
    let nodes: Vec<_> = diagnosis.full_voters.iter().map(short_id).collect();
    Some(format!(
        "writes are refused because no quorum has disk space: run `tensorchain prune`, or add space on {}. Delete \
         nothing in a data directory",
        nodes.join(" and ")
    ))
}

/// Names the heights that a node lacks in each shard, and how to give them up.
pub(crate) fn missing_history(diagnosis: &Diagnosis) -> Option<String> {
    let mut ranges = Vec::new();
    let mut commands = Vec::new();
    for (shard, heights) in &diagnosis.missing_heights {
        ranges.push(format!("{} to {} of shard {shard}", heights.start, heights.end - 1));
        commands.push(format!("`tensorchain prune --before {} --shard {shard}`", heights.end));
    }
    (!ranges.is_empty()).then(|| {
        format!(
            "this node is still fetching the heights {}, so it is no copy of them. If no member has them any \
             more, not even one that is down, give them up with {}",
            ranges.join(", "),
            commands.join(", ")
        )
    })
}

/// Names the members whose logs have reverted, and the remedy.
pub(crate) fn reverted_members(diagnosis: &Diagnosis) -> Option<String> {
    let nodes: Vec<_> = diagnosis.reverted_members.iter().map(short_id).collect();
    (!nodes.is_empty()).then(|| {
        format!(
            "members that have lost log entries which they acknowledged. They catch up under another leader. {} Or \
             run `tensorchain cluster remove` for {} and join with an empty directory, but keep the old one",
            change_of_leader(diagnosis),
            nodes.join(" and ")
        )
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn the_remedy_for_a_reverted_log_names_its_shards() {
        let mut diagnosis = Diagnosis::default();
        diagnosis.log_reverted = true;
        diagnosis.reverted_members.insert(NodeId([1; 32]));
        assert!(!log_reverted(&diagnosis).unwrap().contains("--shard"));

        diagnosis.reverted_shards.extend([1, 2]);
        for advice in [log_reverted(&diagnosis), reverted_members(&diagnosis)] {
            assert!(advice.unwrap().contains("transfer`, with `--shard 1` and then `--shard 2`)"));
        }
    }

    #[test]
    fn the_missing_heights_of_every_shard_are_named() {
        let mut diagnosis = Diagnosis::default();
        assert_eq!(missing_history(&diagnosis), None);
        diagnosis.missing_heights.extend([(0, 6..40), (2, 0..9)]);
        let text = missing_history(&diagnosis).unwrap();
        for part in
            ["6 to 39 of shard 0", "0 to 8 of shard 2", "--before 40 --shard 0", "--before 9 --shard 2"]
        {
            assert!(text.contains(part), "{text}");
        }
    }

    #[test]
    fn a_round_trip_beyond_the_limit_names_the_fastest_preset_that_fits() {
        for (timing, ms, ratio, ending) in [
            (Timing::default(), 100, 1.0, "abababababab is 100 ms, and the timing allows 100 ms"),
            (Timing::lan(), 90, 1.5, "allows 60 ms: set timing = \"default\" on every node"),
            (Timing::lan(), 300, 5.0, "allows 60 ms: set timing = \"wan\" on every node"),
            (Timing::wan(), 600, 1.2, "no preset supports that; \"wan\" is the slowest, for up to 500 ms"),
        ] {
            let mut diagnosis = Diagnosis::default();
            assert_eq!(round_trip_ratio(&diagnosis), None);
            diagnosis.timing = timing;
            diagnosis.round_trips.insert(NodeId([0xab; 32]), Duration::from_millis(ms));
            diagnosis.round_trips.insert(NodeId([0xcd; 32]), Duration::from_millis(1));
            assert_eq!(round_trip_ratio(&diagnosis), Some(ratio));
            let text = round_trip(&diagnosis).unwrap();
            assert!(text.ends_with(ending), "{text}");
        }
    }
}
