
// What happens to a list between and after the scans. A workgroup has one list.

const THREADS: u32 = 64u;
// The k-th value is found digit by digit, from the highest.
const DIGIT_BITS: u32 = 4u;
const DIGITS: u32 = 32u / DIGIT_BITS;
const RADIX: u32 = 1u << DIGIT_BITS;

struct Job {
    first_state: u32,
    room: u32,
    k: u32,
    crowd: u32,
}

struct Head {
    start: u32,
    count: u32,
    need: f32,
    checksum: u32,
}

@group(0) @binding(0) var<uniform> job: Job;
@group(0) @binding(1) var<storage, read_write> states: array<State>;
@group(0) @binding(2) var<storage, read_write> lists: array<Candidate>;
@group(0) @binding(3) var<storage, read_write> total: array<atomic<u32>>;
@group(0) @binding(4) var<storage, read_write> heads: array<Head>;
@group(0) @binding(5) var<storage, read_write> gathered: array<Candidate>;

var<workgroup> histograms: array<atomic<u32>, DIGITS * RADIX>;
var<workgroup> running_sum: atomic<u32>;
// What the first invocation tells the others.
var<workgroup> announced: vec2<u32>;

// The bits of a float, changed so that they have the order of the floats; and back.
fn ordered(value: f32) -> u32 {
    let bits = bitcast<u32>(value);
    return select(bits | 0x80000000u, ~bits, bits >= 0x80000000u);
}

fn from_ordered(key: u32) -> f32 {
    return bitcast<f32>(select(~key, key & 0x7fffffffu, key >= 0x80000000u));
}

// The k-th greatest lower bound among at least k candidates.
fn kth_lower_bound(first: u32, count: u32, thread: u32) -> f32 {
    for (var bin = thread; bin < DIGITS * RADIX; bin += THREADS) {
        atomicStore(&histograms[bin], 0u);
    }
    workgroupBarrier();

    var prefix = 0u;
    var rank = job.k;
    for (var place = 0u; place < DIGITS; place++) {
        for (var at = thread; at < count; at += THREADS) {
            let candidate = lists[first + at];
            let leading = ordered(candidate.upper - candidate.width) >> (32u - DIGIT_BITS * (place + 1u));
            if (leading / RADIX == prefix) {
                atomicAdd(&histograms[place * RADIX + leading % RADIX], 1u);
            }
        }
        workgroupBarrier();

        var digit = RADIX - 1u;
        for (; digit > 0u; digit--) {
            let with_digit = atomicLoad(&histograms[place * RADIX + digit]);
            if (with_digit >= rank) {
                break;
            }
            rank -= with_digit;
        }
        prefix = prefix * RADIX + digit;
    }
    return from_ordered(prefix);
}

// Raises a list's need to what its k-th best candidate is sure to reach, and drops the candidates below that.
@compute @workgroup_size(THREADS)
fn raise_need(@builtin(workgroup_id) group: vec3<u32>, @builtin(local_invocation_index) thread: u32) {
    let state = job.first_state + group.x;
    let first = group.x * job.room;
    if (thread == 0u) {
        announced.x = atomicLoad(&states[state].count);
        atomicStore(&running_sum, 0u);
    }
    let offered = workgroupUniformLoad(&announced).x;
    if (offered < job.k) {
        return;
    }

    let count = min(offered, job.room);
    let earlier_need = states[state].need;
    let need = max(earlier_need, kth_lower_bound(first, count, thread) - states[state].terms.width);

    // A candidate moves only to a position that has been read.
    for (var start = 0u; start < count; start += THREADS) {
        let candidate = lists[first + min(start + thread, count - 1u)];
        storageBarrier();
        if (start + thread < count && candidate.upper >= need) {
            lists[first + atomicAdd(&running_sum, 1u)] = candidate;
        }
        workgroupBarrier();
    }

    if (thread == 0u) {
        // A list that has lost candidates is of no use. It starts again, so that its need keeps rising.
        let is_whole = offered <= job.room;
        atomicStore(&states[state].count, select(0u, atomicLoad(&running_sum), is_whole));
        states[state].has_overflowed |= u32(!is_whole);
        states[state].need = select(need, UNREACHABLE, offered > job.crowd);
    }
}

// Copies the complete lists behind each other, in any order, for the host to read.
@compute @workgroup_size(THREADS)
fn gather(@builtin(workgroup_id) group: vec3<u32>, @builtin(local_invocation_index) thread: u32) {
    let state = job.first_state + group.x;
    if (thread == 0u) {
        let count = max(atomicLoad(&states[state].count), states[state].has_overflowed * (job.room + 1u));
        announced = vec2(atomicAdd(&total[0], select(0u, count, count <= job.room)), count);
        atomicStore(&running_sum, 0u);
    }
    let head = workgroupUniformLoad(&announced);

    var checksum = 0u;
    for (var at = thread; at < select(0u, head.y, head.y <= job.room); at += THREADS) {
        let candidate = lists[group.x * job.room + at];
        gathered[head.x + at] = candidate;
        checksum += candidate.row * 0x9e3779b1u + bitcast<u32>(candidate.upper) * 3u + bitcast<u32>(candidate.width);
    }
    atomicAdd(&running_sum, checksum);
    workgroupBarrier();

    if (thread == 0u) {
        let need = states[state].need;
        heads[group.x] = Head(head.x, head.y, need, atomicLoad(&running_sum) + head.y + bitcast<u32>(need) + state + 1u);
    }
}
