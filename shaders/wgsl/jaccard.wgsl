// Prelude: the rule of `all_pairs.wgsl` for bit rows, whose value is their number of bits: shared · 10⁴ ≥ τ · union. Rows have
// at most 2^16 bits, so nothing leaves 32 bits.

// The rule is exact, so the host notices a wrong pair by its score.
const LISTED = 0u;

fn is_listed(product: i32, left_value: i32, right_value: i32) -> bool {
    return u32(product) * 10000u >= job.at_least * u32(left_value + right_value - product);
}
