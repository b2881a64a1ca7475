
// Scans with f32 multiply-adds, which need no feature of the device.

// Eight components in float16: half a row of a block.
alias Packed = vec4<u32>;

const THREADS: u32 = 256u;
// The rows of a tile are staged as four runs of this many: rows 0, 4, 8 …, then rows 1, 5, 9 …, and so on.
const RUN: u32 = TILE / 4u;

// Four components of the tile's rows and of its columns, and then the next four.
var<workgroup> stage: array<vec4<f32>, 4u * TILE>;

// The index of the eight components of a row with this number.
fn eight_at(place: u32, eight: u32) -> u32 {
    return ((first_block(place) + eight / 2u) * BLOCK + place % BLOCK) * 2u + eight % 2u;
}

fn widen(halves: vec2<u32>) -> vec4<f32> {
    return vec4(unpack2x16float(halves.x), unpack2x16float(halves.y));
}

// Four components of four consecutive rows, each row a column of the matrix.
fn staged(first: u32) -> mat4x4<f32> {
    return mat4x4(stage[first], stage[first + RUN], stage[first + 2u * RUN], stage[first + 3u * RUN]);
}

fn add_row(sums: vec4<f32>, columns: mat4x4<f32>, row: vec4<f32>) -> vec4<f32> {
    return sums + columns[0] * row.x + columns[1] * row.y + columns[2] * row.z + columns[3] * row.w;
}

// This is `sums + columns * rows`, which would take more registers than AMD's cards have to spare.
fn add_products(sums: mat4x4<f32>, columns: mat4x4<f32>, rows: mat4x4<f32>) -> mat4x4<f32> {
    return mat4x4(
        add_row(sums[0], columns, rows[0]),
        add_row(sums[1], columns, rows[1]),
        add_row(sums[2], columns, rows[2]),
        add_row(sums[3], columns, rows[3]),
    );
}

fn offer_sixteen(sums: mat4x4<f32>, row: u32, column: u32) {
    let columns = columns_from(column);
    var rest = sums;
    for (var i = 0u; i < 4u; i++) {
        offer_four(rest[0], row + i, column, columns);
        rest = mat4x4(rest[1], rest[2], rest[3], rest[0]);
    }
}

// An invocation sums 8 × 8 products: four rows in each half of the tile, with four columns in each half.
@compute @workgroup_size(THREADS)
fn scan(@builtin(workgroup_id) group: vec3<u32>, @builtin(local_invocation_index) thread: u32) {
    begin_tile(group.xy, thread, THREADS);
    let slot = thread % TILE;
    let staged_at = thread / TILE * TILE + slot % 4u * RUN + slot / 4u;
    let row = thread / (RUN / 2u);
    let column = thread % (RUN / 2u);

    var upper_left = mat4x4<f32>();
    var upper_right = mat4x4<f32>();
    var lower_left = mat4x4<f32>();
    var lower_right = mat4x4<f32>();
    for (var eight = 0u; eight < 2u * job.blocks; eight++) {
        var halves: vec4<u32>;
        if (thread < TILE) {
            halves = left_rows[eight_at(origin.x + slot, eight)];
        } else {
            halves = right_rows[eight_at(origin.y + slot, eight)];
        }
        workgroupBarrier();
        stage[staged_at] = widen(halves.xy);
        stage[staged_at + 2u * TILE] = widen(halves.zw);
        workgroupBarrier();

        for (var first = 0u; first < 4u * TILE; first += 2u * TILE) {
            let left = transpose(staged(first + TILE + column));
            let right = transpose(staged(first + TILE + column + RUN / 2u));
            let upper = staged(first + row);
            upper_left = add_products(upper_left, left, upper);
            upper_right = add_products(upper_right, right, upper);
            let lower = staged(first + row + RUN / 2u);
            lower_left = add_products(lower_left, left, lower);
            lower_right = add_products(lower_right, right, lower);
        }
    }

    offer_sixteen(upper_left, 4u * row, 4u * column);
    offer_sixteen(upper_right, 4u * row, 4u * column + TILE / 2u);
    offer_sixteen(lower_left, 4u * row + TILE / 2u, 4u * column);
    offer_sixteen(lower_right, 4u * row + TILE / 2u, 4u * column + TILE / 2u);
    if (thread == 0u) {
        end_tile();
    }
}

// For a few rows, which take as long as reading the columns does. An invocation has one column, and four rows at a time.
@compute @workgroup_size(TILE)
fn scan_few(@builtin(workgroup_id) group: vec3<u32>, @builtin(local_invocation_index) column: u32) {
    begin_tile(group.xy, column, TILE);

    for (var row = 0u; row < min(job.left.end - origin.x, TILE); row += 4u) {
        var sums = vec4(0.0);
        for (var eight = 0u; eight < 2u * job.blocks; eight++) {
            let own = right_rows[eight_at(origin.y + column, eight)];
            let at = eight_at(origin.x + row, eight);
            let a = left_rows[at];
            let b = left_rows[at + 2u];
            let c = left_rows[at + 4u];
            let d = left_rows[at + 6u];
            sums += widen(own.xy) * mat4x4(widen(a.xy), widen(b.xy), widen(c.xy), widen(d.xy));
            sums += widen(own.zw) * mat4x4(widen(a.zw), widen(b.zw), widen(c.zw), widen(d.zw));
        }

        var products = masked(sums);
        for (var i = 0u; i < 4u; i++) {
            offer(products.x, row + i, column);
            products = products.yzwx;
        }
    }

    if (column == 0u) {
        end_tile();
    }
}
