
// The part of a scan that does not depend on how products are computed: the buffers, the test and the lists.

// Rows of each side of a workgroup's tile.
const TILE: u32 = 128u;
// A block holds so many components of as many rows.
const BLOCK: u32 = 16u;
// Scatters the rows of a tile. It has no factor in common with TILE.
const SLOT_STRIDE: u32 = 79u;

struct Side {
    first: u32,
    end: u32,
    first_state: u32,
    first_list: u32,
    tiles: u32,
    stride: u32,
    phase: u32,
    unused: u32,
}

struct Job {
    left: Side,
    right: Side,
    blocks: u32,
    room: u32,
    is_mirrored: u32,
    is_filtered: u32,
    product_mask: u32,
    tally: u32,
    unused: vec2<u32>,
}

@group(0) @binding(0) var<uniform> job: Job;
@group(0) @binding(1) var<storage, read> left_rows: array<Packed>;
@group(0) @binding(2) var<storage, read> right_rows: array<Packed>;
@group(0) @binding(3) var<storage, read> right_terms: array<Terms>;
@group(0) @binding(4) var<storage, read> allowed: array<u32>;
@group(0) @binding(5) var<storage, read_write> states: array<State>;
@group(0) @binding(6) var<storage, read_write> left_lists: array<Candidate>;
@group(0) @binding(7) var<storage, read_write> right_lists: array<Candidate>;

// The offset and the need of each of the tile's rows, and then of its columns.
var<workgroup> tests: array<vec2<f32>, 2u * TILE>;
// The places of the tile's first row and first column.
var<private> origin: vec2<u32>;

// The tests of four columns.
struct Columns {
    offsets: vec4<f32>,
    needs: vec4<f32>,
}

// Every invocation of a workgroup calls this first.
fn begin_tile(group: vec2<u32>, thread: u32, threads: u32) {
    origin = (vec2(job.left.first, job.right.first) / TILE + group) * TILE;
    for (var slot = thread; slot < TILE; slot += threads) {
        let row = origin.x + slot;
        var row_test = vec2(NEVER, UNREACHABLE);
        if (row >= job.left.first && row < job.left.end) {
            let state = job.left.first_state + row;
            row_test = vec2(states[state].terms.offset, states[state].need);
        }
        tests[slot] = row_test;

        let column = origin.y + slot;
        var column_test = vec2(NEVER, UNREACHABLE);
        if (column >= job.right.first && column < job.right.end) {
            column_test.x = right_terms[column].offset;
            if (job.is_mirrored != 0u) {
                column_test.y = states[job.right.first_state + column].need;
            }
        }
        tests[TILE + slot] = column_test;
    }
    workgroupBarrier();
}

// One invocation of a workgroup calls this last. The host knows how many tiles there must be.
fn end_tile() {
    atomicAdd(&states[job.tally].count, 1u);
}

// The index of the first block of the 16 rows around a place.
fn first_block(place: u32) -> u32 {
    return place / BLOCK * job.blocks;
}

fn row_at(side: Side, place: u32) -> u32 {
    if (side.stride == 0u) {
        return side.phase + place;
    }
    let slot = place % TILE * SLOT_STRIDE % TILE;
    return slot * side.tiles + (side.phase + place / TILE * side.stride) % side.tiles;
}

// Counts a partner for a list, and returns its position there. A position of `room` or more must not be written.
fn admit(state: u32, partner: u32) -> u32 {
    if (partner < states[state].first_partner) {
        return job.room;
    }
    if (job.is_filtered != 0u && ((allowed[partner / 32u] >> (partner % 32u)) & 1u) == 0u) {
        return job.room;
    }
    return atomicAdd(&states[state].count, 1u);
}

// Lists a pair for each of its rows whose need it reaches. `row` and `column` count from the tile's origin.
fn offer(product: f32, row: u32, column: u32) {
    let left = origin.x + row;
    let right = origin.y + column;

    let for_left = product + tests[TILE + column].x;
    if (for_left >= tests[row].y) {
        let partner = row_at(job.right, right);
        let at = admit(job.left.first_state + left, partner);
        if (at < job.room) {
            left_lists[(job.left.first_list + left) * job.room + at] = Candidate(partner, for_left, right_terms[right].width);
        }
    }

    let for_right = product + tests[row].x;
    if (for_right >= tests[TILE + column].y) {
        let partner = row_at(job.left, left);
        let at = admit(job.right.first_state + right, partner);
        if (at < job.room) {
            let width = states[job.left.first_state + left].terms.width;
            right_lists[(job.right.first_list + right) * job.room + at] = Candidate(partner, for_right, width);
        }
    }
}

fn columns_from(column: u32) -> Columns {
    let a = tests[TILE + column];
    let b = tests[TILE + column + 1u];
    let c = tests[TILE + column + 2u];
    let d = tests[TILE + column + 3u];
    return Columns(vec4(a.x, b.x, c.x, d.x), vec4(a.y, b.y, c.y, d.y));
}

// Clears the signs in a join by magnitude.
fn masked(products: vec4<f32>) -> vec4<f32> {
    return bitcast<vec4<f32>>(bitcast<vec4<u32>>(products) & vec4(job.product_mask));
}

// Offers the products of a row with four columns. Nearly always none of them is wanted.
fn offer_four(sums: vec4<f32>, row: u32, column: u32, columns: Columns) {
    var products = masked(sums);
    let test = tests[row];
    if (any(products + columns.offsets >= vec4(test.y)) | any(products + test.x >= columns.needs)) {
        for (var i = 0u; i < 4u; i++) {
            offer(products.x, row, column + i);
            products = products.yzwx;
        }
    }
}
