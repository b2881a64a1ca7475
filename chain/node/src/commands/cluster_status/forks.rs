//! Finds forks in what the members report.
//!
//! The nodes also compare their chains themselves, in every shard and under load. This comparison needs no link between
//! them.

use std::fmt;

use serde::Serialize;
use tensor_client::wire::Status;

/// Two members whose reports cannot be of the same chain.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct Fork {
    nodes: [String; 2],
    #[serde(flatten)]
    evidence: Evidence,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Evidence {
    /// Their blocks at this height differ.
    Height(u64),
    /// Their heights after this log entry differ.
    Applied(u64),
}

impl Fork {
    /// Compares every pair.
    pub(super) fn among(statuses: &[&Status]) -> Vec<Self> {
        let last_entry = statuses.iter().filter_map(|status| status.last_log).max();
        let mut forks = Vec::new();
        for (position, one) in statuses.iter().enumerate() {
            for other in &statuses[position + 1..] {
                if let Some(evidence) = compare(one, other, last_entry) {
                    forks.push(Self { nodes: [one.node.clone(), other.node.clone()], evidence });
                }
            }
        }
        forks
    }

    /// Whether it counts only if it is found twice: a node's tip can be a moment ahead of the indexes in its status.
    pub(super) const fn needs_confirmation(&self) -> bool {
        matches!(self.evidence, Evidence::Applied(_))
    }
}

fn compare(one: &Status, other: &Status, last_entry: Option<u64>) -> Option<Evidence> {
    if one.tip_hash.is_empty() || other.tip_hash.is_empty() || one.tip_hash == other.tip_hash {
        return None;
    }
    if one.height == other.height && has_tip(one) && has_tip(other) {
        return Some(Evidence::Height(one.height));
    }

    // While a node replays entries or installs a snapshot, its applied index does not follow its tip.
    if one.applied != last_entry || other.applied != last_entry {
        return None;
    }
    last_entry.map(Evidence::Applied)
}

/// The hash is all zeros before the genesis block.
fn has_tip(status: &Status) -> bool {
    status.tip_hash.bytes().any(|digit| digit != b'0')
}

impl fmt::Display for Fork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [one, other] = &self.nodes;
        write!(f, "nodes {one:.12} and {other:.12} have diverged: ")?;
        match self.evidence {
            Evidence::Height(height) => write!(f, "they have different blocks at height {height}"),
            Evidence::Applied(index) => write!(f, "they have different tips after log entry {index}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn status(applied: u64, height: u64, tip_hash: &str) -> Status {
        let status = json!({
            "node": "a", "role": "follower", "term": 1, "applied": applied, "height": height,
            "tip_hash": tip_hash, "state_hash": "", "members": [], "version": "", "isa": "", "device": "",
            "uptime_ms": 0, "health": { "status": "healthy", "checks": [] },
        });
        serde_json::from_value(status).unwrap()
    }

    #[test]
    fn only_reports_that_no_lag_explains_are_a_fork() {
        let one = status(31, 18, "aa");
        assert_eq!(compare(&one, &status(30, 18, "bb"), Some(40)), Some(Evidence::Height(18)));
        assert_eq!(compare(&one, &status(31, 19, "bb"), Some(31)), Some(Evidence::Applied(31)));
        assert_eq!(
            compare(&one, &status(31, 0, "00"), Some(31)),
            Some(Evidence::Applied(31)),
            "it has no blocks"
        );
        assert_eq!(compare(&one, &status(31, 19, "bb"), Some(32)), None, "it is applying entry 32");
        assert_eq!(compare(&one, &status(30, 17, "bb"), Some(31)), None, "it lags");
        assert_eq!(compare(&one, &status(31, 18, ""), Some(31)), None, "it reports no hash");
        assert_eq!(compare(&status(2, 0, "aa"), &status(0, 0, "00"), Some(2)), None, "it is joining");
    }
}
