//! One batch of queries on the device: its dispatches, and the checks of what comes back.

use tensor_shaders::Entry;
use tensor_shaders::ranked_search::{SCAN_FEW, SHADER, entry_checksum};
use tensor_shaders::search::{CHOOSE, FOUND_HEAD, Job, LIST, SCAN};
use tensor_shaders::tile::{FOUR, SIDE};
use wgpu::BufferUsages;

use super::coded::CodedQueries;
use super::heads::HeadSums;
use super::limit::Limit;
use super::resident::{Mask, ResidentCorpus, STRIP_TILES};
use super::{MAX_QUERIES, strip_tiles};
use crate::accelerator::host::Phase;
use crate::dense::search::listed::Listed;
use crate::gpu::device::Gpu;
use crate::gpu::device::fault::Fault;
use crate::gpu::device::memory::Lease;
use crate::gpu::device::rate::PRODUCT_BYTES;
use crate::gpu::device::submit::{Dispatch, Readback};
use crate::gpu::rows::tile_rows::{WORD_BYTES, add, multiply};
use crate::types::{SearchRows, SearchSpec};

/// `list` reuses nothing that it loads, so memory limits it: one of its products costs about this many of `scan`.
const LIST_COST: u64 = 8;
/// The work of `choose` for one query and one strip, in 16-byte products.
const CHOOSE_COST: usize = 32;
/// The most queries of `scan_few`, which reads the rows once for every four of them.
const FEW_QUERIES: usize = 8;

/// A search in rows that are on the device.
pub(super) struct DeviceScan<'a> {
    gpu: &'a Gpu,
    resident: &'a ResidentCorpus,
    /// Which rows of each part may be found, if not all.
    masks: Option<Vec<Mask>>,
    spec: SearchSpec<'a>,
    limit: Limit,
    /// Rows that must be found.
    least: usize,
    /// Rows that the list of a query can hold.
    pub(super) capacity: usize,
}

/// One dispatch on one part of the corpus.
struct Step {
    entry: Entry,
    part: usize,
    first_query: usize,
    workgroups: (u32, u32),
    /// At worst, in the unit of `gpu.work()`.
    work: u64,
}

impl<'a> DeviceScan<'a> {
    pub(super) fn new(
        gpu: &'a Gpu,
        resident: &'a ResidentCorpus,
        spec: SearchSpec<'a>,
        limit: Limit,
    ) -> Result<Self, Fault> {
        let masks = match spec.only {
            Some(only) => {
                let masks = resident.parts.iter().map(|part| part.mask(gpu, only));
                Some(masks.collect::<Result<_, _>>()?)
            }
            None => None,
        };
        let least = match limit {
            Limit::Top(k) => resident.rows.clone().filter(|&row| spec.allows(row)).take(k).count(),
            Limit::Within(_) => 0,
        };
        Ok(Self { gpu, resident, masks, spec, limit, least, capacity: limit.capacity() })
    }

    /// The number of queries in a batch.
    pub(super) fn batch(&self) -> usize {
        let words = (2 * (self.capacity + 1)).max(self.strips()).max(self.resident.words);
        let fitting = (self.gpu.transient_bytes() / (words * WORD_BYTES)).clamp(1, MAX_QUERIES);
        if fitting > SIDE { fitting / SIDE * SIDE } else { fitting }
    }

    /// The candidates of the queries `batch`, or `None` where they are too many. `meanwhile` runs while the device works.
    pub(super) fn candidates(
        &self,
        all: SearchRows<'_>,
        batch: &[u32],
        meanwhile: impl FnOnce(),
    ) -> Result<Vec<Option<Listed>>, Fault> {
        let Self { gpu, resident, .. } = *self;
        let coded = Phase::Coding.run(|| {
            CodedQueries::new(&resident.coding, &resident.bounds, all, batch, self.spec.metric, self.limit)
        });

        let memory = gpu.memory();
        let storage = BufferUsages::STORAGE;
        let left = [coded.tails.fours.as_flattened(), bytemuck::cast_slice(&coded.heads.words)].concat();
        let left = memory.upload(gpu, bytemuck::cast_slice(&left), storage)?;
        let queries = memory.upload(gpu, bytemuck::cast_slice(&coded.queries), storage)?;
        let strips = memory.lease(gpu, 4 * (coded.queries.len() * self.strips()) as u64, storage)?;
        let found_words = FOUND_HEAD + 2 * batch.len() * (1 + self.capacity);
        let read = BufferUsages::COPY_SRC | BufferUsages::COPY_DST;
        let found = memory.lease(gpu, 4 * found_words as u64, storage | read)?;

        let steps = self.steps(batch.len());
        let passes = steps.iter().map(|step| self.pass(&coded, step)).collect::<Result<Vec<_>, _>>()?;
        let pipelines = steps.iter().map(|step| gpu.pipelines().get(gpu, &SHADER, step.entry));
        let pipelines = pipelines.collect::<Result<Vec<_>, _>>()?;
        let bindings = |(i, step): (usize, &Step)| {
            let part = &resident.parts[step.part];
            let allowed = &self.mask(step.part).words;
            [&*passes[i], &left, &part.codes, &part.infos, allowed, &strips, &queries, &found]
        };
        let bindings: Vec<[&wgpu::Buffer; 8]> = steps.iter().enumerate().map(bindings).collect();
        let cleared = [(&*found, found_words)];
        let dispatch = |(i, &Step { workgroups, work, .. }): (usize, &Step)| {
            let cleared = if i == 0 { &cleared[..] } else { &[] };
            (Dispatch { pipeline: &pipelines[i], bindings: &bindings[i], workgroups, cleared }, work)
        };
        let dispatches: Vec<_> = steps.iter().enumerate().map(dispatch).collect();

        let meanwhile = || {
            meanwhile();
            Phase::Checksums.run(|| self.checksums(&coded))
        };
        let reads = [Readback::prefix(&found, found_words)];
        gpu.submit_and_read(&dispatches, &reads, meanwhile, |readbacks, checksums| {
            let (head, lists) = readbacks[0].split_at(FOUND_HEAD);
            if head == checksums {
                self.read(&coded, lists)
            } else {
                Err(Fault::Mismatch("the keys of a search"))
            }
        })
    }

    /// Which rows of a part may be found.
    fn mask(&self, part: usize) -> &Mask {
        match &self.masks {
            Some(masks) => &masks[part],
            None => &self.resident.parts[part].all,
        }
    }

    /// Of all products; with the first query, of the rows' terms and masks; and with the first row, of the queries' terms.
    fn checksums(&self, coded: &CodedQueries) -> [u32; 2] {
        let rows = self.resident;
        let mut heads = HeadSums::default();
        heads.add(&coded.heads, &coded.tails.infos);
        let products = add(coded.tails.sums().checksums(&rows.tail_sums), heads.checksums(&rows.head_sums));
        let row_terms =
            (0..rows.parts.len()).map(|part| self.mask(part).sums).fold(rows.head_sums.terms, add);
        let of_rows = multiply(row_terms, coded.queries[0].weights);
        let of_queries = multiply(heads.terms, rows.parts[0].weights[0]);
        add(products, add(of_rows, of_queries))
    }

    /// Scans all parts, chooses the floors, and lists part by part.
    fn steps(&self, queries: usize) -> Vec<Step> {
        let parts = 0..self.resident.parts.len();
        let mut steps: Vec<_> = parts.clone().map(|part| self.scan_step(part, queries)).collect();

        if matches!(self.limit, Limit::Top(_)) {
            steps.push(Step {
                entry: CHOOSE,
                part: 0,
                first_query: 0,
                workgroups: (queries as u32, 1),
                work: (CHOOSE_COST * queries * self.strips()) as u64,
            });
        }

        for part in parts {
            // Each strip that is read adds to the query's list, and reading stops once that is full.
            let work =
                u64::from(self.strips_of(part)).min(self.capacity as u64) * self.strip_work() * LIST_COST;
            // No fewer than a part was sized for, which is about 1 / LIST_COST of a batch.
            let least = MAX_QUERIES as u64 / LIST_COST;
            let at_once = (self.gpu.work() / work).clamp(least, MAX_QUERIES as u64) as usize;
            for first_query in (0..queries).step_by(at_once) {
                let count = at_once.min(queries - first_query);
                steps.push(Step {
                    entry: LIST,
                    part,
                    first_query,
                    workgroups: (self.strips_of(part), count as u32),
                    work: count as u64 * work,
                });
            }
        }
        steps
    }

    /// The step that compares all queries with one part.
    fn scan_step(&self, part: usize, queries: usize) -> Step {
        let strips = self.strips_of(part);
        let step = |entry, row_groups: u32, group_queries: usize| {
            let charged_queries = queries.next_multiple_of(group_queries).max(LIST_COST as usize);
            Step {
                entry,
                part,
                first_query: 0,
                workgroups: (row_groups, queries.div_ceil(group_queries) as u32),
                work: charged_queries as u64 * u64::from(strips) * self.strip_work(),
            }
        };
        if queries <= FEW_QUERIES {
            step(SCAN_FEW, (self.resident.parts[part].tiles / STRIP_TILES) as u32, FOUR)
        } else {
            step(SCAN, strips, SIDE)
        }
    }

    /// The 16-byte products of one query with one strip.
    fn strip_work(&self) -> u64 {
        (self.strip_tiles() * SIDE * self.resident.words * WORD_BYTES / PRODUCT_BYTES) as u64
    }

    /// The uniform of a step. Counts of rows, and of what is fewer than rows, fit 32 bits.
    fn pass(&self, coded: &CodedQueries, step: &Step) -> Result<Lease, Fault> {
        let part = &self.resident.parts[step.part];
        let job = Job {
            words: self.resident.words as u32,
            queries: coded.tails.rows() as u32,
            strip_tiles: self.strip_tiles() as u32,
            strips: self.strips() as u32,
            first_strip: (0..step.part).map(|part| self.strips_of(part)).sum(),
            first_row: part.rows.start as u32,
            wanted: self.least as u32,
            capacity: self.capacity as u32,
            shift: coded.shift,
            directions: self.resident.coding.directions() as u32,
            left_heads: coded.tails.fours.len() as u32,
            right_heads: part.heads_at,
            first_query: step.first_query as u32,
        };
        self.gpu.memory().upload(self.gpu, bytemuck::bytes_of(&job), BufferUsages::UNIFORM)
    }

    fn strip_tiles(&self) -> usize {
        strip_tiles(self.resident.rows.len())
    }

    /// Strips of a part: at most 2^27 bytes of codes, 2^12 a tile.
    fn strips_of(&self, part: usize) -> u32 {
        (self.resident.parts[part].tiles / self.strip_tiles()) as u32
    }

    fn strips(&self) -> usize {
        (0..self.resident.parts.len()).map(|part| self.strips_of(part) as usize).sum()
    }

    /// Checks the list of each query, and turns its keys into bounds.
    fn read(&self, coded: &CodedQueries, words: &[u32]) -> Result<Vec<Option<Listed>>, Fault> {
        let (of_rows, of_keys) = words.split_at(words.len() / 2);
        let (counts, rows) = of_rows.split_at(coded.bounds.len());
        let (sums, keys) = of_keys.split_at(coded.bounds.len());

        let mut seen = vec![0; self.resident.rows.len().div_ceil(64)];
        let mut entries = Vec::new();
        let list = |query: usize| {
            let count = counts[query] as usize;
            if count < self.least {
                return Err(Fault::Mismatch("fewer rows than reach the floor"));
            }
            if count > self.capacity {
                return Ok(None);
            }

            let first = query * self.capacity;
            let listed = rows[first..][..count].iter().zip(&keys[first..]);
            let weights = coded.queries[query].weights;
            let checksums = listed.clone().map(|(&row, &key)| entry_checksum(row, key, weights));
            if checksums.fold(0, u32::wrapping_add) != sums[query] {
                return Err(Fault::Mismatch("the checksum of a list"));
            }

            entries.clear();
            // Rows count from 1, so 0 marks a slot that was not written.
            entries.extend(listed.map(|(row, key)| (row.wrapping_sub(1), key.cast_signed())));
            self.check_rows(&entries, &mut seen)?;
            Ok(Some(self.bounded(coded, query, &mut entries)))
        };
        (0..counts.len()).map(list).collect()
    }

    /// Checks that the rows exist, are distinct and are allowed: ranking does not look at the mask again. `seen` has a
    /// clear bit for each row, before and after.
    fn check_rows(&self, entries: &[(u32, i32)], seen: &mut [u64]) -> Result<(), Fault> {
        let rows = &self.resident.rows;
        for &(row, _) in entries {
            let at = (row as usize).wrapping_sub(rows.start);
            if at >= rows.len() || !self.spec.allows(row as usize) || seen[at / 64] >> (at % 64) & 1 == 1 {
                return Err(Fault::Mismatch("a row that is not there, not allowed, or twice"));
            }
            seen[at / 64] |= 1 << (at % 64);
        }
        for &(row, _) in entries {
            seen[(row as usize - rows.start) / 64] = 0;
        }
        Ok(())
    }

    /// The likely rows are those that would be wanted if the keys were exact.
    fn bounded(&self, coded: &CodedQueries, query: usize, entries: &mut [(u32, i32)]) -> Listed {
        let likely = match self.limit {
            Limit::Top(_) => self.least,
            Limit::Within(_) => entries.iter().filter(|&&(_, key)| key >= coded.queries[query].floor).count(),
        };
        if likely < entries.len() {
            entries.select_nth_unstable_by_key(likely, |&(_, key)| std::cmp::Reverse(key));
        }

        let bound = coded.bounds[query];
        let rests = &self.resident.bounds.rests;
        let first = self.resident.rows.start;
        let rows = entries.iter().map(|&(row, key)| (row, bound.upper(key, rests[row as usize - first])));
        Listed { rows: rows.collect(), likely }
    }
}
