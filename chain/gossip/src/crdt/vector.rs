//! A pattern's vector: rounded once, at the write, and the same on every node from then on.
//!
//! A vector is a residual in the encoding of [`tensor_kernels::wire`], plus a codebook centroid where that makes the
//! residual smaller. It keeps its centroid, so it outlives the codebook. Between nodes that have the same [`Basis`],
//! the centroid's index travels instead.

use std::sync::Arc;

use tensor_chain::GlobalCodebook;
use tensor_chain::encoding::{DecodeError, Reader, Writer};
use tensor_chain::hash::Hash;
use tensor_kernels::{DenseView, Kernels, SparseVec, Wanted, wire};

use super::{CrdtError, MAX_DIM};

/// The default tolerance, relative to the largest component. Int8 loses at most 1/254 of it.
const DEFAULT_TOLERANCE: f32 = 1.0 / 250.0;

const NO_CENTROID: u8 = 0;
const INLINE_CENTROID: u8 = 1;
const INDEXED_CENTROID: u8 = 2;

/// A codebook prepared for rounding vectors and sending them. Build it once for each epoch.
#[derive(Debug)]
pub struct Basis {
    codebook: Arc<GlobalCodebook>,
    hash: Hash,
    /// The codebook's entries, one after another.
    rows: Vec<f32>,
    /// In their smallest wire encoding, which keeps a vector small where its centroid has to go with it.
    centroids: Vec<Arc<[u8]>>,
    kernels: Option<Kernels>,
}

impl Basis {
    /// Prepares `codebook`. Every node gets the same basis from the same codebook.
    #[must_use]
    pub fn new(codebook: impl Into<Arc<GlobalCodebook>>) -> Self {
        let codebook = codebook.into();
        let centroids = codebook
            .iter()
            .map_while(|entry| SparseVec::from_dense(entry.centroid).ok())
            .map(|centroid| wire::encode_within(&centroid, f32::MAX).bytes().into())
            .collect();
        let rows = codebook.iter().flat_map(|entry| entry.centroid).copied().collect();
        Self { hash: codebook.hash(), codebook, rows, centroids, kernels: None }
    }

    /// The same basis, searched by these kernels.
    pub(crate) fn with_kernels(self, kernels: Option<Kernels>) -> Self {
        Self { kernels, ..self }
    }

    /// The codebook's epoch.
    #[must_use]
    pub fn epoch(&self) -> u64 {
        self.codebook.epoch()
    }

    /// The codebook's hash.
    #[must_use]
    pub const fn hash(&self) -> Hash {
        self.hash
    }

    /// By a plain search: the codebook's own lookup is made for batches, and packs all entries for each call.
    fn nearest(&self, values: &[f32]) -> Option<Centroid> {
        let rows = DenseView::new(&self.rows, self.codebook.len(), self.codebook.dimension()).ok()?;
        let query = DenseView::new(values, 1, values.len()).ok()?;
        let kernels = crate::kernels::or_fastest(self.kernels.as_ref()).ok()?;
        let found = kernels.search(rows, query, self.codebook.metric(), Wanted::Top(1));
        self.centroid(found.ok()?.value.first()?.first()?.row.try_into().ok()?)
    }

    fn centroid(&self, index: u16) -> Option<Centroid> {
        self.centroids.get(usize::from(index)).map(|bytes| Centroid { index, bytes: Arc::clone(bytes) })
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Centroid {
    index: u16,
    bytes: Arc<[u8]>,
}

/// A vector of 1 to [`MAX_DIM`] finite components. Cloning is cheap.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Vector {
    residual: Arc<[u8]>,
    centroid: Option<Centroid>,
    /// The bits of an f32.
    error: u32,
}

impl Vector {
    /// Rounds `values` to the smallest form that moves no component by more than `tolerance`.
    ///
    /// A tolerance of 0 loses nothing. The default is 0.4 % of the largest component, which int8 meets. A basis of
    /// another dimension is not used.
    ///
    /// # Errors
    /// The dimension is out of range, a component is not finite, or the tolerance is negative or not finite.
    pub fn round(values: &[f32], tolerance: Option<f32>, basis: Option<&Basis>) -> Result<Self, CrdtError> {
        if !(1..=MAX_DIM).contains(&values.len()) {
            return Err(CrdtError::Dimension(values.len()));
        }
        if tolerance.is_some_and(|tolerance| !(0.0..=f32::MAX).contains(&tolerance)) {
            return Err(CrdtError::Invalid("the tolerance must be finite and not negative"));
        }
        let tolerance = tolerance.unwrap_or_else(|| largest(values.iter().copied()) * DEFAULT_TOLERANCE);
        let plain = Self::against(None, values, tolerance)
            .ok_or(CrdtError::Invalid("the vector's components must be finite"))?;
        let nearest = basis.and_then(|basis| basis.nearest(values));
        let relative = nearest.and_then(|centroid| Self::against(Some(centroid), values, tolerance));
        Ok(relative
            .filter(|relative| relative.error() <= tolerance && relative.wire_bytes() < plain.wire_bytes())
            .unwrap_or(plain))
    }

    /// `None` if the residual or the result is not finite.
    fn against(centroid: Option<Centroid>, values: &[f32], tolerance: f32) -> Option<Self> {
        let mut residual = values.to_vec();
        if let Some(centroid) = &centroid {
            for (at, x) in wire::decode(&centroid.bytes).ok()?.vector.iter() {
                *residual.get_mut(at as usize)? -= x;
            }
        }
        let residual = SparseVec::from_dense(&residual).ok()?;
        // Dropping small components pays only if the sparse layout wins; otherwise it would just add error.
        let [whole, pruned] =
            [&residual, &residual.prune(tolerance)].map(|form| wire::encode_within(form, tolerance));
        let smaller = if pruned.bytes().len() < whole.bytes().len() { pruned } else { whole };
        let mut vector = Self { residual: smaller.bytes().into(), centroid, error: 0 };
        vector.error =
            largest(vector.sum()?.to_dense().iter().zip(values).map(|(stored, x)| stored - x)).to_bits();
        Some(vector)
    }

    /// The stored components.
    #[must_use]
    pub fn values(&self) -> Vec<f32> {
        self.sparse().to_dense()
    }

    /// The most that rounding moved a component.
    #[must_use]
    pub const fn error(&self) -> f32 {
        f32::from_bits(self.error)
    }

    /// The bytes that it takes between nodes that have its codebook.
    #[must_use]
    pub fn wire_bytes(&self) -> usize {
        let mut writer = Writer::new();
        self.encode_as(&mut writer, true);
        writer.as_bytes().len()
    }

    /// The cosine of the stored vectors; `None` if their dimensions differ.
    #[must_use]
    pub fn cosine(&self, other: &Self) -> Option<f64> {
        self.sparse().measure(&other.sparse(), tensor_kernels::Measure::Cosine).ok()
    }

    fn sparse(&self) -> SparseVec {
        // Both constructors have checked that the sum exists.
        self.sum().unwrap_or(SparseVec::zero(0))
    }

    fn sum(&self) -> Option<SparseVec> {
        let residual = wire::decode(&self.residual).ok()?.vector;
        match &self.centroid {
            Some(centroid) => residual.add(&wire::decode(&centroid.bytes).ok()?.vector).ok(),
            None => Some(residual),
        }
    }

    pub(super) fn encode(&self, writer: &mut Writer, basis: Option<&Basis>) {
        let in_basis = |centroid: &Centroid| basis?.centroid(centroid.index);
        self.encode_as(writer, self.centroid.as_ref().and_then(in_basis) == self.centroid);
    }

    fn encode_as(&self, writer: &mut Writer, indexed: bool) {
        match &self.centroid {
            None => writer.u8(NO_CENTROID),
            Some(centroid) => {
                writer.u8(if indexed { INDEXED_CENTROID } else { INLINE_CENTROID });
                writer.u16(centroid.index);
                if !indexed {
                    writer.bytes(&centroid.bytes);
                }
            }
        }
        writer.u32(self.error);
        writer.bytes(&self.residual);
    }

    pub(super) fn decode(reader: &mut Reader<'_>, basis: Option<&Basis>) -> Result<Self, DecodeError> {
        let centroid = match reader.u8()? {
            NO_CENTROID => None,
            INLINE_CENTROID => Some(Centroid { index: reader.u16()?, bytes: reader.bytes()?.into() }),
            INDEXED_CENTROID => {
                let index = reader.u16()?;
                let centroid = basis.and_then(|basis| basis.centroid(index));
                Some(centroid.ok_or(DecodeError::Invalid { what: "codebook entry" })?)
            }
            got => return Err(DecodeError::UnknownTag { what: "centroid", got }),
        };
        let vector = Self { centroid, error: reader.u32()?, residual: reader.bytes()?.into() };
        let has_dimension = vector.sum().is_some_and(|sum| (1..=MAX_DIM).contains(&(sum.dim() as usize)));
        if !has_dimension || vector.error > f32::MAX.to_bits() {
            return Err(DecodeError::Invalid { what: "vector" });
        }
        Ok(vector)
    }
}

fn largest(values: impl Iterator<Item = f32>) -> f32 {
    values.map(f32::abs).fold(0.0, f32::max)
}
