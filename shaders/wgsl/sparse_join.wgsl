// The rule of `all_pairs.wgsl` for rows of bytes that are rounded unit vectors: lists every pair whose cosine may reach the
// left row's threshold.
//
// Rows q = s·u + δ and r = s′·v + δ′, with ‖u‖ = ‖v‖ = 1, ‖δ‖ ≤ e and ‖δ′‖ ≤ e′, have
// q·r = s·s′·(u·v) + s′·(δ·v) + q·δ′ ≥ (s·(u·v) − e)·s′ − (s + e)·e′.
//
// A row's value holds s in its upper 12 bits, then e in 6 bits, then the threshold in ten-thousandths.

// The host discards pairs below the threshold, so only the checksums can show that one has replaced a wanted pair.
const LISTED = 1u;

fn scale_of(value: i32) -> i32 {
    return (value >> 20u) & 0xfff;
}

fn error_of(value: i32) -> i32 {
    return (value >> 14u) & 0x3f;
}

fn is_listed(product: i32, left_value: i32, right_value: i32) -> bool {
    let scale = scale_of(left_value);
    let error = error_of(left_value);
    let reach = scale * (left_value & 0x3fff) / 10000 - error;
    return product >= reach * scale_of(right_value) - (scale + error) * error_of(right_value);
}
