//! Decides where the vectors of a deduplication lie, and what its joins may use. No choice changes an answer.

use std::path::PathBuf;

use tensor_datasets::FreeMemory;
use tensor_datasets::files::{Extent, ReadOptions, Reading};
use tensor_datasets::tasks::{Limits, RowsView, least_working_memory};
use tensor_kernels::{Control, Threads};

use super::{MIB, ResourceRequest, scratch_in_memory_warning};
use crate::format::grouped;
use crate::platform::{free_space, is_in_memory};

/// The usual share of reading in a job that writes its kept rows, and that of the joins in the rest.
pub const READING_SHARE: f64 = 0.15;
pub const JOINING_SHARE: f64 = 0.55;

/// The part of a budget that goes to stacks, buffers and the allocator's slack.
const PROGRAM_BYTES: u64 = 12 * MIB;
/// For each thread, those of the pools that start later.
const STACK_BYTES: u64 = 4 * MIB;
/// A smaller table is always read into memory.
const SMALL_TABLE_BYTES: u64 = 4 * MIB;
/// Rows stay in memory if that leaves half their size for the batches of the joins, or this much.
const AMPLE_BATCH_BYTES: u64 = 256 * MIB;
/// Each row is spilled to two cells.
const SPILLED_COPIES: u64 = 2;

/// Why a job cannot start. Each message says what would suffice.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Shortage {
    #[error("{0}")]
    Memory(String),
    #[error("{0}")]
    Scratch(String),
}

/// What a machine has free.
#[derive(Debug, Clone, Copy)]
struct Free {
    memory: FreeMemory,
    scratch: u64,
}

/// The resources of one job on vectors.
#[derive(Debug)]
pub struct VectorPlan {
    /// For the user, before the work starts.
    pub warnings: Vec<String>,
    threads: Threads,
    /// What the user's budget leaves for the rows and the joins.
    budget: Option<u64>,
    scratch: PathBuf,
    /// Whether the rows are read into a scratch file.
    maps_rows: bool,
}

impl ResourceRequest<'_> {
    /// Plans a job on vectors, whose `extent` is known if they come from Parquet.
    pub fn plan_vectors(&self, extent: Option<Extent>) -> Result<VectorPlan, Shortage> {
        let mut plan = VectorPlan::new(self);
        plan.maps_rows = extent.is_none() && (self.budget.is_some() || self.scratch.is_some());
        if let Some(extent) = extent.filter(|extent| extent.table_bytes() >= SMALL_TABLE_BYTES) {
            plan.fit(extent, plan.free())?;
        }
        if plan.maps_rows && is_in_memory(&plan.scratch) {
            plan.warnings.push(scratch_in_memory_warning(&plan.scratch));
        }
        Ok(plan)
    }
}

/// The limits for rows that the caller has mapped, in a job without a budget or an output. Also returns a warning.
pub fn limits_of_mapped(parts: &[RowsView<'_>], threads: Threads) -> (Limits, Option<String>) {
    let request = ResourceRequest { inputs: &[], out: None, budget: None, scratch: None, threads };
    VectorPlan::new(&request).limits(parts, true, None)
}

impl VectorPlan {
    fn new(request: &ResourceRequest<'_>) -> Self {
        Self {
            warnings: Vec::new(),
            threads: request.threads,
            budget: request.budget.map(|budget| budget.saturating_sub(PROGRAM_BYTES)),
            scratch: request.scratch_folder(),
            maps_rows: false,
        }
    }

    fn free(&self) -> Free {
        let mut memory = FreeMemory::now();
        // A `ulimit` counts whole stacks, though only their first pages are used.
        if memory.own < memory.with_cache {
            let stacks = STACK_BYTES * self.threads.count() as u64;
            memory.deficit += stacks.saturating_sub(memory.own);
            memory.own = memory.own.saturating_sub(stacks);
        }
        Free { memory, scratch: free_space(&self.scratch).unwrap_or(u64::MAX) }
    }

    /// Chooses the place of the rows, or refuses the job.
    fn fit(&mut self, extent: Extent, free: Free) -> Result<(), Shortage> {
        let table = extent.table_bytes();
        let least =
            least_working_memory(extent.rows).max(extent.decoder_bytes).saturating_add(extent.id_bytes);
        let rows = grouped(extent.rows as u64);
        if least > free.memory.own {
            return Err(Shortage::Memory(format!(
                "not enough memory: {rows} rows need at least {}, and {} are available; another {} would suffice, with \
                 {} of scratch space",
                at_least(least),
                at_most(free.memory.own),
                at_least(least - free.memory.own / MIB * MIB + free.memory.deficit),
                at_least(table.saturating_mul(1 + SPILLED_COPIES)),
            )));
        }
        if let Some(budget) = self.budget.as_mut().filter(|budget| **budget < least) {
            *budget = least;
            let total = at_least(least + PROGRAM_BYTES);
            self.warnings.push(format!("{rows} rows need at least {total} of memory, so that is the budget"));
        }

        let usable = self.usable(free);
        let all_in_memory = least.saturating_add(table);
        self.maps_rows = all_in_memory.saturating_add(AMPLE_BATCH_BYTES.min(table / 2)) > usable;
        let copies = if all_in_memory > free.memory.with_cache { 1 + SPILLED_COPIES } else { 1 };
        let scratch = table.saturating_mul(copies);
        if self.maps_rows && scratch > free.scratch {
            self.maps_rows = false;
            if all_in_memory > usable {
                return Err(Shortage::Scratch(format!(
                    "not enough scratch space: {rows} rows need {} in {}, which has {} free; with {} of memory they \
                     would need none",
                    at_least(scratch),
                    self.scratch.display(),
                    at_most(free.scratch),
                    at_least(all_in_memory.saturating_add(PROGRAM_BYTES)),
                )));
            }
        }
        Ok(())
    }

    fn usable(&self, free: Free) -> u64 {
        self.budget.unwrap_or(u64::MAX).min(free.memory.own)
    }

    /// Tells the reader where the rows go, and what it may use.
    pub fn prepare_reading(&self, options: &mut ReadOptions, control: Control) -> Reading {
        options.spill = self.maps_rows.then(|| self.scratch.clone());
        let mut reading = Reading::new(self.threads);
        reading.decoder_memory = self.usable(self.free()) / if self.maps_rows { 2 } else { 4 };
        reading.control = control;
        reading
    }

    /// The limits for the joins of the `parts` that have been read, with `ids` beside them. Also returns a warning.
    pub fn limits(
        &self,
        parts: &[RowsView<'_>],
        is_mapped: bool,
        ids: Option<&[String]>,
    ) -> (Limits, Option<String>) {
        let dense = parts.iter().filter_map(|part| part.dense());
        let table = dense.map(|rows| (rows.rows() * rows.row_bytes()) as u64).sum();
        let id_bytes = ids.into_iter().flatten().map(|id| (2 * size_of::<String>() + id.len()) as u64).sum();
        self.limits_with(table, is_mapped, id_bytes, self.free())
    }

    fn limits_with(
        &self,
        table: u64,
        is_mapped: bool,
        id_bytes: u64,
        free: Free,
    ) -> (Limits, Option<String>) {
        let held = id_bytes + if is_mapped { 0 } else { table };
        let mut limits = Limits::default();
        limits.memory = self.budget.map(|budget| budget.saturating_sub(held));
        limits.scratch = Some(self.scratch.clone());
        if !is_mapped || table < SMALL_TABLE_BYTES {
            return (limits, None);
        }

        // Beyond twice the budget, too many batches would each sweep the table, and count on the page cache for that.
        let working = self.usable(free).min(AMPLE_BATCH_BYTES + table / 2);
        let is_cached = table.saturating_add(working) <= free.memory.with_cache;
        if is_cached && table / 2 <= self.usable(free) {
            return (limits, None);
        }
        let spilled = SPILLED_COPIES * table;
        if spilled <= free.scratch && (!is_cached || !is_in_memory(&self.scratch)) {
            limits.spill = Some(self.scratch.clone());
            return (limits, None);
        }

        let warning = format!(
            "the rows exceed the free memory, and {} has less than {} free to sort them, so they are read many times",
            self.scratch.display(),
            at_least(spilled)
        );
        (limits, (!is_cached).then_some(warning))
    }
}

fn at_least(bytes: u64) -> String {
    format!("{} MiB", grouped(bytes.div_ceil(MIB)))
}

fn at_most(bytes: u64) -> String {
    format!("{} MiB", grouped(bytes / MIB))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A million rows of 1 KiB, whose joins need 120 MiB.
    const EXTENT: Extent =
        Extent { rows: 1 << 20, dim: 512, row_bytes: 1 << 10, id_bytes: 0, decoder_bytes: MIB };

    fn free(own: u64, with_cache: u64, scratch: u64) -> Free {
        Free {
            memory: FreeMemory { own: own * MIB, with_cache: with_cache * MIB, deficit: 0 },
            scratch: scratch * MIB,
        }
    }

    fn plan(budget: Option<u64>, free: Free) -> Result<VectorPlan, Shortage> {
        let mut plan = VectorPlan {
            warnings: Vec::new(),
            threads: Threads::Auto,
            budget: budget.map(|budget| budget * MIB),
            scratch: "work".into(),
            maps_rows: false,
        };
        plan.fit(EXTENT, free).map(|()| plan)
    }

    /// Whether the rows are mapped, and whether the cells spill.
    fn places(budget: Option<u64>, free: Free) -> (bool, bool) {
        let plan = plan(budget, free).unwrap();
        let (limits, _) = plan.limits_with(EXTENT.table_bytes(), plan.maps_rows, 0, free);
        (plan.maps_rows, limits.spill.is_some())
    }

    #[test]
    fn less_memory_maps_the_rows_and_then_spills_the_cells() {
        assert_eq!(places(None, free(4_000, 4_000, 0)), (false, false));
        assert_eq!(places(Some(1_000), free(4_000, 4_000, 9_000)), (true, false));
        assert_eq!(places(None, free(1_000, 4_000, 9_000)), (true, false));
        assert_eq!(places(Some(400), free(4_000, 4_000, 9_000)), (true, true));
        assert_eq!(places(None, free(1_000, 1_000, 9_000)), (true, true));
    }

    #[test]
    fn a_small_disk_is_spared_where_memory_or_the_page_cache_can_stand_in() {
        assert_eq!(places(None, free(1_200, 1_200, 100)), (false, false));
        assert_eq!(places(Some(400), free(4_000, 4_000, 1_100)), (true, false));
    }

    #[test]
    fn a_refusal_says_what_would_suffice() {
        let Err(Shortage::Memory(message)) = plan(None, free(100, 100, 9_000)) else { panic!() };
        assert!(message.contains("at least 120 MiB") && message.contains("another 20 MiB"), "{message}");
        assert!(plan(None, free(120, 120, 9_000)).is_ok());

        let Err(Shortage::Scratch(message)) = plan(None, free(500, 500, 2_000)) else { panic!() };
        assert!(
            message.contains("need 3,072 MiB in work") && message.contains("1,156 MiB of memory"),
            "{message}"
        );
        assert!(plan(None, free(500, 500, 3_072)).is_ok());
    }

    #[test]
    fn a_budget_below_the_least_need_is_raised() {
        let plan = plan(Some(1), free(4_000, 4_000, 9_000)).unwrap();
        assert_eq!(plan.warnings, ["1,048,576 rows need at least 132 MiB of memory, so that is the budget"]);
    }
}
