//! Measures and records every limit of this machine.

use tensor_kernels::Isa;

use crate::error::BenchError;
use crate::harness::roofline::{Limit, measure};
use crate::harness::runner::Bench;
use crate::record::names::WORKLOAD;

/// Measures every limit at each thread count.
pub fn run(bench: &mut Bench) -> Result<(), BenchError> {
    bench.without_data(WORKLOAD)?;
    for limit in Limit::ALL {
        if !bench.options.wants(WORKLOAD, limit.name()) {
            continue;
        }
        for threads in bench.options.thread_counts() {
            bench.progress.begin(limit.name());
            match measure(limit, Isa::best(), threads, &bench.options)? {
                Some(case) => bench.record.cases.push(case),
                None => {
                    bench.skip(limit.name());
                    break;
                }
            }
        }
    }
    Ok(())
}
