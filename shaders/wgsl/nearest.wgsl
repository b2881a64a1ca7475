// For each row of signed bytes, the entries whose key is within the row's reach of its greatest key.

struct Job {
    // Words of a row, a multiple of 16.
    words: u32,
    // Entries, without padding.
    entries: u32,
}

// A key is 1 + (product + 2^30) · by_product / 2^32 + the entry's offset · by_offset / 2^32, each quotient rounded down.
struct Terms {
    by_product: u32,
    by_offset: u32,
    reach: u32,
    weights: array<u32, 2>,
}

@group(0) @binding(0) var<uniform> job: Job;
@group(0) @binding(1) var<storage, read> left_rows: array<vec4<u32>>; // the rows
@group(0) @binding(2) var<storage, read> right_rows: array<vec4<u32>>; // the entries
@group(0) @binding(3) var<storage, read> rows: array<Terms>;
@group(0) @binding(4) var<storage, read> entries: array<Row>; // the value is the offset, 0 to 2^29
// A list for each row: two checksums, a count, and the entries in any order. A count above ROOM means that some are missing.
// A checksum is the row's weight · (Σ entry's weight · (product + offset) + the row's terms + the list's other words).
@group(0) @binding(5) var<storage, read_write> found: array<u32>;

const LIST = 16u;
const COUNT = 2u;
const ROOM = 13u;

var<workgroup> greatest: array<atomic<u32>, 64>;
var<workgroup> lists: array<atomic<u32>, 1024>;

fn high_words(a: vec4<u32>, b: vec4<u32>) -> vec4<u32> {
    return vec4(product(a.x, b.x).y, product(a.y, b.y).y, product(a.z, b.z).y, product(a.w, b.w).y);
}

// Adds one invocation's three greatest keys of a row, of which it knows two entries, and its sums to the row's list.
fn report(row: u32, terms: Terms, keys: vec3<u32>, ids: vec2<u32>, sums: vec2<u32>) {
    let top = atomicLoad(&greatest[row]);
    // Key 0 stands for no entry.
    let least = max(top - min(top, terms.reach), 1u);
    let list = row * LIST;
    var written = 0u;
    if keys.x >= least {
        written = select(select(1u, 2u, keys.y >= least), ROOM + 1u, keys.z >= least);
        let place = atomicAdd(&lists[list + COUNT], written);
        if place + written <= ROOM {
            atomicStore(&lists[list + COUNT + 1u + place], ids.x);
            if written == 2u {
                atomicStore(&lists[list + COUNT + 2u + place], ids.y);
                written += ids.y;
            }
            written += ids.x;
        }
    }
    atomicAdd(&lists[list], (sums.x + written) * terms.weights[0]);
    atomicAdd(&lists[list + 1u], (sums.y + written) * terms.weights[1]);
}

// 64 rows (x). Sixteen invocations share four rows, and each sees a sixteenth of the entries.
@compute @workgroup_size(16, 16)
fn shortlist(
    @builtin(workgroup_id) group: vec3<u32>,
    @builtin(local_invocation_id) local: vec3<u32>,
    @builtin(local_invocation_index) index: u32,
) {
    // The first tile's barriers come between these zeros and their use.
    for (var word = index; word < SIDE * LIST; word += 256u) {
        atomicStore(&lists[word], 0u);
    }
    if index < SIDE {
        atomicStore(&greatest[index], 0u);
    }
    let row = local.y * 4u;
    let a = rows[group.x * SIDE + row];
    let b = rows[group.x * SIDE + row + 1u];
    let c = rows[group.x * SIDE + row + 2u];
    let d = rows[group.x * SIDE + row + 3u];
    let by_product = vec4(a.by_product, b.by_product, c.by_product, d.by_product);
    let by_offset = vec4(a.by_offset, b.by_offset, c.by_offset, d.by_offset);
    let terms = by_product + by_offset + vec4(a.reach, b.reach, c.reach, d.reach);
    var one_sum = select(vec4(0u), terms, local.x == 0u);
    var other_sum = one_sum;
    var first = vec4(0u);
    var second = vec4(0u);
    var third = vec4(0u);
    var first_id = vec4(0u);
    var second_id = vec4(0u);
    for (var start = 0u; start < job.entries; start += SIDE) {
        let products = tile(group.x * FOURS, start / 4u, job.words, local.xy);
        for (var j = 0u; j < 4u; j++) {
            let id = start + local.x * 4u + j;
            let entry = entries[id];
            let dots = bitcast<vec4<u32>>(products[j]);
            let offset = vec4(bitcast<u32>(entry.value));
            one_sum += (dots + offset) * entry.weights[0];
            other_sum += (dots + offset) * entry.weights[1];
            if id < job.entries {
                let key = 1u + high_words(dots + 0x40000000u, by_product) + high_words(offset, by_offset);
                third = max(third, min(second, key));
                second_id = select(second_id, select(vec4(id), first_id, key > first), key > second);
                second = max(second, min(first, key));
                first_id = select(first_id, vec4(id), key > first);
                first = max(first, key);
            }
        }
    }
    atomicMax(&greatest[row], first.x);
    atomicMax(&greatest[row + 1u], first.y);
    atomicMax(&greatest[row + 2u], first.z);
    atomicMax(&greatest[row + 3u], first.w);
    workgroupBarrier();
    report(row, a, vec3(first.x, second.x, third.x), vec2(first_id.x, second_id.x), vec2(one_sum.x, other_sum.x));
    report(row + 1u, b, vec3(first.y, second.y, third.y), vec2(first_id.y, second_id.y), vec2(one_sum.y, other_sum.y));
    report(row + 2u, c, vec3(first.z, second.z, third.z), vec2(first_id.z, second_id.z), vec2(one_sum.z, other_sum.z));
    report(row + 3u, d, vec3(first.w, second.w, third.w), vec2(first_id.w, second_id.w), vec2(one_sum.w, other_sum.w));
    workgroupBarrier();
    for (var word = index; word < SIDE * LIST; word += 256u) {
        found[group.x * SIDE * LIST + word] = atomicLoad(&lists[word]);
    }
}
