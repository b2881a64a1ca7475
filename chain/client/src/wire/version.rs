//! The response of `GET /version`.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The cluster version and the versions of the members.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Versions {
    /// The cluster version. It rises once every member supports a higher one, and never falls.
    pub cluster_version: u32,
    /// The highest cluster version that the responding node supports.
    pub node_version: u32,
    /// All members, sorted by node id.
    pub members: Vec<MemberVersion>,
}

/// The version that a member reported.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MemberVersion {
    /// The node id.
    pub node: String,
    /// The highest cluster version that it supports. Omitted if it did not respond.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
}

/// One line for the cluster, and one for each member that keeps an upgrade from finishing or is too old.
impl fmt::Display for Versions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "cluster version {}", self.cluster_version)?;
        let newest =
            self.members.iter().filter_map(|member| member.version).fold(self.node_version, u32::max);
        for MemberVersion { node, version } in &self.members {
            match *version {
                Some(version) if version < newest => {
                    writeln!(f, "{node:.12}  supports only version {version}: upgrade it")?;
                }
                None if self.cluster_version < newest => {
                    writeln!(f, "{node:.12}  does not report its version: version {newest} waits for it")?;
                }
                _ => {}
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_members_that_hold_an_upgrade_back_are_named() {
        let members = [("a", Some(2)), ("b", Some(1)), ("c", None)];
        let members = members.map(|(node, version)| MemberVersion { node: node.to_owned(), version });
        let versions = Versions { cluster_version: 1, node_version: 2, members: members.to_vec() };
        let expected = "cluster version 1\nb  supports only version 1: upgrade it\n\
            c  does not report its version: version 2 waits for it\n";
        assert_eq!(versions.to_string(), expected);
    }
}
