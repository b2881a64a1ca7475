//! Responses that relate heights and times.

use serde::{Deserialize, Serialize};

/// The response of `GET /v1/height`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct HeightAtTime {
    /// Height of the last block at or before the time; null if the chain began later.
    pub height: Option<u64>,
}
