//! `index info`: the size of an index, and its recall against its speed on this machine.

use std::fmt;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Args;
use serde::Serialize;
use tensor_datasets::files::Origin;
use tensor_kernels::{DenseView, Index, IndexError, Kernels, MappedIndex, Metric};

use super::super::input::Description;
use crate::config::Config;
use crate::exit::Failure;
use crate::format::{counted, grouped};
use crate::progress::Progress;
use crate::{device, notice, output};

const RECALLS: [f64; 5] = [0.8, 0.9, 0.95, 0.99, 1.0];
const FEW_QUERIES: usize = 100;
/// Rows that are timed as queries: in a batch, and one at a time for at most so long.
const BATCH: usize = 200;
const SINGLE_TIME: Duration = Duration::from_millis(500);

/// Arguments of `index info`.
#[derive(Debug, Args)]
pub struct InfoArgs {
    /// The .index file.
    file: PathBuf,
    /// Neighbours per query.
    #[arg(short, default_value = "10", value_parser = crate::format::positive)]
    k: NonZeroUsize,
    /// Show only what the file says, and run no searches.
    #[arg(long)]
    no_timing: bool,
    /// Verify both files whole. Otherwise only what the searches read is verified.
    #[arg(long)]
    verify: bool,
}

/// What is known of an index file.
#[derive(Serialize)]
pub(super) struct Info {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) inputs: Vec<Description>,
    file: String,
    rows: usize,
    dim: usize,
    dtype: String,
    id_column: Option<String>,
    bytes: u64,
    codes_bytes: u64,
    nodes_bytes: u64,
    /// These are absent or 0 for an index that is not trained.
    metric: Option<String>,
    method: Option<String>,
    lists: usize,
    /// Rows that were added, replaced or removed since training.
    changed_rows: usize,
    calibration_queries: usize,
    max_k: usize,
    k: usize,
    recalls: Vec<Recall>,
    /// Where the speeds were measured.
    device: Option<String>,
}

#[derive(Serialize)]
struct Recall {
    target: f64,
    measured: f64,
    probed_lists: usize,
    beam: usize,
    exact: bool,
    #[serde(flatten)]
    speed: Option<Speed>,
}

#[derive(Clone, Copy, Serialize)]
struct Speed {
    batch_queries_per_second: f64,
    single_queries_per_second: f64,
}

impl Info {
    /// Of the index that the user calls `name`.
    pub(super) fn of(
        (name, path): (&Path, &Path),
        index: &MappedIndex,
        k: usize,
    ) -> Result<Self, IndexError> {
        let (training, bytes) =
            (index.training(), |path: &Path| path.metadata().map_or(0, |file| file.len()));
        let recall = |target| {
            let probing = training.map(|training| training.probing(k, target)).transpose()?;
            Ok(probing.map(|probing| Recall {
                target,
                measured: probing.recall,
                probed_lists: probing.lists,
                beam: probing.beam,
                exact: probing.is_exact,
                speed: None,
            }))
        };
        let has_codes = index.prepared_bytes() > 0 && training.is_some_and(|training| training.lists() > 0);
        let has_nodes = !index.lacks_codes() && training.is_some_and(|training| training.lists() == 0);
        Ok(Self {
            inputs: Vec::new(),
            file: name.display().to_string(),
            rows: index.len(),
            dim: index.dim(),
            dtype: index.row_type().to_string(),
            id_column: Origin::decode(index.attachment()).id_column().map(str::to_owned),
            bytes: bytes(path),
            codes_bytes: if has_codes { bytes(&MappedIndex::codes_path(path)) } else { 0 },
            nodes_bytes: if has_nodes { bytes(&MappedIndex::nodes_path(path)) } else { 0 },
            metric: training.map(|training| training.metric().to_string()),
            method: training.map(|training| training.method().to_string()),
            lists: training.map_or(0, |training| training.lists()),
            changed_rows: training.map_or(0, |training| training.changed_rows()),
            calibration_queries: training.map_or(0, |training| training.queries()),
            max_k: training.map_or(0, |training| training.max_k()),
            k,
            recalls: RECALLS
                .into_iter()
                .filter_map(|target| recall(target).transpose())
                .collect::<Result<_, IndexError>>()?,
            device: None,
        })
    }
}

impl fmt::Display for Info {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { file, rows, dim, dtype, bytes, codes_bytes, nodes_bytes, lists, k, .. } = self;
        writeln!(f, "index    {file}")?;
        writeln!(f, "shape    {} x {}", grouped(*rows as u64), grouped(*dim as u64))?;
        writeln!(f, "dtype    {dtype}")?;
        writeln!(f, "ids      {}", self.id_column.as_deref().unwrap_or("none").escape_debug())?;
        let is_graph = self.metric.is_some() && *lists == 0;
        match is_graph {
            true => writeln!(f, "bytes    {}, and {} of nodes", grouped(*bytes), grouped(*nodes_bytes))?,
            false => writeln!(f, "bytes    {}, and {} of codes", grouped(*bytes), grouped(*codes_bytes))?,
        }
        let Some(metric) = &self.metric else { return write!(f, "lists    none, so every search is exact") };
        match is_graph {
            true => writeln!(f, "graph    by {metric}")?,
            false => writeln!(f, "lists    {} by {metric}", grouped(*lists as u64))?,
        }
        if self.changed_rows > 0 {
            writeln!(f, "changed  {} since training", counted(self.changed_rows as u64, "row"))?;
        }
        let queries = self.calibration_queries;
        let noun = if queries == 1 { "query" } else { "queries" };
        writeln!(f, "recall   measured on {} {noun}, for k up to {}", grouped(queries as u64), self.max_k)?;
        if queries < FEW_QUERIES {
            writeln!(
                f,
                "         so few need a wide margin, which costs {}",
                if is_graph { "time" } else { "lists" }
            )?;
        }
        write!(f, "\n--recall  of top {k:<5}  {:>5}", if is_graph { "beam" } else { "lists" })?;
        if let Some(device) = &self.device {
            write!(f, "  queries/s in a batch  one at a time   on {device}")?;
        }
        for Recall { target, measured, probed_lists, beam, exact, speed } in &self.recalls {
            let measured = if *exact { "exact".to_owned() } else { format!("{measured:.3}") };
            let effort = Some(*probed_lists.max(beam) as u64).filter(|&count| count > 0);
            write!(f, "\n{target:>8}  {measured:<12} {:>6}", effort.map(grouped).unwrap_or_default())?;
            if let Some(speed) = speed {
                let [batch, single] = [speed.batch_queries_per_second, speed.single_queries_per_second];
                write!(f, "  {:>20}  {:>13}", grouped(batch.round() as u64), grouped(single.round() as u64))?;
            }
        }
        Ok(())
    }
}

pub(super) fn run(config: &Config, args: &InfoArgs) -> Result<(), Failure> {
    let index = super::open(config, &args.file)?;
    let path = std::fs::canonicalize(&args.file).unwrap_or_else(|_| args.file.clone());
    if args.verify {
        let _progress = Progress::spinner(config, "verifying");
        Index::open_mapped(&path)?;
        index.verify()?;
        if index.lacks_codes() && index.training().is_some_and(|training| training.lists() == 0) {
            let file = path.display();
            let advice = format_args!(
                "{file}.nodes is missing, damaged or of another index; `index prepare {file}` writes it"
            );
            notice::info(config, advice);
        }
    }
    let mut info = Info::of((&args.file, &path), &index, args.k.get())?;
    if let Some(training) = index.training().filter(|_| !args.no_timing && !index.is_empty()) {
        let (kernels, progress) = (device::open(config)?, Progress::new(config, "timing", RECALLS.len()));
        let mut queries = Vec::new();
        for at in 0..BATCH {
            if let Some((_, row)) = index.widened_entry(at * index.len() / BATCH)? {
                queries.extend_from_slice(&row);
            }
        }
        let mut last = None;
        for recall in &mut info.recalls {
            let speed = match last.filter(|&(effort, _)| effort == [recall.probed_lists, recall.beam]) {
                Some((_, same)) => same,
                None => time(&kernels, &index, &queries, (training.metric(), info.k, recall.target))?,
            };
            (recall.speed, last) = (Some(speed), Some(([recall.probed_lists, recall.beam], speed)));
            progress.step();
        }
        info.device = Some(format!("{}, {}", kernels.level(), counted(kernels.threads() as u64, "thread")));
    }
    Ok(output::answer(config.output, &info)?)
}

fn time(
    kernels: &Kernels,
    index: &MappedIndex,
    queries: &[f32],
    (metric, k, recall): (Metric, usize, f64),
) -> Result<Speed, IndexError> {
    let search = |values: &[f32]| {
        let (start, rows) =
            (Instant::now(), DenseView::new(values, values.len() / index.dim(), index.dim())?);
        index.search_approximate(kernels, rows, metric, k, recall, None).map(|_| start.elapsed())
    };
    // The first search reads and verifies its blocks.
    let batch = search(queries).and_then(|_| search(queries))?;
    let (mut single, mut count) = (Duration::ZERO, 0.0);
    for query in queries.chunks(index.dim()) {
        if single < SINGLE_TIME {
            (single, count) = (single + search(query)?, count + 1.0);
        }
    }
    Ok(Speed {
        batch_queries_per_second: BATCH as f64 / batch.as_secs_f64(),
        single_queries_per_second: count / single.as_secs_f64(),
    })
}
