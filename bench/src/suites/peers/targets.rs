//! The ratios that a workload has to reach: `time of the best peer / our time`.

use tensor_kernels::CpuLevel;

use super::cases::named;

/// The highest inertia that our clustering may have, as a multiple of a peer's.
pub const INERTIA: f64 = 1.01;

/// Whether a level has an int8 dot product.
pub fn has_vnni(level: CpuLevel) -> bool {
    matches!(level, CpuLevel::AvxVnni | CpuLevel::CascadeLake | CpuLevel::Avx512Vnni | CpuLevel::Amx)
}

/// A floor or a target of one workload.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Target<'a> {
    /// `floor` or `target`.
    pub kind: &'static str,
    /// The workload's name.
    pub workload: &'a str,
    /// Only peers whose name contains this count; empty for all.
    pub named: &'static str,
    /// The ratio to reach at one thread.
    pub least: f64,
}

impl<'a> Target<'a> {
    /// A target against one library.
    pub const fn against(workload: &'a str, named: &'static str, least: f64) -> Self {
        Self { kind: "target", workload, named, least }
    }

    /// The floor and the target of the named workloads, which depend on whether the processor has an int8 dot product.
    /// Other workloads name their own.
    pub fn of(workload: &'a str, has_vnni: bool) -> Vec<Self> {
        if !named::all(false).iter().any(|case| case.id == workload) {
            return Vec::new();
        }
        let target = Self::against(workload, "", if has_vnni { 2.5 } else { 1.3 });
        vec![Self { kind: "floor", least: 0.9, ..target }, target]
    }
}
