// Layout for `rows.wgsl`: rows in tiles of 64, each by word and then by row. It has the functions of `rows_by_four.wgsl`.

fn word_at(four: u32, word: u32, words: u32) -> u32 {
    return (four / FOURS * words + word) * FOURS + four % FOURS;
}

// Sixteen words of a tile are 256 consecutive vectors: the loads are coalesced, and the stores have no bank conflicts.
fn load_from(four: u32, word: u32, words: u32, local: vec2<u32>) -> u32 {
    return word_at(four, word, words) + local.y * FOURS + local.x;
}

fn load_to(local: vec2<u32>) -> vec2<u32> {
    return local;
}
