//! Opens and saves an index of any kind.

use std::fmt::Write;
use std::path::Path;

use pyo3::PyErr;
use pyo3::exceptions::PyMemoryError;
use tensor_datasets::describe_shortage;
use tensor_datasets::files::fits_in_memory;
use tensor_datasets::tasks::with_memory_budget;
use tensor_kernels::internal::files::DerivedFile;
use tensor_kernels::{BitIndex, Index, IndexError, Kernels, MappedIndex, SparseIndex};

use super::kind::Kind;
use crate::error::{Error, Result};

impl Kind {
    /// Reads a file into memory. One that is `private` to this process is mapped instead if it does not fit.
    pub(super) fn load(path: &Path, is_private: bool) -> Result<Self> {
        let size = |path: &Path| path.metadata().map_or(0, |file| file.len());
        let bytes = size(path) + size(&MappedIndex::codes_path(path));
        // The factor leaves room for what searches add.
        let dense = if is_private && !fits_in_memory(bytes.saturating_mul(2)) {
            Index::open_mapped(path)
        } else if fits_in_memory(bytes) {
            Index::open_as_stored(path)
        } else {
            let message = format!(
                "not enough memory to load {}: {}; mapped=True searches dense rows in their file",
                path.display(),
                describe_shortage(bytes)
            );
            return Err(PyErr::new::<PyMemoryError, _>(message).into());
        };
        Ok(match dense {
            Err(IndexError::WrongKind { kind: "BitIndex", .. }) => Self::Bits(BitIndex::open(path)?),
            Err(IndexError::WrongKind { .. }) => Self::Sparse(SparseIndex::open(path)?),
            dense => Self::Dense(Box::new(dense?)),
        })
    }

    /// Maps a file, of which each part is verified when it is read. Also returns its digest, in hexadecimal.
    pub(super) fn map(path: &Path) -> Result<(Self, String)> {
        let (index, digest) = Index::open_with_digest(path).map_err(|error| match error {
            IndexError::WrongKind { .. } => Error::value(format!(
                "{} holds sparse or packed rows; only dense ones can be mapped",
                path.display()
            )),
            error => error.into(),
        })?;
        let digest = digest.iter().fold(String::new(), |mut text, byte| {
            let _ = write!(text, "{byte:02x}");
            text
        });
        Ok((Self::Dense(Box::new(index)), digest))
    }

    /// Returns why the codes or the nodes were not written, if they were wanted.
    pub(super) fn save(
        &self,
        kernels: &Kernels,
        path: &Path,
        derived: DerivedFile,
    ) -> Result<Option<IndexError>> {
        match self {
            Self::Dense(index) => return Ok(index.save_with(&with_memory_budget(kernels), path, derived)?),
            Self::Sparse(index) => index.save(path)?,
            Self::Bits(index) => index.save(path)?,
        }
        Ok(None)
    }
}
