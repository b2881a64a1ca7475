//! Access tokens as replicated state. Only the hash of a secret is stored.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use crate::document::{COLLECTION_KEY_PREFIX, Collection};
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use crate::primitives::hash::{Hash, sha256};

/// Maximum number of tokens in a cluster.
pub const MAX_TOKENS: usize = 1_000;
/// Maximum length of a token's name in bytes.
pub const MAX_TOKEN_NAME_BYTES: usize = 64;

/// Maximum bytes of a token's prefixes, with two more for each. All tokens together must fit a row of a snapshot.
pub const MAX_SCOPE_BYTES: usize = 900;
/// In the byte of a role: a scope and an expiry follow the record.
const LIMITED: u8 = 0x80;

/// What a token permits. Each role includes the lower ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum AccessRole {
    /// Read keys, history and status.
    Read,
    /// Also write keys that are not reserved.
    Write,
    /// Also write reserved keys, and manage members, snapshots and tokens.
    Admin,
}

/// The text is not the name of an [`AccessRole`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown role {0:?}: expected read, write or admin")]
pub struct UnknownRole(String);

impl fmt::Display for AccessRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Admin => "admin",
        })
    }
}

impl FromStr for AccessRole {
    type Err = UnknownRole;

    fn from_str(text: &str) -> Result<Self, UnknownRole> {
        match text {
            "read" => Ok(Self::Read),
            "write" => Ok(Self::Write),
            "admin" => Ok(Self::Admin),
            other => Err(UnknownRole(other.to_owned())),
        }
    }
}

/// A token as the cluster stores it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct TokenRecord {
    /// Its unique name: 1 to [`MAX_TOKEN_NAME_BYTES`] ASCII letters, digits or `._-@`, starting with a letter or digit.
    pub name: String,
    /// What it permits.
    pub role: AccessRole,
    /// SHA-256 of the secret.
    pub hash: Hash,
    /// Creation time in milliseconds since the Unix epoch.
    pub created_ms: u64,
    /// The keys that it may use; `None` for all.
    pub scope: Option<TokenScope>,
    /// The time from which it is refused, in milliseconds since the Unix epoch. Each node asks its own clock.
    pub expires_ms: Option<u64>,
}

/// The key prefixes to which a token is limited. That of a [collection](Collection::prefix_of) gives the collection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenScope(Arc<[String]>);

impl TokenScope {
    /// `None` if there is no prefix, one is empty, or together they exceed [`MAX_SCOPE_BYTES`].
    #[must_use]
    pub fn new(mut prefixes: Vec<String>) -> Option<Self> {
        prefixes.sort_unstable();
        prefixes.dedup_by(|longer, shorter| longer.starts_with(&**shorter));
        let fits = prefixes.iter().map(|prefix| prefix.len() + 2).sum::<usize>() <= MAX_SCOPE_BYTES;
        (fits && !prefixes.first()?.is_empty()).then(|| Self(prefixes.into()))
    }

    /// Ascending. None starts with another.
    #[must_use]
    pub fn prefixes(&self) -> &[String] {
        &self.0
    }

    /// Whether a key is within it. The record of a collection is, if all its documents are.
    #[must_use]
    pub fn covers(&self, key: &str) -> bool {
        let documents =
            key.strip_prefix(COLLECTION_KEY_PREFIX).and_then(|name| Collection::prefix_of(name).ok());
        self.0.iter().any(|prefix| documents.as_deref().unwrap_or(key).starts_with(prefix))
    }

    /// The prefixes of the keys that are within it and start with `prefix`, ascending.
    #[must_use]
    pub fn narrow(&self, prefix: &str) -> Vec<String> {
        let longer = |own: &String| match own.starts_with(prefix) {
            true => Some(own.clone()),
            false => prefix.starts_with(own).then(|| prefix.to_owned()),
        };
        self.0.iter().filter_map(longer).collect()
    }
}

impl TokenRecord {
    /// Creates the record of a secret. The hash is fast and unsalted, so the secret must be random, not a password.
    #[must_use]
    pub fn new(name: impl Into<String>, role: AccessRole, secret: &str, created_ms: u64) -> Self {
        Self {
            name: name.into(),
            role,
            hash: sha256(&[secret.as_bytes()]),
            created_ms,
            scope: None,
            expires_ms: None,
        }
    }

    pub(super) const fn is_limited(&self) -> bool {
        self.scope.is_some() || self.expires_ms.is_some()
    }
}

/// A change to the cluster's tokens.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum TokenChange {
    /// Adds a token. Repeating it with the same name, role and secret succeeds and changes nothing.
    Create(TokenRecord),
    /// Removes a token.
    Revoke {
        /// Its name.
        name: String,
    },
}

impl TokenChange {
    /// Whether the token's name follows the rule of [`TokenRecord::name`].
    #[must_use]
    pub fn has_valid_name(&self) -> bool {
        let (Self::Create(TokenRecord { name, .. }) | Self::Revoke { name }) = self;
        name.len() <= MAX_TOKEN_NAME_BYTES
            && name.starts_with(|first: char| first.is_ascii_alphanumeric())
            && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-@".contains(&byte))
    }
}

/// Why a [`TokenChange`] changed nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum TokenRefusal {
    /// The name breaks the rule of [`TokenRecord::name`].
    InvalidName,
    /// Another token has this name.
    NameTaken,
    /// Another token has this secret, which would stay valid after one of the two was revoked.
    SecretTaken,
    /// No token has this name.
    NoSuchToken,
    /// There are [`MAX_TOKENS`] already.
    TooMany,
}

/// The valid tokens at one point in the log.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Tokens {
    /// Ascending by name.
    records: Vec<TokenRecord>,
    /// Positions in `records`.
    by_hash: BTreeMap<Hash, usize>,
    required: bool,
}

impl Tokens {
    fn of(records: Vec<TokenRecord>) -> Self {
        let by_hash = records.iter().enumerate().map(|(place, record)| (record.hash, place)).collect();
        Self { records, by_hash, required: true }
    }

    /// Finds the token with this secret. Only hashes are compared, so the time taken does not help to guess a secret.
    #[must_use]
    pub fn find(&self, secret: &str) -> Option<&TokenRecord> {
        self.records.get(*self.by_hash.get(&sha256(&[secret.as_bytes()]))?)
    }

    /// Whether a token's secret has this hash.
    #[must_use]
    pub fn has_hash(&self, hash: &Hash) -> bool {
        self.by_hash.contains_key(hash)
    }

    /// All tokens, sorted by name.
    #[must_use]
    pub fn list(&self) -> &[TokenRecord] {
        &self.records
    }

    /// Whether a token was ever created. Revoking the last token must not open the cluster to everyone.
    #[must_use]
    pub const fn required(&self) -> bool {
        self.required
    }

    /// Returns the tokens after a change.
    ///
    /// # Errors
    /// See [`TokenRefusal`].
    pub fn changed(&self, change: &TokenChange) -> Result<Self, TokenRefusal> {
        if !change.has_valid_name() {
            return Err(TokenRefusal::InvalidName);
        }
        let place_of = |name: &String| self.records.binary_search_by(|record| record.name.cmp(name));
        let mut records = self.records.clone();
        match change {
            TokenChange::Create(new) => match place_of(&new.name) {
                Ok(place) if (records[place].hash, records[place].role) == (new.hash, new.role) => {}
                Ok(_) => return Err(TokenRefusal::NameTaken),
                Err(_) if self.by_hash.contains_key(&new.hash) => return Err(TokenRefusal::SecretTaken),
                Err(_) if records.len() >= MAX_TOKENS => return Err(TokenRefusal::TooMany),
                Err(place) => records.insert(place, new.clone()),
            },
            TokenChange::Revoke { name } => {
                records.remove(place_of(name).map_err(|_| TokenRefusal::NoSuchToken)?);
            }
        }
        Ok(Self::of(records))
    }

    /// The stored form. It exists only once tokens are required.
    pub(super) fn to_row(&self) -> Vec<u8> {
        let mut row = Writer::new();
        self.records.iter().for_each(|record| record.encode(&mut row));
        row.into_bytes()
    }

    pub(super) fn from_row(row: &[u8]) -> Result<Self, DecodeError> {
        let (mut reader, mut records) = (Reader::new(row), Vec::new());
        while reader.remaining() > 0 {
            records.push(TokenRecord::decode(&mut reader)?);
        }
        match records.len() <= MAX_TOKENS && records.is_sorted_by(|a, b| a.name < b.name) {
            true => Ok(Self::of(records)),
            false => Err(DecodeError::Invalid { what: "list of tokens" }),
        }
    }
}

impl Encode for TokenRecord {
    fn encode(&self, writer: &mut Writer) {
        writer.str(&self.name);
        let role = match self.role {
            AccessRole::Read => 0,
            AccessRole::Write => 1,
            AccessRole::Admin => 2,
        };
        writer.u8(if self.is_limited() { role | LIMITED } else { role });
        writer.raw(&self.hash);
        writer.u64(self.created_ms);
        if self.is_limited() {
            let prefixes = self.scope.as_ref().map_or(&[][..], TokenScope::prefixes);
            writer.varint(prefixes.len() as u64);
            prefixes.iter().for_each(|prefix| writer.str(prefix));
            writer.bool(self.expires_ms.is_some());
            self.expires_ms.iter().for_each(|time| writer.u64(*time));
        }
    }
}

impl Decode for TokenRecord {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (name, flags) = (reader.str()?.to_owned(), reader.u8()?);
        let role = match flags & !LIMITED {
            0 => AccessRole::Read,
            1 => AccessRole::Write,
            2 => AccessRole::Admin,
            got => return Err(DecodeError::UnknownTag { what: "role", got }),
        };
        let mut record = Self {
            name,
            role,
            hash: reader.array()?,
            created_ms: reader.u64()?,
            scope: None,
            expires_ms: None,
        };
        if flags & LIMITED != 0 {
            let prefixes = (0..reader.count(1)?).map(|_| reader.str().map(str::to_owned));
            let prefixes = prefixes.collect::<Result<Vec<_>, _>>()?;
            record.scope = TokenScope::new(prefixes.clone());
            record.expires_ms = reader.bool()?.then(|| reader.u64()).transpose()?;
            if !record.is_limited() || record.scope.as_ref().map_or(&[][..], TokenScope::prefixes) != prefixes
            {
                return Err(DecodeError::Invalid { what: "scope of a token" });
            }
        }
        Ok(record)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn create(name: &str, secret: &str) -> TokenChange {
        TokenChange::Create(TokenRecord::new(name, AccessRole::Write, secret, 7))
    }

    #[test]
    fn names_and_secrets_are_unique_and_a_retry_succeeds() {
        let tokens = Tokens::default().changed(&create("b", "one")).unwrap();
        assert_eq!(tokens.changed(&create("b", "one")), Ok(tokens.clone()));
        assert_eq!(tokens.changed(&create("b", "two")), Err(TokenRefusal::NameTaken));
        assert_eq!(tokens.changed(&create("a", "one")), Err(TokenRefusal::SecretTaken));
        for name in ["", "..", "a b", "a/b", "é", &"a".repeat(MAX_TOKEN_NAME_BYTES + 1)] {
            assert_eq!(tokens.changed(&create(name, "two")), Err(TokenRefusal::InvalidName), "{name}");
        }
        let tokens = tokens.changed(&create("a", "two")).unwrap();
        let name = |secret| tokens.find(secret).map(|record| record.name.as_str());
        assert_eq!([name("one"), name("two"), name("b")], [Some("b"), Some("a"), None]);
    }

    #[test]
    fn tokens_stay_required_after_the_last_is_revoked() {
        let revoke = TokenChange::Revoke { name: "a".to_owned() };
        assert!(!Tokens::default().required());
        assert_eq!(Tokens::default().changed(&revoke), Err(TokenRefusal::NoSuchToken));
        let none = Tokens::default().changed(&create("a", "one")).unwrap().changed(&revoke).unwrap();
        assert!(none.required() && none.find("one").is_none());
        assert_eq!(Tokens::from_row(&none.to_row()), Ok(none));
    }

    #[test]
    fn the_longest_list_fits_a_snapshot_row_and_cannot_grow() {
        let scope = |bytes| TokenScope::new(vec!["p".repeat(bytes - 2)]);
        assert_eq!(scope(MAX_SCOPE_BYTES + 1), None);
        let record = |n| TokenRecord {
            scope: scope(MAX_SCOPE_BYTES),
            expires_ms: Some(1),
            ..TokenRecord::new(format!("{n:064}"), AccessRole::Read, &format!("{n}"), 0)
        };
        let full = Tokens::of((0..MAX_TOKENS).map(record).collect());
        assert_eq!(full.changed(&create("a", "one")), Err(TokenRefusal::TooMany));
        assert!(full.to_row().len() < 1 << 20);
        assert_eq!(Tokens::from_row(&full.to_row()), Ok(full));
    }
}
