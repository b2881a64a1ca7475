//! Parses a level from text or from the environment.

use std::str::FromStr;

use crate::platform::cpu_level::CpuLevel;
use crate::platform::isa::{ISA_ENV, Isa};
use crate::types::KernelError;

impl CpuLevel {
    /// The level that the environment variable `TENSORCHAIN_ISA` forces, if it is set and not empty.
    ///
    /// # Errors
    /// [`KernelError::UnknownIsa`] for a name that does not exist.
    pub fn from_env() -> Result<Option<Self>, KernelError> {
        let text = std::env::var_os(ISA_ENV).filter(|text| !text.is_empty());
        text.map(|text| text.to_string_lossy().parse()).transpose()
    }

    /// The error for asking for this level on a machine that lacks it.
    pub(super) fn unavailable(self) -> KernelError {
        if self == self.isa().into() {
            KernelError::IsaUnavailable { wanted: self.isa(), available: Isa::available() }
        } else {
            KernelError::LevelUnavailable { wanted: self, available: Self::available() }
        }
    }

    /// [`isa`](Self::isa), unless that would hide that this machine lacks the level.
    fn nearest_isa(self) -> Result<Isa, KernelError> {
        if self == self.isa().into() || self.is_available() {
            Ok(self.isa())
        } else {
            Err(self.unavailable())
        }
    }
}

impl FromStr for CpuLevel {
    type Err = KernelError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let level = Self::ALL.iter().copied().find(|level| level.name() == text);
        level.ok_or_else(|| KernelError::UnknownIsa { got: text.to_owned() })
    }
}

impl Isa {
    /// The instruction set that is nearest to [`CpuLevel::from_env`].
    ///
    /// # Errors
    /// [`KernelError::UnknownIsa`] for a name that does not exist; [`KernelError::LevelUnavailable`] for a finer level
    /// that this machine lacks.
    pub fn from_env() -> Result<Option<Self>, KernelError> {
        CpuLevel::from_env()?.map(CpuLevel::nearest_isa).transpose()
    }
}

impl FromStr for Isa {
    type Err = KernelError;

    /// The name of a finer [`CpuLevel`] that this machine has gives the nearest instruction set.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.parse::<CpuLevel>()?.nearest_isa()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Kernels, Threads};

    #[test]
    fn names_round_trip_and_unknown_names_are_errors() {
        for isa in Isa::ALL {
            assert_eq!(isa.name().parse::<Isa>(), Ok(isa));
        }
        for &level in CpuLevel::ALL {
            assert_eq!(level.name().parse::<CpuLevel>(), Ok(level));
        }
        assert_eq!("portable".parse::<Isa>(), Ok(Isa::Scalar));
        assert_eq!("sse9".parse::<Isa>(), Err(KernelError::UnknownIsa { got: "sse9".into() }));
    }

    #[test]
    fn a_forced_level_runs_or_is_refused() {
        for &level in CpuLevel::ALL {
            match Kernels::at_level(level, Threads::from_count(1)) {
                Ok(kernels) => assert_eq!((kernels.level(), kernels.isa()), (level, level.isa())),
                Err(error) => {
                    assert!(!level.is_available(), "{level}");
                    assert!(
                        error.to_string().starts_with(&format!("instruction set {level} is not available"))
                    );
                    let is_finer = Isa::ALL.iter().all(|isa| isa.name() != level.name());
                    assert_eq!(matches!(error, KernelError::LevelUnavailable { .. }), is_finer, "{level}");
                    assert_eq!(level.name().parse::<Isa>().is_err(), is_finer, "{level}");
                }
            }
        }
    }
}
