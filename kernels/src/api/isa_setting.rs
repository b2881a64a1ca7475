//! Parses an instruction-set level from text or from the environment.

use std::str::FromStr;

use crate::platform::isa::{ISA_ENV, Isa};
use crate::types::KernelError;

impl Isa {
    /// The level that the environment variable `TENSORCHAIN_ISA` forces, if it is set and not empty.
    ///
    /// # Errors
    /// [`KernelError::UnknownIsa`] for a name that does not exist.
    pub fn from_env() -> Result<Option<Self>, KernelError> {
        match std::env::var(ISA_ENV) {
            Ok(text) if !text.is_empty() => text.parse().map(Some),
            Ok(_) | Err(std::env::VarError::NotPresent) => Ok(None),
            Err(std::env::VarError::NotUnicode(text)) => {
                Err(KernelError::UnknownIsa { got: text.to_string_lossy().into_owned() })
            }
        }
    }
}

impl FromStr for Isa {
    type Err = KernelError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::ALL
            .into_iter()
            .find(|isa| isa.name() == text)
            .ok_or_else(|| KernelError::UnknownIsa { got: text.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_round_trip_and_unknown_names_are_errors() {
        for isa in Isa::ALL {
            assert_eq!(isa.name().parse::<Isa>(), Ok(isa));
        }
        assert_eq!("sse9".parse::<Isa>(), Err(KernelError::UnknownIsa { got: "sse9".into() }));
    }
}
