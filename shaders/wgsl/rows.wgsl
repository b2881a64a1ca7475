// Prelude: rows of words. A vector holds one word of four rows. The number of words is a multiple of 16, and rows of zeros fill
// up the last tile. A tile has 64 rows, and is stored by word and then by row.
//
// A shader that uses it declares `meet`, what two words add to a sum.

// What is known of a row besides its words.
struct Row {
    value: i32,
    // What the row's sums are multiplied by before they are added to the checksums.
    weights: array<u32, 2>,
}

// Rows on a side of a tile, and fours of them.
const SIDE = 64u;
const FOURS = 16u;
// Words of each row that are in shared memory at a time.
const DEPTH = 16u;

// The index of the vector with this word of rows 4 · four .. 4 · four + 3, if rows have so many words.
fn word_at(four: u32, word: u32, words: u32) -> u32 {
    return (four / FOURS * words + word) * FOURS + four % FOURS;
}

// The vector that an invocation loads, of the 16 fours (x) and 16 words (y) that begin here. They are 256 consecutive
// vectors: the loads are coalesced, and the stores to workgroup memory have no bank conflicts.
fn load_from(four: u32, word: u32, words: u32, local: vec2<u32>) -> u32 {
    return word_at(four, word, words) + local.y * FOURS + local.x;
}

// The two weights of a row.
fn weights_of(row: Row) -> vec2<u32> {
    return vec2(row.weights[0], row.weights[1]);
}

fn meet_four(sums: vec4<i32>, left: vec4<u32>, right: u32) -> vec4<i32> {
    return vec4(
        meet(sums.x, left.x, right),
        meet(sums.y, left.y, right),
        meet(sums.z, left.z, right),
        meet(sums.w, left.w, right),
    );
}
