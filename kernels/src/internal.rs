//! What the other crates of this project need beyond the library. Any release may change it.

pub use crate::accelerator::host::{HostCosts, HostTimes};
pub use crate::api::bits::bit_method;
pub use crate::api::hooks::{on_slow_accelerator, profile_host};
pub use crate::catalog::{Agreement, OPERATIONS, Operation};

/// Peak-throughput loops for the benchmark runner.
pub mod roofs {
    pub use crate::simd::roofs::{Unit, arithmetic, common_bits, copy, read};
}

/// File operations that the index shares with the ledger and the commands.
pub mod files {
    pub use crate::index::{DerivedFile, is_index};
    pub use crate::platform::files::{Directory, ignore_unsupported, replace, sync_file};
    pub use crate::platform::leftovers::{claim_folder, remove_abandoned};
}

/// The grouping of equal rows, which deduplication shares with the kernels.
pub mod equal_rows {
    pub use crate::types::{EqualRows, RowHash};
}

/// The memory that is available, and upper bounds of the kernels' needs, by which the tasks choose between kernels and
/// size their batches.
pub mod working_memory {
    pub use crate::api::hooks::with_memory_budget;
    pub use crate::dense::join::dense_join_bytes;
    pub use crate::planner::corpus::{dense_search_bytes, packed_corpus_bytes};
    pub use crate::sparse::{sparse_index_bytes, sparse_queries_bytes};
    pub use crate::types::AvailableMemory;
}

/// Joins of rows that need not be in memory together, for deduplication on one machine and on Dask.
pub mod batched {
    pub use crate::api::batched::{
        batched_join, equal_among, find_copies, run_batch, try_batched_approximate_join,
    };
    pub use crate::approximate::pairs::batched::{
        BATCHED_ROW_BYTES, Batch, BatchError, BatchedJoin, Copies, Pass, Reply, Store, Task, batch_row_bytes,
    };
    pub use crate::types::RowBuffer;
}

/// The groups that close pairs connect, for chains of duplicates and DBSCAN.
pub mod grouping {
    pub use crate::api::groups::{approximate_groups, dense_groups, grouping};
    pub use crate::types::grouping::{Density, Grouping, RowGroups};
}

/// The steps of k-means that the Python package runs on Dask.
pub mod partitioned_kmeans {
    pub use crate::kmeans::partitioned::{Partition, run_seeds, sample};
}

/// The allocator of this project's programs.
pub mod allocator {
    pub use crate::platform::allocator::{
        Watched, exit_at_once, on_failure, return_large_blocks, use_one_arena,
    };
}
