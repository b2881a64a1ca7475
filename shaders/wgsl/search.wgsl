// Which rows of a corpus may be among the nearest to each query: three passes over rows of signed bytes.
//
// The key of a query and a row is the product of their tails, plus that of their heads, less the row's offset. `scan` finds
// the greatest key of each strip of the corpus, `choose` from those a floor under the k-th greatest key (where floors are not
// given), and `list` lists the rows whose key reaches the floor, once that is lowered by the query's reach. Only strips that
// have such a row are read a second time, and no matrix of keys is kept.
//
// `ranked_search.wgsl` completes it: it scales the tails, and writes the keys.

struct Job {
    // Words of a row, a multiple of 16.
    words: u32,
    // Queries, without padding.
    queries: u32,
    // Tiles of 64 rows in a strip.
    strip_tiles: u32,
    // Strips of the whole corpus.
    strips: u32,
    // Where the part of the corpus that is bound begins.
    first_strip: u32,
    first_row: u32,
    // How many nearest rows `choose` is to find a floor for.
    wanted: u32,
    // Places in the list of a query.
    capacity: u32,
    // Offsets are shifted right by so many bits, 0 to 31.
    shift: u32,
    // Coordinates of a head, at most 8.
    directions: u32,
    // Where the heads begin in `left_rows` and `right_rows`. They are laid out like rows with a word for each direction.
    left_heads: u32,
    right_heads: u32,
    // The first query of `list`.
    first_query: u32,
}

struct Query {
    // The floor: given, or chosen by `choose`.
    floor: i32,
    // How far below the floor the key of a wanted row can lie; the greatest number stands for any distance.
    reach: u32,
    weights: array<u32, 2>,
}

@group(0) @binding(0) var<uniform> job: Job;
@group(0) @binding(1) var<storage, read> left_rows: array<vec4<u32>>; // the queries
@group(0) @binding(2) var<storage, read> right_rows: array<vec4<u32>>; // the part of the corpus
@group(0) @binding(3) var<storage, read> rows: array<Row>; // of the corpus; the value is the row's offset
@group(0) @binding(4) var<storage, read> allowed: array<u32>; // bit i of word w: row 32w + i may be found
@group(0) @binding(5) var<storage, read_write> strips: array<i32>; // by query and strip the greatest key
@group(0) @binding(6) var<storage, read_write> queries: array<Query>;
// Σ query's weight · row's weight · (tails + whole + mixed) for each of the two weights, modulo 2³², where query 0 also
// adds what `known` says of the row; then by query how many rows were found; then by query the first `capacity` of them,
// counted from 1.
@group(0) @binding(7) var<storage, read_write> found: array<atomic<u32>>;

// Below every key.
const NONE = -2147483647 - 1;

var<workgroup> total: atomic<u32>;

// A coordinate of a head has 14 bits of fraction.
const FRACTION = 14u;

// Products of heads, from coordinates split into a nearest integer and a rest: Σ integer · integer, and Σ integer · rest.
struct HeadProducts {
    whole: vec4<i32>,
    mixed: vec4<i32>,
}

// Adds the products of one coordinate of four heads with that of another.
fn meet_heads(sums: HeadProducts, four: vec4<u32>, one: u32) -> HeadProducts {
    let a = (bitcast<vec4<i32>>(four) + (1 << (FRACTION - 1u))) >> vec4(FRACTION);
    let b = (bitcast<i32>(one) + (1 << (FRACTION - 1u))) >> FRACTION;
    let a_rest = bitcast<vec4<i32>>(four) - a * (1 << FRACTION);
    let b_rest = bitcast<i32>(one) - b * (1 << FRACTION);
    return HeadProducts(sums.whole + a * b, sums.mixed + a * b_rest + a_rest * b);
}

// Keys before the offset is taken off.
fn joined(tails: vec4<i32>, heads: HeadProducts) -> vec4<i32> {
    return tails + heads.whole + (heads.mixed >> vec4(FRACTION));
}

fn left_head(four: u32, direction: u32) -> vec4<u32> {
    return left_rows[job.left_heads + word_at(four, direction, job.directions + SCALE_WORDS)];
}

fn right_head(four: u32, direction: u32) -> vec4<u32> {
    return right_rows[job.right_heads + word_at(four, direction, job.directions + SCALE_WORDS)];
}

fn is_allowed(row: u32) -> bool {
    return ((allowed[row / 32u] >> (row % 32u)) & 1u) == 1u;
}

// What decides beside its products whether a row is found, so that the checksums cover it: its offset, and with every 32nd
// row who of the 32 is allowed.
fn known(row: u32) -> u32 {
    return bitcast<u32>(rows[row].value) + select(0u, allowed[row / 32u], row % 32u == 0u);
}

// What an invocation has found for four queries: their greatest keys, and their shares of the two checksums.
struct Scanned {
    greatest: vec4<i32>,
    sums: array<vec4<u32>, 2>,
}

// Adds four rows, given the products of their tails with those of the queries.
fn add_rows(before: Scanned, products: array<vec4<i32>, 4>, query_four: u32, row_four: u32) -> Scanned {
    var heads = array<HeadProducts, 4>();
    for (var direction = 0u; direction < job.directions; direction++) {
        let left = left_head(query_four, direction);
        let right = right_head(row_four, direction);
        heads[0] = meet_heads(heads[0], left, right.x);
        heads[1] = meet_heads(heads[1], left, right.y);
        heads[2] = meet_heads(heads[2], left, right.z);
        heads[3] = meet_heads(heads[3], left, right.w);
    }
    let of_queries = left_scales(query_four);
    let of_rows = right_scales(row_four);
    var scanned = before;
    for (var j = 0u; j < 4u; j++) {
        let row = row_four * 4u + j;
        if is_allowed(row) {
            let tails = scaled(products[j], of_queries, vec4(of_rows[j]));
            scanned.greatest = max(scanned.greatest, joined(tails, heads[j]) - vec4(rows[row].value >> job.shift));
        }
        var summed = bitcast<vec4<u32>>(products[j]) + bitcast<vec4<u32>>(heads[j].whole)
            + bitcast<vec4<u32>>(heads[j].mixed);
        // Once: weights are odd, and times an even number of them the highest bit would count for nothing.
        summed.x += select(0u, known(row) + of_rows[j], query_four == 0u);
        summed += select(vec4(0u), of_queries, job.first_strip == 0u && row == 0u);
        scanned.sums[0] += summed * rows[row].weights[0];
        scanned.sums[1] += summed * rows[row].weights[1];
    }
    return scanned;
}

// Adds the workgroup's share to the checksums. All invocations must call it; it is also a workgroup barrier.
fn add_checksums(scanned: Scanned, query_four: u32, index: u32) {
    var own = vec2(0u);
    for (var i = 0u; i < 4u; i++) {
        let weights = queries[query_four * 4u + i].weights;
        own += vec2(scanned.sums[0][i] * weights[0], scanned.sums[1][i] * weights[1]);
    }
    let checksums = workgroup_sum(own, index);
    if index == 0u {
        atomicAdd(&found[0], checksums.x);
        atomicAdd(&found[1], checksums.y);
    }
}

// One strip (x) and 64 queries (y).
@compute @workgroup_size(16, 16)
fn scan(
    @builtin(workgroup_id) group: vec3<u32>,
    @builtin(local_invocation_id) local: vec3<u32>,
    @builtin(local_invocation_index) index: u32,
) {
    let query_four = group.y * FOURS + local.y;
    var scanned = Scanned(vec4(NONE), array<vec4<u32>, 2>());
    for (var i = 0u; i < job.strip_tiles; i++) {
        let first = (group.x * job.strip_tiles + i) * FOURS;
        scanned = add_rows(scanned, tile(group.y * FOURS, first, job.words, local.xy), query_four, first + local.x);
    }
    left_words[local.y][local.x] = bitcast<vec4<u32>>(scanned.greatest);
    add_checksums(scanned, query_four, index);
    // One invocation a query: component index % 4 of the sixteen that share its four.
    if index >= SIDE {
        return;
    }
    var strip = NONE;
    for (var i = 0u; i < FOURS; i++) {
        strip = max(strip, bitcast<i32>(left_words[index / 4u][i][index % 4u]));
    }
    strips[(group.y * SIDE + index) * job.strips + job.first_strip + group.x] = strip;
}

// One query (x). A strip has a row with its greatest key, so the k-th greatest of the strips is a key that k rows reach; it
// is found bit by bit from the highest. With fewer strips than k it is below every key.
@compute @workgroup_size(256)
fn choose(@builtin(workgroup_id) group: vec3<u32>, @builtin(local_invocation_index) index: u32) {
    let first = group.x * job.strips;
    var floor = 0u;
    for (var bit = 0x80000000u; bit > 0u; bit >>= 1u) {
        var count = 0u;
        for (var i = index; i < job.strips; i += 256u) {
            // Flipping the sign orders as unsigned what is ordered as signed.
            let greatest = bitcast<u32>(strips[first + i]) ^ 0x80000000u;
            count += u32(greatest >= (floor | bit));
        }
        if index == 0u {
            atomicStore(&total, 0u);
        }
        workgroupBarrier();
        atomicAdd(&total, count);
        workgroupBarrier();
        if atomicLoad(&total) >= job.wanted {
            floor |= bit;
        }
        workgroupBarrier();
    }
    if index == 0u {
        queries[group.x].floor = bitcast<i32>(floor ^ 0x80000000u);
    }
}

// One strip (x) and one query (y).
@compute @workgroup_size(64)
fn list(@builtin(workgroup_id) group: vec3<u32>, @builtin(local_invocation_index) index: u32) {
    let query = job.first_query + group.y;
    let floor = bitcast<u32>(queries[query].floor);
    // The difference, or what is below every key where it leaves the range.
    let least = bitcast<i32>(floor - min(queries[query].reach, floor ^ 0x80000000u));
    if strips[query * job.strips + job.first_strip + group.x] < least {
        return;
    }
    // The list has overflowed, so the host searches for this query itself.
    if atomicLoad(&found[2u + query]) > job.capacity {
        return;
    }
    for (var i = index; i < job.strip_tiles * FOURS; i += 64u) {
        let four = group.x * job.strip_tiles * FOURS + i;
        var products = vec4(0i);
        for (var word = 0u; word < job.words; word++) {
            let asked = left_rows[word_at(query / 4u, word, job.words)][query % 4u];
            products = meet_four(products, right_rows[word_at(four, word, job.words)], asked);
        }
        var heads = HeadProducts();
        for (var direction = 0u; direction < job.directions; direction++) {
            heads = meet_heads(heads, right_head(four, direction), left_head(query / 4u, direction)[query % 4u]);
        }
        let keys = joined(scaled(products, vec4(left_scales(query / 4u)[query % 4u]), right_scales(four)), heads);
        for (var j = 0u; j < 4u; j++) {
            let row = four * 4u + j;
            let key = keys[j] - (rows[row].value >> job.shift);
            if is_allowed(row) && key >= least {
                let place = atomicAdd(&found[2u + query], 1u);
                if place < job.capacity {
                    atomicStore(&found[2u + job.queries + query * job.capacity + place], job.first_row + row + 1u);
                    write_key(query, place, job.first_row + row + 1u, key);
                }
            }
        }
    }
}
