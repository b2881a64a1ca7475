//! `gpu-check`: known answers, agreement and timings of one GPU, in one file that its owner can send in.

#[cfg(feature = "gpu")]
mod ceiling;
#[cfg(feature = "gpu")]
mod operations;
#[cfg(feature = "gpu")]
mod report;
#[cfg(feature = "gpu")]
mod session;
#[cfg(feature = "gpu")]
mod workloads;

use std::io::Write;
use std::path::PathBuf;

use clap::Args;

use crate::error::BenchError;
use crate::harness::gpu::{MemoryOption, adapter};

/// Flags of `gpu-check`.
#[derive(Debug, Args)]
#[cfg_attr(
    not(feature = "gpu"),
    allow(dead_code, reason = "the flags are parsed, and the command is refused")
)]
pub(crate) struct GpuCheckOptions {
    /// The adapter: gpu or gpu:N.
    #[arg(long, default_value = "gpu", value_parser = adapter)]
    device: usize,
    /// The report to write.
    #[arg(long, value_name = "FILE", default_value = "gpu-check.json")]
    out: PathBuf,
    /// Use small inputs, as a smoke test; the times are not representative.
    #[arg(long)]
    quick: bool,
    /// Measure only the ceilings of large jobs, on the dense rows of this file or data set.
    #[arg(long, value_name = "FILE", conflicts_with = "quick")]
    data: Option<String>,
    /// Run only the operations whose name contains one of these texts.
    #[arg(long, value_name = "TEXT", value_delimiter = ',')]
    filter: Vec<String>,
    #[command(flatten)]
    memory: MemoryOption,
}

/// Checks every operation against the scalar reference, then times it against the CPU.
#[cfg(feature = "gpu")]
pub(crate) fn run(options: &GpuCheckOptions, out: &mut dyn Write) -> Result<(), BenchError> {
    use std::time::Duration;

    use self::operations::Shape;
    use self::session::Stage;
    use crate::harness::user_data::UserData;
    use crate::record::timing::Budget;

    // No size is a multiple of a tile, and sums of the longest rows pass 2²⁴.
    const CHECKED: [Shape; 3] = [
        Shape { rows: 67, paired: 33, few: 5, dim: 7 },
        Shape { rows: 3_001, paired: 513, few: 257, dim: 130 },
        Shape { rows: 1_025, paired: 321, few: 65, dim: 1_537 },
    ];
    if let Some(path) = &options.data {
        let data = UserData::open(path)?;
        if data.dense()?.rows() < workloads::LEAST_ROWS {
            return Err(data.mismatch("too few", "at least 128"));
        }
        let mut session = session::Session::open(options, out)?;
        session.start(Stage::Ceilings);
        workloads::all(&mut session, data.dense()?)?;
        return session.finish();
    }
    let (checked, timed, budget) = if options.quick {
        let timed = Shape { rows: 130, paired: 70, few: 9, dim: 40 };
        (&CHECKED[..1], timed, Budget { runs: 1, time: Duration::ZERO })
    } else {
        let timed = Shape { rows: 100_000, paired: 4_096, few: 256, dim: 384 };
        (&CHECKED[..], timed, Budget { runs: 3, time: Duration::from_millis(500) })
    };
    let mut session = session::Session::open(options, out)?;
    session.start(Stage::Agreement);
    checked.iter().try_for_each(|&shape| operations::all(&mut session, shape))?;
    session.start(Stage::Timing(budget));
    operations::all(&mut session, timed)?;
    session.finish()
}

/// Refused: there is no backend to check.
#[cfg(not(feature = "gpu"))]
pub(crate) fn run(_: &GpuCheckOptions, _: &mut dyn Write) -> Result<(), BenchError> {
    Err(BenchError::NoGpu { reason: "this build has no GPU backend: build with --features gpu".to_owned() })
}
