//! Turns the flags into a call of the kernel, checks its memory, and says which method suits the rows.

use std::num::NonZeroUsize;

use tensor_datasets::kmeans_working_bytes;
use tensor_kernels::{
    Codebook, Control, KMeans, KMeansFitOptions, KMeansInit, KMeansRows, Kernels, LloydReason,
    LocalKMeansOptions, Metric,
};

use super::args::{Init, KMeansArgs, Method};
use super::centroids;
use crate::commands::files::input::Input;
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::format::counted;
use crate::notice;
use crate::progress::Progress;

/// Copies of the centroids that training holds at once, at most.
const CENTROID_COPIES: u64 = 4;
/// The most that training and the result take for each row, beside its values.
const ROW_BYTES: u64 = 128;
/// What training holds for each stored value of sparse rows.
const NON_ZERO_BYTES: u64 = 16;
/// From this many multiply-adds in a round on, Lloyd's method takes about a minute of CPU time to converge.
const LONG_ROUND: usize = 50_000_000_000;
/// With fewer rounds, the user has already traded quality for time.
const MIN_ROUNDS_TO_SUGGEST: usize = 5;
/// The local method compares a row with 64 centroids, so it gains little unless there are many more.
const MIN_K_TO_SUGGEST: usize = 256;

pub(super) struct Training<'a> {
    pub(super) config: &'a Config,
    pub(super) args: &'a KMeansArgs,
    pub(super) input: &'a Input,
    pub(super) rows: KMeansRows<'a>,
    pub(super) metric: Metric,
}

pub(super) struct Trained {
    pub(super) kmeans: KMeans,
    /// Why Lloyd's method ran in spite of `--method local`.
    pub(super) lloyd: Option<LloydReason>,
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
        let options = self.options(given.as_ref(), weights.as_deref())?;
        self.check_memory(&options)?;

        // Lloyd's method can take hours, so what the shape decides is said before it starts.
        let foreseen = LloydReason::of_shape(self.rows, &options);
        match (args.method, foreseen) {
            (Some(Method::Local), Some(reason)) => self.warn_of_lloyd(reason),
            (None, None) => self.suggest_local_if_long(&options),
            _ => {}
        }
        let trained = self.call(kernels, &options)?;
        if let (None, Some(reason)) = (foreseen, trained.lloyd) {
            self.warn_of_lloyd(reason);
        }

        let clusters = trained.kmeans.codebook.len();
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
        options.tolerance = args.tolerance;
        options.weights = weights;
        options.init = match (given, args.init) {
            (Some(given), _) => KMeansInit::Given(given.view()),
            (None, Init::PlusPlus) => KMeansInit::PlusPlus,
            (None, Init::Random) => KMeansInit::Random,
            (None, Init::Sampled) => KMeansInit::Sampled,
        };
        Ok(options)
    }

    /// The kernel checks its memory too, but it cannot see a container's limit.
    fn check_memory(&self, options: &KMeansFitOptions<'_>) -> Result<(), Failure> {
        let bytes_per_centroid = (self.rows.dim() * size_of::<f32>()) as u64 * CENTROID_COPIES;
        let centroid_bytes = (options.k as u64).saturating_mul(bytes_per_centroid);
        let value_bytes = if let KMeansRows::Sparse(rows) = self.rows {
            self.input.check_memory(centroid_bytes, "the centroids, which are dense")?;
            NON_ZERO_BYTES * rows.nnz() as u64
        } else {
            kmeans_working_bytes(self.rows, options, self.args.wants_local()) as u64
        };

        let row_bytes = self.rows.rows() as u64 * ROW_BYTES;
        self.input.check_memory(centroid_bytes.saturating_add(row_bytes + value_bytes), "k-means")
    }

    /// Judges by the shape. The pace of a run would not tell its length, since the number of rounds is unknown.
    fn suggest_local_if_long(&self, options: &KMeansFitOptions<'_>) {
        let factors = [self.rows.rows(), self.rows.dim(), options.k, options.runs];
        let work = factors.into_iter().fold(1, usize::saturating_mul);
        if work >= LONG_ROUND
            && options.k >= MIN_K_TO_SUGGEST
            && options.max_iterations >= MIN_ROUNDS_TO_SUGGEST
        {
            notice::info(
                self.config,
                "this is a long run for Lloyd's method; --method local finds clusters of about the same quality, \
                 and is usually much faster",
            );
        }
    }

    fn warn_of_lloyd(&self, reason: LloydReason) {
        let warning = format!("Lloyd's method is used instead of --method local, because {reason}");
        self.input.add_warnings(self.config, [warning]);
    }

    fn call(&self, kernels: &Kernels, options: &KMeansFitOptions<'_>) -> Result<Trained, Failure> {
        let control = Control::new();
        let kernels = kernels.with_control(&control);
        let progress = Progress::of_kernel(self.config, "k-means", &control);

        let (trained, info) = if self.args.wants_local() {
            let mut local = LocalKMeansOptions::default();
            local.full_round = !self.args.no_full_round;
            local.exact_labels = !self.args.no_exact_labels;
            let run = kernels.kmeans_local(self.rows, options, local)?;
            (Trained { kmeans: run.value.kmeans, lloyd: run.value.lloyd }, run.info)
        } else {
            let run = kernels.kmeans_fit(self.rows, options)?;
            (Trained { kmeans: run.value, lloyd: None }, run.info)
        };

        drop(progress);
        notice::detail(self.config, format_args!("k-means ran on {info}"));
        Ok(trained)
    }
}
