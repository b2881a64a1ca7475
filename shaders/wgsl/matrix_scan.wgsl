// A scan on the matrix units. The file at the end gives the side of a matrix.
//
// A subgroup holds 4 × 4 matrices of sums, and loads their factors straight from the packed rows. WGSL has no arrays
// of matrices, so the sixteen are written out.
enable f16;
enable wgpu_cooperative_matrix;

alias Packed = f16;

const THREADS: u32 = 128u;
// Rows of each side of a subgroup's part of the tile, and how many parts lie side by side.
const PART: u32 = 4u * SIDE;
const PARTS_ACROSS: u32 = TILE / PART;
// Vectors between two rows of `sums`. One of padding spreads the rows over the memory banks.
const PITCH: u32 = PART / 4u + 1u;

// WGSL has no access to the elements of a matrix, so each subgroup passes four at a time through here.
var<workgroup> sums: array<vec4<f32>, THREADS / MIN_LANES * SIDE * PITCH>;

// The index of the first component of a row.
fn start_of(place: u32) -> u32 {
    return (first_block(place) * BLOCK + place % BLOCK) * BLOCK;
}

// Offers the sums that a subgroup has stored. A lane keeps to four columns, and takes its turn at the rows.
//
// A subgroup barrier would not order workgroup memory. All subgroups have as many parts, so all reach these barriers.
fn inspect(stored: u32, lane: u32, lanes: u32, first_row: u32, column: u32, columns: Columns) {
    workgroupBarrier();
    for (var row = lane / SIDE; row < SIDE; row += lanes / SIDE) {
        offer_four(sums[stored + row * PITCH + lane % SIDE], first_row + row, column, columns);
    }
    workgroupBarrier();
}

@compute @workgroup_size(THREADS)
fn scan(
    @builtin(workgroup_id) group: vec3<u32>,
    @builtin(local_invocation_index) thread: u32,
    @builtin(subgroup_id) subgroup: u32,
    @builtin(num_subgroups) subgroups: u32,
    @builtin(subgroup_invocation_id) lane: u32,
    @builtin(subgroup_size) lanes: u32,
) {
    begin_tile(group.xy, thread, THREADS);

    for (var part = subgroup; part < PARTS_ACROSS * PARTS_ACROSS; part += subgroups) {
        let row = part / PARTS_ACROSS * PART;
        let column = part % PARTS_ACROSS * PART;
        let left = vec4(
            start_of(origin.x + row),
            start_of(origin.x + row + SIDE),
            start_of(origin.x + row + 2u * SIDE),
            start_of(origin.x + row + 3u * SIDE),
        );
        let right = vec4(
            start_of(origin.y + column),
            start_of(origin.y + column + SIDE),
            start_of(origin.y + column + 2u * SIDE),
            start_of(origin.y + column + 3u * SIDE),
        );

        var s00 = Sums(); var s01 = Sums(); var s02 = Sums(); var s03 = Sums();
        var s10 = Sums(); var s11 = Sums(); var s12 = Sums(); var s13 = Sums();
        var s20 = Sums(); var s21 = Sums(); var s22 = Sums(); var s23 = Sums();
        var s30 = Sums(); var s31 = Sums(); var s32 = Sums(); var s33 = Sums();
        for (var component = 0u; component < job.blocks * BLOCK; component += SIDE) {
            let at = component / BLOCK * BLOCK * BLOCK + component % BLOCK;
            let b0 = coopLoad<Right>(&right_rows[right[0] + at], BLOCK);
            let b1 = coopLoad<Right>(&right_rows[right[1] + at], BLOCK);
            let b2 = coopLoad<Right>(&right_rows[right[2] + at], BLOCK);
            let b3 = coopLoad<Right>(&right_rows[right[3] + at], BLOCK);

            let a0 = coopLoadT<Left>(&left_rows[left[0] + at], BLOCK);
            s00 = coopMultiplyAdd(a0, b0, s00);
            s01 = coopMultiplyAdd(a0, b1, s01);
            s02 = coopMultiplyAdd(a0, b2, s02);
            s03 = coopMultiplyAdd(a0, b3, s03);

            let a1 = coopLoadT<Left>(&left_rows[left[1] + at], BLOCK);
            s10 = coopMultiplyAdd(a1, b0, s10);
            s11 = coopMultiplyAdd(a1, b1, s11);
            s12 = coopMultiplyAdd(a1, b2, s12);
            s13 = coopMultiplyAdd(a1, b3, s13);

            let a2 = coopLoadT<Left>(&left_rows[left[2] + at], BLOCK);
            s20 = coopMultiplyAdd(a2, b0, s20);
            s21 = coopMultiplyAdd(a2, b1, s21);
            s22 = coopMultiplyAdd(a2, b2, s22);
            s23 = coopMultiplyAdd(a2, b3, s23);

            let a3 = coopLoadT<Left>(&left_rows[left[3] + at], BLOCK);
            s30 = coopMultiplyAdd(a3, b0, s30);
            s31 = coopMultiplyAdd(a3, b1, s31);
            s32 = coopMultiplyAdd(a3, b2, s32);
            s33 = coopMultiplyAdd(a3, b3, s33);
        }

        let stored = subgroup * SIDE * PITCH;
        let at = stored + vec4(0u, 1u, 2u, 3u) * (SIDE / 4u);
        let own_column = column + lane % SIDE * 4u;
        let columns = columns_from(own_column);

        coopStoreT(s00, &sums[at[0]], PITCH);
        coopStoreT(s01, &sums[at[1]], PITCH);
        coopStoreT(s02, &sums[at[2]], PITCH);
        coopStoreT(s03, &sums[at[3]], PITCH);
        inspect(stored, lane, lanes, row, own_column, columns);

        coopStoreT(s10, &sums[at[0]], PITCH);
        coopStoreT(s11, &sums[at[1]], PITCH);
        coopStoreT(s12, &sums[at[2]], PITCH);
        coopStoreT(s13, &sums[at[3]], PITCH);
        inspect(stored, lane, lanes, row + SIDE, own_column, columns);

        coopStoreT(s20, &sums[at[0]], PITCH);
        coopStoreT(s21, &sums[at[1]], PITCH);
        coopStoreT(s22, &sums[at[2]], PITCH);
        coopStoreT(s23, &sums[at[3]], PITCH);
        inspect(stored, lane, lanes, row + 2u * SIDE, own_column, columns);

        coopStoreT(s30, &sums[at[0]], PITCH);
        coopStoreT(s31, &sums[at[1]], PITCH);
        coopStoreT(s32, &sums[at[2]], PITCH);
        coopStoreT(s33, &sums[at[3]], PITCH);
        inspect(stored, lane, lanes, row + 3u * SIDE, own_column, columns);
    }

    if (thread == 0u) {
        end_tile();
    }
}

