// Completes `search.wgsl` with a scale for each tail, keys in the lists, and a scan for few queries.

// The scale of a tail follows the coordinates of its head. It is 0 to 1, in units of 2^-15.
const SCALE_WORDS = 1u;

fn left_scales(four: u32) -> vec4<u32> {
    return left_head(four, job.directions);
}

fn right_scales(four: u32) -> vec4<u32> {
    return right_head(four, job.directions);
}

// Rounds down. The two halves of a number are multiplied separately, so that nothing leaves 32 bits.
fn times(numbers: vec4<i32>, scales: vec4<u32>) -> vec4<i32> {
    let by = bitcast<vec4<i32>>(scales);
    return (numbers >> vec4(15u)) * by + (((numbers & vec4(0x7fff)) * by) >> vec4(15u));
}

fn scaled(products: vec4<i32>, left: vec4<u32>, right: vec4<u32>) -> vec4<i32> {
    return times(times(products, left), right);
}

// The lists of rows are followed by a checksum of each list, and then by the lists of their keys.
fn write_key(query: u32, place: u32, row: u32, key: i32) {
    let first = 2u + job.queries * (1u + job.capacity);
    let weights = queries[query].weights;
    atomicAdd(&found[first + query], (row * weights[0]) ^ (bitcast<u32>(key) * weights[1]));
    atomicStore(&found[first + job.queries + query * job.capacity + place], bitcast<u32>(key));
}

var<workgroup> greatest_of_fours: array<vec4<i32>, 64>;

// As `scan`, for four tiles (x) and four queries (y). Each word of a row is used once, so none passes through workgroup
// memory, and no product is spent on the 60 queries that would pad a tile.
@compute @workgroup_size(64)
fn scan_few(@builtin(workgroup_id) group: vec3<u32>, @builtin(local_invocation_index) index: u32) {
    let row_four = group.x * 64u + index;
    var products = array<vec4<i32>, 4>();
    let first_left = word_at(group.y, 0u, job.words);
    let first_right = word_at(row_four, 0u, job.words);
    for (var first = 0u; first < job.words; first += 4u) {
        // Four loads are in flight at a time.
        for (var word = 0u; word < 4u; word++) {
            let left = left_rows[first_left + (first + word) * FOURS];
            let right = right_rows[first_right + (first + word) * FOURS];
            products[0] = meet_four(products[0], left, right.x);
            products[1] = meet_four(products[1], left, right.y);
            products[2] = meet_four(products[2], left, right.z);
            products[3] = meet_four(products[3], left, right.w);
        }
    }
    let scanned = add_rows(Scanned(vec4(NONE), array<vec4<u32>, 2>()), products, group.y, row_four);
    greatest_of_fours[index] = scanned.greatest;
    add_checksums(scanned, group.y, index);
    // The first four invocations of each strip take one query each.
    let fours = job.strip_tiles * FOURS;
    let lane = index % fours;
    if lane < 4u {
        var greatest = NONE;
        for (var i = 0u; i < fours; i++) {
            greatest = max(greatest, greatest_of_fours[index - lane + i][lane]);
        }
        strips[(group.y * 4u + lane) * job.strips + job.first_strip + row_four / fours] = greatest;
    }
}
