//! Undoes the filters of a chunk: those that the library knows, and h5py's LZF.

use hdf5_reader::chunk_index::ChunkEntry;
use hdf5_reader::error::Error;
use hdf5_reader::filters::apply_pipeline_with_limit;
use hdf5_reader::messages::filter_pipeline::FilterDescription;
use hdf5_reader::{FilterRegistry, Hdf5File};

use super::error::{damaged, unreadable, unsupported};
use crate::files::error::Fault;

const LZF_FILTER: u16 = 32_000;
/// Room for what the filters before the compression add to a chunk: the header of scale-offset, and a checksum.
const ADDED_BYTES: usize = 64;
/// A chunk's mask has one bit for each filter.
const MAX_FILTERS: usize = u32::BITS as usize;

pub(super) struct Pipeline {
    filters: Vec<FilterDescription>,
    registry: FilterRegistry,
    element_size: usize,
    chunk_bytes: usize,
}

impl Pipeline {
    pub(super) fn new(filters: Vec<FilterDescription>, element_size: usize, chunk_bytes: usize) -> Self {
        let lzf = move |_: &FilterDescription, input: &[u8], _| {
            lzf::decompress(input, chunk_bytes + ADDED_BYTES)
                .map_err(|_| Error::DecompressionError("invalid LZF data".to_owned()))
        };
        let mut registry = FilterRegistry::new();
        registry.register(LZF_FILTER, Box::new(lzf));
        Self { filters, registry, element_size, chunk_bytes }
    }

    pub(super) fn read_chunk(&self, file: &Hdf5File, entry: &ChunkEntry) -> Result<Vec<u8>, Fault> {
        if self.filters.len() > MAX_FILTERS {
            return Err(damaged(format_args!("the array has {} filters", self.filters.len())));
        }
        // Some indexes store no size for a chunk without filters.
        let stored_bytes = if entry.size == 0 { self.chunk_bytes } else { entry.size as usize };
        let stored = file.storage().read_range(entry.address, stored_bytes).map_err(unreadable)?;

        // One byte more shows a chunk that is too long.
        let limit = Some(self.chunk_bytes + 1);
        let chunk = apply_pipeline_with_limit(
            &stored,
            &self.filters,
            entry.filter_mask,
            self.element_size,
            Some(&self.registry),
            limit,
        )
        .map_err(|error| self.explain(error))?;
        if chunk.len() != self.chunk_bytes {
            return Err(damaged(format_args!(
                "a chunk has {} bytes, expected {}",
                chunk.len(),
                self.chunk_bytes
            )));
        }
        Ok(chunk)
    }

    /// The library knows a plug-in only by its number, but the file usually has its name.
    fn explain(&self, error: Error) -> Fault {
        let Error::UnsupportedFilter(_) = error else {
            return unreadable(error);
        };
        let names: Vec<&str> = self.filters.iter().filter_map(|filter| filter.name.as_deref()).collect();
        let fault = if names.is_empty() {
            unsupported(error)
        } else {
            unsupported(format_args!("{error}, among {names:?}"))
        };
        fault.remedy("most such filters need `import hdf5plugin` first")
    }
}
