//! The stored bytes of a dataset in row order, one slice at a time, so that it need not fit in memory.

use hdf5_reader::io::Cursor;
use hdf5_reader::messages::HdfMessage;
use hdf5_reader::messages::layout::DataLayout;
use hdf5_reader::{Dataset, Hdf5File};

use super::chunk_index::ChunkIndex;
use super::chunks::Chunks;
use super::error::{damaged, unreadable, unsupported};
use crate::files::error::Fault;
use crate::files::memory;

/// The size of a slice where no chunks decide it.
const SLICE_BYTES: usize = 256 << 10;

enum Storage<'a> {
    /// No value has been written.
    Unallocated,
    /// The values are in the dataset's header.
    Compact(Vec<u8>),
    Contiguous {
        address: u64,
    },
    Chunked(Box<Chunks<'a>>),
}

pub(super) struct Slices<'a> {
    file: &'a Hdf5File,
    storage: Storage<'a>,
    /// The element that stands wherever none was written.
    fill: Vec<u8>,
    bytes_read: usize,
    total_bytes: usize,
}

impl<'a> Slices<'a> {
    pub(super) fn new(file: &'a Hdf5File, dataset: &Dataset) -> Result<Self, Fault> {
        let header = file.get_or_parse_header(dataset.address()).map_err(unreadable)?;
        let mut layout = None;
        let mut filters = Vec::new();
        let mut fill = None;
        for message in &header.messages {
            match message {
                HdfMessage::DataLayout(message) => layout = Some(&message.layout),
                HdfMessage::FilterPipeline(message) => filters.clone_from(&message.filters),
                HdfMessage::FillValue(message) => fill = fill.or_else(|| message.value.clone()),
                HdfMessage::ExternalFiles(_) => {
                    return Err(unsupported("the values are stored in other files"));
                }
                _ => {}
            }
        }

        let element_size = dataset.raw_element_size().map_err(unreadable)?;
        memory::check(element_size as u64)?;
        let fill = fill.unwrap_or_else(|| vec![0; element_size]);
        if element_size == 0 || fill.len() != element_size {
            return Err(damaged("the fill value does not have the size of an element"));
        }

        let total_bytes = dataset.raw_byte_len().map_err(unreadable)?;
        let storage = match layout {
            _ if total_bytes == 0 => Storage::Unallocated,
            Some(DataLayout::Contiguous { address, .. } | DataLayout::Chunked { address, .. })
                if Cursor::is_undefined_offset(*address, file.superblock().offset_size) =>
            {
                Storage::Unallocated
            }
            Some(DataLayout::Compact { data }) if data.len() == total_bytes => Storage::Compact(data.clone()),
            Some(&DataLayout::Contiguous { address, size }) if size == total_bytes as u64 => {
                if address.saturating_add(size) > file.storage().len() {
                    return Err(damaged("the array ends after the file"));
                }
                Storage::Contiguous { address }
            }
            Some(DataLayout::Chunked { address, chunk_indexing, .. }) => {
                let index = ChunkIndex::read(file, dataset, *address, chunk_indexing.as_ref())?;
                Storage::Chunked(Box::new(Chunks::new(file, dataset, index, filters)?))
            }
            _ => return Err(damaged("the stored size does not match the shape")),
        };
        Ok(Self { file, storage, fill, bytes_read: 0, total_bytes })
    }

    /// Replaces `slice` with the next elements. It is empty after the last.
    pub(super) fn read_next(&mut self, slice: &mut Vec<u8>) -> Result<(), Fault> {
        // Freed first, so that two slices never take memory at once.
        *slice = Vec::new();
        let length = SLICE_BYTES.next_multiple_of(self.fill.len()).min(self.total_bytes - self.bytes_read);
        if length == 0 {
            return Ok(());
        }

        *slice = match &mut self.storage {
            Storage::Unallocated => self.fill.repeat(length / self.fill.len()),
            Storage::Compact(bytes) => std::mem::take(bytes),
            Storage::Contiguous { address } => {
                let start = *address + self.bytes_read as u64;
                self.file.storage().read_range(start, length).map_err(unreadable)?.to_vec()
            }
            Storage::Chunked(chunks) => chunks.next_slice(&self.fill)?,
        };
        self.bytes_read += slice.len();
        Ok(())
    }
}
