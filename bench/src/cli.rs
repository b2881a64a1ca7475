//! Parses the command line and dispatches the subcommands.

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::{ArgAction, ArgMatches, Args, FromArgMatches, Parser, Subcommand};

use crate::error::BenchError;
use crate::harness::gpu::MemoryOption;
use crate::harness::options::{Device, Options, Output};
use crate::harness::runner::Bench;
use crate::harness::user_data::UserData;
use crate::record::Record;
use crate::record::compare::{Comparison, compare};
use crate::record::large::LargeRecord;
use crate::report::{self, text};
use crate::suites::cluster::{self, ClusterOptions};
use crate::suites::gpu_check::{self, GpuCheckOptions};
use crate::suites::kernels::Family;
use crate::suites::large::gpu::{self, GpuChildOptions, GpuJobsOptions};
use crate::suites::large::{self, ChildOptions, LargeOptions};
use crate::suites::machine_report::probe::{self, Probe};
use crate::suites::machine_report::{self, MachineOptions};
use crate::suites::peers::scoreboard::{self, ScoreboardOptions};
use crate::suites::peers::{self, FileOptions, PeerOptions};
use crate::suites::{chain, machine, published};

/// Benchmarks the kernels, the chain and this machine. Every result is checked before it is timed.
#[derive(Debug, Parser)]
#[command(version)]
pub struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Check and measure this machine's processor and GPUs, and write one page that you can send in.
    Machine(MachineOptions),
    /// Run one step of `machine`, which starts this process.
    #[command(hide = true, subcommand)]
    MachineProbe(Probe),
    /// What users of the five kernels do, on real data, each case beside the best peer that is installed.
    #[command(after_help = SCOREBOARD_HELP, mut_args(for_scoreboard))]
    Scoreboard {
        #[command(flatten)]
        board: ScoreboardOptions,
        #[command(flatten)]
        peers: PeerOptions,
        #[command(flatten)]
        run: Run,
        #[command(flatten)]
        jobs: LargeOptions,
    },
    /// Run one of our methods for `scoreboard --large`, which starts this process.
    #[command(hide = true)]
    LargeChild(ChildOptions),
    /// Execute a contender of `scoreboard --large`, which then dies with its parent.
    #[command(hide = true)]
    LargeLaunch(large::LaunchOptions),
    /// Every kernel at every instruction set, compared with the scalar reference.
    Kernels(Run),
    /// Exact nearest-neighbour search: search-one, search-batch, search-batch-int8 (w1, w2, w2i).
    Search(Run),
    /// Conflict classes of all pairs of dense rows: classes, classes-int8 (w3, w3i).
    Dense(Run),
    /// Similarity of sparse rows (w4a, w4b, w4c, w8, w9), also by density and number of rows.
    Sparse(Run),
    /// k-means and nearest-centroid assignment (w5, w6).
    Kmeans(Run),
    /// int8 quantization and dequantization (w7).
    Int8(Run),
    /// Commit throughput and latency, in memory and on disk, as the chain grows; validation of deltas; contracts.
    Chain(Run),
    /// A three-node cluster on this machine: throughput, latency, forwarding, TLS, deltas, additions, the CRDT store, shards, failover, catch-up and memory.
    Cluster {
        #[command(flatten)]
        run: Run,
        #[command(flatten)]
        cluster: ClusterOptions,
    },
    /// The workloads of Neumann's published figures: commit, verification, conflicts, merging, codebook lookup and compression.
    Published(Run),
    /// Peak arithmetic rate and cache and memory bandwidth of this machine.
    Limits(Run),
    /// The named workloads (w1 to w9) and the machine limits.
    All(Run),
    /// Compare with other libraries (FAISS, scikit-learn, MKL, ...) and check the speed targets.
    #[command(after_help = PEERS_HELP)]
    Peers {
        #[command(flatten)]
        run: RunOnFiles,
        #[command(flatten)]
        files: FileOptions,
        #[command(flatten)]
        peers: PeerOptions,
        /// Compare our cluster with etcd instead: the cases of `cluster`, and the same loads on etcd.
        #[arg(long, conflicts_with_all = ["python", "peer"])]
        cluster: bool,
        #[command(flatten)]
        with: ClusterOptions,
    },
    /// Vary one property of a search, a join and k-means at a time, and list the settings in which we are slow.
    #[command(after_help = SWEEP_HELP)]
    #[command(mut_arg("seconds", |arg| arg.default_value("0.2")), mut_arg("runs", |arg| arg.default_value("3")))]
    Sweep {
        #[command(flatten)]
        run: RunOnFiles,
        #[command(flatten)]
        peers: PeerOptions,
    },
    /// Test a GPU: known answers, agreement with the CPU and timings, written to one file that you can send in.
    GpuCheck(GpuCheckOptions),
    /// Time a GPU's large jobs beside all cores of the CPU, PyTorch and FlashLib, and compare the answers.
    #[command(after_help = GPU_JOBS_HELP)]
    GpuJobs(GpuJobsOptions),
    /// Run one job of `gpu-jobs`, which starts this process.
    #[command(hide = true)]
    GpuChild(GpuChildOptions),
    /// Render a record written by --json as one HTML page with a summary and plots.
    Report(ReportOptions),
}

const SCOREBOARD_HELP: &str = "\
Examples:
  ~/peers/bin/python bench/peers/real_data.py data
  tensor-bench scoreboard data --python ~/peers/bin/python --json scoreboard.json
  tensor-bench scoreboard data --python ~/peers/bin/python --filter kmeans/,int8/ --threads 1,2
  tensor-bench scoreboard data --filter search/batch/sentences --earlier ./tensor-bench-before

  ~/peers/bin/python bench/peers/real_data.py data --large
  tensor-bench scoreboard data --large --tenth --python ~/peers/bin/python --json large.json";

/// Adapts a flag that the measuring commands share.
fn for_scoreboard(flag: clap::Arg) -> clap::Arg {
    match flag.get_id().as_str() {
        "dim" | "density" | "n" | "queries" | "data" | "column" | "device" | "gpu_memory_mib" => {
            flag.hide(true)
        }
        "threads" => flag.default_value("1").help("Numbers of worker threads, e.g. 1,2"),
        "isa" => flag.help(
            "The instruction set, for us and for the peers that can be held to it [default: the fastest]",
        ),
        "filter" => flag.help("Run only these cases: names or parts of names, separated by commas"),
        "seconds" => flag.default_value("0.2"),
        "runs" => flag.default_value("3"),
        _ => flag,
    }
}

const PEERS_HELP: &str = "\
Workloads: search-one, search-batch, classes, sparse-even, sparse-zipf, kmeans-train, nearest-centroid, int8-convert and \
sparse-one-pair (or w1 to w8), and knn/topK/DATA, where DATA is gaussian, common-mean, outlier-columns, offset-100, city, \
unix-time, near-copies or the name of a --data file. --data may be repeated, and --filter takes a comma-separated list. \
--texts runs text/join0.8, text/join0.5 and text/top10 instead; --embeddings runs embeddings/join0.9 and embeddings/kmeans. \
--everyday runs filter/, grown-index/, order/, no-index/, many-results/, neighbours/, radius/, short-texts/, \
seeded-kmeans/, narrow-classes/, distances/ and step/.

Examples:
  tensor-bench peers --python ~/peers/bin/python --threads 1 --filter knn
  tensor-bench peers --python ~/peers/bin/python --threads 1 --data embeddings.npy
  tensor-bench peers --python ~/peers/bin/python --threads 1 --everyday data";

const GPU_JOBS_HELP: &str = "\
The jobs are gpu/neighbours, gpu/queries, gpu/single-queries, gpu/pairs, gpu/duplicates, gpu/labels, gpu/kmeans, \
gpu/conflicts and gpu/validation.

Examples:
  tensor-bench gpu-jobs
  tensor-bench gpu-jobs --data embeddings.npy --python python3 --filter neighbours,pairs
  tensor-bench report gpu-jobs.json";

const SWEEP_HELP: &str = "\
Curves are named sweep/TASK/PROPERTY/DATA. TASK is search, join or kmeans. PROPERTY is rows, dimension, metric, element, \
order, duplicates, threshold-partners, k, batch, batch-without-index, filter-per-mille, history or threads. The other \
curves use the lowest of --threads. --data may be repeated, and --filter takes a comma-separated list.

Examples:
  tensor-bench sweep --python ~/peers/bin/python --data embeddings.npy --json sweep.json
  tensor-bench sweep --filter search/k/,join/dimension
  tensor-bench report sweep.json";

/// The flags of a command that measures.
#[derive(Debug, Args)]
struct Run {
    #[command(flatten)]
    options: Options,
    /// The column or array of the --data file that holds the vectors.
    #[arg(long, value_name = "NAME", requires = "data")]
    column: Option<String>,
    #[command(flatten)]
    memory: MemoryOption,
    #[arg(skip)]
    further_data: Vec<String>,
}

/// A [`Run`] that accepts `--data` more than once. [`Options::data`] holds only the first.
#[derive(Debug)]
struct RunOnFiles(Run);

impl Args for RunOnFiles {
    fn augment_args(command: clap::Command) -> clap::Command {
        Run::augment_args(command).mut_arg("data", |data| data.action(ArgAction::Append))
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for RunOnFiles {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let further_data =
            matches.get_many::<String>("data").into_iter().flatten().skip(1).cloned().collect();
        Ok(Self(Run { further_data, ..Run::from_arg_matches(matches)? }))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|parsed| *self = parsed)
    }
}

impl Run {
    /// Rejects the flags that `command` does not use.
    fn of(self, command: &'static str) -> Result<Self, BenchError> {
        let options = self.options.of(command)?;
        let options = if matches!(command, "kernels" | "search" | "chain" | "cluster") {
            options
        } else {
            options.without_gpu()?
        };
        // The nodes of a cluster have the setting themselves, as TENSORCHAIN_GPU_MEMORY_MIB.
        if self.memory.gpu_memory_mib.is_some() && (options.device == Device::Cpu || command == "cluster") {
            let flag = if command == "cluster" {
                "--gpu-memory-mib"
            } else {
                "--gpu-memory-mib without --device gpu"
            };
            return Err(BenchError::NoUseForFlag { command, flag });
        }
        Ok(Self { options, ..self })
    }
}

#[derive(Debug, Args)]
struct ReportOptions {
    /// A record written by --json or --save.
    file: PathBuf,
    /// The page to write [default: FILE with the extension .html].
    #[arg(long)]
    out: Option<PathBuf>,
    /// Print a Markdown table of our times and the best peer's instead.
    #[arg(long, conflicts_with = "out")]
    markdown: bool,
}

/// Runs a command line and writes its output to `out`.
///
/// # Errors
/// A wrong result, a regression, or a file that cannot be read or written.
pub fn run(cli: Cli, out: &mut impl Write) -> Result<(), BenchError> {
    match cli.command {
        Command::Machine(options) => machine_report::run(&options, out),
        Command::MachineProbe(step) => probe::run(&step, out),
        Command::Scoreboard { board, peers, run, jobs } if jobs.large => {
            large::run(&jobs, &board, &peers, &run.options, out)
        }
        Command::Scoreboard { board, peers, run, .. } => match &board.serve {
            Some(case) => scoreboard::serve(case, run.options, &board, out),
            None if board.list => scoreboard::list(run.options.filter.as_deref(), out),
            None => streamed(run.of("scoreboard")?, out, |bench, print| {
                scoreboard::run(bench, &peers, &board, print)
            }),
        },
        Command::LargeChild(options) => large::run_child(&options, out),
        Command::LargeLaunch(options) => Ok(large::launch(&options)?),
        Command::Kernels(run) => measured(run.of("kernels")?, out, families(&[Family::Operations])),
        Command::Search(run) => measured(run.of("search")?, out, families(&[Family::Search])),
        Command::Dense(run) => measured(run.of("dense")?, out, families(&[Family::DensePairs])),
        Command::Sparse(run) => measured(run.of("sparse")?, out, families(&[Family::Sparse])),
        Command::Kmeans(run) => measured(run.of("kmeans")?, out, families(&[Family::KMeans])),
        Command::Int8(run) => measured(run.of("int8")?, out, families(&[Family::Int8])),
        Command::Chain(run) => measured(run.of("chain")?, out, chain::run),
        Command::Published(run) => measured(run.of("published")?, out, published::run),
        Command::Limits(run) => measured(run.of("limits")?, out, machine::run),
        Command::All(run) => measured(run.of("all")?, out, |bench| {
            machine::run(bench)?;
            families(&Family::NAMED)(bench)
        }),
        Command::Cluster { run, cluster } => {
            measured(run.of("cluster")?, out, |bench| cluster::run(bench, &cluster))
        }
        Command::Peers { run, with, cluster: true, .. } => {
            measured(run.0.of("cluster")?, out, |bench| cluster::race(bench, &with))
        }
        Command::Peers { run, files, peers, .. } => {
            streamed(run.0.of("peers")?, out, |bench, print| peers::stream(bench, &peers, &files, print))
        }
        Command::Sweep { run, peers } => {
            streamed(run.0.of("sweep")?, out, |bench, print| peers::sweep(bench, &peers, print))
        }
        Command::GpuCheck(options) => gpu_check::run(&options, out),
        Command::GpuJobs(options) => gpu::run(&options, out),
        Command::GpuChild(options) => gpu::run_child(&options, out),
        Command::Report(options) => draw(&options, out),
    }
}

fn families(families: &[Family]) -> impl FnOnce(&mut Bench) -> Result<(), BenchError> {
    move |bench| families.iter().try_for_each(|family| family.run(bench))
}

/// [`streamed`] for a suite that prints nothing until it ends.
fn measured(
    run: Run,
    out: &mut impl Write,
    measure: impl FnOnce(&mut Bench) -> Result<(), BenchError>,
) -> Result<(), BenchError> {
    streamed(run, out, |bench, _| measure(bench))
}

/// Measures, prints, writes the requested files and compares. `measure` may print rows as it goes.
fn streamed(
    Run { options, column, memory, further_data }: Run,
    out: &mut impl Write,
    measure: impl FnOnce(&mut Bench, &mut dyn FnMut(&str)) -> Result<(), BenchError>,
) -> Result<(), BenchError> {
    let kept = |name: &str| options.saved_in.join(format!("{name}.json"));
    // Fail before minutes of measuring if an output cannot be written.
    let files = [options.json.clone(), options.csv.clone(), options.save.as_ref().map(|name| kept(name))];
    for path in files.iter().flatten() {
        create_parent(path)?;
        LargeRecord::refuse_to_overwrite(path)?;
    }
    // Read first: before minutes of measuring for nothing, and before --save replaces a file of the same name.
    let before = options.compare.as_ref().map(|name| Record::read(&kept(name))).transpose()?;
    let paths: Vec<String> = options.data.iter().cloned().chain(further_data).collect();
    let data = UserData::open_all(&paths, column.as_deref())?;
    for warning in data.iter().flat_map(|data| &data.warnings) {
        let _ = writeln!(io::stderr(), "warning: {warning}");
    }
    let mut bench = Bench::with_data(options.clone(), data, memory.gpu_memory_mib)?;
    // A failure to print is reported at the end, so that the files are still written.
    let mut printed = Ok(());
    let mut print = |text: &str| match options.output {
        Output::Json => drop(io::stderr().write_all(text.as_bytes())),
        Output::Table if printed.is_ok() => {
            printed = out.write_all(text.as_bytes()).and_then(|()| out.flush())
        }
        Output::Table => {}
    };
    // What was measured before a failure is shown and kept all the same.
    let ended = measure(&mut bench, &mut print);
    if ended.is_err() && bench.record.cases.is_empty() {
        return ended;
    }
    let own_table = bench.table.take();
    let (record, remarks) = bench.finish()?;

    let comparison = before.as_ref().map(|before| compare(before, &record));
    let text = match options.output {
        Output::Json => {
            // The record does not list skipped cases, so they go to stderr.
            let _ = io::stderr().write_all(remarks.as_bytes());
            record.to_json()?
        }
        Output::Table => {
            let compared = comparison.as_ref().map(Comparison::table).unwrap_or_default();
            [own_table.unwrap_or_else(|| text::table(&record)), remarks, compared].concat()
        }
    };
    // Print first, so that a failed file write does not lose the table; a closed pipe must not lose the files either.
    let printed = printed.and_then(|()| out.write_all(text.as_bytes())).and_then(|()| out.flush());
    if let Some(path) = &options.json {
        record.write(path)?;
    }
    if let Some(path) = &options.csv {
        write(path, &text::csv(&record))?;
    }
    if let Some(name) = options.save.as_ref().filter(|_| ended.is_ok()) {
        record.write(&kept(name))?;
    }
    printed?;
    ended?;
    match (comparison, options.fail_on_regression) {
        (Some(comparison), Some(percent)) => Ok(comparison.check(percent)?),
        _ => Ok(()),
    }
}

fn draw(options: &ReportOptions, out: &mut impl Write) -> Result<(), BenchError> {
    let text = render(options)?;
    if options.markdown {
        write!(out, "{text}")?;
        return Ok(());
    }

    let path = options.out.clone().unwrap_or_else(|| options.file.with_extension("html"));
    write(&path, &text)?;
    writeln!(out, "{}", path.display())?;
    Ok(())
}

/// The Markdown or the HTML of either kind of record.
fn render(options: &ReportOptions) -> Result<String, BenchError> {
    // A pipe can be read only once.
    if options.file.is_file()
        && let Some(record) = LargeRecord::read(&options.file)?
    {
        let render = if options.markdown { report::large::markdown } else { report::large::html };
        return Ok(render(&record));
    }

    let mut record = Record::read(&options.file)?;
    for case in &mut record.cases {
        case.workload = crate::record::names::full_name(&case.workload).to_owned();
    }
    Ok(if options.markdown { report::markdown(&record) } else { report::html(&record) })
}

fn write(path: &Path, text: &str) -> Result<(), BenchError> {
    create_parent(path)?;
    std::fs::write(path, text).map_err(|source| BenchError::Write { path: path.to_owned(), source })
}

/// Makes the folder of a file that is to be written.
fn create_parent(path: &Path) -> Result<(), BenchError> {
    let made = path.parent().map_or(Ok(()), std::fs::create_dir_all);
    made.map_err(|source| BenchError::Write { path: path.to_owned(), source })
}
