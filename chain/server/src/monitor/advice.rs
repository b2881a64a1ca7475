//! Explanations and remedies for the findings of a [`Diagnosis`].

use tensor_cluster::Timing;
use tensor_cluster::api::Diagnosis;

/// What to do with a node whose log has reverted.
pub(crate) const LOG_REVERTED: &str = "this node has lost log entries that it acknowledged, as when its directory \
    is put back to an earlier copy: run `tensorchain cluster remove` for it, then join with an empty directory";

/// For a node that its members refuse.
pub(crate) const REMOVED: &str =
    "this node has been removed from the cluster: stop it, and use a current member";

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
    let (node, measured, limit) = (node.to_string(), round_trip.as_millis(), limit.as_millis());
    Some(format!(
        "the round trip to node {node:.12} is {measured} ms, and the timing allows {limit} ms{remedy}"
    ))
}

/// Names the first damaged block, and the remedy.
pub(crate) fn damaged_blocks(diagnosis: &Diagnosis) -> Option<String> {
    let first = diagnosis.damaged_blocks.first()?;
    Some(format!("damaged blocks: bring up a member that has sound copies, or replace this node; {first}"))
}

/// Names the heights that a node lacks in each shard, and how to give them up.
pub(crate) fn missing_history(diagnosis: &Diagnosis) -> Option<String> {
    let (mut ranges, mut commands) = (Vec::new(), Vec::new());
    for (shard, heights) in &diagnosis.missing_heights {
        ranges.push(format!("{} to {} of shard {shard}", heights.start, heights.end - 1));
        commands.push(format!("`tensorchain prune --before {} --shard {shard}`", heights.end));
    }
    (!ranges.is_empty()).then(|| {
        format!(
            "this node is still fetching the heights {}, so it is no copy of them. If no member has them any \
             more, give them up with {}",
            ranges.join(", "),
            commands.join(", ")
        )
    })
}

/// Names the members whose logs have reverted, and the remedy.
pub(crate) fn reverted_members(diagnosis: &Diagnosis) -> Option<String> {
    let nodes: Vec<_> =
        diagnosis.reverted_members.iter().map(|node| format!("{:.12}", node.to_string())).collect();
    (!nodes.is_empty()).then(|| {
        format!(
            "members that have lost log entries which they acknowledged: run `tensorchain cluster remove` for \
             {}, then join with an empty directory",
            nodes.join(" and ")
        )
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tensor_chain::NodeId;

    use super::*;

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
