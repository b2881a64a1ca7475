//! Turns the flags into a call of the task.

use std::num::NonZeroUsize;

use tensor_datasets::tasks::{self, Clustering, GivenClustering, RowsView};
use tensor_kernels::clustering::LloydReason;
use tensor_kernels::{
    Codebook, Control, KMeansFitOptions, KMeansInit, KMeansRows, Kernels, LocalKMeansOptions, Metric,
};

use super::args::{Init, KMeansArgs, Method};
use super::centroids;
use crate::commands::files::input::Input;
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::format::counted;
use crate::notice;
use crate::progress::Progress;

pub(super) struct Training<'a> {
    pub(super) config: &'a Config,
    pub(super) args: &'a KMeansArgs,
    pub(super) input: &'a Input,
    pub(super) rows: KMeansRows<'a>,
    pub(super) metric: Metric,
}

pub(super) struct Trained {
    pub(super) clustering: Clustering,
    /// The centroids, where f32 would not hold them.
    pub(super) given_centroids: Option<Vec<f64>>,
    pub(super) distances: Vec<f64>,
    /// The method that ran.
    pub(super) method: Method,
}

impl Training<'_> {
    pub(super) fn run(&self, kernels: &Kernels) -> Result<Trained, Failure> {
        let Self { config, args, input, metric, .. } = *self;
        if metric == Metric::Cosine {
            input.warn_of_zero_rows(config);
        }
        let given = args.given().map(|path| centroids::read(config, path, input, metric)).transpose()?;
        let weights =
            args.weights.as_deref().map(|path| centroids::read_weights(config, path, input)).transpose()?;
        let options = self.options(given.as_ref().map(|(rounded, _)| rounded), weights.as_deref())?;

        let is_local = match args.named_method() {
            Some(method) => method == Method::Local,
            None => tasks::prefers_local_kmeans(
                self.rows.rows(),
                self.rows.dim(),
                options.k,
                options.max_iterations,
            ),
        };
        // Lloyd's method can take hours, so what the shape decides is said before it starts.
        let foreseen = LloydReason::of_shape(self.rows, &options);
        match foreseen {
            Some(reason) => self.warn_of_lloyd(reason),
            None if is_local => input.warn_of_random_access(config),
            None => {}
        }
        let trained = self.call(kernels, &options, is_local, given.as_ref().map(|(_, rows)| rows.into()))?;
        if let (None, Some(reason)) = (foreseen, trained.clustering.lloyd) {
            self.warn_of_lloyd(reason);
        }

        let clusters = trained.clustering.kmeans.codebook.len();
        if clusters == 0 {
            return Err(input.failure("all vectors are zero, so they cannot be clustered by cosine"));
        }
        if clusters < options.k {
            let found = counted(clusters as u64, "cluster");
            input.warn(config, format_args!("too few distinct vectors for -k {}; found {found}", options.k));
        }
        Ok(trained)
    }

    fn options<'o>(
        &self,
        given: Option<&'o Codebook>,
        weights: Option<&'o [f32]>,
    ) -> Result<KMeansFitOptions<'o>, Failure> {
        let args = self.args;
        let k = args.k.map(NonZeroUsize::get).or(given.map(Codebook::len)).unwrap_or_default();
        if given.is_none() && k > self.rows.rows() {
            let rows = counted(self.rows.rows() as u64, "row");
            return Err(Failure::new(
                Exit::Usage,
                format!("-k {k}: {} has only {rows}", args.file.display()),
            ));
        }

        let mut options = KMeansFitOptions::new(k);
        options.metric = self.metric;
        options.max_iterations = if args.predict.is_some() { 0 } else { args.max_rounds };
        options.seed = args.seed;
        options.runs = args.runs.get();
        options.tolerance = args.tolerance.unwrap_or(tasks::DEFAULT_KMEANS_TOLERANCE);
        options.weights = weights;
        options.init = match (given, args.init.unwrap_or(Init::PlusPlus)) {
            (Some(given), _) => KMeansInit::Given(given.view()),
            (None, Init::PlusPlus) => KMeansInit::PlusPlus,
            (None, Init::Random) => KMeansInit::Random,
            (None, Init::Sampled) => KMeansInit::Sampled,
        };
        Ok(options)
    }

    fn warn_of_lloyd(&self, reason: LloydReason) {
        if self.args.method == Some(Method::Local) {
            let warning = format!("Lloyd's method is used instead of --method local, because {reason}");
            self.input.add_warnings(self.config, [warning]);
        }
    }

    fn call(
        &self,
        kernels: &Kernels,
        options: &KMeansFitOptions<'_>,
        is_local: bool,
        first: Option<RowsView<'_>>,
    ) -> Result<Trained, Failure> {
        let mut local = LocalKMeansOptions::default();
        local.full_round = !self.args.no_full_round;
        local.exact_labels = !self.args.no_exact_labels;
        let local = is_local.then_some(local);
        let method_of = |clustering: &Clustering| match clustering.lloyd {
            None if is_local => Method::Local,
            _ => Method::Lloyd,
        };

        let control = Control::new();
        let progress = Progress::without_time_left(self.config, "k-means", &control);
        let watched = kernels.with_control(&control);
        let trained = match tasks::kmeans_as_given(&watched, self.input.view(), first, options, local)? {
            Some(GivenClustering { clustering, centroids, distances, .. }) => Trained {
                method: method_of(&clustering),
                clustering,
                given_centroids: Some(centroids),
                distances,
            },
            None => {
                let clustering = tasks::kmeans(&watched, self.rows, options, local)?;
                let has_clusters = !clustering.kmeans.codebook.is_empty();
                let distances =
                    if has_clusters { clustering.distances(kernels, self.rows)? } else { Vec::new() };
                Trained { method: method_of(&clustering), clustering, given_centroids: None, distances }
            }
        };
        drop(progress);

        notice::detail(self.config, format_args!("k-means ran on {}", trained.clustering.info));
        Ok(trained)
    }
}
