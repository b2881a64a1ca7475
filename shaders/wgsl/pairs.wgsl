// Prelude: the dot products of rows of codes, and how many positions they share.
//
// A code is 256 * high + low with both in -128..=127, so a dot product of codes is
// 2^16 * high.high + 2^8 * (high.low + low.high) + low.low, three sums of products of signed bytes.
//
// A workgroup has 32 x 32 pairs, and an invocation 4 x 4, which are 8 rows and 8 columns apart. It takes two left rows at a
// time, because the sums of all four would spill registers.

// The chunks of this many rows alternate in memory, so that neighbours' loads are coalesced.
const INTERLEAVED = 8u;

struct Job {
    left_first: u32,
    left_rows: u32,
    right_first: u32,
    right_rows: u32,
    row_chunks: u32,       // chunks of 16 bytes that a row takes up
    planes: u32,           // 1 where codes are multiples of 256, which have no low plane
    code_chunks: u32,      // chunks of one plane
    bit_chunks: u32,       // chunks of presence bits, behind the planes
    triangle: u32,         // 1: left and right are the same rows, and only pairs i < j count
    structural_factor: u32, // 10^4 + the structural threshold in 10^-4
    capacity: u32,         // entries of the list
    mix_middle: u32,       // what the three other sums weigh in a row's checksum
    mix_low: u32,
    mix_shared: u32,
    unused_0: u32,
    unused_1: u32,
}

// Of one left row with four right rows.
struct Sums {
    high: vec4<i32>,
    middle: vec4<i32>,
    low: vec4<i32>,
    positions: vec4<u32>,
}

@group(0) @binding(0) var<uniform> job: Job;
@group(0) @binding(1) var<storage, read> left_codes: array<vec4<u32>>;
@group(0) @binding(2) var<storage, read> right_codes: array<vec4<u32>>;

const SIDE = 32u;
const STEP = 8u;

fn dot16(a: vec4<u32>, b: vec4<u32>) -> i32 {
    return dot4I8Packed(a.x, b.x) + dot4I8Packed(a.y, b.y) + dot4I8Packed(a.z, b.z) + dot4I8Packed(a.w, b.w);
}

fn dots(a: vec4<u32>, b: array<vec4<u32>, 4>) -> vec4<i32> {
    return vec4(dot16(a, b[0]), dot16(a, b[1]), dot16(a, b[2]), dot16(a, b[3]));
}

fn common_of(a: vec4<u32>, b: vec4<u32>) -> u32 {
    let bits = countOneBits(a & b);
    return bits.x + bits.y + bits.z + bits.w;
}

fn commons(a: vec4<u32>, b: array<vec4<u32>, 4>) -> vec4<u32> {
    return vec4(common_of(a, b[0]), common_of(a, b[1]), common_of(a, b[2]), common_of(a, b[3]));
}

fn shifted(x: i32, by: u32) -> vec2<u32> {
    return vec2(bitcast<u32>(x) << by, bitcast<u32>(x >> (32u - by)));
}

// The first chunk of a row. Its next chunk is INTERLEAVED further.
fn chunk_of(first: u32, row: u32, rows: u32) -> u32 {
    // Lanes behind the last row repeat it; their pairs are never counted.
    let at = first + min(row, rows - 1u);
    return at / INTERLEAVED * INTERLEAVED * job.row_chunks + at % INTERLEAVED;
}

// The sums of the 2 x 4 pairs that begin with this one, by left row.
fn sums_of(row: u32, column: u32) -> array<Sums, 2> {
    let l0 = chunk_of(job.left_first, row, job.left_rows);
    let l1 = chunk_of(job.left_first, row + STEP, job.left_rows);
    let r0 = chunk_of(job.right_first, column, job.right_rows);
    let r1 = chunk_of(job.right_first, column + STEP, job.right_rows);
    let r2 = chunk_of(job.right_first, column + 2u * STEP, job.right_rows);
    let r3 = chunk_of(job.right_first, column + 3u * STEP, job.right_rows);

    var high0 = vec4(0i); var high1 = vec4(0i);
    var middle0 = vec4(0i); var middle1 = vec4(0i);
    var low0 = vec4(0i); var low1 = vec4(0i);
    for (var chunk = 0u; chunk < job.code_chunks; chunk++) {
        let c = chunk * INTERLEAVED;
        let rh = array(right_codes[r0 + c], right_codes[r1 + c], right_codes[r2 + c], right_codes[r3 + c]);
        let lh0 = left_codes[l0 + c];
        let lh1 = left_codes[l1 + c];
        high0 += dots(lh0, rh);
        high1 += dots(lh1, rh);
        if (job.planes == 2u) {
            let b = job.code_chunks * INTERLEAVED + c;
            let rl = array(right_codes[r0 + b], right_codes[r1 + b], right_codes[r2 + b], right_codes[r3 + b]);
            let ll0 = left_codes[l0 + b];
            let ll1 = left_codes[l1 + b];
            middle0 += dots(lh0, rl) + dots(ll0, rh);
            middle1 += dots(lh1, rl) + dots(ll1, rh);
            low0 += dots(ll0, rl);
            low1 += dots(ll1, rl);
        }
    }
    var common0 = vec4(0u); var common1 = vec4(0u);
    let bits = job.code_chunks * job.planes;
    for (var chunk = 0u; chunk < job.bit_chunks; chunk++) {
        let c = (bits + chunk) * INTERLEAVED;
        let rb = array(right_codes[r0 + c], right_codes[r1 + c], right_codes[r2 + c], right_codes[r3 + c]);
        common0 += commons(left_codes[l0 + c], rb);
        common1 += commons(left_codes[l1 + c], rb);
    }

    return array(Sums(high0, middle0, low0, common0), Sums(high1, middle1, low1, common1));
}
