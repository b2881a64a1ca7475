//! The speed targets of `w1` to `w8`, as ratios to the peers.

/// One target: `time of the best peer / our time` has to reach `least`.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Target<'a> {
    /// The workload that we run.
    pub ours: &'a str,
    /// The workload whose peers count: the same one, or that of another input with the same answer.
    pub theirs: &'a str,
    /// Only peers whose name contains this count; empty for all.
    pub named: &'static str,
    /// The ratio to reach at one thread.
    pub least: f64,
    /// The ratio to reach at two threads; `None` where only one thread is asked.
    pub least_at_two: Option<f64>,
    /// The highest inertia that our answer to k-means may have, as a multiple of a peer's.
    pub inertia: f64,
}

/// A target against all peers of a workload; at two threads 90 % of it.
const fn target(ours: &'static str, least: f64) -> Target<'static> {
    let least_at_two = Some(0.9 * least);
    Target { ours, theirs: ours, named: "", least, least_at_two, inertia: f64::INFINITY }
}

impl<'a> Target<'a> {
    /// A target against one library, at one thread only.
    pub const fn at_one_thread(ours: &'a str, named: &'static str, least: f64) -> Self {
        Self { ours, theirs: ours, named, least, least_at_two: None, inertia: f64::INFINITY }
    }

    /// The same against the peers of another workload.
    const fn over(self, theirs: &'static str) -> Self {
        Self { theirs, ..self }
    }

    /// The same against one library only.
    const fn named(self, named: &'static str) -> Self {
        Self { named, ..self }
    }

    /// The ratio to reach at `threads`; `None` where no target is set.
    #[must_use]
    pub fn at(&self, threads: usize) -> Option<f64> {
        match threads {
            1 => Some(self.least),
            2 => self.least_at_two,
            _ => None,
        }
    }
}

/// Every target.
pub const TARGETS: &[Target<'static>] = &[
    Target { least_at_two: Some(3.0), ..target("w1", 3.5) },
    Target::at_one_thread("w1", "SQ8", 3.0),
    target("w2/128", 2.4),
    target("w2/768", 3.4),
    target("w2i/128", 4.0),
    target("w2i/768", 1.7),
    target("w3/128", 1.2),
    target("w3/768", 2.5),
    target("w3i/128", 3.0).over("w3/128"),
    target("w3i/768", 3.0).over("w3/768"),
    target("w3i/128", 1.8),
    target("w3i/768", 1.8),
    target("w4a/cosine", 1.5).named("mkl"),
    target("w4a/cosine", 50.0).named("numkong linked"),
    target("w4a/jaccard", 4.0),
    target("w4b/cosine", 3.5).named("mkl"),
    target("w4b/jaccard", 50.0),
    Target { inertia: 1.0, ..target("w5", 1.5).named("faiss") },
    Target { inertia: 1.01, ..target("w5", 3.0).named("scikit-learn-intelex") },
    target("w6", 1.9),
    Target { least_at_two: Some(1.7), ..target("w7/quantize", 2.0) },
    target("w7/dequantize", 1.15),
    Target { least_at_two: None, ..target("w8", 5.0).named("numkong linked") },
];

#[cfg(test)]
mod tests {
    use super::super::registry::WORKLOADS;
    use super::*;

    #[test]
    fn every_workload_has_a_bar_and_every_bar_a_workload() {
        for (id, _) in WORKLOADS {
            assert!(TARGETS.iter().any(|target| target.ours == *id), "{id} has no target");
        }
        for target in TARGETS {
            for id in [target.ours, target.theirs] {
                assert!(WORKLOADS.iter().any(|(name, _)| *name == id), "nothing measures {id}");
            }
        }
    }

    #[test]
    fn two_threads_have_their_own_bar() {
        let target = |id: &str| TARGETS.iter().find(|target| target.ours == id).unwrap();
        assert_eq!(target("w1").at(2), Some(3.0));
        assert!(target("w6").at(2).is_some_and(|least| (least - 1.71).abs() < 1e-9));
        assert_eq!((target("w8").at(2), target("w6").at(4)), (None, None));
    }
}
