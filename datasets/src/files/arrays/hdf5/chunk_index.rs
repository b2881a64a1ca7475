//! Where the chunks of a dataset are, out of any of HDF5's six kinds of index.

use hdf5_reader::btree_v1::{BTreeV1Key, collect_btree_v1_leaves_storage};
use hdf5_reader::chunk_index::{
    ChunkEntry, collect_implicit_chunk_entries, collect_v2_chunk_entries_storage, single_chunk_entry,
};
use hdf5_reader::error::Error;
use hdf5_reader::extensible_array::collect_extensible_array_chunk_entries_storage;
use hdf5_reader::fixed_array::collect_fixed_array_chunk_entries_storage;
use hdf5_reader::messages::layout::ChunkIndexing;
use hdf5_reader::{Dataset, Hdf5File};

use super::error::{damaged, unreadable};
use crate::files::error::Fault;

pub(super) struct ChunkIndex {
    pub(super) chunk_shape: Vec<u32>,
    /// The chunks that have been written, in row order.
    pub(super) entries: Vec<ChunkEntry>,
}

impl ChunkIndex {
    pub(super) fn read(
        file: &Hdf5File,
        dataset: &Dataset,
        address: u64,
        kind: Option<&ChunkIndexing>,
    ) -> Result<Self, Fault> {
        let chunk_shape = dataset.chunks().unwrap_or_default();
        if chunk_shape.len() != dataset.ndim() || chunk_shape.contains(&0) {
            return Err(damaged(format_args!("the chunks have the shape {chunk_shape:?}")));
        }

        let mut entries = entries(file, dataset, &chunk_shape, address, kind).map_err(unreadable)?;
        let is_aligned = |entry: &ChunkEntry| {
            entry.offsets.len() == chunk_shape.len()
                && entry
                    .offsets
                    .iter()
                    .zip(&chunk_shape)
                    .all(|(offset, &length)| offset.is_multiple_of(length.into()))
        };
        entries.sort_unstable_by(|a, b| a.offsets.cmp(&b.offsets));
        if !entries.iter().all(is_aligned) || !entries.is_sorted_by(|a, b| a.offsets < b.offsets) {
            return Err(damaged("chunks overlap"));
        }

        // A resizable array can have chunks beyond its current shape.
        entries.retain(|entry| {
            entry.offsets.iter().zip(dataset.shape()).all(|(offset, length)| offset < length)
        });
        Ok(Self { chunk_shape, entries })
    }
}

fn entries(
    file: &Hdf5File,
    dataset: &Dataset,
    chunk_shape: &[u32],
    address: u64,
    kind: Option<&ChunkIndexing>,
) -> Result<Vec<ChunkEntry>, Error> {
    let storage = file.storage();
    let offset_size = file.superblock().offset_size;
    let length_size = file.superblock().length_size;
    let rank = dataset.ndim();
    // Chunks are numbered within the greatest shape that the array may grow to, and not within its current one.
    let max_shape = dataset.max_dims().unwrap_or(dataset.shape());

    match kind {
        None => collect_btree_v1_leaves_storage(
            storage,
            address,
            offset_size,
            length_size,
            Some(rank as u32),
            chunk_shape,
            None,
        )?
        .into_iter()
        .map(|(key, address)| btree_entry(key, address, rank))
        .collect(),
        Some(&ChunkIndexing::SingleChunk { filtered_size, filters }) => {
            Ok(vec![single_chunk_entry(address, filtered_size, filters, rank)])
        }
        Some(ChunkIndexing::Implicit) => {
            let element_size = dataset.raw_element_size()?;
            collect_implicit_chunk_entries(address, max_shape, chunk_shape, element_size, None, storage.len())
        }
        Some(ChunkIndexing::FixedArray { .. }) => collect_fixed_array_chunk_entries_storage(
            storage,
            address,
            offset_size,
            length_size,
            max_shape,
            chunk_shape,
            None,
        ),
        Some(ChunkIndexing::ExtensibleArray { .. }) => collect_extensible_array_chunk_entries_storage(
            storage,
            address,
            offset_size,
            length_size,
            dataset.shape(),
            dataset.max_dims(),
            chunk_shape,
            None,
        ),
        Some(ChunkIndexing::BTreeV2) => collect_v2_chunk_entries_storage(
            storage,
            address,
            offset_size,
            length_size,
            rank as u32,
            chunk_shape,
            None,
        ),
    }
}

fn btree_entry(key: BTreeV1Key, address: u64, rank: usize) -> Result<ChunkEntry, Error> {
    let BTreeV1Key::RawData { chunk_size, filter_mask, mut offsets } = key else {
        return Err(Error::InvalidData("the index of chunks is that of a group".to_owned()));
    };
    // The last offset is that of a byte within an element.
    offsets.truncate(rank);
    Ok(ChunkEntry { address, size: chunk_size.into(), filter_mask, offsets })
}
