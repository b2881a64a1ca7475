//! The machine limits and the code that their measurements share.

use tensor_kernels::Isa;

use crate::record::Case;
use crate::record::names::WORKLOAD;

/// One limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Limit {
    /// f32 multiply-adds.
    F32,
    /// bf16 dot products.
    Bf16,
    /// Dot products of bytes by VNNI.
    Int8,
    /// Dot products of bytes by the fastest unit there is: AMX tiles, else VNNI.
    Int8Best,
    /// Dot products of bytes by AMX tiles.
    Int8Tile,
    /// Load, and, count the bits.
    Bits,
    /// Reads from the nearest cache.
    L1,
    /// Reads from the second cache.
    L2,
    /// Reads from the third cache.
    L3,
    /// Reads from memory on huge pages.
    Read,
    /// Reads from memory on pages of 4 KiB.
    ReadSmallPages,
    /// Copies in memory on huge pages, bytes read and bytes written.
    Copy,
}

impl Limit {
    /// Every limit that `limits` lists.
    pub const ALL: [Self; 11] = [
        Self::F32,
        Self::Bf16,
        Self::Int8,
        Self::Int8Tile,
        Self::Bits,
        Self::L1,
        Self::L2,
        Self::L3,
        Self::Read,
        Self::ReadSmallPages,
        Self::Copy,
    ];

    /// The name, without sizes.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::F32 => "f32 multiply-add",
            Self::Bf16 => "bf16 dot",
            Self::Int8 => "int8 dot (VNNI)",
            Self::Int8Tile => "int8 tiles (AMX)",
            Self::Int8Best => "int8, fastest unit",
            Self::Bits => "and, bit count",
            Self::L1 => "L1 read",
            Self::L2 => "L2 read",
            Self::L3 => "L3 read",
            Self::Read => "DRAM read, huge pages",
            Self::ReadSmallPages => "DRAM read, small pages",
            Self::Copy => "DRAM copy, huge pages",
        }
    }

    /// What its rate counts: operations or bytes.
    #[must_use]
    pub const fn unit(self) -> &'static str {
        match self {
            Self::F32 | Self::Bf16 | Self::Int8 | Self::Int8Best | Self::Int8Tile => "op",
            _ => "B",
        }
    }
}

pub(super) fn case(limit: Limit, variant: &str, isa: Isa, threads: usize) -> Case {
    let mut case = Case::new(WORKLOAD, "this machine", variant).on(isa, threads);
    limit.unit().clone_into(&mut case.unit);
    case
}

/// Runs `work` on every item at once, each on a thread of its own.
pub(super) fn on_each<T: Send, R>(items: &mut [T], work: impl Fn(&mut T) -> R + Sync) {
    let work = &work;
    match items {
        [only] => drop(std::hint::black_box(work(only))),
        many => std::thread::scope(|scope| {
            for item in many {
                scope.spawn(move || drop(std::hint::black_box(work(item))));
            }
        }),
    }
}
