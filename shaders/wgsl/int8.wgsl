// Rounds f32 values to int8 codes in fixed point, and marks those that are too near to a tie to be sure.

struct Job {
    // Groups of four values in a row, and in all rows.
    row_fours: u32,
    fours: u32,
}

// A value's position above code −128 is (fixed(value, unit) − origin) · multiplier / 2^32, with 21 fractional bits.
struct Terms {
    unit: i32,
    origin: u32,
    multiplier: u32,
}

@group(0) @binding(0) var<uniform> job: Job;
@group(0) @binding(1) var<storage, read> values: array<vec4<u32>>; // the bits of f32
@group(0) @binding(2) var<storage, read> rows: array<Terms>;
@group(0) @binding(3) var<storage, read_write> codes: array<u32>;
@group(0) @binding(4) var<storage, read_write> doubts: array<u32>; // a bit for each four

const BLOCK = 256u;
const DOUBT_WORDS = BLOCK / 32u;
const HALF = 0x100000u;
// More than a position can be off by.
const DOUBT = 4u;

var<workgroup> marks: array<atomic<u32>, DOUBT_WORDS>;

// The f32 with these bits, divided by 2^(unit − 150) and rounded towards zero, modulo 2^32.
fn fixed(bits: u32, unit: i32) -> u32 {
    let exponent = (bits >> 23u) & 0xffu;
    let mantissa = (bits & 0x7fffffu) | select(0x800000u, 0u, exponent == 0u);
    let shift = i32(max(exponent, 1u)) - unit;
    let places = u32(abs(shift));
    let shifted = select(mantissa << (places & 31u), mantissa >> (places & 31u), shift < 0);
    let magnitude = select(shifted, 0u, places > 31u);
    return select(magnitude, 0u - magnitude, bits >= 0x80000000u);
}

fn position(bits: u32, terms: Terms) -> u32 {
    return product(fixed(bits, terms.unit) - terms.origin, terms.multiplier).y;
}

// 256 fours (x).
@compute @workgroup_size(256)
fn encode(@builtin(workgroup_id) group: vec3<u32>, @builtin(local_invocation_index) index: u32) {
    if index < DOUBT_WORDS {
        atomicStore(&marks[index], 0u);
    }
    workgroupBarrier();
    let four = group.x * BLOCK + index;
    if four < job.fours {
        let terms = rows[four / job.row_fours];
        let x = values[four];
        let raised = HALF + vec4(position(x.x, terms), position(x.y, terms), position(x.z, terms), position(x.w, terms));
        let bytes = ((raised >> vec4(21u)) & vec4(0xffu)) ^ vec4(0x80u);
        codes[four] = bytes.x | (bytes.y << 8u) | (bytes.z << 16u) | (bytes.w << 24u);
        if any(((raised + DOUBT) & vec4(2u * HALF - 1u)) <= vec4(2u * DOUBT)) {
            atomicOr(&marks[index / 32u], 1u << (index % 32u));
        }
    }
    workgroupBarrier();
    if index < DOUBT_WORDS {
        doubts[group.x * DOUBT_WORDS + index] = atomicLoad(&marks[index]);
    }
}
