//! Reads a column of vectors from Parquet files on several threads, in its own type.
//!
//! The footers say where each row belongs, so a thread writes its row groups straight to their place in memory or in a
//! scratch file. Rows, warnings and errors are those of reading the files one after the other.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use tensor_kernels::{AlignedBuf, DenseRows, HalfKind, MappedRows, NarrowRows, NarrowType, Threads};

use super::footprint::page_bytes;
use super::number_lists::NumberLists;
use super::seek::most_pieces;
use super::{BATCH_BYTES, Footprint, ParquetFile};
use crate::files::columns::{Choice, Kind};
use crate::files::error::{Fault, without_panic};
use crate::files::input::signature;
use crate::files::parts;
use crate::files::source::Source;
use crate::files::tables::columnar::{self, Columnar, StoredRows, StoredType};
use crate::files::tables::encoding::Encoding;
use crate::files::write::array_bytes;
use crate::files::{Context, Extent, Mode, ReadOptions, Reading, Rows, memory};
use crate::scratch::ScratchFile;
use crate::workers::{Workers, take_front};

/// A thread takes row groups of at least so many values at a time, which repays opening their file.
const PIECE_VALUES: usize = if cfg!(test) { 1 } else { 1 << 21 };
/// Row groups are cut until each thread has about so many pieces.
const PIECES_PER_THREAD: usize = 3;
/// A smaller table stays in memory, even if it may spill.
const MIN_SPILLED_BYTES: u64 = 4 << 20;
/// What an id takes in memory beside its stored bytes.
const ID_BYTES: u64 = 56;
/// A decoder holds a batch as Arrow arrays, their levels, and its bytes.
const BATCH_COPIES: u64 = 3;

/// The footers of some files, in which the options choose a column of vectors.
pub(crate) struct VectorShards<'a> {
    pub(crate) extent: Extent,
    given: PathBuf,
    /// As after reading all files, but without their rows and ids.
    context: Context<'a>,
    shards: Vec<VectorShard>,
}

/// A file that has rows.
struct VectorShard {
    source: Source,
    choice: Choice,
    element: Option<StoredType>,
    /// Whether the footer declares as many values as its rows should have.
    is_regular: bool,
    first_row: usize,
    pieces: Vec<Piece>,
}

/// Consecutive row groups, or some rows of one.
#[derive(Clone)]
struct Piece {
    groups: Range<usize>,
    /// Their rows in the whole table.
    rows: Range<usize>,
    /// The first of those within the row group, if it is cut.
    first_in_group: Option<usize>,
    /// The most pieces that it may be cut into.
    most_parts: usize,
}

impl Piece {
    /// Parts of about so many rows, as far as it can be cut.
    fn cut(&self, wanted_rows: usize) -> Vec<Self> {
        let count = self.rows.len().div_ceil(wanted_rows).min(self.most_parts);
        if count <= 1 {
            return vec![self.clone()];
        }
        let part_rows = self.rows.len().div_ceil(count);
        let part = |first: usize| Self {
            rows: first..self.rows.end.min(first + part_rows),
            first_in_group: Some(first - self.rows.start),
            ..self.clone()
        };
        self.rows.clone().step_by(part_rows).map(part).collect()
    }
}

/// Where a piece is written.
enum Place<'a> {
    Memory(&'a mut [u8]),
    Scratch(&'a ScratchFile),
}

impl<'a> VectorShards<'a> {
    /// `None` for other files or columns, and after any error, which the ordinary reader then reports.
    pub(crate) fn open(path: &Path, options: &'a ReadOptions) -> Option<Self> {
        let needs_each_value = options.needs_all_rows() || options.bits.is_some();
        if needs_each_value || options.value_column.is_some() || options.dialect.sheet.is_some() {
            return None;
        }

        let mut context = Context::new(options, Mode::Load);
        let listing = parts::list(path, &options.dialect, &mut context.warnings).ok()?;
        context.has_parts = listing.is_some();
        let extent = Extent { rows: 0, dim: 0, row_bytes: 0, id_bytes: 0, decoder_bytes: 0 };
        let mut all = Self { extent, given: path.to_owned(), context, shards: Vec::new() };
        for part in listing.map_or_else(|| vec![path.to_owned()], |listing| listing.parts) {
            let source = all.parquet_source(&part)?;
            // A part may be an empty file.
            if part.metadata().ok()?.len() > 0 {
                without_panic(|| Ok(all.add(source))).ok()??;
            }
        }

        all.extent.row_bytes = all.extent.dim * all.element().map_or(size_of::<f32>(), StoredType::size);
        (all.extent.rows > 0).then_some(all)
    }

    fn parquet_source(&self, path: &Path) -> Option<Source> {
        let named = Source::named(path);
        let is_named = matches!(&*named.extension, "parquet" | "parq" | "pq");
        let is_recognised = || self.context.has_parts && signature::is_parquet(path).unwrap_or(false);
        if named.is_compressed || !(is_named || named.extension.is_empty() && is_recognised()) {
            return None;
        }
        let mut source = Source::unconverted(path, &self.context.options.dialect).ok()?;
        if !is_named {
            "parquet".clone_into(&mut source.extension);
        }
        Some(source)
    }

    fn add(&mut self, source: Source) -> Option<()> {
        let mut file = ParquetFile::open(&source).ok()?;
        if file.row_groups().next().is_none() {
            return Some(());
        }
        let columns = columnar::columns(&mut file);
        let choice = file.choose(&columns, &mut self.context).ok()?;
        let column = choice.components[0];
        let Kind::Vector { len: len @ 1.., .. } = columns[column].kind else { return None };
        if columns[column].is_text {
            return None;
        }

        let leaf = file.leaves[column].clone();
        let element = StoredType::of(&leaf, &file.head(leaf.root)?);
        self.context.element_type = leaf.type_name();
        self.context.list_part(source.clone(), Encoding::Parquet);
        if self.shards.is_empty() {
            self.extent.dim = len;
        }

        let first_row = self.extent.rows;
        let mut shard =
            VectorShard { source, choice, element, is_regular: true, first_row, pieces: Vec::new() };
        let id_bytes = shard.choice.id.map_or(0, |id| sample_id_bytes(&mut file, id));
        self.add_row_groups(&file, &mut shard, id_bytes)?;
        let decoder_bytes = Footprint::of(&shard.source).ok()?.memory + BATCH_COPIES * BATCH_BYTES;
        self.extent.decoder_bytes = self.extent.decoder_bytes.max(decoder_bytes);
        self.shards.push(shard);
        Some(())
    }

    fn add_row_groups(
        &mut self,
        file: &ParquetFile,
        shard: &mut VectorShard,
        sampled_id_bytes: u64,
    ) -> Option<()> {
        let Extent { dim, rows: total, id_bytes, .. } = &mut self.extent;
        let can_be_cut = shard
            .element
            .and_then(|element| NumberLists::of(file, shard.choice.components[0], element, *dim))
            .is_some();
        for (position, group) in file.row_groups() {
            let rows = usize::try_from(group.num_rows()).ok()?;
            let values = group.columns().get(shard.choice.components[0])?.num_values();
            shard.is_regular &= usize::try_from(values).ok() == rows.checked_mul(*dim);
            if let Some(id) = shard.choice.id {
                let chunk = group.columns().get(id)?;
                let decoded = match chunk.unencoded_byte_array_data_bytes() {
                    Some(bytes) => bytes.cast_unsigned(),
                    None => sampled_id_bytes.checked_mul(rows as u64)?,
                };
                let stored = chunk.uncompressed_size().cast_unsigned().max(decoded);
                *id_bytes = id_bytes.checked_add(stored)?.checked_add(ID_BYTES.checked_mul(rows as u64)?)?;
            }

            let start = *total;
            *total = start.checked_add(rows).filter(|total| total.checked_mul(4 * *dim).is_some())?;
            match shard.pieces.last_mut() {
                Some(last) if last.rows.len() * *dim < PIECE_VALUES => {
                    last.groups.end = position + 1;
                    last.rows.end = *total;
                    last.most_parts = 1;
                }
                _ => shard.pieces.push(Piece {
                    groups: position..position + 1,
                    rows: start..*total,
                    first_in_group: None,
                    most_parts: match can_be_cut && shard.is_regular {
                        true => most_pieces(group, page_bytes(file.metadata.metadata(), group)),
                        false => 1,
                    },
                }),
            }
        }
        Some(())
    }

    /// The type that all files have, if the rows stay in it.
    fn element(&self) -> Option<StoredType> {
        let first = self.shards.first()?.element?;
        let is_common = self.shards.iter().all(|shard| shard.element == Some(first));
        (is_common && (first == StoredType::F32 || self.context.options.narrow)).then_some(first)
    }

    /// The rows, and what was found out about them. `None` if they must be read number by number.
    pub(crate) fn read(mut self, reading: &Reading) -> Option<Result<(Rows, Context<'a>), Fault>> {
        let element = self.element()?;
        let bytes = self.extent.table_bytes();
        // No memory is taken on the word of a footer that contradicts itself.
        let is_regular = self.shards.iter().all(|shard| shard.is_regular);
        let rows = match &self.context.options.spill {
            Some(folder) if bytes >= MIN_SPILLED_BYTES => self.read_to_scratch(element, folder, reading),
            _ if is_regular => self.read_to_memory(element, reading),
            _ => return None,
        };

        let mut seen = foldhash::HashSet::default();
        self.context.warnings.retain(|warning| seen.insert(warning.clone()));
        Some(rows.map(|rows| (rows, self.context)))
    }

    fn read_to_memory(&mut self, element: StoredType, reading: &Reading) -> Result<Rows, Fault> {
        let Extent { rows, dim, .. } = self.extent;
        memory::check_table(self.extent.table_bytes())?;
        let Some(narrow) = narrow_type(element) else {
            let mut values = AlignedBuf::<f32>::zeroed(rows * dim);
            self.fill(element, Place::Memory(bytemuck::cast_slice_mut(&mut values)), reading)?;
            let workers = Workers::new(self.decoders(reading), rows * dim / PIECE_VALUES);
            return Ok(Rows::Dense(
                workers.run(|threads| DenseRows::checked_on(threads, values, rows, dim))?,
            ));
        };

        let mut bytes = AlignedBuf::zeroed(rows * dim * element.size());
        self.fill(element, Place::Memory(&mut bytes), reading)?;
        Ok(Rows::Narrow(NarrowRows::new(narrow, bytes, rows, dim)?))
    }

    fn read_to_scratch(
        &mut self,
        element: StoredType,
        folder: &Path,
        reading: &Reading,
    ) -> Result<Rows, Fault> {
        let Extent { rows, dim, .. } = self.extent;
        let scratch = ScratchFile::new(folder).map_err(Fault::spill)?;
        self.fill(element, Place::Scratch(&scratch), reading)?;
        Ok(match narrow_type(element) {
            Some(narrow) => Rows::Narrow(NarrowRows::map(narrow, scratch.file(), 0, rows, dim)?),
            None => Rows::Mapped(MappedRows::new(scratch.file(), 0, rows, dim)?),
        })
    }

    fn decoders(&self, reading: &Reading) -> Threads {
        let allowed = reading.decoder_memory / self.extent.decoder_bytes;
        Threads::from_count(allowed.clamp(1, reading.threads.count() as u64) as usize)
    }

    /// Reads all rows. Of several errors, it returns that of the first row.
    fn fill(&mut self, element: StoredType, mut all: Place<'_>, reading: &Reading) -> Result<(), Fault> {
        let threads = self.decoders(reading).count();
        let piece_rows = self.extent.rows.div_ceil(PIECES_PER_THREAD * threads);
        let is_cut = |piece: &Piece| piece.cut(piece_rows).len() > 1;
        let cuts = threads > 1 && self.shards.iter().flat_map(|shard| &shard.pieces).any(is_cut);

        // Only whole row groups can name a bad row.
        if cuts && self.fill_in_pieces(element, &mut all, piece_rows, reading).is_ok() {
            return Ok(());
        }
        self.fill_in_pieces(element, &mut all, usize::MAX, reading)
    }

    fn fill_in_pieces(
        &mut self,
        element: StoredType,
        all: &mut Place<'_>,
        piece_rows: usize,
        reading: &Reading,
    ) -> Result<(), Fault> {
        let mut rest = match all {
            Place::Memory(bytes) => Place::Memory(bytes),
            Place::Scratch(file) => Place::Scratch(file),
        };
        let mut tasks = Vec::new();
        for shard in &self.shards {
            for piece in shard.pieces.iter().flat_map(|piece| piece.cut(piece_rows)) {
                let place = match &mut rest {
                    Place::Memory(rest) => {
                        Place::Memory(take_front(rest, piece.rows.len() * self.extent.row_bytes))
                    }
                    Place::Scratch(file) => Place::Scratch(file),
                };
                tasks.push((shard, piece, place));
            }
        }

        let threads = self.decoders(reading);
        let first_bad_piece = AtomicUsize::new(usize::MAX);
        reading.control.begin(self.extent.table_bytes());
        let results = Workers::for_long_tasks(threads, tasks.len()).map(tasks, |(shard, piece, place)| {
            if first_bad_piece.load(Relaxed) < piece.rows.start {
                return Ok(Vec::new());
            }
            self.read_piece(shard, &piece, element, place, reading).map_err(|fault| {
                first_bad_piece.fetch_min(piece.rows.start, Relaxed);
                let first_row = self.context.has_parts.then_some(shard.first_row);
                fault.in_part(&shard.source.path, &self.given, first_row)
            })
        });

        let ids: Vec<Vec<String>> = results.into_iter().collect::<Result<_, _>>()?;
        if self.context.id_column.is_some() {
            memory::check((self.extent.rows * size_of::<String>()) as u64)?;
            let all = self.context.ids.insert(Vec::with_capacity(self.extent.rows));
            all.extend(ids.into_iter().flatten());
        }
        reading.control.finish();
        Ok(())
    }

    /// Returns its ids.
    fn read_piece(
        &self,
        shard: &VectorShard,
        piece: &Piece,
        element: StoredType,
        mut place: Place<'_>,
        reading: &Reading,
    ) -> Result<Vec<String>, Fault> {
        let changed = || Fault::content("the file has changed while it was read");
        let file = ParquetFile { groups: piece.groups.clone(), ..ParquetFile::open(&shard.source)? };
        let [mut offset, end] = [piece.rows.start, piece.rows.end].map(|row| row * self.extent.row_bytes);

        let mut context = Context::new(self.context.options, Mode::Load);
        let rows = StoredRows { element, dim: self.extent.dim, first_row: piece.rows.start };
        let mut write = |bytes: &[u8]| {
            if reading.control.is_cancelled() {
                return Err(io::Error::from(io::ErrorKind::Interrupted).into());
            }
            match &mut place {
                _ if offset + bytes.len() > end => return Err(changed()),
                Place::Memory(rest) => take_front(rest, bytes.len()).copy_from_slice(bytes),
                Place::Scratch(file) => file.write(offset as u64, bytes).map_err(Fault::spill)?,
            }
            offset += bytes.len();
            reading.control.advance(bytes.len() as u64);
            Ok(())
        };
        let only = piece.first_in_group.map(|first| first..first + piece.rows.len());
        without_panic(|| read_rows(file, (&rows, only), &shard.choice, &mut context, &mut write))?;
        if offset == end { Ok(context.ids.unwrap_or_default()) } else { Err(changed()) }
    }
}

/// The average size of the first ids. Not every footer says how large they are once they are decoded.
fn sample_id_bytes(file: &mut ParquetFile, id: usize) -> u64 {
    let head = file.head(file.leaves[id].root);
    head.map_or(0, |ids| (array_bytes(&ids) / ids.len().max(1)) as u64)
}

/// As [`StoredRows::read`], but faster for lists, of which it can read `only` some rows. The first of a row group come with all
/// its ids.
fn read_rows(
    file: ParquetFile,
    (rows, only): (&StoredRows, Option<Range<usize>>),
    choice: &Choice,
    context: &mut Context<'_>,
    take: &mut dyn FnMut(&[u8]) -> Result<(), Fault>,
) -> Result<(), Fault> {
    let Some(lists) = NumberLists::of(&file, choice.components[0], rows.element, rows.dim) else {
        return rows.read(file, choice, context, take);
    };

    let mut taken = 0;
    let is_complete = lists.read(only.clone(), &mut |bytes| {
        taken += bytes.len();
        take(bytes)
    })?;
    if is_complete {
        let id = choice.id.filter(|_| only.is_none_or(|only| only.start == 0));
        return id.map_or(Ok(()), |id| columnar::read_ids(file, id, context));
    }
    if only.is_some() {
        return Err(Fault::content("the row group cannot be read in pieces"));
    }

    // The Arrow reader starts again. It names a bad row, or gives the rows that are still missing.
    rows.read(file, choice, context, &mut |bytes| {
        let repeated = taken.min(bytes.len());
        taken -= repeated;
        take(&bytes[repeated..])
    })
}

/// `None` for f32.
const fn narrow_type(element: StoredType) -> Option<NarrowType> {
    match element {
        StoredType::F32 => None,
        StoredType::F16 => Some(NarrowType::Half(HalfKind::F16)),
        StoredType::I8 => Some(NarrowType::Int8),
        StoredType::U8 => Some(NarrowType::UInt8),
    }
}
