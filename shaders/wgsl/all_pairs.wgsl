// Lists pairs of rows. A shader that uses it declares `is_listed`, which decides by a pair's product and the values of its rows,
// and `LISTED`, which a listed pair adds to its product in the checksums.

struct Job {
    // Words of a row, a multiple of 16.
    words: u32,
    // Rows without padding.
    left_count: u32,
    right_count: u32,
    // τ in ten-thousandths, 1 to 10,000.
    at_least: u32,
    // 1 where left and right are the same rows, of which each pair is wanted once.
    is_triangle: u32,
    // The first tile of either side.
    first_left: u32,
    first_right: u32,
    // Pairs that there is room for.
    capacity: u32,
}

@group(0) @binding(0) var<uniform> job: Job;
@group(0) @binding(1) var<storage, read> left_rows: array<vec4<u32>>;
@group(0) @binding(2) var<storage, read> right_rows: array<vec4<u32>>;
@group(0) @binding(3) var<storage, read> left: array<Row>;
@group(0) @binding(4) var<storage, read> right: array<Row>;
// Σ left weight · right weight · product for each of the two weights, modulo 2³²; then how many pairs there are; then
// the first `capacity` of them, left row before right row, counted from 1.
@group(0) @binding(5) var<storage, read_write> found: array<atomic<u32>>;

// Pairs that the workgroup lists, and where in the list they begin.
var<workgroup> listed_pairs: atomic<u32>;
var<workgroup> first_place: u32;

// One tile: x counts those of the right side, y those of the left.
@compute @workgroup_size(16, 16)
fn pairs(
    @builtin(workgroup_id) group: vec3<u32>,
    @builtin(local_invocation_id) local: vec3<u32>,
    @builtin(local_invocation_index) index: u32,
) {
    if index == 0u {
        atomicStore(&listed_pairs, 0u);
    }
    let left_four = (job.first_left + group.y) * FOURS + local.y;
    let right_four = (job.first_right + group.x) * FOURS + local.x;
    let products = tile(left_four - local.y, right_four - local.x, job.words, local.xy);
    var sums = vec2(0u);
    // Bit 4j + i: row i and column j are listed.
    var mask = 0u;
    for (var j = 0u; j < 4u; j++) {
        let column = right_four * 4u + j;
        for (var i = 0u; i < 4u; i++) {
            let row = left_four * 4u + i;
            var checked = bitcast<u32>(products[j][i]);
            let is_pair = row < job.left_count && column < job.right_count
                && (job.is_triangle == 0u || row < column);
            if is_pair && is_listed(products[j][i], left[row].value, right[column].value) {
                mask |= 1u << (4u * j + i);
                checked += LISTED;
            }
            sums += checked * weights_of(left[row]) * weights_of(right[column]);
        }
    }
    let before = atomicAdd(&listed_pairs, countOneBits(mask));
    let total = workgroup_sum(sums, index);
    if index == 0u {
        atomicAdd(&found[0], total.x);
        atomicAdd(&found[1], total.y);
        first_place = atomicAdd(&found[2], atomicLoad(&listed_pairs));
    }
    workgroupBarrier();
    for (var place = first_place + before; mask != 0u && place < job.capacity; place++) {
        let bit = firstTrailingBit(mask);
        mask &= mask - 1u;
        atomicStore(&found[3u + 2u * place], left_four * 4u + bit % 4u + 1u);
        atomicStore(&found[4u + 2u * place], right_four * 4u + bit / 4u + 1u);
    }
}
