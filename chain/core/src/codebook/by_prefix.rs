//! One local codebook of residuals for each key prefix, in bounded memory.

use std::collections::BTreeMap;

use tensor_kernels::{DeltaVector, DenseView, Kernels, Metric};

use super::fit::Quantizer;
use super::nearest::{nearest, norm};
use super::{
    CodebookConfig, CodebookError, GlobalCodebook, HierarchicalQuantization, LocalCodebook,
    LocalCodebookStats,
};
use crate::primitives::ids::Height;

/// Maximum prefixes with a local codebook. Beyond that, the least recently written one is dropped.
pub const MAX_LOCAL_PREFIXES: usize = 64;
/// Limits one local codebook to 512 KiB.
const MAX_COMPONENTS: usize = 128 << 10;
/// Vectors learned per prefix and block, so that learning keeps up with bulk writes.
const MAX_PER_BLOCK: usize = 64;

/// The prefix whose local codebook learns from `key`: up to and including the first `/` or `:`. Keys without either
/// share the empty prefix.
#[must_use]
pub fn key_prefix(key: &str) -> &str {
    key.find(['/', ':']).map_or("", |end| &key[..=end])
}

/// The local codebook of one key prefix. Its entries are the typical *residuals*: what the nearest global entry leaves
/// of a vector, divided by the vector's norm.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct LocalReport {
    /// The prefix.
    pub prefix: String,
    /// Epoch of the global codebook.
    pub epoch: u64,
    /// The first block that was read.
    pub from: Height,
    /// The last block that was read.
    pub to: Height,
    /// Vectors seen, at most 64 of each block. Those with an error of at most 0.05 change no entry.
    pub vectors: u64,
    /// Their mean error against the global codebook; `None` if there are none.
    pub mean_error: Option<f64>,
    /// Maximum number of entries.
    pub capacity: usize,
    /// The codebook's counters.
    pub stats: LocalCodebookStats,
    /// The entries, most used first.
    pub entries: Vec<LocalEntry>,
    /// All prefixes that have a local codebook, ascending.
    pub prefixes: Vec<String>,
}

/// One entry of a [`LocalReport`].
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct LocalEntry {
    /// The entry's id. Ids are not reused.
    pub id: u64,
    /// Number of residuals that it has learned from.
    pub uses: u64,
    /// Norm of the centroid: about the error of those vectors.
    pub norm: f64,
    /// The moving average of those residuals.
    pub centroid: Vec<f32>,
}

/// The two-stage code of a vector as a chain computes it: its global entry and, unless that leaves an error of at most
/// 0.05, the nearest of some [local entries](LocalEntry), each an id and a centroid.
///
/// # Errors
/// The codebook is empty, a dimension differs, or the vector is zero.
pub fn two_stage_code(
    kernels: &Kernels,
    global: &GlobalCodebook,
    local: &[(u64, &[f32])],
    vector: &DeltaVector,
) -> Result<HierarchicalQuantization, CodebookError> {
    let quantizer = Quantizer::new(global, kernels)?;
    let fit = quantizer.fit(&[vector])?.pop().ok_or(CodebookError::Empty)?;
    let mut second = None;
    if fit.error > CodebookConfig::default().residual_threshold.to_f64() {
        let centroids: Vec<f32> = local.iter().flat_map(|(_, centroid)| *centroid).copied().collect();
        let rows = DenseView::new(&centroids, local.len(), global.dimension())?;
        let found = nearest(kernels, rows, &quantizer.residual(vector, fit), Metric::Cosine)?;
        second = found.map(|found| (local[found.row as usize].0, found.score));
    }
    Ok(HierarchicalQuantization::new((fit.entry as u16, fit.cosine()), second))
}

/// The local codebooks for one epoch of the global codebook.
#[derive(Debug)]
pub(crate) struct PrefixCodebooks {
    quantizer: Quantizer,
    epoch: u64,
    installed_at: Height,
    config: CodebookConfig,
    /// Cloned for each new prefix.
    empty: LocalCodebook,
    /// The first and the last block read.
    read: Option<(Height, Height)>,
    prefixes: BTreeMap<String, Prefix>,
}

#[derive(Debug)]
struct Prefix {
    codebook: LocalCodebook,
    vectors: u64,
    total_error: f64,
    last_written: Height,
}

impl PrefixCodebooks {
    pub(crate) fn new(
        global: &GlobalCodebook,
        installed_at: Height,
        kernels: &Kernels,
    ) -> Result<Self, CodebookError> {
        let (mut config, dim) = (CodebookConfig::default(), global.dimension());
        config.local_capacity = (MAX_COMPONENTS / dim.max(1)).clamp(1, config.local_capacity);
        let empty =
            LocalCodebook::with_kernels("", dim, config.local_capacity, config.ema_alpha, kernels.clone())?;
        let (quantizer, epoch) = (Quantizer::new(global, kernels)?, global.epoch());
        Ok(Self { quantizer, epoch, installed_at, config, empty, read: None, prefixes: BTreeMap::new() })
    }

    /// Height of the block that installed the global codebook.
    pub(crate) const fn installed_at(&self) -> Height {
        self.installed_at
    }

    pub(crate) fn next_height(&self) -> Height {
        self.read.map_or(Height::GENESIS, |(_, last)| Height(last.0 + 1))
    }

    /// Learns from the non-zero vectors of one block, each with its prefix.
    pub(crate) fn learn(
        &mut self,
        height: Height,
        vectors: &[(&str, &DeltaVector)],
    ) -> Result<(), CodebookError> {
        self.read = Some((self.read.map_or(height, |(first, _)| first), height));
        let mut groups: BTreeMap<&str, Vec<&DeltaVector>> = BTreeMap::new();
        for &(prefix, vector) in vectors {
            groups.entry(prefix).or_default().push(vector);
        }
        for (name, mut vectors) in groups.into_iter().take(MAX_LOCAL_PREFIXES) {
            vectors.truncate(MAX_PER_BLOCK);
            self.make_room_for(name);
            let prefix = self.prefixes.entry(name.to_owned()).or_insert_with(|| Prefix {
                codebook: self.empty.clone(),
                vectors: 0,
                total_error: 0.0,
                last_written: height,
            });
            prefix.last_written = height;
            for (vector, fit) in vectors.iter().zip(self.quantizer.fit(&vectors)?) {
                prefix.vectors += 1;
                prefix.total_error += fit.error;
                if fit.error > self.config.residual_threshold.to_f64() {
                    let residual = self.quantizer.residual(vector, fit);
                    prefix.codebook.quantize_and_update(&residual, self.config.similarity_threshold)?;
                }
            }
        }
        Ok(())
    }

    #[expect(clippy::cast_precision_loss, reason = "a count far below 2^53")]
    pub(crate) fn report(&self, name: &str) -> LocalReport {
        let prefix = self.prefixes.get(name);
        let codebook = prefix.map_or(&self.empty, |prefix| &prefix.codebook);
        let entry = |(id, uses, centroid): (u64, u64, &[f32])| LocalEntry {
            id,
            uses,
            norm: norm(centroid),
            centroid: centroid.to_vec(),
        };
        let mut entries: Vec<_> = codebook.entries().map(entry).collect();
        entries.sort_by_key(|entry| std::cmp::Reverse(entry.uses));
        let (from, to) = self.read.unwrap_or((Height::GENESIS, Height::GENESIS));
        LocalReport {
            prefix: name.to_owned(),
            epoch: self.epoch,
            from,
            to,
            vectors: prefix.map_or(0, |prefix| prefix.vectors),
            mean_error: prefix.map(|prefix| prefix.total_error / prefix.vectors as f64),
            capacity: self.config.local_capacity,
            stats: codebook.stats(),
            entries,
            prefixes: self.prefixes.keys().cloned().collect(),
        }
    }

    fn make_room_for(&mut self, name: &str) {
        if self.prefixes.len() < MAX_LOCAL_PREFIXES || self.prefixes.contains_key(name) {
            return;
        }
        let oldest = self.prefixes.iter().min_by_key(|(_, prefix)| prefix.last_written);
        if let Some(oldest) = oldest.map(|(name, _)| name.clone()) {
            self.prefixes.remove(&oldest);
        }
    }
}
