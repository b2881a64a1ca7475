// Layout for `rows.wgsl`: rows in fours. Word w of rows 4p .. 4p + 3 is the vector at p · words + w.

// The index of the vector with this word of rows 4 · four .. 4 · four + 3, if rows have so many words.
fn word_at(four: u32, word: u32, words: u32) -> u32 {
    return four * words + word;
}

// The vector that an invocation loads, of the 16 fours and 16 words that begin here. Neighbours load words of one four.
fn load_from(four: u32, word: u32, words: u32, local: vec2<u32>) -> u32 {
    return word_at(four + local.y, word + local.x, words);
}

// Where it stores that vector in workgroup memory: the four (x) and the word (y).
fn load_to(local: vec2<u32>) -> vec2<u32> {
    return local.yx;
}
