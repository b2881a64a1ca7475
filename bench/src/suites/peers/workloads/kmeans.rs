//! k-means. An answer is the centroids.
//!
//! Seeds and rounding send libraries down different paths, so answers are compared by inertia: the sum of the squared
//! distances of the rows from their nearest centroids.

use std::io;
use std::path::Path;

use tensor_kernels::{Codebook, KMeansFitOptions, KMeansInit, Kernels, Metric};

use super::{Baseline, Verdict, Workload};
use crate::error::BenchError;
use crate::harness::inputs::Dense;
use crate::harness::named::{ROUNDS, kmeans_options};
use crate::record::Case;
use crate::record::work::Work;
use crate::suites::peers::contender::{Contender, Resident};
use crate::suites::peers::dense_inputs::Typed;
use crate::suites::peers::exchange::{self, integer, metric_code};
use crate::suites::peers::oracle::{nearest_squared_distance, sampled, unit_rows};
use crate::suites::peers::setting::{KMEANS, Setting};

/// When a run has converged: scikit-learn's default.
const TOLERANCE: f64 = 1e-4;
/// The most inertia that counts as a clustering, as a multiple of a reference. In `kmeans-train`, good libraries need
/// up to 1.3 times the oracle's after a random start, and centroids that are any rows of the input need 3.7 times.
const MOST_INERTIA: f64 = 1.6;
/// The most rows of a sample whose inertia is computed.
const CHECKED: usize = 8_192;
/// The ratio to FAISS that we should reach from the same first centroids.
const TARGET: f64 = 3.0;

/// How the first centroids are chosen.
enum Seeding {
    /// By k-means++ in `Kernels::kmeans`.
    PlusPlus,
    /// By each library's default; ours is that of `Kernels::kmeans_fit`.
    Default,
    /// Every library starts from these.
    Given(Dense),
}

pub struct KMeansWork {
    work: Work,
    rows: Typed,
    setting: Setting,
    seeding: Seeding,
    /// The rows whose inertia is computed.
    checked: Dense,
    /// An answer with more is wrong.
    most_inertia: f64,
}

impl KMeansWork {
    /// `kmeans-train`. The reference is the oracle's clustering.
    pub fn named(work: Work, rows: Dense, k: usize) -> Result<Self, BenchError> {
        /// Rows for each of the oracle's centroids. All rows would take it minutes.
        const TRAINING_ROWS: usize = 20;

        let training = Dense::first(rows.view()?, TRAINING_ROWS * k);
        let reference = Kernels::scalar()?.kmeans(training.view()?, &kmeans_options(k))?.value.codebook;
        Ok(Self {
            work,
            setting: Setting { rounds: Some(ROUNDS), ..KMEANS.k(k) },
            seeding: Seeding::PlusPlus,
            most_inertia: MOST_INERTIA * inertia(&rows, reference.centroids()),
            checked: rows.clone(),
            rows: rows.into(),
        })
    }

    /// Lloyd's algorithm from evenly spaced rows, whose inertia an answer must not exceed. `input` describes the rows.
    pub fn lloyd(id: &str, input: &str, rows: Dense, k: usize) -> Self {
        /// The least mean size of a cluster; k is lowered to reach it.
        const LEAST_CLUSTER: usize = 40;

        let count = rows.rows();
        let k = k.min(count / LEAST_CLUSTER).max(1);
        let first = Dense::copy((0..k).map(|at| rows.row(at * count / k)), rows.dim());
        let checked = sample(&rows);

        let variant = format!("{input}, k = {k}, {ROUNDS} rounds");
        Self {
            work: Work::new(id, variant, (count as f64, "rows")).with("n", count as f64),
            rows: rows.into(),
            setting: Setting { rounds: Some(ROUNDS), ..KMEANS.k(k) },
            most_inertia: inertia(&checked, first.values()),
            seeding: Seeding::Given(first),
            checked,
        }
    }

    /// With each library's own seeding. The reference has evenly spaced rows as centroids. `input` describes the rows.
    pub fn seeded(id: &str, input: &str, setting: Setting, rows: Typed) -> Self {
        /// The least mean size of a cluster; k is lowered to reach it.
        const LEAST_CLUSTER: usize = 8;
        /// One row in this many is checked.
        const STRIDE: usize = 13;
        /// Fewer rows are all checked, because a small sample can favour any centroids.
        const LEAST_SAMPLED: usize = 2_000;

        let count = rows.wide.rows();
        let dim = rows.wide.dim();
        let k = setting.k.min(count / LEAST_CLUSTER).max(1);

        // By cosine, the centroids have unit length.
        let scaled = |rows: Dense| if setting.metric == Metric::Cosine { unit_rows(&rows) } else { rows };
        let stride = if count < LEAST_SAMPLED { 1 } else { STRIDE };
        let checked = scaled(sample(&Dense::copy(rows.wide.iter().step_by(stride), dim)));
        // None of them is in the sample, where its distance would be 0.
        let spaced = rows.wide.iter().skip(1).step_by(STRIDE * (count / STRIDE / k).max(1)).take(k);
        let most_inertia = MOST_INERTIA * inertia(&checked, scaled(Dense::copy(spaced, dim)).values());

        let variant = match setting.rounds {
            Some(rounds) => format!("{input}, k = {k}, seeding and {rounds} rounds"),
            None => format!("{input}, k = {k}, to convergence"),
        };
        let work = Work::new(id, variant, (count as f64, "rows"));
        Self { work, rows, setting: setting.k(k), seeding: Seeding::Default, checked, most_inertia }
    }
}

fn sample(rows: &Dense) -> Dense {
    let chosen: Vec<_> = sampled(rows.rows(), CHECKED).map(|row| rows.row(row)).collect();
    Dense::copy(chosen.into_iter(), rows.dim())
}

fn inertia(rows: &Dense, centroids: &[f32]) -> f64 {
    rows.iter().map(|row| nearest_squared_distance(row, centroids)).sum()
}

fn centroids(codebook: &Codebook) -> Vec<f64> {
    codebook.centroids().iter().copied().map(f64::from).collect()
}

impl Workload for KMeansWork {
    fn work(&self) -> Work {
        self.work.clone()
    }

    fn family(&self) -> Option<&'static str> {
        match self.seeding {
            Seeding::PlusPlus | Seeding::Given(_) => None,
            Seeding::Default if self.setting.rounds.is_some() => Some("everyday/kmeans"),
            Seeding::Default => Some("everyday/converged"),
        }
    }

    fn baseline(&self, _: &[&Case]) -> Option<Baseline> {
        match self.seeding {
            Seeding::Given(_) => {
                Some(Baseline { library: "faiss", target: TARGET, target_with_vnni: TARGET })
            }
            Seeding::PlusPlus | Seeding::Default => None,
        }
    }

    fn write(&self, folder: &Path) -> io::Result<()> {
        let Setting { k, rounds, metric, .. } = self.setting;
        let dim = Some(self.rows.wide.dim());
        exchange::write(folder, "rows", self.rows.wide.values(), dim)?;
        exchange::write(folder, "rounds", rounds.map(integer).as_slice(), None)?;
        match &self.seeding {
            Seeding::PlusPlus => exchange::write(folder, "k", &[integer(k)], None),
            Seeding::Default => {
                exchange::write(folder, "parameters", &[integer(k), metric_code(metric)], None)
            }
            Seeding::Given(first) => exchange::write(folder, "centroids", first.values(), dim),
        }
    }

    fn ours<'a>(&'a self, kernels: &'a Kernels) -> Result<Option<Box<dyn Contender + 'a>>, BenchError> {
        let Setting { k, rounds, metric, .. } = self.setting;
        let isa = kernels.level().name();
        if let Seeding::PlusPlus = self.seeding {
            let rows = self.rows.wide.view()?;
            let train = move || kernels.kmeans(rows, &kmeans_options(k));
            return Ok(Some(Box::new(Resident::new(isa, train, |trained| {
                trained.as_ref().map(|run| centroids(&run.value.codebook)).unwrap_or_default()
            }))));
        }

        let mut options = KMeansFitOptions::new(k);
        options.metric = metric;
        match rounds {
            Some(rounds) => options.max_iterations = rounds,
            None => options.tolerance = TOLERANCE,
        }
        if let Seeding::Given(first) = &self.seeding {
            options.init = KMeansInit::Given(first.view()?);
        }

        let rows = self.rows.view()?;
        let train = move || kernels.kmeans_fit(rows.into(), &options);
        Ok(Some(Box::new(Resident::new(isa, train, |trained| {
            trained.as_ref().map(|run| centroids(&run.value.codebook)).unwrap_or_default()
        }))))
    }

    fn check(&self, answer: &[f64]) -> Verdict {
        let centroids: Vec<f32> = answer.iter().map(|&x| x as f32).collect();
        // The inertia would not reveal a NaN: that centroid is just never the nearest.
        let are_finite = centroids.iter().all(|x| x.is_finite());
        if centroids.len() != self.setting.k * self.checked.dim() || !are_finite {
            return Verdict::WRONG;
        }

        let inertia = inertia(&self.checked, &centroids);
        if inertia > self.most_inertia {
            return Verdict::WRONG;
        }
        Verdict { exact: false, inertia: Some(inertia), ..Verdict::of(0.0) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::suites::peers::cases::named;

    #[test]
    fn worse_centroids_have_more_inertia_and_distant_ones_are_wrong() {
        let kernels = Kernels::detect().unwrap();
        let work = named::quick("kmeans-train");
        let answer = work.ours(&kernels).unwrap().unwrap().answer().unwrap();
        let moved = |by: f64| work.check(&answer.iter().map(|x| x + by).collect::<Vec<_>>());
        let inertia = moved(0.0).inertia.unwrap();
        assert!(inertia > 0.0 && moved(0.1).inertia.unwrap() > inertia);
        assert_eq!(moved(5.0), Verdict::WRONG, "far from all rows");
        assert!(work.check(&answer[1..]).inertia.is_none());
    }
}
