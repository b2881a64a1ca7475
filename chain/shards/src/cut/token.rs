//! One height for each shard, and its text form.

use std::fmt;
use std::str::FromStr;

use tensor_chain::Height;

use crate::map::MAX_SHARDS;

/// Names the format. The heights follow in hex, separated by dashes.
const VERSION: &str = "t1";

/// One height for each shard, in the order of their numbers. Its text form is the begin token, which clients treat
/// as opaque.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cut(Vec<Height>);

/// The text is not a begin token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("not a begin token: pass the \"token\" of GET /v1/begin unchanged")]
pub struct InvalidToken;

impl Cut {
    /// Takes the heights of shard 0, 1, and so on.
    #[must_use]
    pub const fn new(heights: Vec<Height>) -> Self {
        Self(heights)
    }

    /// The heights, indexed by shard.
    #[must_use]
    pub fn heights(&self) -> &[Height] {
        &self.0
    }
}

impl fmt::Display for Cut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(VERSION)?;
        self.0.iter().try_for_each(|height| write!(f, "-{:x}", height.0))
    }
}

impl FromStr for Cut {
    type Err = InvalidToken;

    fn from_str(text: &str) -> Result<Self, InvalidToken> {
        let fields = text.split('-').skip(1).take(usize::from(MAX_SHARDS));
        let heights = fields.map(|field| u64::from_str_radix(field, 16).map(Height));
        let cut = Self(heights.collect::<Result<_, _>>().map_err(|_| InvalidToken)?);
        // This also refuses another version and too many heights.
        if !cut.0.is_empty() && cut.to_string() == text { Ok(cut) } else { Err(InvalidToken) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_format_stays_readable_and_nothing_else_is_a_token() {
        let cut = Cut::new(vec![Height(0), Height(255), Height(u64::MAX)]);
        assert_eq!(cut.to_string(), "t1-0-ff-ffffffffffffffff");
        assert_eq!(cut.to_string().parse(), Ok(cut));
        let of = |shards: usize| format!("t1{}", "-1".repeat(shards));
        assert!(of(64).parse::<Cut>().is_ok());
        for text in ["", "7", "t1", "t1-", "t2-1", "t1-01", "t1-+1", "t1-é", "t1-10000000000000000", &of(65)]
        {
            assert_eq!(text.parse::<Cut>(), Err(InvalidToken), "{text}");
        }
    }
}
