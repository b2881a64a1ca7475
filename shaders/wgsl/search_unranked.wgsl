// Prelude: the functions of `ranked_search.wgsl` for tails that share one scale, and lists without keys.

const SCALE_WORDS = 0u;

fn left_scales(four: u32) -> vec4<u32> { return vec4(0u); }
fn right_scales(four: u32) -> vec4<u32> { return vec4(0u); }
fn scaled(products: vec4<i32>, left: vec4<u32>, right: vec4<u32>) -> vec4<i32> { return products; }
fn write_key(query: u32, place: u32, row: u32, key: i32) {}
