// Which pairs of rows may be other than orthogonal: all that the host still has to judge.
//
// A pair is left out only if it surely is orthogonal: |dot| * 2^13 < reach * root and the index of
// shared positions lies below its threshold, both compared in integers that nothing rounds.

struct Row {
    reach: u32,      // floor of the norm times the orthogonal threshold times 2^7
    root: u32,       // floor of the norm times 2^6
    positions: u32,  // structural threshold in 10^-4 times the number of positions
    weight_a: u32,   // what a pair with this right row weighs in the checksums of its left row
    weight_b: u32,
}

@group(0) @binding(3) var<storage, read> left: array<Row>;
@group(0) @binding(4) var<storage, read> right: array<Row>;
@group(0) @binding(5) var<storage, read_write> list: array<u32>;
@group(0) @binding(6) var<storage, read_write> tallies: array<atomic<u32>>;

const WRITTEN = 0x80000000u;
// Before the tallies of rows: entries found, workgroups done.
const HEADER = 2u;
const TALLIES = 3u;

var<workgroup> row_tallies: array<atomic<u32>, 96>;
var<workgroup> found: atomic<u32>;
var<workgroup> place: u32;

fn magnitude(a: vec2<u32>) -> vec2<u32> {
    if (bitcast<i32>(a.y) < 0) {
        return plus(~a, vec2(1u, 0u));
    }
    return a;
}

fn surely_orthogonal(high: i32, middle: i32, low: i32, shared_positions: u32, l: Row, r: Row) -> bool {
    let dot = plus(plus(shifted(high, 29u), shifted(middle, 21u)), shifted(low, 13u));
    return below(magnitude(dot), product(l.reach, r.root))
        && shared_positions * job.structural_factor < l.positions + r.positions;
}

// Adds one left row's four pairs to its checksums, and tells which of them the host has to judge.
fn row_of_pairs(lane: u32, columns: vec4<u32>, four: Sums, first_row: u32) -> u32 {
    let i = first_row + lane;
    if (i >= job.left_rows) {
        return 0u;
    }
    let l = left[job.left_first + i];
    var mask = 0u;
    var sums = vec2(0u, 0u);
    for (var k = 0u; k < 4u; k++) {
        let j = columns[k];
        if (j < job.right_rows) {
            let r = right[job.right_first + j];
            let mixed = bitcast<u32>(four.high[k]) + job.mix_middle * bitcast<u32>(four.middle[k])
                + job.mix_low * bitcast<u32>(four.low[k]) + job.mix_shared * four.positions[k];
            sums += mixed * vec2(r.weight_a, r.weight_b);
            let counts = job.triangle == 0u || job.left_first + i < job.right_first + j;
            if (counts && !surely_orthogonal(four.high[k], four.middle[k], four.low[k], four.positions[k], l, r)) {
                mask |= 1u << k;
            }
        }
    }
    atomicAdd(&row_tallies[lane * TALLIES], sums.x);
    atomicAdd(&row_tallies[lane * TALLIES + 1u], sums.y);
    atomicAdd(&row_tallies[lane * TALLIES + 2u], countOneBits(mask));
    return mask;
}

@compute @workgroup_size(8, 8)
fn conflict_matrix(
    @builtin(workgroup_id) group: vec3<u32>, @builtin(local_invocation_id) local: vec3<u32>,
    @builtin(local_invocation_index) index: u32,
) {
    let first_row = group.y * SIDE;
    let first_column = group.x * SIDE;
    // No pair i < j: the whole workgroup agrees, so leaving before the barriers is uniform.
    if (job.triangle != 0u && job.right_first + first_column < job.left_first + first_row) {
        if (index == 0u) {
            atomicAdd(&tallies[1], 1u);
        }
        return;
    }

    for (var t = index; t < SIDE * TALLIES; t += STEP * STEP) {
        atomicStore(&row_tallies[t], 0u);
    }
    if (index == 0u) {
        atomicStore(&found, 0u);
    }
    workgroupBarrier();

    let row = first_row + local.y;
    let column = first_column + local.x;
    let columns = vec4(column, column + STEP, column + 2u * STEP, column + 3u * STEP);
    var mask = 0u;
    for (var lane = local.y; lane < SIDE; lane += 2u * STEP) {
        let sums = sums_of(first_row + lane, column);
        let first = row_of_pairs(lane, columns, sums[0], first_row);
        let second = row_of_pairs(lane + STEP, columns, sums[1], first_row);
        mask |= (first | (second << 4u)) << (lane / STEP * 4u);
    }

    // One place in the list for the whole workgroup, one in that for each invocation.
    let before = atomicAdd(&found, countOneBits(mask));
    workgroupBarrier();
    if (index == 0u) {
        place = atomicAdd(&tallies[0], atomicLoad(&found));
        atomicAdd(&tallies[1], 1u);
    }
    if (index < SIDE && first_row + index < job.left_rows) {
        for (var t = 0u; t < TALLIES; t++) {
            let sum = atomicLoad(&row_tallies[index * TALLIES + t]);
            atomicAdd(&tallies[HEADER + (first_row + index) * TALLIES + t], sum);
        }
    }
    workgroupBarrier();
    var entry = place + before;
    while (mask != 0u) {
        let bit = firstTrailingBit(mask);
        mask &= mask - 1u;
        if (entry < job.capacity) {
            list[entry] = WRITTEN | ((row + (bit >> 2u) * STEP) << 15u) | (column + (bit & 3u) * STEP);
        }
        entry++;
    }
}
