//! Runs a case: checks its result, times it interleaved with the other implementations, and records it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use tensor_kernels::{Accelerator, CpuLevel, Isa, KernelError, Kernels};

use super::gpu;
use super::options::{Device, Options};
use super::progress::Progress;
use super::roofline::{self, Limit};
use super::user_data::UserData;
use crate::error::BenchError;
use crate::record::names::KERNELS;
use crate::record::timing::interleaved;
use crate::record::work::Work;
use crate::record::{Case, Record, Roof};

/// One run of the program: what was requested, and what has been measured so far.
#[derive(Debug)]
pub struct Bench {
    /// The command line.
    pub options: Options,
    /// All cases so far.
    pub record: Record,
    /// A table to print in place of the usual one.
    pub table: Option<String>,
    pub(crate) progress: Progress,
    /// Only `peers` takes more than one.
    data: Vec<Arc<UserData>>,
    /// The GPU that is measured beside the CPU.
    gpu: Option<Kernels>,
    skipped: String,
    /// Limits measured so far, by name and threads.
    roofs: BTreeMap<(&'static str, usize), Option<Roof>>,
}

/// One of several that do the same work: its case, checked but not yet timed, and one run of it.
pub struct Contender<'a> {
    /// What is recorded, apart from the samples.
    pub case: Case,
    /// Does the work once.
    pub run: Box<dyn FnMut() + 'a>,
}

impl Bench {
    /// Nothing measured yet; the user's own data are read.
    ///
    /// # Errors
    /// Data or a GPU that cannot be opened.
    pub fn new(options: Options) -> Result<Self, BenchError> {
        let data = UserData::open_all(options.data.as_slice(), None)?;
        Self::with_data(options, data, None)
    }

    /// As [`new`](Self::new), with inputs that the caller has read in place of `options.data`.
    pub(crate) fn with_data(
        options: Options,
        data: Vec<UserData>,
        gpu_memory_mib: Option<u32>,
    ) -> Result<Self, BenchError> {
        let (mut record, progress) = (Record::new(), Progress::new());
        record.environment.data.extend(data.iter().map(|data| (data.name.clone(), data.sha256.clone())));
        let data = data.into_iter().map(Arc::new).collect();
        let gpu = match options.device {
            Device::Cpu => None,
            Device::Gpu(number) => Some(gpu::open_with(number, gpu_memory_mib)?),
        };
        Ok(Self {
            options,
            gpu,
            record,
            table: None,
            progress,
            data,
            skipped: String::new(),
            roofs: BTreeMap::new(),
        })
    }

    /// The user's own data, in place of generated inputs.
    #[must_use]
    pub fn data(&self) -> Option<Arc<UserData>> {
        self.data.first().cloned()
    }

    /// Every input that was given with `--data`.
    pub(crate) fn data_files(&self) -> Vec<Arc<UserData>> {
        self.data.clone()
    }

    /// Refuses data where a workload makes its own.
    ///
    /// # Errors
    /// There are data.
    pub fn without_data(&self, command: &'static str) -> Result<(), BenchError> {
        if self.data.is_empty() { Ok(()) } else { Err(BenchError::NoUseForData { command }) }
    }

    /// What was measured, and what could not be, a line each.
    ///
    /// # Errors
    /// A filter that fitted no case.
    pub fn finish(self) -> Result<(Record, String), BenchError> {
        match self.options.filter {
            Some(filter) if self.record.cases.is_empty() && self.skipped.is_empty() => {
                Err(BenchError::NothingMatches { filter })
            }
            _ => Ok((self.record, self.skipped)),
        }
    }

    /// Notes loudly what this machine or build cannot measure.
    pub fn skip(&mut self, what: &str) {
        self.skipped += &format!("SKIPPED: this machine has no {what}\n");
    }

    /// Whether a buffer of `bytes` for a piece of work fits into half of this machine's memory. Where it does not, that
    /// is noted loudly: the allocation would end the process, and with it all other cases.
    pub fn fits(&mut self, work: &Work, bytes: f64) -> bool {
        let memory = self.record.environment.memory as f64;
        // 0 where the system does not tell.
        if memory == 0.0 || bytes <= memory / 2.0 {
            return true;
        }
        let [bytes, memory] = [bytes, memory].map(|bytes| bytes / f64::from(1 << 30));
        let Work { workload, variant, .. } = work;
        self.skipped += &format!(
            "SKIPPED: {workload}, {variant}: needs {bytes:.0} GiB, over half of this machine's {memory:.0} GiB\n"
        );
        false
    }

    /// Whether a piece of work is asked for.
    #[must_use]
    pub fn wants(&self, work: &Work) -> bool {
        self.options.wants(&work.workload, &work.variant)
    }

    /// Our handles to measure: the fastest level, or the ones chosen, at each thread count.
    ///
    /// # Errors
    /// A level this machine lacks, threads that cannot be started.
    pub fn kernels(&self) -> Result<Vec<Kernels>, BenchError> {
        self.options.kernels_at(&[CpuLevel::from_env()?.unwrap_or_else(CpuLevel::best)])
    }

    /// Our handles at these levels, unless others were chosen, and the GPU where that was.
    pub(crate) fn levels_and_gpu(&self, levels: &[CpuLevel]) -> Result<Vec<Kernels>, BenchError> {
        let mut kernels = self.options.kernels_at(levels)?;
        kernels.extend(self.gpu.clone());
        Ok(kernels)
    }

    /// Times everyone who does `work` in turns, and records each.
    pub fn contest(
        &mut self,
        work: &Work,
        limit: Option<Limit>,
        contenders: Vec<Contender<'_>>,
    ) -> Result<(), BenchError> {
        self.progress.begin(&format!("{} {}", work.workload, work.variant));
        let (mut cases, mut runs): (Vec<_>, Vec<_>) = contenders.into_iter().map(|c| (c.case, c.run)).unzip();
        for case in &mut cases {
            // The limits are the CPU's.
            if let Some(limit) = limit
                && case.isa != gpu::NAME
            {
                case.roof = self.roof(limit, case.threads)?;
            }
        }
        let mut operations: Vec<&mut dyn FnMut()> = runs.iter_mut().map(|run| &mut **run as _).collect();
        let taken = interleaved(self.options.budget(), &mut operations);
        let timed =
            cases.into_iter().zip(taken).map(|(case, taken)| case.timed(taken, work.units, work.unit));
        self.record.cases.extend(timed);
        Ok(())
    }

    /// Our own operation at every handle given: the first answer passes `check`, the others equal the
    /// first, then all are timed in turns. Returns the answer.
    pub fn ours<T: PartialEq>(
        &mut self,
        work: &Work,
        limit: Option<Limit>,
        kernels: &[Kernels],
        check: impl Fn(&T) -> Result<bool, BenchError>,
        operation: impl Fn(&Kernels) -> Result<T, KernelError>,
    ) -> Result<Option<T>, BenchError> {
        self.ours_as(KERNELS, work, limit, kernels, check, operation)
    }

    /// As [`ours`](Self::ours), for one of several ways to do the same, under a name that begins with [`KERNELS`].
    pub fn ours_as<T: PartialEq>(
        &mut self,
        name: &str,
        work: &Work,
        limit: Option<Limit>,
        kernels: &[Kernels],
        check: impl Fn(&T) -> Result<bool, BenchError>,
        operation: impl Fn(&Kernels) -> Result<T, KernelError>,
    ) -> Result<Option<T>, BenchError> {
        let (first, kernels) = self.checked(name, work, kernels, check, &operation)?;
        let operation = &operation;
        let contenders = kernels.into_iter().map(|handle| Contender {
            case: case(work, name, handle),
            run: Box::new(move || drop(std::hint::black_box(operation(handle)))),
        });
        self.contest(work, limit, contenders.collect())?;
        Ok(first)
    }

    /// As [`ours`](Self::ours) for an operation that writes into memory of the caller's, here `out`, which
    /// begins as it is given for every answer that is checked.
    pub fn ours_into<T: PartialEq + Clone>(
        &mut self,
        work: &Work,
        limit: Option<Limit>,
        kernels: &[Kernels],
        out: T,
        check: impl Fn(&T) -> Result<bool, BenchError>,
        operation: impl Fn(&Kernels, &mut T) -> Result<(), KernelError>,
    ) -> Result<(), BenchError> {
        let (_, kernels) = self.checked(KERNELS, work, kernels, check, |handle| {
            let mut answer = out.clone();
            operation(handle, &mut answer)?;
            Ok(answer)
        })?;
        // The contenders take turns, so that they can share the memory.
        let (operation, out) = (&operation, &RefCell::new(out));
        let contenders = kernels.into_iter().map(|handle| Contender {
            case: case(work, KERNELS, handle),
            run: Box::new(move || drop(std::hint::black_box(operation(handle, &mut out.borrow_mut())))),
        });
        self.contest(work, limit, contenders.collect())
    }

    /// The answer of the first handle, which passes `check` and which all other handles give too, and the handles that
    /// do the work themselves: a GPU that leaves it to the CPU is none of them.
    fn checked<'k, T: PartialEq>(
        &mut self,
        name: &str,
        work: &Work,
        kernels: &'k [Kernels],
        check: impl Fn(&T) -> Result<bool, BenchError>,
        operation: impl Fn(&Kernels) -> Result<T, KernelError>,
    ) -> Result<(Option<T>, Vec<&'k Kernels>), BenchError> {
        self.progress.begin(&format!("checking {} {}", work.workload, work.variant));
        let (mut first, mut doers): (Option<T>, _) = (None, Vec::new());
        for handle in kernels {
            let before = handle.asked();
            let answer = operation(handle)?;
            let right = match &first {
                Some(first) => *first == answer,
                None => check(&answer)?,
            };
            if !right {
                return Err(wrong(work, name, place(handle), handle.threads()));
            }
            first.get_or_insert(answer);
            match gpu::left_to_the_cpu(handle, &before) {
                None => doers.push(handle),
                Some(why) => {
                    let Work { workload, variant, .. } = work;
                    self.skipped += &format!("SKIPPED: {workload}, {variant}, on the GPU: {why}\n");
                }
            }
        }
        Ok((first, doers))
    }

    /// A limit of this machine at a number of threads, measured once; `None` where it has none of the kind.
    fn roof(&mut self, limit: Limit, threads: usize) -> Result<Option<Roof>, BenchError> {
        let key = (limit.name(), threads);
        if let Some(roof) = self.roofs.get(&key) {
            return Ok(roof.clone());
        }
        let roof = roofline::measure(limit, Isa::best(), threads, &self.options)?.map(|case| Roof {
            name: case.variant,
            rate: case.throughput,
            unit: limit.unit().to_owned(),
        });
        self.roofs.insert(key, roof.clone());
        Ok(roof)
    }
}

impl std::fmt::Debug for Contender<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.case.fmt(f)
    }
}

/// Where a handle computes.
fn place(handle: &Kernels) -> &'static str {
    if handle.accelerator().is_some() { gpu::NAME } else { handle.level().name() }
}

/// The case of one of our handles.
fn case(work: &Work, name: &str, handle: &Kernels) -> Case {
    let case = work.case(name).on(place(handle), handle.threads());
    Case { note: handle.accelerator().map(Accelerator::name), ..case }
}

/// The failure that a wrong answer is.
#[must_use]
pub fn wrong(work: &Work, implementation: &str, isa: &str, threads: usize) -> BenchError {
    BenchError::WrongAnswer {
        workload: work.workload.clone(),
        variant: work.variant.clone(),
        implementation: implementation.to_owned(),
        isa: isa.to_owned(),
        threads,
    }
}
