//! Ed25519 signing keys, and the node ids derived from them.
//!
//! Signed messages start with a [`Domain`] tag. Verification is strict: it rejects malleable signatures and weak keys.
//! The secret key leaves this module only to be written to its file.

use std::fmt;
use std::fs;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use ed25519_dalek::{Signature, Signer, SigningKey, VerifyingKey};
use zeroize::Zeroizing;

use crate::primitives::atomic_io::{AtomicIoError, AtomicWriter};
use crate::primitives::hash::Domain;
use crate::primitives::ids::{ChainId, NodeId};
use crate::primitives::platform;

const NODE_ID: Domain = Domain::new("node-id");

/// What everything that an endpoint of TLS 1.3 signs begins with (RFC 8446, 4.4.3).
const HANDSHAKE_PREFIX: [u8; 64] = [b' '; 64];

/// The start of every signed note. Neither a [`Domain`] tag nor a TLS handshake starts this way, so a signature over a
/// note is valid for nothing else.
pub(crate) const NOTE_PREFIX: &str = "tensor-chain/log/";

/// Secret key, then public key: each vouches for the other when the file is read.
const FILE_BYTES: usize = 64;

/// An Ed25519 key pair. The secret key is zeroed on drop.
pub struct Identity {
    key: SigningKey,
}

/// The public key of an [`Identity`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PublicIdentity {
    key: VerifyingKey,
}

/// An error with a key or a signature.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// The system's random number generator failed.
    #[error("the random number generator failed: {0}")]
    Random(getrandom::Error),
    /// The bytes are not a valid public key.
    #[error("not an Ed25519 public key")]
    PublicKey,
    /// The signature does not match the key and message.
    #[error("the signature does not match the key and message")]
    Signature,
    /// The key file does not contain a valid key pair.
    #[error("{} does not hold a key pair", file.display())]
    CorruptFile {
        /// The file.
        file: PathBuf,
    },
    /// The key file is accessible to users other than its owner.
    #[error("{} has mode {mode:03o}: expected 600; run `chmod 600` on it, as the user that runs this program", file.display())]
    FileMode {
        /// The file.
        file: PathBuf,
        /// Its permission bits.
        mode: u32,
    },
    /// The key file could not be read or written.
    #[error("{}: {source}", file.display())]
    Io {
        /// The file.
        file: PathBuf,
        /// The underlying error.
        source: AtomicIoError,
    },
}

impl Identity {
    /// Generates a random key pair.
    ///
    /// # Errors
    /// The system's random number generator failed.
    pub fn generate() -> Result<Self, IdentityError> {
        let mut secret = Zeroizing::new([0; 32]);
        getrandom::fill(secret.as_mut()).map_err(IdentityError::Random)?;
        Ok(Self::from_bytes(&secret))
    }

    /// Derives the key pair from a secret key. Any 32 bytes are valid.
    #[must_use]
    pub fn from_bytes(secret: &[u8; 32]) -> Self {
        Self { key: SigningKey::from_bytes(secret) }
    }

    /// Loads the key pair from a file. If the file does not exist, generates a key pair and saves it with mode 600.
    /// A file to which only its group has been given access gets that mode again.
    ///
    /// # Errors
    /// The file is accessible to other users or holds no valid key pair, an I/O error occurs, or the random number
    /// generator fails.
    pub fn load_or_create(path: impl AsRef<Path>) -> Result<Self, IdentityError> {
        let path = path.as_ref();
        match fs::File::open(path) {
            Ok(file) => Self::load(file, path),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Self::create(path),
            Err(error) => Err(io_error(path)(error.into())),
        }
    }

    /// Checks a key file, and returns its public key. The file's mode is neither checked nor changed.
    ///
    /// # Errors
    /// The file is missing, corrupt or unreadable.
    #[doc(hidden)]
    pub fn public_in(path: &Path) -> Result<PublicIdentity, IdentityError> {
        let file = fs::File::open(path).map_err(|error| io_error(path)(error.into()))?;
        Ok(Self::read(file, path)?.public())
    }

    fn load(file: fs::File, path: &Path) -> Result<Self, IdentityError> {
        let fail = |error: io::Error| io_error(path)(error.into());
        if let Some(mode) = platform::shared_mode(&file).map_err(fail)? {
            // Kubernetes gives the group access to a volume's files at every mount. Only the owner can take that back.
            if mode & 0o007 != 0 || platform::make_private(&file).is_err() {
                return Err(IdentityError::FileMode { file: path.to_owned(), mode });
            }
            tracing::warn!(file = %path.display(), "the private key had mode {mode:03o}; restored mode 600");
        }
        Self::read(file, path)
    }

    fn read(file: fs::File, path: &Path) -> Result<Self, IdentityError> {
        let fail = |error: io::Error| io_error(path)(error.into());
        let mut bytes = Zeroizing::new(Vec::with_capacity(FILE_BYTES + 1));
        file.take(FILE_BYTES as u64 + 1).read_to_end(&mut bytes).map_err(fail)?;
        let corrupt = || IdentityError::CorruptFile { file: path.to_owned() };
        let pair = bytes.as_slice().try_into().map_err(|_| corrupt())?;
        let key = SigningKey::from_keypair_bytes(pair).map_err(|_| corrupt())?;
        Ok(Self { key })
    }

    fn create(path: &Path) -> Result<Self, IdentityError> {
        let identity = Self::generate()?;
        let pair = Zeroizing::new(identity.key.to_keypair_bytes());
        let write = || {
            let mut writer = AtomicWriter::private(path)?;
            writer.write_all(pair.as_slice())?;
            writer.commit()
        };
        write().map_err(io_error(path))?;
        Ok(identity)
    }

    /// The node id: SHA-256(tag ‖ public key).
    #[must_use]
    pub fn node_id(&self) -> NodeId {
        self.public().node_id()
    }

    /// The public key.
    #[must_use]
    pub fn public_key_bytes(&self) -> [u8; 32] {
        self.public().to_bytes()
    }

    /// The public identity, for verifying signatures.
    #[must_use]
    pub fn public(&self) -> PublicIdentity {
        PublicIdentity { key: self.key.verifying_key() }
    }

    /// Signs the domain tag followed by the message.
    #[must_use]
    pub fn sign(&self, domain: Domain, message: &[u8]) -> [u8; 64] {
        self.key.sign(&domain.message(message)).to_bytes()
    }

    /// Signs a TLS 1.3 handshake message; returns `None` for any other message.
    ///
    /// Handshake messages start with 64 spaces, which act as their [`Domain`]. No domain tag starts with a space, so a
    /// handshake signature cannot be reused for anything else.
    #[must_use]
    pub fn sign_handshake(&self, message: &[u8]) -> Option<[u8; 64]> {
        message.starts_with(&HANDSHAKE_PREFIX).then(|| self.key.sign(message).to_bytes())
    }

    /// Signs the note that consists of [`NOTE_PREFIX`] and `rest`. The format of notes leaves no room for a tag.
    pub(crate) fn sign_note(&self, rest: &str) -> [u8; 64] {
        self.key.sign([NOTE_PREFIX, rest].concat().as_bytes()).to_bytes()
    }
}

fn io_error(path: &Path) -> impl Fn(AtomicIoError) -> IdentityError {
    move |source| IdentityError::Io { file: path.to_owned(), source }
}

/// Shows the node id, never the key.
impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Identity({})", self.node_id())
    }
}

impl PublicIdentity {
    /// Parses a public key.
    ///
    /// # Errors
    /// The bytes are not a valid public key.
    pub fn from_bytes(bytes: &[u8; 32]) -> Result<Self, IdentityError> {
        let key = VerifyingKey::from_bytes(bytes).map_err(|_| IdentityError::PublicKey)?;
        Ok(Self { key })
    }

    /// The public key.
    #[must_use]
    pub fn to_bytes(&self) -> [u8; 32] {
        self.key.to_bytes()
    }

    /// The node id: SHA-256(tag ‖ public key).
    #[must_use]
    pub fn node_id(&self) -> NodeId {
        NodeId(NODE_ID.hash(&[self.key.as_bytes()]))
    }

    /// Checks a signature over the domain's tag and the message.
    ///
    /// # Errors
    /// The signature does not match the key, domain and message, or is not in canonical form.
    pub fn verify(&self, domain: Domain, message: &[u8], signature: &[u8; 64]) -> Result<(), IdentityError> {
        let signature = Signature::from_bytes(signature);
        let verdict = self.key.verify_strict(&domain.message(message), &signature);
        verdict.map_err(|_| IdentityError::Signature)
    }

    pub(super) fn point(&self) -> curve25519_dalek::EdwardsPoint {
        self.key.to_edwards()
    }

    /// Whether this key signed the note that consists of [`NOTE_PREFIX`] and `rest`.
    pub(crate) fn has_signed_note(&self, rest: &str, signature: &[u8; 64]) -> bool {
        let note = [NOTE_PREFIX, rest].concat();
        self.key.verify_strict(note.as_bytes(), &Signature::from_bytes(signature)).is_ok()
    }
}

impl ChainId {
    /// Generates a random chain id.
    ///
    /// # Errors
    /// The system's random number generator failed.
    pub fn random() -> Result<Self, IdentityError> {
        let mut random = [0; 32];
        getrandom::fill(&mut random).map_err(IdentityError::Random)?;
        Ok(Self(random))
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    const DOMAIN: Domain = Domain::new("test");

    #[test]
    fn a_signature_is_of_one_key_domain_and_message() {
        let identity = Identity::from_bytes(&[1; 32]);
        let public = PublicIdentity::from_bytes(&identity.public_key_bytes()).unwrap();
        let signature = identity.sign(DOMAIN, b"message");
        public.verify(DOMAIN, b"message", &signature).unwrap();
        assert!(public.verify(DOMAIN, b"massage", &signature).is_err());
        assert!(public.verify(Domain::new("other"), b"message", &signature).is_err());
        let stranger = Identity::from_bytes(&[2; 32]).public();
        assert!(stranger.verify(DOMAIN, b"message", &signature).is_err());
        for bit in 0..512 {
            let mut flipped = signature;
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(public.verify(DOMAIN, b"message", &flipped).is_err(), "bit {bit}");
        }
    }

    #[test]
    fn a_signature_has_one_form() {
        let identity = Identity::from_bytes(&[1; 32]);
        let signature = identity.sign(DOMAIN, b"message");
        // s + the order of the group satisfies the same equation.
        let order = [
            0xed, 0xd3, 0xf5, 0x5c, 0x1a, 0x63, 0x12, 0x58, 0xd6, 0x9c, 0xf7, 0xa2, 0xde, 0xf9, 0xde, 0x14,
            0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0x10_u16,
        ];
        let (mut malleated, mut carry) = (signature, 0);
        for (byte, order) in malleated[32..].iter_mut().zip(order) {
            let sum = u16::from(*byte) + order + carry;
            *byte = sum as u8;
            carry = sum >> 8;
        }
        assert!(identity.public().verify(DOMAIN, b"message", &malleated).is_err());
        // The neutral element is a key for which R = 0, s = 0 satisfies the equation for every message.
        let mut neutral = [0; 32];
        neutral[0] = 1;
        let weak = PublicIdentity::from_bytes(&neutral).unwrap();
        let mut forged = [0; 64];
        forged[0] = 1;
        assert!(weak.verify(DOMAIN, b"anything", &forged).is_err());
    }

    #[test]
    fn without_a_tag_only_handshakes_are_signed() {
        let identity = Identity::from_bytes(&[1; 32]);
        let handshake = [&[b' '; 64], "TLS 1.3, server CertificateVerify\0".as_bytes()].concat();
        let signature = Signature::from_bytes(&identity.sign_handshake(&handshake).unwrap());
        identity.key.verifying_key().verify_strict(&handshake, &signature).unwrap();
        assert_eq!(identity.sign_handshake(&handshake[1..]), None);
        assert_eq!(identity.sign_handshake(&DOMAIN.message(b"message")), None);
    }

    #[test]
    fn a_note_is_neither_a_tagged_message_nor_a_handshake() {
        let identity = Identity::from_bytes(&[1; 32]);
        let tag_prefix = Domain::new("").message(b"");
        let tag_prefix = tag_prefix.strip_suffix(&[0]).unwrap();
        for other in [tag_prefix, HANDSHAKE_PREFIX.as_slice()] {
            assert!(other.iter().zip(NOTE_PREFIX.as_bytes()).any(|(a, b)| a != b));
        }
        let (public, signature) = (identity.public(), identity.sign_note("text"));
        assert!(public.has_signed_note("text", &signature));
        assert!(public.verify(DOMAIN, b"text", &signature).is_err());
        assert!(!public.has_signed_note("text", &identity.sign(DOMAIN, b"text")));
    }

    #[test]
    fn the_node_id_is_the_tagged_hash_of_the_public_key() {
        let identity = Identity::from_bytes(&[1; 32]);
        let public = identity.public_key_bytes();
        let expected = crate::primitives::hash::sha256(&[b"tensor-chain/v1/node-id\0", &public]);
        assert_eq!(identity.node_id(), NodeId(expected));
        assert_eq!(format!("{identity:?}"), format!("Identity({})", NodeId(expected)));
        assert_ne!(Identity::generate().unwrap().node_id(), Identity::generate().unwrap().node_id());
    }

    #[test]
    fn a_key_is_made_once_and_kept_for_its_owner_alone() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("identity.key");
        let made = Identity::load_or_create(&path).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(Identity::load_or_create(&path).unwrap().node_id(), made.node_id());

        fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).unwrap();
        let refused = Identity::load_or_create(&path);
        assert_matches!(refused, Err(IdentityError::FileMode { mode: 0o644, .. }));
    }

    #[test]
    fn a_damaged_key_file_is_refused_not_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("identity.key");
        Identity::load_or_create(&path).unwrap();
        let sound = fs::read(&path).unwrap();
        let refused = |bytes: &[u8]| {
            fs::write(&path, bytes).unwrap();
            let error = Identity::load_or_create(&path).unwrap_err();
            assert_matches!(error, IdentityError::CorruptFile { .. });
            assert_eq!(fs::read(&path).unwrap(), bytes);
        };
        for position in 0..sound.len() {
            let mut flipped = sound.clone();
            flipped[position] ^= 1 << (position % 8);
            refused(&flipped);
        }
        [0, 32, 63].iter().for_each(|&len| refused(&sound[..len]));
        refused(&[&sound[..], &[0]].concat());
    }
}
