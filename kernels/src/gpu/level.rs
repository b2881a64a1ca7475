//! The instruction set with which the host codes rows, and checks and ranks what a device returns.

use std::sync::LazyLock;

use crate::platform::cpu_level::CpuLevel;
use crate::platform::isa::Level;

/// The SIMD level that the environment forces, or else the best one. A machine without vector units has none.
pub(super) fn host_level() -> Option<Level> {
    static LEVEL: LazyLock<Option<Level>> = LazyLock::new(|| {
        if let Ok(Some(forced)) = CpuLevel::from_env()
            && let Some(level) = Level::open(forced)
        {
            return Some(level);
        }
        Level::open(CpuLevel::best())
    });
    *LEVEL
}
