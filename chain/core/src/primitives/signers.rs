//! Checks many signatures of one key faster, with tables of its multiples.
//!
//! A chain has few proposers, so the doublings of Ed25519's equation can be done once for each. Batch verification
//! would be faster still, but accepts some signatures that [`PublicIdentity::verify`] rejects. This module accepts
//! exactly the same ones.

use std::collections::VecDeque;
use std::sync::{Arc, LazyLock, Mutex, OnceLock, PoisonError};

use curve25519_dalek::constants::{ED25519_BASEPOINT_POINT, EIGHT_TORSION};
use curve25519_dalek::{EdwardsPoint, Scalar};
use sha2::{Digest, Sha512};

use crate::primitives::hash::Domain;
use crate::primitives::identity::PublicIdentity;

/// Keys that are remembered. The table of one takes 640 KiB.
const REMEMBERED: usize = 16;
/// A table costs as much as it saves on about this many signatures.
const CHECKS_BEFORE_TABLE: u32 = 32;
/// The largest magnitude of a signed digit in base 256.
const HALF: usize = 128;

static BASE: LazyLock<Multiples> = LazyLock::new(|| Multiples::of(ED25519_BASEPOINT_POINT));
/// The canonical form of each point of small order.
static SMALL_ORDER: LazyLock<[[u8; 32]; 8]> = LazyLock::new(|| EIGHT_TORSION.map(|point| point.compress().0));
/// The latest first, each with the number of its checks.
static SIGNERS: Mutex<VecDeque<(Arc<Signer>, u32)>> = Mutex::new(VecDeque::new());

/// d · 256^i · P for d from 1 to 128, for each byte i of a scalar.
struct Multiples(Vec<EdwardsPoint>);

impl Multiples {
    fn of(mut unit: EdwardsPoint) -> Self {
        let mut points = Vec::with_capacity(32 * HALF);
        for _ in 0..32 {
            points.extend(std::iter::successors(Some(unit), |point| Some(point + unit)).take(HALF));
            unit = points[points.len() - 1] + points[points.len() - 1];
        }
        Self(points)
    }

    /// `sum + scalar · P`, in a time that depends on the scalar: all of it is public.
    fn add_to(&self, mut sum: EdwardsPoint, scalar: &Scalar) -> EdwardsPoint {
        // A scalar is below 2^253, so the last byte leaves no carry.
        let mut carry = 0;
        for (multiples, &byte) in self.0.as_chunks::<HALF>().0.iter().zip(scalar.as_bytes()) {
            let digit = usize::from(byte) + carry;
            carry = usize::from(digit > HALF);
            match digit {
                0 | 256 => {}
                1..=HALF => sum += &multiples[digit - 1],
                _ => sum -= &multiples[255 - digit],
            }
        }
        sum
    }
}

struct Signer {
    key: PublicIdentity,
    /// Of the negated key; `None` for a key of small order, which signs nothing.
    multiples: OnceLock<Option<Multiples>>,
}

impl Signer {
    /// Strict verification: s is canonical, R is the canonical form of s·B − k·A, and neither R nor A has small order.
    fn has_signed(&self, message: &[u8], signature: &[u8; 64]) -> bool {
        let table = || Some(-self.key.point()).filter(|point| !point.is_small_order()).map(Multiples::of);
        let (Some(multiples), ([r, s], [])) = (self.multiples.get_or_init(table), signature.as_chunks())
        else {
            return false;
        };
        let Some(s) = Scalar::from_canonical_bytes(*s).into_option() else { return false };
        let hash =
            Sha512::new().chain_update(r).chain_update(self.key.to_bytes()).chain_update(message).finalize();
        let k = Scalar::from_bytes_mod_order_wide(&hash.into());
        let expected = multiples.add_to(BASE.add_to(EdwardsPoint::default(), &s), &k);
        expected.compress().as_bytes() == r && !SMALL_ORDER.contains(r)
    }
}

/// The key with these bytes, if it has signed the domain's tag and the message.
pub(crate) fn signer(
    key: &[u8; 32],
    domain: Domain,
    message: &[u8],
    signature: &[u8; 64],
) -> Option<PublicIdentity> {
    let (signer, checks) = {
        let mut signers = SIGNERS.lock().unwrap_or_else(PoisonError::into_inner);
        let known = signers.iter().position(|(signer, _)| signer.key.to_bytes() == *key);
        let (signer, checks) = match known.and_then(|at| signers.remove(at)) {
            Some(known) => known,
            None => (
                Arc::new(Signer { key: PublicIdentity::from_bytes(key).ok()?, multiples: OnceLock::new() }),
                0,
            ),
        };
        signers.truncate(REMEMBERED - 1);
        signers.push_front((Arc::clone(&signer), checks.saturating_add(1)));
        (signer, checks)
    };
    let has_signed = match checks {
        ..CHECKS_BEFORE_TABLE => signer.key.verify(domain, message, signature).is_ok(),
        _ => signer.has_signed(&domain.message(message), signature),
    };
    has_signed.then_some(signer.key)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    const DOMAIN: Domain = Domain::new("test");

    fn scalar(parts: &[&[u8]]) -> Scalar {
        Scalar::from_bytes_mod_order_wide(&Sha512::digest(parts.concat()).into())
    }

    fn verdict(signer: &Signer, message: &[u8], signature: &[u8; 64]) -> bool {
        let verdict = signer.has_signed(&DOMAIN.message(message), signature);
        assert_eq!(verdict, signer.key.verify(DOMAIN, message, signature).is_ok(), "{signature:?}");
        verdict
    }

    /// Keys and nonces with a component of small order are where the variants of Ed25519 disagree.
    #[test]
    fn tables_give_the_verdict_of_strict_verification() {
        let mut accepted = Vec::new();
        for (secret, torsion) in
            [(scalar(&[b"key"]), 0), (scalar(&[b"key"]), 1), (Scalar::ZERO, 0), (Scalar::ZERO, 3)]
        {
            let key = (EdwardsPoint::mul_base(&secret) + EIGHT_TORSION[torsion]).compress().to_bytes();
            let signer =
                Signer { key: PublicIdentity::from_bytes(&key).unwrap(), multiples: OnceLock::new() };
            let is_accepted = |&n: &u8| {
                let nonce = if n % 3 == 0 { Scalar::ZERO } else { scalar(&[&[n]]) };
                let r = (EdwardsPoint::mul_base(&nonce) + EIGHT_TORSION[usize::from(n % 8)])
                    .compress()
                    .to_bytes();
                let s = nonce + scalar(&[&r, &key, &DOMAIN.message(&[n])]) * secret;
                let mut signature: [u8; 64] = [r, s.to_bytes()].concat().try_into().unwrap();
                let is_accepted = verdict(&signer, &[n], &signature);
                assert!(!verdict(&signer, &[n, n], &signature));
                // s plus the order of the group, which is −1 plus 1.
                let mut carry = 1;
                for (byte, order) in signature[32..].iter_mut().zip((-Scalar::ONE).to_bytes()) {
                    let sum = u16::from(*byte) + u16::from(order) + carry;
                    (*byte, carry) = (sum as u8, sum >> 8);
                }
                assert!(!verdict(&signer, &[n], &signature));
                is_accepted
            };
            accepted.push((0..=u8::MAX).filter(is_accepted).count());
        }
        assert_matches!(accepted[..], [21, 1..256, 0, 0], "{accepted:?}");
    }

    #[test]
    fn every_digit_and_carry_gives_the_multiple() {
        for byte in 0..=u8::MAX {
            let mut bytes = [byte; 32];
            (bytes[0], bytes[31]) = (0xff, byte & 0x0f);
            let scalar = Scalar::from_canonical_bytes(bytes).unwrap();
            assert_eq!(BASE.add_to(EdwardsPoint::default(), &scalar), EdwardsPoint::mul_base(&scalar));
        }
    }
}
