//! Measures the roofline: the peak compute and memory rates of this machine, which bound every kernel.
//!
//! Each limit is measured by a loop that saturates one execution unit or one level of the memory hierarchy. It runs on
//! all threads at once, each with its own buffer. Main memory is measured with buffers ten times the size of the
//! last-level cache, if they fit in a sixteenth of the memory. The size is part of the limit's name.

mod limit;
mod memory;

use tensor_kernels::Isa;
use tensor_kernels::internal::roofs::{Unit, arithmetic, common_bits};

use super::options::Options;
use crate::error::BenchError;
use crate::record::Case;
use crate::record::timing::samples;
pub use limit::Limit;
use limit::{case, on_each};
use memory::Level;

/// Measures one limit; `None` where this machine has none of the kind.
pub fn measure(
    limit: Limit,
    isa: Isa,
    threads: usize,
    options: &Options,
) -> Result<Option<Case>, BenchError> {
    match limit {
        Limit::F32 => Ok(busy(limit, isa, Unit::F32, threads, options)),
        Limit::Bf16 => Ok(busy(limit, isa, Unit::Bf16, threads, options)),
        Limit::Int8 => Ok(busy(limit, isa, Unit::Int8, threads, options)),
        Limit::Int8Tile => Ok(busy(limit, isa, Unit::Int8Tile, threads, options)),
        Limit::Int8Best => {
            let tiles = measure(Limit::Int8Tile, isa, threads, options)?;
            tiles.map_or_else(|| measure(Limit::Int8, isa, threads, options), |case| Ok(Some(case)))
        }
        Limit::Bits => Ok(Some(bits(isa, threads, options))),
        Limit::L1 => memory::read(limit, Level::Cache(1), isa, threads, options),
        Limit::L2 => memory::read(limit, Level::Cache(2), isa, threads, options),
        Limit::L3 => memory::read(limit, Level::Cache(3), isa, threads, options),
        Limit::Read => memory::read(limit, Level::Main { huge_pages: true }, isa, threads, options),
        Limit::ReadSmallPages => {
            memory::read(limit, Level::Main { huge_pages: false }, isa, threads, options)
        }
        Limit::Copy => memory::copy(limit, isa, threads, options).map(Some),
    }
}

/// A unit kept busy on every thread.
fn busy(limit: Limit, isa: Isa, unit: Unit, threads: usize, options: &Options) -> Option<Case> {
    let rounds = if options.quick { 1_000 } else { 4_000_000 };
    let ops = arithmetic(isa, unit, rounds)?;
    let taken =
        samples(options.budget(), || on_each(&mut vec![(); threads], |()| arithmetic(isa, unit, rounds)));
    Some(case(limit, limit.name(), isa, threads).timed(taken, ops as f64 * threads as f64, "op"))
}

/// Bits counted in buffers that stay in the nearest cache; counted in bytes read.
fn bits(isa: Isa, threads: usize, options: &Options) -> Case {
    let (words, rounds) = (1_024, if options.quick { 10 } else { 50_000 });
    let mut buffers = vec![(vec![0x0123_4567_89ab_cdef_u64; words], vec![u64::MAX / 3; words]); threads];
    let taken = samples(options.budget(), || {
        on_each(&mut buffers, |(left, right)| {
            (0..rounds).filter_map(|_| common_bits(isa, std::hint::black_box(left), right)).sum::<u64>()
        });
    });
    let bytes = (16 * words * rounds * threads) as f64;
    case(Limit::Bits, Limit::Bits.name(), isa, threads).timed(taken, bytes, "B")
}
