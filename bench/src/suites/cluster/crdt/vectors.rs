//! The bytes that the vectors of patterns take between nodes, and the error of their rounding.

use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use tensor_chain::GlobalCodebook;
use tensor_client::Client;
use tensor_client::wire::{CodebookFile, CrdtStatus, CrdtValue, CrdtWrite, Vector};

use super::{clients, converged, count, write_all};
use crate::error::{BenchError, ClusterError};
use crate::harness::inputs::{Dense, corpus_and_queries};
use crate::harness::runner::Bench;
use crate::record::Case;
use crate::record::names::{CLUSTER, CRDT_VECTORS, CRDT_VECTORS_DEFAULT, TIMES_FEWER};
use crate::suites::cluster::ours::{Nodes, Setup};

/// What a node allows rounding to move a component by default, relative to the largest.
const DEFAULT_TOLERANCE: f32 = 0.004;
/// A tolerance that drops most components of a residual.
const COARSE_TOLERANCE: f32 = 0.1;
/// Time for each node to load a new codebook and to name it in a round of repair. No status shows that.
const CODEBOOK_DELAY: Duration = Duration::from_millis(2_500);

/// Sends the same rows without a codebook, with one, and with one at a coarse tolerance.
pub(super) async fn run(bench: &mut Bench, program: &Path) -> Result<(), BenchError> {
    if !bench.options.wants(CRDT_VECTORS, "") {
        return Ok(());
    }
    let (most, entries) = if bench.options.quick { (100, 8) } else { (6_000, 256) };
    let (name, rows) = match bench.data() {
        Some(data) if data.dense()?.iter().len() < 2 => {
            return Err(data.mismatch("fewer than two", "two or more"));
        }
        Some(data) => (data.name.clone(), Dense::copy(data.dense()?.iter().take(most), data.dense()?.dim())),
        None => ("100 clusters".to_owned(), corpus_and_queries(most, 0, 384)?.0),
    };
    bench.progress.begin(&format!("{CRDT_VECTORS}, {name}"));
    // The codebook never sees the rows that are sent.
    let training: Vec<Vec<f32>> = rows.view()?.iter().step_by(2).map(<[f32]>::to_vec).collect();
    let sent: Vec<&[f32]> = rows.view()?.iter().skip(1).step_by(2).collect();
    let codebook =
        GlobalCodebook::from_kmeans(&training, entries.min(training.len()), 20).map_err(io::Error::other)?;

    let setup = Setup { dense_dim: Some(rows.dim() as u32), ..Setup::default() };
    let nodes = Nodes::start_with(program, setup).await?;
    let mut sender = Sender { nodes: clients(&nodes)?, rows: &sent, keys: 0 };
    let plain = sender.measure(&format!("no codebook, {name}"), None).await?;
    nodes.admin()?.install_codebook(&CodebookFile::from(&codebook)).await.map_err(ClusterError::from)?;
    tokio::time::sleep(CODEBOOK_DELAY).await;
    let default = sender.measure(&format!("{CRDT_VECTORS_DEFAULT}, {name}"), None).await?;
    let coarse = sender.measure(&format!("coarse, {name}"), Some(COARSE_TOLERANCE)).await?;
    bench.record.cases.extend([plain, default, coarse]);
    Ok(())
}

/// Writes rows as patterns at the first node, and reads them at the last.
struct Sender<'a> {
    nodes: [Client; 3],
    rows: &'a [&'a [f32]],
    /// Keys written so far.
    keys: u64,
}

impl Sender<'_> {
    /// `tolerance` is relative to each row's largest component; `None` leaves it to the node.
    async fn measure(&mut self, variant: &str, tolerance: Option<f32>) -> Result<Case, ClusterError> {
        let [writer, _, reader] = &self.nodes;
        let (first, rows) = (self.keys, self.rows);
        let patterns = || (first..).map(|number| format!("p{number}")).zip(rows);
        let write = |row: &[f32]| CrdtWrite::Pattern {
            vector: Vector::base64(row),
            confidence: 1.0,
            citations: Vec::new(),
            tolerance: tolerance.map(|share| share * largest(row.iter().copied())),
        };
        let (before, began) = (writer.crdt_status().await?, Instant::now());
        write_all(writer, patterns().map(|(key, row)| (key, write(row)))).await?;
        self.keys += rows.len() as u64;
        converged(&self.nodes, self.keys).await?;
        let (seconds, after) = (began.elapsed().as_secs_f64(), writer.crdt_status().await?);

        let (mut max_error, mut squared_error, mut squared_norm) = (0.0_f32, 0.0, 0.0);
        for (key, row) in patterns() {
            let stored = match reader.crdt_get(&key).await? {
                Some(CrdtValue::Pattern(pattern)) if pattern.winner.vector.len() == row.len() => {
                    pattern.winner
                }
                _ => return Err(ClusterError::OtherValue { key }),
            };
            let errors = || stored.vector.iter().zip(*row).map(|(stored, x)| stored - x);
            let allowed = tolerance.unwrap_or(DEFAULT_TOLERANCE) * largest(row.iter().copied());
            if largest(errors()) > allowed.min(stored.error) {
                return Err(ClusterError::OtherValue { key });
            }
            max_error = max_error.max(stored.error);
            squared_error += squares(errors());
            squared_norm += squares(row.iter().copied());
        }
        let relative_error = (squared_error / squared_norm.max(f64::MIN_POSITIVE)).sqrt();

        let (vectors, messages) = times_fewer(&before, &after)?;
        let case = Case::new(CRDT_VECTORS, CLUSTER, variant);
        let mut case = case.timed((vec![seconds], vec![0.0]), rows.len() as f64, "vectors");
        (case.max_error, case.exact) = (f64::from(max_error), max_error == 0.0);
        let params = [
            (TIMES_FEWER, vectors),
            ("times_fewer_in_messages", messages),
            ("relative_error", relative_error),
        ];
        case.params.extend(params.map(|(name, value)| (name.to_owned(), value)));
        case.note = Some(format!(
            "{vectors:.2} times fewer bytes than f32, {messages:.2} in whole messages; \
             error {:.2} % of the norm, at most {max_error:.1e} in a component",
            100.0 * relative_error
        ));
        Ok(case)
    }
}

/// The size as dense f32 of the vectors that a node sent, over their size as sent, and over all that it sent.
fn times_fewer(before: &CrdtStatus, after: &CrdtStatus) -> Result<(f64, f64), ClusterError> {
    let grown = |name| Ok::<_, ClusterError>((count(after, name)? - count(before, name)?) as f64);
    let dense = grown("crdt_vector_dense_bytes")?;
    Ok((dense / grown("crdt_vector_bytes")?, dense / (after.bytes_sent - before.bytes_sent) as f64))
}

fn largest(values: impl Iterator<Item = f32>) -> f32 {
    values.map(f32::abs).fold(0.0, f32::max)
}

fn squares(values: impl Iterator<Item = f32>) -> f64 {
    values.map(|x| f64::from(x).powi(2)).sum()
}
