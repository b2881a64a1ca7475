//! Chooses the algorithm for all pairs of sparse rows with a small explicit cost model.
//!
//! Three techniques are combined. *Inverted lists* cost one multiply-add for each pair that shares a position. *Dense*
//! dimensions cost a fraction of a vector instruction for every pair: the right rows' values are stored in a tile, the
//! left row adds the columns that it uses, and shared positions are counted in 64-bit masks. So frequent dimensions are
//! stored densely and the rest in lists. The two extremes are the *dense tile* and plain lists. If rows rarely overlap,
//! even visiting every pair would dominate the time, so only the *touched* rows are visited.
//!
//! The constants are nanoseconds on one core of a busy Sapphire Rapids virtual machine. Those of lists and of the
//! tile come from timings on 4,096 × 768 rows at 5 % and on 20,000 rows over zipf positions; the others are
//! estimates. Only their ratios matter, and no answer depends on them. `tensor-bench sparse --threads 1` times such
//! rows as `sparse-even` and `sparse-zipf`.

use crate::platform::isa::{Isa, Level};

/// One entry of a list: its product added to an accumulator in cache.
const LIST_DOT_NS: f64 = 0.36;
/// One entry of a list: a count raised by one.
const LIST_COUNT_NS: f64 = 0.24;
/// Finding one list and leaving it.
const LOOKUP_NS: f64 = 4.0;
/// One vector of a tile's column multiplied and added.
const TILE_NS: f64 = 0.7;
/// One vector of mask words intersected and counted.
const MASK_NS: f64 = 0.5;
/// The same where counting bits takes a table in registers.
const MASK_BY_TABLE_NS: f64 = 2.0;
/// Clearing and reading one vector of accumulators.
const SWEEP_NS: f64 = 1.5;
/// One entry of a list where each touched row is recorded and then tested by itself.
const TOUCH_NS: f64 = 4.0;
/// Putting one entry of a row into the index.
const INDEX_NS: f64 = 5.0;
/// What any index costs.
const SET_UP_NS: f64 = 1_000.0;

/// Dimensions in a word of a mask.
const MASK_BITS: usize = 64;
/// A left row pays for the masks of at least this many right rows.
const MIN_MASK_PARTNERS: f64 = 8.0;

/// The most dimensions that are taken densely.
const MAX_DENSE: usize = 4_096;
/// Right rows of one block: their accumulators stay in the first-level cache.
const WIDEST_BLOCK: usize = 8_192;
/// Right rows of a block whose dense dimensions are many.
const NARROWEST_BLOCK: usize = 1_024;
/// What the dense dimensions of a block may occupy: a small second-level cache.
const BLOCK_BYTES: usize = 1 << 20;
/// List starts that all blocks together may need for each entry of the batch.
const STARTS_PER_ENTRY: usize = 8;

/// What is wanted of each pair.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Wants {
    /// The dot product.
    pub(crate) dots: bool,
    /// The number of shared positions.
    pub(crate) counts: bool,
    /// Also of pairs that share nothing.
    pub(crate) every_pair: bool,
}

/// The shape of the problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ScanShape {
    pub(crate) left_rows: usize,
    pub(crate) right_rows: usize,
    pub(crate) triangle: bool,
    /// Entries of both batches; of one, where they are the same.
    pub(crate) entries: usize,
}

/// In how many rows of either batch a dimension occurs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ColumnCounts {
    /// The dimension's number.
    pub(crate) number: u32,
    pub(crate) left: u32,
    pub(crate) right: u32,
}

/// An algorithm for all pairs of sparse rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Variant {
    /// Inverted lists; only rows that share a position are visited.
    TouchedLists,
    /// Inverted lists; every row is visited once.
    InvertedLists,
    /// The dimensions that most rows use densely, the rest by inverted lists.
    Hybrid,
    /// Every dimension densely.
    DenseTile,
}

impl Variant {
    /// The name used in reports.
    #[must_use]
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::TouchedLists => "touched lists",
            Self::InvertedLists => "inverted lists",
            Self::Hybrid => "hybrid",
            Self::DenseTile => "dense tile",
        }
    }
}

/// The chosen variant, and the model's estimates for all variants.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Explanation {
    /// The variant that runs.
    pub(crate) variant: Variant,
    /// Dimensions that occur.
    pub(crate) dimensions: usize,
    /// Pairs that share a position, counted once for each position.
    pub(crate) meetings: u64,
    /// Number of pairs.
    pub(crate) pairs: u64,
    /// Estimated nanoseconds on one thread for each applicable variant.
    pub(crate) expected_ns: Vec<(Variant, f64)>,
}

impl Explanation {
    /// The same where all dimensions are taken densely whatever the model expects, because rows are few.
    pub(crate) fn directly(self) -> Self {
        Self { variant: Variant::DenseTile, ..self }
    }
}

/// What the model decided.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct ScanPlan {
    pub(crate) variant: Variant,
    /// Columns that are taken densely, most frequent first.
    pub(crate) dense: Vec<u32>,
    /// Right rows of one block.
    pub(crate) block: usize,
}

/// The costs of one problem at one level.
struct ScanCosts {
    wants: Wants,
    triangle: bool,
    left_rows: f64,
    pairs: f64,
    /// Blocks that an average left row visits.
    blocks_per_row: f64,
    /// Vectors of accumulators of an average left row.
    vectors_per_row: f64,
    /// One entry of a list, for all that is wanted.
    posting_ns: f64,
    /// One mask word of one pair.
    mask_word_ns: f64,
}

impl ScanCosts {
    fn new(level: Level, wants: Wants, shape: ScanShape) -> Self {
        let (f32_lanes, mask_word_ns) = match level.isa() {
            Isa::Scalar => (1.0, MASK_BY_TABLE_NS),
            Isa::Neon => (4.0, MASK_NS / 2.0),
            Isa::Avx2 => (8.0, MASK_BY_TABLE_NS / 4.0),
            Isa::Avx512 => (16.0, MASK_BY_TABLE_NS / 8.0),
            Isa::Avx512Vnni | Isa::Amx => (16.0, MASK_NS / 8.0),
        };
        let dot_ns = if wants.dots { LIST_DOT_NS } else { 0.0 };
        let count_ns = if wants.counts { LIST_COUNT_NS } else { 0.0 };

        let left = shape.left_rows as f64;
        let right = shape.right_rows as f64;
        let pairs = if shape.triangle { left * (left - 1.0).max(0.0) / 2.0 } else { left * right };
        let partners = pairs / left.max(1.0);
        Self {
            wants,
            triangle: shape.triangle,
            left_rows: left,
            pairs,
            blocks_per_row: (partners / WIDEST_BLOCK as f64).max(1.0),
            vectors_per_row: (partners / f32_lanes).max(1.0),
            posting_ns: dot_ns + count_ns,
            mask_word_ns,
        }
    }

    /// The pairs that share a column.
    fn products(&self, column: &ColumnCounts) -> f64 {
        let left = f64::from(column.left);
        let right = f64::from(column.right);
        if self.triangle { left * (left - 1.0) / 2.0 } else { left * right }
    }

    /// A column as an inverted list.
    fn list_ns(&self, column: &ColumnCounts) -> f64 {
        self.products(column) * self.posting_ns + f64::from(column.left) * self.blocks_per_row * LOOKUP_NS
    }

    /// A column in the tile.
    fn tile_ns(&self, column: &ColumnCounts) -> f64 {
        if self.wants.dots { f64::from(column.left) * self.vectors_per_row * TILE_NS } else { 0.0 }
    }

    /// The masks of this many dense columns.
    fn masks_ns(&self, dense: usize) -> f64 {
        if !self.wants.counts {
            return 0.0;
        }
        let pairs = self.pairs.max(self.left_rows * MIN_MASK_PARTNERS);
        dense.div_ceil(MASK_BITS) as f64 * pairs * self.mask_word_ns
    }

    /// How many of the first columns are best stored densely, and the total cost then. With none it is `lists_ns`.
    fn best_hybrid(&self, columns: &[ColumnCounts], lists_ns: f64) -> (usize, f64) {
        let mut best_dense = 0;
        let mut best_ns = lists_ns;
        let mut rest_ns = lists_ns;
        let mut tile_ns = 0.0;
        for (dense, column) in (1..).zip(columns) {
            rest_ns -= self.list_ns(column);
            tile_ns += self.tile_ns(column);
            let ns = rest_ns + tile_ns + self.masks_ns(dense);
            if ns < best_ns {
                best_dense = dense;
                best_ns = ns;
            }
        }
        (best_dense, best_ns)
    }
}

/// Chooses a variant for columns that occur in at least one row of the right batch.
pub(crate) fn choose(
    level: Level,
    wants: Wants,
    shape: ScanShape,
    mut columns: Vec<ColumnCounts>,
) -> (ScanPlan, Explanation) {
    let costs = ScanCosts::new(level, wants, shape);
    let used = columns.len();
    let mut products = 0.0;
    let mut lookups = 0.0;
    for column in &columns {
        products += costs.products(column);
        lookups += f64::from(column.left);
    }

    // With every column in a list.
    let index_ns = SET_UP_NS + shape.entries as f64 * INDEX_NS;
    let sweep_ns = index_ns + costs.left_rows * costs.vectors_per_row * SWEEP_NS;
    let lists_ns = sweep_ns + columns.iter().map(|column| costs.list_ns(column)).sum::<f64>();
    let touched_ns = index_ns + products * TOUCH_NS + lookups * LOOKUP_NS;

    // With the most frequent columns dense.
    keep_most_frequent(&mut columns);
    let (dense, hybrid_ns) = costs.best_hybrid(&columns, lists_ns);
    let by_blocks = match dense {
        0 => Variant::InvertedLists,
        _ if dense == used => Variant::DenseTile,
        _ => Variant::Hybrid,
    };

    // The variants that apply.
    let starts = (shape.right_rows / WIDEST_BLOCK).saturating_mul(used);
    let blocks_fit = starts <= shape.entries.saturating_mul(STARTS_PER_ENTRY);
    let mut expected_ns = Vec::new();
    if !wants.every_pair {
        expected_ns.push((Variant::TouchedLists, touched_ns));
    }
    if blocks_fit || wants.every_pair {
        expected_ns.push((Variant::InvertedLists, lists_ns));
        if by_blocks != Variant::InvertedLists {
            expected_ns.push((by_blocks, hybrid_ns));
        }
    }

    let variant = cheapest(&expected_ns).unwrap_or(by_blocks);
    let dense = if variant == by_blocks { dense } else { 0 };
    let plan = ScanPlan {
        variant,
        dense: columns[..dense].iter().map(|column| column.number).collect(),
        block: if variant == Variant::TouchedLists { shape.right_rows } else { block_width(wants, dense) },
    };

    let explanation = Explanation {
        variant,
        dimensions: used,
        meetings: products as u64,
        pairs: costs.pairs as u64,
        expected_ns,
    };
    (plan, explanation)
}

/// Leaves up to [`MAX_DENSE`] columns, most frequent first. Ties go by number, so the input alone decides.
fn keep_most_frequent(columns: &mut Vec<ColumnCounts>) {
    let order = |a: &ColumnCounts, b: &ColumnCounts| (b.right, a.number).cmp(&(a.right, b.number));
    if columns.len() > MAX_DENSE {
        columns.select_nth_unstable_by(MAX_DENSE, order);
        columns.truncate(MAX_DENSE);
    }
    columns.sort_unstable_by(order);
}

/// The variant with the least cost; the first among equals.
fn cheapest(expected_ns: &[(Variant, f64)]) -> Option<Variant> {
    expected_ns.iter().min_by(|a, b| a.1.total_cmp(&b.1)).map(|&(variant, _)| variant)
}

/// Right rows of one block, a power of two.
fn block_width(wants: Wants, dense: usize) -> usize {
    let tile = if wants.dots { dense * size_of::<f32>() } else { 0 };
    let masks = if wants.counts { dense.div_ceil(MASK_BITS) * size_of::<u64>() } else { 0 };
    let fits = BLOCK_BYTES / (tile + masks).max(1);
    (1 << fits.max(1).ilog2()).clamp(NARROWEST_BLOCK, WIDEST_BLOCK)
}
