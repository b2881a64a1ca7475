//! `search` in an index file: exact, or approximate with a target recall.

use std::fmt;
use std::num::NonZeroUsize;
use std::time::Instant;

use serde::Serialize;
use tensor_datasets::files::write::{Cell, Column, ColumnType, FileFormat};
use tensor_datasets::files::{Narrowing, Origin};
use tensor_datasets::tasks::{Batches, RowMetric};
use tensor_kernels::searching::Probing;
use tensor_kernels::{DenseView, IndexError, Kernels, Metric, Query, SearchStats};

use super::super::comparison::{MetricArg, Summary};
use super::super::destination::Destination;
use super::super::input::{Input, read};
use super::super::loading::{check_dim, read_same_columns};
use super::super::results::{Results, integer};
use super::super::search::{COLUMNS, DEFAULT_K, SearchArgs};
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::format::grouped;
use crate::progress::Progress;
use crate::{device, notice};

/// The summary of a search, and what its recall was.
#[derive(Serialize)]
struct Report {
    #[serde(flatten)]
    summary: Summary,
    index: String,
    /// As measured when the index was built; 1 for an exact search.
    recall: f64,
    exact: bool,
    probed_lists: usize,
    lists: usize,
    /// The nodes that a walk in a graph kept; 0 for any other search.
    beam: usize,
    /// Whether many rows have changed since the recall was measured.
    stale: bool,
    #[serde(skip)]
    has_target: bool,
    /// The greatest k with a measured recall, if this search wanted more.
    #[serde(skip)]
    exceeded_k: Option<usize>,
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { summary, recall, probed_lists, lists, .. } = self;
        let [probed, lists] = [probed_lists, lists].map(|count| grouped(*count as u64));
        match (self.exact, self.has_target) {
            (true, false) => write!(f, "{summary}"),
            (true, true) if let Some(most) = self.exceeded_k => {
                write!(f, "{summary}\nsearched all rows: the index was built with --max-k {most}")
            }
            (true, true) => {
                let method = if self.lists == 0 { "the graph does" } else { "lists do" };
                write!(f, "{summary}\nsearched all rows: {method} not help at this recall and k")
            }
            _ if self.beam > 0 => write!(
                f,
                "{summary}\nwalked the graph with a beam of {}, for which the recall was measured as {recall:.3}",
                grouped(self.beam as u64)
            ),
            _ => write!(
                f,
                "{summary}\nprobed {probed} of {lists} lists, for which the recall was measured as {recall:.3}"
            ),
        }
    }
}

pub(in super::super) fn run(config: &Config, args: &SearchArgs) -> Result<(), Failure> {
    let usage =
        |message: &str| Err(Failure::new(Exit::Usage, format!("{}: {message}", args.corpus.display())));
    let Some(path) = &args.queries else { return usage("a search in an index needs a file of queries") };
    if args.recall.is_some() && args.threshold.is_some() {
        return usage("in an index, --recall cannot be used with --threshold");
    }
    if args.seed.is_some() {
        return usage("--seed cannot be used with an index, whose search makes no random choices");
    }
    let mut options = args.input.vectors.options();
    if args.input.reads_words()
        || options.standardize
        || !args.block.block.is_empty()
        || !args.keep.is_empty()
    {
        return usage(
            "an index holds only vectors and ids, so --text, --sets, --standardize, --block and --keep need the data file",
        );
    }
    if args.sets.packed {
        return usage("an index holds no bits, so --packed needs the data file");
    }
    let index = super::open(config, &args.corpus)?;
    let had_codes = !index.lacks_codes();
    let origin = Origin::decode(index.attachment());
    let training = index.training();
    let trained = training.map(|training| training.metric());
    let named = args.metric.unwrap_or(match trained {
        Some(Metric::L2) => MetricArg::L2,
        Some(Metric::Dot) => MetricArg::Dot,
        _ => MetricArg::Cosine,
    });
    let Some(metric) = RowMetric::from(named).dense() else {
        return usage(&format!("an index cannot be searched by {named}"));
    };
    if let Some(trained) = trained.filter(|&trained| trained != metric) {
        return usage(&IndexError::OtherMetric { got: metric, trained }.to_string());
    }
    args.threshold.map_or(Ok(()), |threshold| named.check(threshold))?;
    let k = args.k.map(NonZeroUsize::get).or(args.threshold.is_none().then_some(DEFAULT_K));
    let probing = match (args.recall, training) {
        (Some(_), None) => {
            return usage(
                "--recall needs lists or a graph, which this index lacks; `index build` makes them",
            );
        }
        (recall, _) => {
            recall.zip(training).map(|(recall, training)| training.probing(k.unwrap_or(0), recall))
        }
    };
    let mut probing: Option<Probing> = probing.transpose()?;
    let open = |out| Destination::out(config, out, FileFormat::TABLES, &[&args.corpus, path]);
    let (out, kernels) = (args.out.as_deref().map(open).transpose()?, device::open(config)?);

    args.differences.apply(&mut options);
    if metric != Metric::L2 {
        options.narrowing = Narrowing::Round;
    }
    let like = (&*args.corpus, origin.columns());
    let remedy = "name the matching columns, in that order, with --columns";
    let loaded = read_same_columns(like, options, (path, remedy), |options| read(config, path, &options))?;
    let queries = Input::from_vectors(config, path, loaded);
    check_dim((&args.corpus, index.dim()), &queries)?;
    if metric == Metric::Cosine {
        queries.warn_of_zero_rows(config);
    }

    let ids = [queries.ids().map(|_| "query_id"), origin.id_column().map(|_| "row_id")];
    let ids = ids.into_iter().flatten().map(|name| Column::new(name, ColumnType::Text));
    let mut results = Results::new(config, out, &Vec::from_iter(COLUMNS.into_iter().chain(ids)), &[], &[])?;
    let (began, progress) = (Instant::now(), Progress::new(config, "searching", queries.rows()));
    let (mut backends, mut cells) = (std::collections::BTreeSet::new(), Vec::new());
    let mut stats = SearchStats::default();
    queries.with_dense(|rows| {
        let search = |kernels: &Kernels, batch: std::ops::Range<usize>, k: Option<usize>| {
            let values: Vec<f32> = batch.clone().flat_map(|query| rows.row(query)).copied().collect();
            let batch = DenseView::new(&values, batch.len(), rows.dim())?;
            let mut query = Query::new(metric);
            (query.k, query.recall) = (k, args.recall);
            query.threshold = args.threshold;
            let run = index.query(kernels, batch, &query)?;
            backends.insert(run.info.backend);
            stats += run.value.stats;
            probing = run.value.probing.or(probing);
            Ok(run.value.nearest)
        };
        Batches::new(rows.rows(), index.len(), k).for_each_query(&kernels, search, |query, hits| {
            progress.step();
            if origin.id_column().is_some() {
                // The ids are read from the file, and a slow reader of the results can delay that for long.
                index.check_files()?;
            }
            hits.iter().enumerate().try_for_each(|(rank, hit)| {
                let too_large =
                    |_| Failure::new(Exit::Failed, format!("the id {} does not fit 63 bits", hit.id));
                let row = Cell::Integer(hit.id.try_into().map_err(too_large)?);
                cells.clear();
                cells.extend([integer(queries.number(query)), integer(rank), row, Cell::Float(hit.score)]);
                cells.extend(queries.ids().map(|ids| Cell::Text(&ids[query])));
                cells.extend(origin.id_column().map(|_| Cell::Text(origin.id(hit.id).unwrap_or_default())));
                results.push(&cells)
            })
        })
    })?;
    index.check_files()?;
    drop(progress);
    if had_codes && index.lacks_codes() {
        let file = args.corpus.display();
        let warning = format_args!(
            "the codes or nodes of {file} are damaged, so the search did without them; `index prepare {file}` writes them"
        );
        notice::warning(config, warning);
    }
    notice::detail(config, format_args!("search stages: {stats}"));
    let stale = probing.is_some_and(|probing| probing.is_stale);
    if let Some(training) = training.filter(|_| stale) {
        let effect =
            if training.lists() > 0 { "the recall may be lower than stated" } else { "searches are slower" };
        let (changed, file) = (grouped(training.changed_rows() as u64), args.corpus.display());
        notice::warning(
            config,
            format_args!(
                "{changed} rows of {file} have changed since its training, so {effect}; train it again"
            ),
        );
    }
    let (lists, probed) =
        (training.map_or(0, |training| training.lists()), probing.filter(|probing| !probing.is_exact));
    let report = Report {
        summary: Summary::new(
            (&kernels, &backends),
            (named, args.threshold),
            (queries.rows(), index.len()),
            began,
        ),
        index: args.corpus.display().to_string(),
        recall: probed.map_or(1.0, |probing| probing.recall),
        exact: probed.is_none(),
        probed_lists: probed.map_or(lists, |probing| probing.lists),
        lists,
        beam: probed.map_or(0, |probing| probing.beam),
        stale,
        has_target: args.recall.is_some(),
        exceeded_k: training.map(|training| training.max_k()).filter(|&most| k > Some(most)),
    };
    results.finish(config, &[&queries], report)
}
