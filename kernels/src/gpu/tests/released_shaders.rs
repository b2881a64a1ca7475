//! The kernels do not run [`SHADERS`], but other programs do. These tests bind seeded buffers as the first release
//! documented, and compare the outputs with digests of what that release's WGSL wrote.

use bytemuck::{Pod, cast_slice};
use tensor_shaders::{Entry, SHADERS, Shader, all_pairs, conflict_matrix, kmeans, kmeans_seeding, search};
use wgpu::BufferUsages;

use super::{Gpu, open};
use crate::gpu::device::submit::{Dispatch, Readback};
use crate::kmeans::draws::Draws;

/// The words of each storage buffer, in the order of the bindings.
type Buffers = Vec<Vec<u32>>;

/// Runs a shader on the inputs of a seed. Bit 0 of the seed chooses a triangle, bit 1 a list that overflows.
type Case = fn(&Gpu, &Shader, u64) -> Buffers;

/// For each of [`SHADERS`] its case, and the CRC-32C of its buffers after seeds 0 to 3.
const RELEASED: [(Case, u32); 5] = [
    (conflicts, 0x93c2_f9f8),
    (candidates, 0xa948_35db),
    (assignments, 0x6471_42ee),
    (seeding, 0x298f_83d5),
    (pairs, 0x7d10_152e),
];

#[test]
#[ignore = "slow on a software adapter; run it with .ci/full gpu"]
fn released_shaders_write_what_they_wrote_in_the_first_release() {
    let Some(gpu) = open() else { return };
    for (shader, (case, released)) in SHADERS.iter().zip(RELEASED) {
        assert_eq!(digest(&gpu, shader, case), released, "{}", shader.name);
    }
}

fn digest(gpu: &Gpu, shader: &Shader, case: Case) -> u32 {
    let words: Vec<u32> = (0..4).flat_map(|seed| case(gpu, shader, seed)).flatten().collect();
    crc32c::crc32c(cast_slice(&words))
}

/// Dispatches each step with its uniform and workgroups, and returns what the buffers then hold.
fn run<J: Pod>(
    gpu: &Gpu,
    shader: &Shader,
    steps: &[(Entry, J, (u32, u32))],
    buffers: &[Vec<u32>],
) -> Buffers {
    let upload = |bytes: &[u8], usage| gpu.memory().upload(gpu, bytes, usage).unwrap();
    let storage = BufferUsages::STORAGE | BufferUsages::COPY_SRC;
    let leases: Vec<_> = buffers.iter().map(|words| upload(cast_slice(words), storage)).collect();
    for &(entry, job, workgroups) in steps {
        let job = upload(bytemuck::bytes_of(&job), BufferUsages::UNIFORM);
        let bindings: Vec<_> = [&job].into_iter().chain(&leases).map(|lease| &**lease).collect();
        let pipeline = &gpu.pipelines().get(gpu, shader, entry).unwrap();
        gpu.time(&[Dispatch { pipeline, bindings: &bindings, workgroups, cleared: &[] }]).unwrap();
    }
    let reads: Vec<_> =
        leases.iter().zip(buffers).map(|(lease, words)| Readback::prefix(lease, words.len())).collect();
    gpu.submit(&[], &reads).unwrap()
}

/// Sorts a list of entries of `N` words that was filled through atomics. What an overflowing list holds is arbitrary.
fn normalise<const N: usize>(list: &mut [u32], count: u32) {
    let (entries, _) = list.as_chunks_mut::<N>();
    match entries.get_mut(..count as usize) {
        Some(written) => written.sort_unstable(),
        None => entries.fill([0; N]),
    }
}

fn zeros(words: u32) -> Vec<u32> {
    vec![0; words as usize]
}

struct Inputs(Draws);

impl Inputs {
    fn word(&mut self) -> u32 {
        self.0.bits() as u32
    }

    fn words(&mut self, count: u32) -> Vec<u32> {
        (0..count).map(|_| self.word()).collect()
    }

    fn between(&mut self, least: u32, most: u32) -> u32 {
        least + self.0.below(u64::from(most - least) + 1) as u32
    }

    /// Rows stored by four and padded to whole tiles, and a `tile::Row` for each, whose value sums `value` of its words.
    fn rows(&mut self, count: u32, words: u32, value: fn(u32) -> u32) -> [Vec<u32>; 2] {
        let mut codes = zeros(count.next_multiple_of(64) * words);
        let mut infos = Vec::new();
        for row in 0..count {
            let own = self.words(words);
            for (word, &code) in (0..).zip(&own) {
                codes[((row / 4 * words + word) * 4 + row % 4) as usize] = code;
            }
            infos.extend([own.into_iter().map(value).sum(), self.word(), self.word()]);
        }
        infos.resize(3 * count.next_multiple_of(64) as usize, 0);
        [codes, infos]
    }
}

fn squared_norm(word: u32) -> u32 {
    word.to_le_bytes().into_iter().map(|byte| u32::from(byte.cast_signed().unsigned_abs()).pow(2)).sum()
}

fn conflicts(gpu: &Gpu, shader: &Shader, seed: u64) -> Buffers {
    let mut inputs = Inputs(Draws::new(seed));
    let triangle = seed as u32 & 1;
    let planes = 2 - u32::from(seed % 4 == 3);
    let first = if triangle == 1 { 32 } else { 3 };
    let rows = inputs.between(33, 70);
    let job = conflict_matrix::Job {
        left_first: first,
        left_rows: rows,
        right_first: first,
        right_rows: rows,
        // With a chunk of padding.
        row_chunks: 2 * planes + 3,
        planes,
        code_chunks: 2,
        bit_chunks: 2,
        triangle,
        structural_factor: 15_000,
        capacity: if seed & 2 == 0 { rows * rows } else { 10 },
        mix_middle: inputs.word(),
        mix_low: inputs.word(),
        mix_shared: inputs.word(),
        unused: [0; 2],
    };
    // Terms with which either test lists some of the pairs.
    let mut side = || {
        let codes = inputs.words(4 * job.row_chunks * (first + rows));
        let ranges = [(1 << 21, 1 << 23), (1 << 21, 1 << 23), (450_000, 650_000), (0, !0), (0, !0)];
        let terms = (0..first + rows).flat_map(|_| ranges.map(|(least, most)| inputs.between(least, most)));
        [codes, terms.collect()]
    };
    let left = side();
    let [right_codes, right] = if triangle == 1 { left.clone() } else { side() };
    let [left_codes, left] = left;
    let steps = [(conflict_matrix::LIST, job, (rows.div_ceil(32), rows.div_ceil(32)))];
    let buffers = [left_codes, right_codes, left, right, zeros(job.capacity), zeros(2 + 3 * rows)];
    let mut out = run(gpu, shader, &steps, &buffers);
    let count = out[5][0];
    normalise::<1>(&mut out[4], count);
    out
}

/// The corpus is the same four strips twice, so that `list` also meets lists that have already overflowed.
fn candidates(gpu: &Gpu, shader: &Shader, seed: u64) -> Buffers {
    let mut inputs = Inputs(Draws::new(seed));
    let words = 16 * inputs.between(1, 3);
    let queries = inputs.between(65, 80);
    let strip_tiles = inputs.between(1, 2);
    let rows = 4 * 64 * strip_tiles;
    let capacity = if seed & 2 == 0 { 1_024 } else { 8 };
    let [left, _] = inputs.rows(queries, words, |_| 0);
    let [right, offsets] = inputs.rows(rows, words, squared_norm);
    let allowed = inputs.words(rows / 32);
    let reach = |query: u32| if query.is_multiple_of(16) { u32::MAX } else { 500 * query };
    let asked = (0..128).flat_map(|query| [0, reach(query), inputs.word(), inputs.word()]).collect();
    let part = |part: u32| search::Job {
        words,
        queries,
        strip_tiles,
        strips: 8,
        first_strip: 4 * part,
        first_row: rows * part,
        wanted: 3,
        capacity,
        shift: 1,
    };
    let steps = [
        (search::SCAN, part(0), (4, 2)),
        (search::SCAN, part(1), (4, 2)),
        (search::CHOOSE, part(0), (queries, 1)),
        (search::LIST, part(0), (4, queries)),
        (search::LIST, part(1), (4, queries)),
    ];
    let buffers = [left, right, offsets, allowed, zeros(128 * 8), asked, zeros(2 + queries * (1 + capacity))];
    let mut out = run(gpu, shader, &steps, &buffers);
    let (counts, lists) = out[6][2..].split_at_mut(queries as usize);
    for (list, &count) in lists.chunks_mut(capacity as usize).zip(&*counts) {
        normalise::<1>(list, count);
    }
    out
}

fn assignments(gpu: &Gpu, shader: &Shader, seed: u64) -> Buffers {
    let mut inputs = Inputs(Draws::new(seed));
    let words = 16 * inputs.between(1, 3);
    let count = inputs.between(129, 192);
    let centroids = inputs.between(2, 100);
    let [left, rows] = inputs.rows(count, words, squared_norm);
    let [right, norms] = inputs.rows(centroids, words, squared_norm);
    let steps = [(kmeans::ASSIGN, kmeans::Job { words, centroids, first_tile: 1 }, (2, 1))];
    run(gpu, shader, &steps, &[left, right, rows, norms, zeros(192), zeros(2)])
}

/// Three rounds on two spans.
fn seeding(gpu: &Gpu, shader: &Shader, seed: u64) -> Buffers {
    use kmeans_seeding::{DRAW, Job, MEASURE, TAKE};
    let mut inputs = Inputs(Draws::new(seed));
    let words = 16 * inputs.between(1, 3);
    let rows = inputs.between(257, 400);
    let trials = inputs.between(2, 16);
    let tiles = rows.div_ceil(64);
    let job = Job { words, tiles, rows, first_row: 0, first_span: 0, spans: 2, trials };
    let round = |trials| [(TAKE, job, (trials, 1)), (MEASURE, job, (2, 1)), (DRAW, job, (1, 1))];
    let [codes, infos] = inputs.rows(rows, words, squared_norm);
    let mut state = zeros(4 + 16 * (4 + words));
    // The first row, in span 0.
    state[5] = inputs.between(0, 255);
    let drawn = (0..4 * 16).flat_map(|_| [inputs.word(), inputs.word(), 0, 0, 0, 0, 0, 0]).collect();
    let buffers = [codes, infos, zeros(64 * tiles), zeros(16 * 64 * tiles), zeros(2 * 16 * 4), state, drawn];
    run(gpu, shader, [1, trials, trials].map(round).as_flattened(), &buffers)
}

fn pairs(gpu: &Gpu, shader: &Shader, seed: u64) -> Buffers {
    let mut inputs = Inputs(Draws::new(seed));
    let words = 16 * inputs.between(1, 3);
    let count = inputs.between(129, 192);
    let is_triangle = seed as u32 & 1;
    let job = all_pairs::Job {
        words,
        left_count: count,
        right_count: count,
        // Random bits have an index of about a third.
        at_least: 3_500,
        is_triangle,
        first_left: 1,
        first_right: is_triangle,
        capacity: if seed & 2 == 0 { 128 * 128 } else { 10 },
    };
    let left = inputs.rows(count, words, u32::count_ones);
    let right = if is_triangle == 1 { left.clone() } else { inputs.rows(count, words, u32::count_ones) };
    let [left_rows, left] = left;
    let [right_rows, right] = right;
    let buffers = [left_rows, right_rows, left, right, zeros(3 + 2 * job.capacity)];
    let mut out = run(gpu, shader, &[(all_pairs::PAIRS, job, (2, 2))], &buffers);
    let count = out[4][2];
    normalise::<2>(&mut out[4][3..], count);
    out
}
