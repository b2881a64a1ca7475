// The rule of `all_pairs.wgsl` for dense rows of bytes: lists every pair with product · scale · scale′ ≥ 2^14 · (need + need′).
//
// A row's value holds its signed need in the upper 24 bits, and its scale in the lower 8. Products are within ±2^22, so with
// their last 8 bits rounded up, both sides stay within 32 bits.

// The host discards pairs beyond the threshold, so only the checksums can show that one has replaced a wanted pair.
const LISTED = 1u;

fn is_listed(product: i32, left_value: i32, right_value: i32) -> bool {
    let scales = (left_value & 0xff) * (right_value & 0xff);
    return ((product + 255) >> 8u) * scales >= ((left_value >> 8u) + (right_value >> 8u)) * 64;
}
