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

/// [`BLOCK`] fours (x): their codes, and a bit for each four with a position within 2⁻¹⁹ of a tie.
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
        Binding::write::<u32>("doubts"),
    ],
};
