// Prelude: the uniform of `search.wgsl` for rows without heads.

struct Job {
    // Words of a row, a multiple of 16.
    words: u32,
    // Queries, without padding.
    queries: u32,
    // Tiles of 64 rows in a strip.
    strip_tiles: u32,
    // Strips of the whole corpus.
    strips: u32,
    // Where the part of the corpus that is bound begins.
    first_strip: u32,
    first_row: u32,
    // How many nearest rows `choose` is to find a floor for.
    wanted: u32,
    // Places in the list of a query.
    capacity: u32,
    // Offsets are shifted right by so many bits, 0 to 31.
    shift: u32,
}

fn directions() -> u32 { return 0u; }
fn left_heads() -> u32 { return 0u; }
fn right_heads() -> u32 { return 0u; }
fn first_query() -> u32 { return 0u; }

// Rows are counted also beyond the capacity.
fn is_abandoned(query: u32) -> bool { return false; }
