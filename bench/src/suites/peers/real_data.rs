//! The workloads of `--texts` and `--embeddings`. Their speed depends on the data, so they have no generated input.

use std::io;
use std::path::Path;

use tensor_datasets::files::{TextOptions, load_texts};
use tensor_datasets::{Sha256, Terms, tfidf};

use super::Comparison;
use super::oracle::unit_rows;
use super::workloads::joins::{JoinWork, Task};
use super::workloads::kmeans::KMeansWork;
use crate::error::BenchError;
use crate::harness::inputs::Dense;
use crate::harness::user_data::UserData;

/// The name, threshold and target ratio of each workload on texts.
const TEXT_JOINS: [(&str, Option<&str>, f64); 3] =
    [("text/join0.8", Some("0.8"), 40.0), ("text/join0.5", Some("0.5"), 4.0), ("text/top10", None, 2.0)];
const DENSE_JOIN: &str = "embeddings/join0.9";
const DENSE_JOIN_TARGET: f64 = 8.0;
const KMEANS: &str = "embeddings/kmeans";
const CLUSTERS: usize = 256;

impl Comparison<'_> {
    /// The time of a join grows with the square of the rows, so only the first ones are used.
    fn most_rows(&self, full: usize) -> usize {
        if self.bench.options.quick { 2_000 } else { full }
    }

    /// The first `most` lines of a file, whose digest is recorded.
    pub(super) fn read_texts(&mut self, path: &Path, most: usize) -> Result<Vec<String>, BenchError> {
        let mut texts = load_texts(path, &TextOptions::default()).map_err(io::Error::other)?.texts;
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let digest = Sha256::of(texts.join("\n").as_bytes());
        self.bench.record.environment.data.extend([(name.to_string(), digest.to_string())]);
        texts.truncate(self.most_rows(most));
        Ok(texts)
    }

    pub(super) fn measure_texts(&mut self, path: &Path) -> Result<(), BenchError> {
        let texts = self.read_texts(path, 150_000)?;
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let rows = tfidf(&[&texts], Terms::Trigrams)?.remove(0);
        let input = format!("{name}, {} x {} TF-IDF of 3-grams", rows.rows(), rows.dim());
        for (id, threshold, target) in TEXT_JOINS {
            if self.wants(id) {
                let task = match threshold {
                    Some(threshold) => Task::Sparse(rows.clone(), threshold.parse()?),
                    None => Task::Top(rows.clone()),
                };
                self.measure(id, || Ok(Box::new(JoinWork::new(id, &input, task, target)?)))?;
            }
        }
        Ok(())
    }

    pub(super) fn measure_embeddings(&mut self, name_or_path: &str) -> Result<(), BenchError> {
        let data = UserData::open(name_or_path)?;
        self.bench.record.environment.data.extend([(data.name.clone(), data.sha256.clone())]);
        let all = data.dense()?;
        let rows = Dense::copy(all.iter().take(self.most_rows(100_000)), all.dim());
        let input = format!("{}, {} x {} f32", data.name, rows.rows(), rows.dim());
        if self.wants(DENSE_JOIN) {
            let task = Task::Dense(unit_rows(&rows), "0.9".parse()?);
            self.measure(DENSE_JOIN, || {
                Ok(Box::new(JoinWork::new(DENSE_JOIN, &input, task, DENSE_JOIN_TARGET)?))
            })?;
        }
        if self.wants(KMEANS) {
            self.measure(KMEANS, || Ok(Box::new(KMeansWork::lloyd(KMEANS, &input, rows, CLUSTERS))))?;
        }
        Ok(())
    }
}
