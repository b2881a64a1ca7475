// Prelude: what 64 × 64 rows have in common, summed word by word by a workgroup of 16 × 16 invocations.
//
// A shader that uses it declares `left_rows` and `right_rows`, both as in `rows.wgsl`, so that nothing here asks where the rows
// end.

// By word and four. With two indices, the bounds check of the four leaves the main loop; a flat array would have one for
// every load. They are free again once a tile is done and a barrier has passed.
var<workgroup> left_words: array<array<vec4<u32>, FOURS>, DEPTH>;
var<workgroup> right_words: array<array<vec4<u32>, FOURS>, DEPTH>;

// Component i of element j is the sum of row i of the invocation's left four, which is number local.y of the tile, and row j
// of its right four, number local.x. The tile begins at these fours of the two sides, which are multiples of 16.
fn tile(left_four: u32, right_four: u32, words: u32, local: vec2<u32>) -> array<vec4<i32>, 4> {
    var sums = array<vec4<i32>, 4>();
    for (var first = 0u; first < words; first += DEPTH) {
        workgroupBarrier();
        left_words[local.y][local.x] = left_rows[load_from(left_four, first, words, local)];
        right_words[local.y][local.x] = right_rows[load_from(right_four, first, words, local)];
        workgroupBarrier();
        for (var word = 0u; word < DEPTH; word++) {
            let left = left_words[word][local.y];
            let right = right_words[word][local.x];
            sums[0] = meet_four(sums[0], left, right.x);
            sums[1] = meet_four(sums[1], left, right.y);
            sums[2] = meet_four(sums[2], left, right.z);
            sums[3] = meet_four(sums[3], left, right.w);
        }
    }
    workgroupBarrier();
    return sums;
}
