// The sums of every pair, as dot * 2^14 + shared positions in 64 bits. Nothing is compared here.

@group(0) @binding(3) var<storage, read_write> all_sums: array<vec2<u32>>;

fn write_row(row: u32, column: u32, four: Sums) {
    for (var k = 0u; k < 4u; k++) {
        let j = column + k * STEP;
        if (row < job.left_rows && j < job.right_rows) {
            let dot = plus(plus(shifted(four.high[k], 30u), shifted(four.middle[k], 22u)), shifted(four.low[k], 14u));
            all_sums[row * job.right_rows + j] = plus(dot, vec2(four.positions[k], 0u));
        }
    }
}

@compute @workgroup_size(8, 8)
fn pair_sums(@builtin(workgroup_id) group: vec3<u32>, @builtin(local_invocation_id) local: vec3<u32>) {
    let column = group.x * SIDE + local.x;
    for (var lane = local.y; lane < SIDE; lane += 2u * STEP) {
        let row = group.y * SIDE + lane;
        let sums = sums_of(row, column);
        write_row(row, column, sums[0]);
        write_row(row + STEP, column, sums[1]);
    }
}
