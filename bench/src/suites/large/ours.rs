//! Our methods, and the child process that runs one of them.
//!
//! To add a method, write a [`Call`] here and list it among a job's contenders in `jobs.rs`.

use std::io::{self, Write};
use std::path::PathBuf;

use tensor_datasets::files::Rows;
use tensor_kernels::{
    AlignedBuf, Codebook, DensePairs, DenseRows, KMeansFitOptions, Kernels, LocalKMeansOptions, Metric,
    Pairs, RecallTarget, SearchRows, Similarity, SparseJoinOptions, SparseMetric, Threads, Wanted,
};

use super::answer::Answer;
use super::jobs::{self, JOIN_RECALL, SEARCH_RECALL, Task, decimal};
use super::protocol::{self, Message, Request, dense};
use crate::error::BenchError;
use crate::harness::inputs::Dense;

/// As many as FAISS runs by default.
const LLOYD_ITERATIONS: usize = 25;

/// The timed part of a method.
pub(super) type Call = fn(&Kernels, &Rows, Task) -> Result<Answer, BenchError>;

pub(super) fn exact_neighbours(kernels: &Kernels, rows: &Rows, task: Task) -> Result<Answer, BenchError> {
    let Task::Neighbours { metric, k, .. } = task else { return Err(unsupported(task)) };
    let rows = dense(rows)?;
    // Each row also finds itself.
    let run = kernels.search(rows, rows, metric.into(), Wanted::Top(k + 1))?;
    Ok(Answer::Neighbours { first_row: 0, lists: run.value })
}

pub(super) fn approximate_neighbours(
    kernels: &Kernels,
    rows: &Rows,
    task: Task,
) -> Result<Answer, BenchError> {
    let Task::Neighbours { metric, k, .. } = task else { return Err(unsupported(task)) };
    let target = RecallTarget::new(SEARCH_RECALL)?;
    let run = kernels.approximate_neighbors(dense(rows)?, metric.into(), k, None, target)?;
    Ok(Answer::Neighbours { first_row: 0, lists: run.value.found })
}

pub(super) fn exact_queries(kernels: &Kernels, rows: &Rows, task: Task) -> Result<Answer, BenchError> {
    let Task::Queries { rows: first_row, metric, k } = task else { return Err(unsupported(task)) };
    let [corpus, queries] = split(dense(rows)?.into(), first_row);
    let run = kernels.search(corpus, queries, metric.into(), Wanted::Top(k))?;
    Ok(Answer::Neighbours { first_row, lists: run.value })
}

pub(super) fn approximate_queries(kernels: &Kernels, rows: &Rows, task: Task) -> Result<Answer, BenchError> {
    let Task::Queries { rows: first_row, metric, k } = task else { return Err(unsupported(task)) };
    let [corpus, queries] = split(dense(rows)?.into(), first_row);
    let target = RecallTarget::new(SEARCH_RECALL)?;
    let run = kernels.approximate_search(corpus, queries, metric.into(), k, None, target)?;
    Ok(Answer::Neighbours { first_row, lists: run.value.found })
}

pub(super) fn split(all: SearchRows<'_>, first_query: usize) -> [SearchRows<'_>; 2] {
    [all.slice(0..first_query), all.slice(first_query..all.rows())]
}

pub(super) fn dense_join(kernels: &Kernels, rows: &Rows, task: Task) -> Result<Answer, BenchError> {
    let Task::DensePairs { threshold } = task else { return Err(unsupported(task)) };
    let run = kernels.dense_join(DensePairs::of(dense(rows)?), Metric::Cosine, decimal(threshold)?)?;
    Ok(Answer::Pairs(run.value))
}

pub(super) fn approximate_join(kernels: &Kernels, rows: &Rows, task: Task) -> Result<Answer, BenchError> {
    let Task::DensePairs { threshold } = task else { return Err(unsupported(task)) };
    let pairs = DensePairs::of(dense(rows)?);
    let target = RecallTarget::new(JOIN_RECALL)?;
    let run = kernels.approximate_join(pairs, Metric::Cosine, decimal(threshold)?, target)?;
    Ok(Answer::Pairs(run.value.found))
}

pub(super) fn sparse_join(kernels: &Kernels, rows: &Rows, task: Task) -> Result<Answer, BenchError> {
    let Task::TextPairs { threshold } = task else { return Err(unsupported(task)) };
    let Rows::Sparse(rows) = rows else { return Err(unsupported(task)) };
    let options = SparseJoinOptions::new(Similarity::Cosine, decimal(threshold)?).skip_empty_rows(true);
    Ok(Answer::Pairs(kernels.sparse_join(&Pairs::of(rows), &options)?.value))
}

pub(super) fn best_match(kernels: &Kernels, rows: &Rows, task: Task) -> Result<Answer, BenchError> {
    let Task::BestMatch { queries } = task else { return Err(unsupported(task)) };
    let Rows::Sparse(rows) = rows else { return Err(unsupported(task)) };
    let mut offsets = Vec::new();
    let [asked, known] = protocol::split_sparse(rows, queries, &mut offsets)?;

    let corpus = kernels.sparse_corpus(&known)?.value;
    let run = kernels.search_sparse(&corpus, &asked, 0..queries, SparseMetric::Cosine, Some(1), None)?;
    Ok(Answer::Neighbours { first_row: 0, lists: run.value })
}

pub(super) fn lloyd(kernels: &Kernels, rows: &Rows, task: Task) -> Result<Answer, BenchError> {
    let Task::Codebook { entries, .. } = task else { return Err(unsupported(task)) };
    let mut options = KMeansFitOptions::new(entries);
    options.max_iterations = LLOYD_ITERATIONS;
    let run = kernels.kmeans_fit(dense(rows)?.into(), &options)?;
    Ok(Answer::Centroids(run.value.codebook))
}

pub(super) fn local_with_labels(kernels: &Kernels, rows: &Rows, task: Task) -> Result<Answer, BenchError> {
    local(kernels, rows, task, LocalKMeansOptions::default())
}

pub(super) fn local_centroids(kernels: &Kernels, rows: &Rows, task: Task) -> Result<Answer, BenchError> {
    let mut options = LocalKMeansOptions::default();
    options.exact_labels = false;
    local(kernels, rows, task, options)
}

pub(super) fn local_rounds_only(kernels: &Kernels, rows: &Rows, task: Task) -> Result<Answer, BenchError> {
    let mut options = LocalKMeansOptions::default();
    options.exact_labels = false;
    options.full_round = false;
    local(kernels, rows, task, options)
}

fn local(
    kernels: &Kernels,
    rows: &Rows,
    task: Task,
    options: LocalKMeansOptions,
) -> Result<Answer, BenchError> {
    let Task::Codebook { entries, .. } = task else { return Err(unsupported(task)) };
    let run = kernels.kmeans_local(dense(rows)?.into(), &KMeansFitOptions::new(entries), options)?;

    // The time of one method must not be recorded under the name of another.
    if let Some(reason) = run.value.lloyd {
        return Err(io::Error::other(format!("Lloyd's method ran instead, because {reason}")).into());
    }
    Ok(Answer::Centroids(run.value.kmeans.codebook))
}

pub(super) fn exact_labels(kernels: &Kernels, rows: &Rows, task: Task) -> Result<Answer, BenchError> {
    let Task::Labels { entries, .. } = task else { return Err(unsupported(task)) };
    let all = dense(rows)?;
    let centroids = all.iter().take(entries).collect::<Vec<_>>().concat();
    let codebook = Codebook::new(Metric::L2, entries, all.dim(), centroids)?;
    let rows = Dense::copy(all.iter().skip(entries), all.dim());

    let run = kernels.kmeans_labels(&codebook, rows.view()?.into())?;
    Ok(Answer::Labels { first_row: entries, labels: run.value })
}

pub(super) fn unsupported(task: Task) -> BenchError {
    io::Error::other(format!("this method cannot compute {task:?}")).into()
}

/// The arguments of the child process.
#[derive(Debug, clap::Args)]
pub(crate) struct ChildOptions {
    job: String,
    method: String,
    folder: PathBuf,
}

/// Acts as the child process of one method.
pub(crate) fn run_child(options: &ChildOptions, out: &mut impl Write) -> Result<(), BenchError> {
    let ChildOptions { job, method, folder } = options;
    let Some(method) = jobs::method(job, method) else {
        return Err(io::Error::other(format!("{job} has no method {method:?}")).into());
    };
    let request: Request = protocol::read_json(&folder.join(protocol::REQUEST))?;
    let input = match request.task {
        Task::TextPairs { .. } | Task::BestMatch { .. } => protocol::SPARSE_ROWS,
        _ => protocol::DENSE_ROWS,
    };
    let mut rows = protocol::read_rows(&folder.join(input))?;
    if let Some(count) = request.first_rows {
        rows = first_rows(&rows, count)?;
    }
    let kernels = Kernels::at_level(Kernels::detect()?.level(), Threads::from_count(request.threads))?;

    let version = env!("CARGO_PKG_VERSION").to_owned();
    let settings = format!("{}, {}", method.name, kernels.level());
    Message::Ready { version, settings }.send(out)?;
    let answer = (method.call)(&kernels, &rows, request.task)?;
    Message::Done.send(out)?;

    Ok(answer.save(&request.sample, folder)?)
}

fn first_rows(rows: &Rows, count: usize) -> Result<Rows, BenchError> {
    let mut values = AlignedBuf::zeroed(count * rows.dim());
    for (copy, row) in values.chunks_exact_mut(rows.dim()).zip(dense(rows)?.iter()) {
        copy.copy_from_slice(row);
    }
    Ok(Rows::Dense(DenseRows::new(values, count, rows.dim())?))
}
