// Prelude: the uniform of `search.wgsl` for rows with heads.

struct Job {
    // As in `search_job.wgsl`.
    words: u32,
    queries: u32,
    strip_tiles: u32,
    strips: u32,
    first_strip: u32,
    first_row: u32,
    wanted: u32,
    capacity: u32,
    shift: u32,
    // Coordinates of a head, at most 8.
    directions: u32,
    // Where the heads begin in `left_rows` and `right_rows`. They are laid out like rows with a word for each direction.
    left_heads: u32,
    right_heads: u32,
    // The first query of `list`.
    first_query: u32,
}

fn directions() -> u32 { return job.directions; }
fn left_heads() -> u32 { return job.left_heads; }
fn right_heads() -> u32 { return job.right_heads; }
fn first_query() -> u32 { return job.first_query; }

// Whether the list has overflowed, so that the host searches for this query itself.
fn is_abandoned(query: u32) -> bool {
    return atomicLoad(&found[2u + query]) > job.capacity;
}
