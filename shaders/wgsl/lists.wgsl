// What the shaders of candidate lists share. `src/lists.rs` explains these types.

// Infinities are not portable, so these two stand for them.
const NEVER: f32 = -3e38;
const UNREACHABLE: f32 = 3e38;

struct Terms {
    offset: f32,
    width: f32,
}

struct State {
    terms: Terms,
    need: f32,
    count: atomic<u32>,
    first_partner: u32,
    has_overflowed: u32,
}

struct Candidate {
    row: u32,
    upper: f32,
    width: f32,
}
