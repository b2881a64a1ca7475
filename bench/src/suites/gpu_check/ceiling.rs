//! The most that any GPU could gain: the time of the CPU path over that of the host's work in the GPU path.
//!
//! Both are CPU times of one thread. A driver computes on the device or on threads of its own, so the ratio can be
//! measured with a software adapter too.

use std::fmt;
use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};
use serde::Serialize;
use tensor_kernels::internal::{HostTimes, profile_host};
use tensor_kernels::{KernelError, Kernels, Run};

/// No further run starts after this time. A software adapter takes minutes for a large join.
const PATIENCE: Duration = Duration::from_secs(120);

/// CPU seconds of one thread, from the turn with the median ratio. A machine's speed can change between turns.
#[derive(Debug, Serialize)]
pub(super) struct Ceiling {
    cpu_path_s: f64,
    coding_s: f64,
    checksums_s: f64,
    copying_s: f64,
    ranking_s: f64,
    /// Spent in calls of the driver. It does not count as the host's own work.
    driver_s: f64,
    ratio: f64,
    runs: usize,
}

impl Ceiling {
    /// Runs both sides in turns; `None` if their results differ. Both have one thread.
    pub(super) fn measure<T: PartialEq + Send>(
        cpu: &Kernels,
        gpu: &Kernels,
        most_runs: usize,
        run: &(impl Fn(&Kernels) -> Result<Run<T>, KernelError> + Sync),
    ) -> Result<Option<Self>, KernelError> {
        let (began, mut turns) = (Instant::now(), Vec::new());
        while turns.len() < most_runs && began.elapsed() < PATIENCE {
            let [(expected, alone), (found, host)] =
                [cpu, gpu].map(|side| profile_host(side, thread_time, || run(side)));
            if found?.value != expected?.value {
                return Ok(None);
            }
            turns.push((own_time(&alone).div_duration_f64(own_time(&host)), own_time(&alone), host));
        }
        turns.sort_by(|a, b| a.0.total_cmp(&b.0));
        let runs = turns.len();
        Ok(turns.get(runs / 2).map(|&(ratio, cpu_path, host)| Self {
            cpu_path_s: cpu_path.as_secs_f64(),
            coding_s: host.coding.as_secs_f64(),
            checksums_s: host.checksums.as_secs_f64(),
            copying_s: host.copying.as_secs_f64(),
            ranking_s: host.ranking.as_secs_f64(),
            driver_s: host.driver.as_secs_f64(),
            ratio,
            runs,
        }))
    }
}

impl fmt::Display for Ceiling {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [cpu, coding, checksums, copying, ranking, driver] =
            [self.cpu_path_s, self.coding_s, self.checksums_s, self.copying_s, self.ranking_s, self.driver_s]
                .map(|s| 1e3 * s);
        write!(
            f,
            "ceiling {:.1}: CPU path {cpu:.1} ms; coding {coding:.1}, checksums {checksums:.1}, ",
            self.ratio
        )?;
        write!(f, "copying {copying:.1}, ranking {ranking:.1}; driver {driver:.1}")
    }
}

fn own_time(times: &HostTimes) -> Duration {
    times.coding + times.checksums + times.copying + times.ranking
}

fn thread_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap_or_default()
}
