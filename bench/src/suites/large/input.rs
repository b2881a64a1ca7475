//! Writes a job's input to its folder, and computes the exact answers of a sample. None of this is timed.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tensor_datasets::files::{self, LoadError, ReadOptions, TextOptions, load_texts};
use tensor_datasets::{Sha256, ShingleOptions, Terms, shingles, tfidf};
use tensor_kernels::{Corpus, DenseView, Kernels, Metric, Neighbor, Query, SparseBatch, SparseMetric};

use super::jobs::{Distance, Task, decimal};
use super::protocol::{self, ExactAnswer};
use super::quality::{Check, TIE};
use crate::error::BenchError;
use crate::harness::inputs::Dense;
use crate::record::large::Scale;
use crate::suites::peers::oracle::sampled;

const NEIGHBOUR_SAMPLE: usize = 1_000;
/// Larger, because most rows have no near duplicate.
const PAIR_SAMPLE: usize = 5_000;
/// Ties for the best match are looked for among this many rows.
const MAX_TIES: usize = 32;

pub(super) struct Input {
    /// The sizes and the settings.
    pub description: String,
    /// Of the file that the contenders read or, with shards, of their digests.
    pub sha256: Sha256,
    pub sample: Vec<ExactAnswer>,
    pub check: Check,
}

/// Where an input comes from, and where it goes.
pub(super) struct Source {
    pub data: PathBuf,
    pub scale: Scale,
    pub folder: PathBuf,
}

impl Source {
    pub fn prepare(&self, task: Task) -> Result<Input, BenchError> {
        match task {
            Task::Neighbours { columns, .. } => {
                self.first_rows(self.scale.rows(), Some(columns))?.input(task)
            }
            Task::Labels { rows, entries } => self.first_rows(entries + rows, None)?.input(task),
            Task::Codebook { rows, entries } => self.codebook(rows, entries),
            Task::TextPairs { threshold } => self.text_pairs(threshold),
            Task::BestMatch { queries } => self.best_match(queries),
            Task::Documents { shingle_words, threshold } => self.documents(shingle_words, threshold),
            Task::Shards { threshold, memory_mib } => self.vector_shards(threshold, memory_mib),
            _ => self.first_rows(self.scale.rows(), None)?.input(task),
        }
    }

    fn codebook(&self, count: usize, entries: usize) -> Result<Input, BenchError> {
        let file = protocol::read_rows(&self.data)?;
        let all = protocol::dense(&file)?;
        self.require("rows", all.rows(), count + self.scale.held_out_rows())?;
        let (rows, held_out) = hold_out(all, count, self.scale.held_out_rows());

        Ok(Input {
            description: format!("{} x {}, {entries} entries", rows.rows(), rows.dim()),
            sha256: Table::write(rows, &self.folder)?.sha256,
            sample: Vec::new(),
            check: Check::Codebook { held_out, entries },
        })
    }

    fn text_pairs(&self, threshold: f64) -> Result<Input, BenchError> {
        let rows = self.trigram_rows()?;
        let found = search_sparse(&rows, SparseMetric::Cosine, threshold)?;

        Ok(Input {
            description: format!("{} lines, pairs at cosine {threshold}", rows.rows()),
            sha256: self.write_sparse(&rows)?,
            sample: found.iter().map(Found::with_copies_apart).collect(),
            check: Check::Pairs,
        })
    }

    /// Partners are numbered from the first row after the queries.
    fn best_match(&self, queries: usize) -> Result<Input, BenchError> {
        let rows = self.trigram_rows()?;
        let mut offsets = Vec::new();
        let [_, known] = protocol::split_sparse(&rows, queries, &mut offsets)?;
        let (sample, asked) = with_words(&rows, sampled(queries, NEIGHBOUR_SAMPLE))?;

        let kernels = Kernels::detect()?;
        let corpus = kernels.sparse_corpus(&known)?.value;
        let run = kernels.search_sparse(
            &corpus,
            &asked,
            0..sample.len(),
            SparseMetric::Cosine,
            Some(MAX_TIES),
            None,
        )?;
        let found = sample.into_iter().zip(run.value).map(|(row, neighbours)| Found { row, neighbours });

        Ok(Input {
            description: format!("the best of {} lines for each of {queries}", known.rows()),
            sha256: self.write_sparse(&rows)?,
            sample: found.map(|found| found.with_the_best_as_partners()).collect(),
            check: Check::BestMatch,
        })
    }

    fn trigram_rows(&self) -> Result<SparseBatch<'static>, BenchError> {
        let texts = load_texts(&self.data, &TextOptions::default()).map_err(io::Error::other)?.texts;
        self.require("lines", texts.len(), self.scale.rows())?;
        Ok(tfidf(&[&texts[..self.scale.rows()]], Terms::Trigrams)?.remove(0))
    }

    fn documents(&self, shingle_words: usize, threshold: f64) -> Result<Input, BenchError> {
        let shards = self.folder.join(protocol::SHARDS);
        let sha256 = self.copy_shards(&shards)?;

        let mut options = TextOptions::default();
        options.column = Some(protocol::TEXT_FIELD.to_owned());
        let texts = load_texts(&shards, &options).map_err(|error| self.unreadable(&error, &shards))?.texts;
        let megabytes = texts.iter().map(String::len).sum::<usize>() as f64 / 1e6;

        let words = shingle_words.try_into().map_err(io::Error::other)?;
        let sets = shingles(&texts, &ShingleOptions::new(words))?;
        drop(texts);
        let found = search_sparse(&sets, SparseMetric::Jaccard, threshold)?;

        Ok(Input {
            description: format!(
                "{} documents, {megabytes:.0} MB, {shingle_words}-word shingles at {threshold}",
                sets.rows()
            ),
            sha256,
            sample: found.iter().map(Found::with_copies_as_partners).collect(),
            check: Check::Duplicates,
        })
    }

    fn vector_shards(&self, threshold: f64, memory_mib: usize) -> Result<Input, BenchError> {
        let shards = self.folder.join(protocol::SHARDS);
        let sha256 = self.copy_shards(&shards)?;
        let loaded = files::load(&shards, &ReadOptions::default())
            .map_err(|error| self.unreadable(&error, &shards))?;
        let rows = protocol::dense(&loaded.rows)?;
        let found = search_dense(rows, PAIR_SAMPLE, &Query::new(Metric::Cosine).within(decimal(threshold)?))?;

        Ok(Input {
            description: format!(
                "{} x {} {}, duplicates at cosine {threshold} within {memory_mib} MiB",
                rows.rows(),
                rows.dim(),
                loaded.element_type
            ),
            sha256,
            sample: found.iter().map(Found::with_copies_as_partners).collect(),
            check: Check::Duplicates,
        })
    }

    /// Names the original shards, since their `copies` are gone by the time that the user reads this.
    fn unreadable(&self, error: &LoadError, copies: &Path) -> io::Error {
        io::Error::other(error.to_string().replace(&*copies.to_string_lossy(), &self.data.to_string_lossy()))
    }

    /// Copies this scale's part of the shards.
    fn copy_shards(&self, target: &Path) -> io::Result<Sha256> {
        let mut shards = files::files_of(&self.data).map_err(io::Error::other)?.paths;
        shards.retain(|shard| shard.is_file());
        self.require("shards", shards.len(), 1)?;
        shards.truncate(self.scale.of(shards.len()));

        fs::create_dir(target)?;
        let mut digests = String::new();
        for shard in &shards {
            fs::copy(shard, target.join(shard.file_name().unwrap_or_default()))?;
            digests += &Sha256::of_file(shard)?.to_string();
        }
        Ok(Sha256::of(digests.as_bytes()))
    }

    /// Writes out the first rows of the data, with all their columns or only the first.
    fn first_rows(&self, count: usize, columns: Option<usize>) -> Result<Table, BenchError> {
        let file = protocol::read_rows(&self.data)?;
        let all = protocol::dense(&file)?;
        let columns = columns.unwrap_or(all.dim());
        self.require("rows", all.rows(), count)?;
        self.require("columns", all.dim(), columns)?;
        Table::write(Dense::copy(all.iter().take(count).map(|row| &row[..columns]), columns), &self.folder)
    }

    fn write_sparse(&self, rows: &SparseBatch<'_>) -> io::Result<Sha256> {
        let path = self.folder.join(protocol::SPARSE_ROWS);
        let mut file = BufWriter::new(File::create(&path)?);
        files::write_npz(&mut file, rows).map_err(io::Error::other)?;
        file.flush()?;
        Sha256::of_file(&path)
    }

    fn require(&self, what: &str, present: usize, needed: usize) -> io::Result<()> {
        if present < needed {
            let path = self.data.display();
            return Err(io::Error::other(format!("{path} has {present} {what}, but the job needs {needed}")));
        }
        Ok(())
    }
}

/// Dense rows that have been written to a folder. Several jobs can share them.
#[derive(Clone)]
pub(super) struct Table {
    rows: Arc<Dense>,
    sha256: Sha256,
}

impl Table {
    pub fn write(rows: Dense, folder: &Path) -> Result<Self, BenchError> {
        let path = folder.join(protocol::DENSE_ROWS);
        protocol::write_dense(&path, rows.view()?)?;
        Ok(Self { rows: Arc::new(rows), sha256: Sha256::of_file(&path)? })
    }

    /// The input of a task on these rows.
    pub fn input(&self, task: Task) -> Result<Input, BenchError> {
        let count = self.rows.rows();
        let dim = self.rows.dim();
        match task {
            Task::Neighbours { metric, k, .. } => self.neighbours(metric, k),
            Task::Queries { rows, metric, k } => {
                let by = Metric::from(metric);
                let description =
                    format!("{} queries in {rows} x {dim}, {k} neighbours by {by}", count - rows);
                self.queries(description, rows, metric, k)
            }
            Task::SingleQueries { rows, k } => {
                let description =
                    format!("{} single queries in {rows} x {dim}, {k} neighbours", count - rows);
                self.queries(description, rows, Distance::Cosine, k)
            }
            Task::Labels { rows, entries } => {
                let description = format!("{rows} x {dim}, nearest of {entries} centroids");
                self.queries(description, entries, Distance::Euclidean, 1)
            }
            Task::DensePairs { threshold } => {
                let sample = self.within(threshold)?.iter().map(Found::with_copies_apart).collect();
                Ok(self.with(format!("{count} x {dim}, pairs at cosine {threshold}"), sample, Check::Pairs))
            }
            Task::Duplicates { threshold } => {
                let sample = self.within(threshold)?.iter().map(Found::with_copies_as_partners).collect();
                Ok(self.with(
                    format!("{count} x {dim}, duplicates at cosine {threshold}"),
                    sample,
                    Check::Duplicates,
                ))
            }
            Task::Rounds { rows, entries, rounds } => {
                let held_out = Dense::copy(self.rows.iter().skip(rows), dim);
                let description = format!("{rows} x {dim}, {entries} centroids, {rounds} rounds");
                Ok(self.with(description, Vec::new(), Check::Codebook { held_out, entries }))
            }
            Task::Conflicts { rows } => {
                Ok(self.with(format!("all pairs of {rows} deltas of {dim}"), Vec::new(), Check::DigestOnly))
            }
            Task::Validation { window, blocks, deltas } => {
                let description =
                    format!("{blocks} blocks of {deltas} deltas of {dim}, a window of {window}");
                Ok(self.with(description, Vec::new(), Check::DigestOnly))
            }
            _ => Err(io::Error::other(format!("{task:?} does not take one table of dense rows")).into()),
        }
    }

    fn with(&self, description: String, sample: Vec<ExactAnswer>, check: Check) -> Input {
        Input { description, sha256: self.sha256, sample, check }
    }

    fn neighbours(&self, distance: Distance, k: usize) -> Result<Input, BenchError> {
        let rows = self.rows.view()?;
        let metric = Metric::from(distance);
        let found = search_dense(rows, NEIGHBOUR_SAMPLE, &Query::new(metric).top(k + 1))?;
        let mut sample: Vec<_> = found.iter().map(Found::with_copies_as_partners).collect();
        for exact in &mut sample {
            exact.partners.truncate(k);
        }

        let description = format!("{} x {}, {k} neighbours by {metric}", rows.rows(), rows.dim());
        Ok(self.with(description, sample, Check::Neighbours { rows: Arc::clone(&self.rows), distance }))
    }

    /// The first `count` rows are searched for all the others.
    fn queries(
        &self,
        description: String,
        count: usize,
        distance: Distance,
        k: usize,
    ) -> Result<Input, BenchError> {
        let rows = self.rows.view()?;
        let corpus = DenseView::new(&self.rows.values()[..count * rows.dim()], count, rows.dim())?;
        let sample = sampled(rows.rows() - count, NEIGHBOUR_SAMPLE).map(|query| count + query).collect();
        let found = search_among(corpus, rows, sample, &Query::new(distance.into()).top(k))?;

        let sample = found.iter().map(Found::with_copies_as_partners).collect();
        Ok(self.with(description, sample, Check::Neighbours { rows: Arc::clone(&self.rows), distance }))
    }

    fn within(&self, threshold: f64) -> Result<Vec<Found>, BenchError> {
        search_dense(self.rows.view()?, PAIR_SAMPLE, &Query::new(Metric::Cosine).within(decimal(threshold)?))
    }
}

/// Splits the first rows into two sets. The held-out rows are evenly spaced, because a file may be ordered by topic.
fn hold_out(all: DenseView<'_>, training: usize, held_out: usize) -> (Dense, Dense) {
    let total = training + held_out;
    let spaced: Vec<usize> = (0..held_out).map(|at| at * total / held_out).collect();
    let others: Vec<usize> = (0..total).filter(|row| spaced.binary_search(row).is_err()).collect();

    let copy = |rows: &[usize]| Dense::copy(rows.iter().map(|&row| all.row(row)), all.dim());
    (copy(&others), copy(&spaced))
}

/// What an exact search finds for a sampled row.
struct Found {
    row: usize,
    neighbours: Vec<Neighbor>,
}

impl Found {
    fn with_copies_as_partners(&self) -> ExactAnswer {
        ExactAnswer { row: self.row, partners: self.others(|_| true), copies: Vec::new() }
    }

    fn with_copies_apart(&self) -> ExactAnswer {
        let partners = self.others(|cosine| cosine < 1.0);
        let copies = self.others(|cosine| cosine >= 1.0);
        ExactAnswer { row: self.row, partners, copies }
    }

    fn with_the_best_as_partners(&self) -> ExactAnswer {
        let is_best = |other: &&Neighbor| other.score > self.neighbours[0].score * (1.0 - TIE);
        let partners = self.neighbours.iter().filter(is_best).map(|best| best.row as usize).collect();
        ExactAnswer { row: self.row, partners, copies: Vec::new() }
    }

    fn others(&self, has_score: fn(f64) -> bool) -> Vec<usize> {
        let matching = self.neighbours.iter().filter(|neighbour| has_score(neighbour.score));
        matching.map(|neighbour| neighbour.row as usize).filter(|&row| row != self.row).collect()
    }
}

fn search_dense(rows: DenseView<'_>, count: usize, query: &Query<'_>) -> Result<Vec<Found>, BenchError> {
    search_among(rows, rows, sampled(rows.rows(), count).collect(), query)
}

/// Searches `corpus` for a sample of `rows`.
fn search_among(
    corpus: DenseView<'_>,
    rows: DenseView<'_>,
    sample: Vec<usize>,
    query: &Query<'_>,
) -> Result<Vec<Found>, BenchError> {
    let queries = Dense::copy(sample.iter().map(|&row| rows.row(row)), rows.dim());

    let lists = Kernels::detect()?.query(&Corpus::unpacked(corpus), queries.view()?, query)?.value.nearest;
    Ok(sample.into_iter().zip(lists).map(|(row, neighbours)| Found { row, neighbours }).collect())
}

fn search_sparse(
    rows: &SparseBatch<'_>,
    metric: SparseMetric,
    threshold: f64,
) -> Result<Vec<Found>, BenchError> {
    let (sample, queries) = with_words(rows, sampled(rows.rows(), PAIR_SAMPLE))?;

    let kernels = Kernels::detect()?;
    let corpus = kernels.sparse_corpus(rows)?.value;
    let threshold = Some(decimal(threshold)?);
    let lists = kernels.search_sparse(&corpus, &queries, 0..sample.len(), metric, None, threshold)?.value;
    Ok(sample.into_iter().zip(lists).map(|(row, neighbours)| Found { row, neighbours }).collect())
}

/// The numbers and a copy of the `wanted` rows that are not empty. A text without words matches nothing.
fn with_words(
    rows: &SparseBatch<'_>,
    wanted: impl Iterator<Item = usize>,
) -> Result<(Vec<usize>, SparseBatch<'static>), BenchError> {
    let mut sample = Vec::new();
    let mut offsets = vec![0];
    let mut columns = Vec::new();
    let mut values = Vec::new();
    for row in wanted {
        let (row_columns, row_values) = rows.row(row);
        if !row_columns.is_empty() {
            sample.push(row);
            columns.extend_from_slice(row_columns);
            values.extend_from_slice(row_values);
            offsets.push(columns.len());
        }
    }
    let queries = SparseBatch::new(rows.dim(), offsets, columns, values)?;
    Ok((sample, queries))
}
