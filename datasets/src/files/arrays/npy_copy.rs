//! Copies rows of `.npy` files in their own type.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::{Path, PathBuf};

use super::npy;
use crate::files::error::Fault;
use crate::files::memory;
use crate::files::rows::dense::Array;
use crate::files::rows::npy_header::Header;
use crate::files::source::{Dialect, Source};

/// Copies the rows of a `.npy` for which `keep` is true, in their own type. Returns `false`, and writes nothing, for
/// any other input.
pub fn copy_npy(path: &Path, keep: &dyn Fn(usize) -> bool, to: File) -> io::Result<bool> {
    let source = Source::unconverted(path, &Dialect::default());
    match source.is_ok_and(|source| source.extension == "npy") {
        true => copy_parts(&[path.to_owned()], keep, to),
        false => Ok(false),
    }
}

/// The same for the parts of one matrix. Returns `false` if there are none, or if their types differ.
pub(crate) fn copy_parts(paths: &[PathBuf], keep: &dyn Fn(usize) -> bool, to: File) -> io::Result<bool> {
    let mut parts = Vec::new();
    for path in paths {
        let part = Part::open(path).map_err(|fault| fault.into_io_error(path))?;
        parts.push((part.header, part.array));
    }
    let Some((header, array)) = parts.first() else { return Ok(false) };
    if parts.iter().any(|(other, own)| other.descr != header.descr || own.dim != array.dim) {
        return Ok(false);
    }

    let rows: usize = parts.iter().map(|(_, array)| array.rows).sum();
    let mut shape = match &*header.shape {
        [first, _, ..] if *first == array.rows as u64 => header.shape.clone(),
        _ => vec![0, array.dim as u64],
    };
    shape[0] = (0..rows).filter(|&row| keep(row)).count() as u64;
    let mut to = BufWriter::new(to);
    Header::write(&mut to, &header.descr, &shape)?;

    let mut first_row = 0;
    for (path, (_, array)) in paths.iter().zip(&parts) {
        let copied =
            Part::open(path).and_then(|part| part.copy(array, &|row| keep(first_row + row), &mut to));
        copied.map_err(|fault| fault.into_io_error(path))?;
        first_row += array.rows;
    }
    to.flush().map(|()| true)
}

/// A file at its first number.
struct Part {
    header: Header,
    array: Array,
    file: BufReader<File>,
}

impl Part {
    fn open(path: &Path) -> Result<Self, Fault> {
        let mut file = BufReader::new(Source::unconverted(path, &Dialect::default())?.open()?);
        let header = npy::header(&mut file)?;
        let array = npy::array(&header)?;
        array.check_length(header.bytes, file.get_ref().metadata()?.len())?;
        Ok(Self { header, array, file })
    }

    /// Writes the kept rows one after the other.
    fn copy(
        mut self,
        expected: &Array,
        keep: &dyn Fn(usize) -> bool,
        to: &mut impl Write,
    ) -> Result<(), Fault> {
        let Array { element, rows, dim, column_major } = self.array;
        if (rows, self.array.bytes()) != (expected.rows, expected.bytes()) {
            return Err(Fault::content("the file has changed while it was read"));
        }
        if rows == 0 {
            return Ok(());
        }

        if column_major {
            memory::check(self.array.bytes())?;
            let mut all = vec![0; self.array.bytes() as usize];
            self.file.read_exact(&mut all)?;
            for row in (0..rows).filter(|&row| keep(row)) {
                for column in 0..dim {
                    to.write_all(&all[(column * rows + row) * element.size..][..element.size])?;
                }
            }
            return Ok(());
        }

        let mut bytes = vec![0; dim * element.size];
        for row in 0..rows {
            self.file.read_exact(&mut bytes)?;
            if keep(row) {
                to.write_all(&bytes)?;
            }
        }
        Ok(())
    }
}
