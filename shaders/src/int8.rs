//! f32 values as int8 codes, in fixed point: `wgsl/int8.wgsl`.

use bytemuck::{Pod, Zeroable};

use crate::{Binding, Entry, Shader, compose};

/// Groups of four values that a workgroup rounds.
pub const BLOCK: usize = 256;

/// Parameters of one dispatch.
#[repr(C)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Pod, Zeroable)]
pub struct Job {
    /// Groups of four values in a row.
    pub row_fours: u32,
    /// Groups of four values in all rows.
    pub fours: u32,
    /// The seeds of the two checksums' weights.
    pub seeds: [u32; 2],
}

/// A row's scale. A value's position above code −128 is ([`fixed`] − `origin`) · `multiplier` / 2³², with 21
/// fractional bits.
#[repr(C)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Pod, Zeroable)]
pub struct Terms {
    /// Fixed-point numbers count 2^(`unit` − 150).
    pub unit: i32,
    /// The fixed-point value of code −128.
    pub origin: u32,
    /// 2⁵³ divided by the fixed-point value of one step.
    pub multiplier: u32,
}

/// What a workgroup writes besides codes.
#[repr(C)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Pod, Zeroable)]
pub struct Tail {
    /// The sums of [`Job::checksums`] over its fours.
    pub checksums: [u32; 2],
    /// A bit for each four with a position within 2⁻¹⁹ of a tie.
    pub doubts: [u32; BLOCK / 32],
}

impl Job {
    /// What four number `four` adds to the checksums, modulo 2³². All factors are odd, so any one wrong word changes both.
    #[must_use]
    pub fn checksums(
        &self,
        four: u32,
        values: [u32; 4],
        terms: Terms,
        codes: u32,
        in_doubt: bool,
    ) -> [u32; 2] {
        let row = terms.unit.cast_unsigned().wrapping_add(terms.origin).wrapping_add(terms.multiplier);
        let words = values.into_iter().chain([codes, in_doubt.into()]).zip([1, 3, 5, 7, 9, 11]);
        let sum = words.fold(row, |sum, (word, factor)| sum.wrapping_add(word.wrapping_mul(factor)));
        self.seeds.map(|seed| {
            let mixed = seed.wrapping_add(four).wrapping_mul(0x9e37_79b9);
            ((mixed ^ (mixed >> 15)).wrapping_mul(0x85eb_ca6b) | 1).wrapping_mul(sum)
        })
    }
}

/// A value divided by 2^(`unit` − 150) and rounded towards zero, modulo 2³², as the shader computes it.
#[must_use]
pub fn fixed(value: f32, unit: i32) -> u32 {
    let exponent = (value.to_bits() >> 23) & 0xff;
    let mantissa = (value.to_bits() & 0x7f_ffff) | (u32::from(exponent != 0) << 23);
    let shift = exponent.max(1).cast_signed() - unit;
    let places = shift.unsigned_abs();
    let magnitude = if shift < 0 { mantissa.unbounded_shr(places) } else { mantissa.unbounded_shl(places) };
    if value.is_sign_negative() { magnitude.wrapping_neg() } else { magnitude }
}

/// [`BLOCK`] fours (x): their codes and one [`Tail`].
pub const ENCODE: Entry = Entry { name: "encode", workgroup: [256, 1, 1] };

/// The shader.
pub const SHADER: Shader = Shader {
    name: "int8",
    source: compose!("wide", "int8"),
    entries: &[ENCODE],
    bindings: &[
        Binding::uniform::<Job>("job"),
        Binding::read::<[u32; 4]>("values"),
        Binding::read::<Terms>("rows"),
        Binding::write::<u32>("codes"),
        Binding::write::<u32>("tails"),
    ],
};
