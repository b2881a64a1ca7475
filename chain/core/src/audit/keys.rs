//! Public keys in the notation of signed notes, and the set of them that an auditor trusts.

use std::fmt;
use std::str::FromStr;

use super::error::{AuditError, same_chain};
use super::layout::Layout;
use super::text::{from_base64, origin, parse_origin, to_base64};
use crate::primitives::hash::sha256;
use crate::primitives::identity::PublicIdentity;
use crate::primitives::ids::{ChainId, NodeId};

/// The signature type of Ed25519 in a signed note.
const ED25519: u8 = 0x01;
/// Starts the line that has a key file's version. It is a comment to programs that know only version 1.
const VERSION_PREFIX: &str = "tensor-chain/keys@";

/// A node's public key for one chain. As text it is `ORIGIN+KEY_ID+BASE64`, which other tools for signed notes read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VerifierKey {
    chain: ChainId,
    key: PublicIdentity,
}

impl VerifierKey {
    /// Names a public key as a signer of this chain.
    #[must_use]
    pub const fn new(chain: ChainId, key: PublicIdentity) -> Self {
        Self { chain, key }
    }

    /// The chain that the key signs.
    #[must_use]
    pub const fn chain(&self) -> ChainId {
        self.chain
    }

    /// The public key.
    #[must_use]
    pub const fn public(&self) -> PublicIdentity {
        self.key
    }

    /// The node that has this key.
    #[must_use]
    pub fn node(&self) -> NodeId {
        self.key.node_id()
    }

    /// The key id, which precedes each of the key's signatures.
    pub(super) fn id(&self) -> [u8; 4] {
        let name = origin(self.chain);
        let [a, b, c, d, ..] = sha256(&[name.as_bytes(), &[b'\n', ED25519], &self.key.to_bytes()]);
        [a, b, c, d]
    }
}

impl fmt::Display for VerifierKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let key = to_base64(&[[ED25519].as_slice(), self.key.to_bytes().as_slice()].concat());
        write!(f, "{}+{:08x}+{key}", origin(self.chain), u32::from_be_bytes(self.id()))
    }
}

impl FromStr for VerifierKey {
    type Err = AuditError;

    fn from_str(text: &str) -> Result<Self, AuditError> {
        let parse = || {
            let (name, rest) = text.split_once('+')?;
            let bytes = from_base64(rest.split_once('+')?.1)?;
            let key: [u8; 32] = bytes.strip_prefix(&[ED25519])?.try_into().ok()?;
            Some(Self::new(parse_origin(name)?, PublicIdentity::from_bytes(&key).ok()?))
        };
        match parse() {
            Some(key) if key.to_string() == text => Ok(key),
            Some(_) => Err(AuditError::format("key", "the key id does not match the key")),
            None => Err(AuditError::format("key", "expected tensor-chain/log/CHAIN+KEY_ID+BASE64")),
        }
    }
}

/// The keys that an auditor trusts for one chain, and how many of them must sign a checkpoint.
///
/// As text it is one [`VerifierKey`] per line. Version 2 also has a line such as `# tensor-chain/keys@v2 shard 2 of 3`,
/// with the chain's [`Layout`]. Empty lines and other lines that start with `#` are ignored. Files can be concatenated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TrustedKeys {
    chain: ChainId,
    keys: Vec<VerifierKey>,
    quorum: usize,
    layout: Option<Layout>,
}

impl TrustedKeys {
    /// Trusts these keys, with a majority of them as the quorum. A repeated key counts once.
    ///
    /// # Errors
    /// There is no key, or the keys belong to different chains.
    pub fn new(keys: impl IntoIterator<Item = VerifierKey>) -> Result<Self, AuditError> {
        let mut keys: Vec<VerifierKey> = keys.into_iter().collect();
        let chain = keys.first().ok_or_else(|| AuditError::format("list of keys", "it is empty"))?.chain;
        keys.iter().try_for_each(|key| same_chain(key.chain, chain))?;
        keys.sort_by_key(VerifierKey::node);
        keys.dedup();
        Ok(Self { chain, quorum: keys.len() / 2 + 1, keys, layout: None })
    }

    /// States which keys the chain holds, so that a proof about any other is refused.
    ///
    /// # Errors
    /// Another layout has been stated.
    pub fn with_layout(self, layout: Layout) -> Result<Self, AuditError> {
        match self.layout.filter(|&stated| stated != layout) {
            Some(stated) => {
                Err(AuditError::format("list of keys", format!("it says both `{stated}` and `{layout}`")))
            }
            None => Ok(Self { layout: Some(layout), ..self }),
        }
    }

    /// Which keys the chain holds. If that is `None`, as in version 1, a proof holds for this chain only: the chain may
    /// be a shard, and a key that it lacks may have a value in another.
    #[must_use]
    pub const fn layout(&self) -> Option<Layout> {
        self.layout
    }

    /// Requires `quorum` signatures instead of a majority.
    ///
    /// # Errors
    /// `quorum` is zero or above the number of keys.
    pub fn with_quorum(self, quorum: usize) -> Result<Self, AuditError> {
        match (1..=self.keys.len()).contains(&quorum) {
            true => Ok(Self { quorum, ..self }),
            false => Err(AuditError::Quorum { quorum, keys: self.keys.len() }),
        }
    }

    /// The chain that the keys sign.
    #[must_use]
    pub const fn chain(&self) -> ChainId {
        self.chain
    }

    /// The distinct keys, by node id.
    #[must_use]
    pub fn keys(&self) -> &[VerifierKey] {
        &self.keys
    }

    /// Number of keys that must sign a checkpoint.
    #[must_use]
    pub const fn quorum(&self) -> usize {
        self.quorum
    }
}

impl FromStr for TrustedKeys {
    type Err = AuditError;

    fn from_str(text: &str) -> Result<Self, AuditError> {
        let (mut keys, mut layouts) = (Vec::new(), Vec::new());
        for (number, line) in (1_u64..).zip(text.lines().map(str::trim)) {
            let at_line = |error| AuditError::format("list of keys", format!("line {number}: {error}"));
            if let Some(comment) = line.strip_prefix('#') {
                let versioned = comment.trim_start().strip_prefix(VERSION_PREFIX);
                layouts.extend(versioned.map(parse_layout).transpose().map_err(at_line)?);
            } else if !line.is_empty() {
                keys.push(line.parse::<VerifierKey>().map_err(at_line)?);
            }
        }
        layouts.into_iter().try_fold(Self::new(keys)?, Self::with_layout)
    }
}

impl Layout {
    /// The line that states this layout in a key file, without its line ending.
    #[must_use]
    pub fn key_file_line(self) -> String {
        format!("# {VERSION_PREFIX}v2 {self}")
    }
}

fn parse_layout(versioned: &str) -> Result<Layout, AuditError> {
    match versioned.split_once(' ').unwrap_or((versioned, "")) {
        ("v2", layout) => layout.parse(),
        (version, _) => {
            Err(AuditError::format("version", format!("{version:?}; this program reads up to v2")))
        }
    }
}
