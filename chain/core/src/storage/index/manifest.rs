//! Checks fjall's files against its own manifests, without opening or changing them.
//!
//! Each keyspace has a file `current`, with the number and the checksum of its manifest `vN`. That lists the tables,
//! each with the checksum of its whole file. fjall writes these checksums and never compares them.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};

use xxhash_rust::xxh3::{Xxh3Default, xxh3_128};

use crate::primitives::encoding::{DecodeError, Reader};

/// The directory of a keyspace's tables, and the section of its manifest that lists them.
const TABLES: &str = "tables";
/// A manifest ends with the offset and the length of its table of contents.
const TRAILER_BYTES: usize = 16;
const CONTENTS_MAGIC: &[u8] = b"TOC!";

/// A table, as a manifest lists it.
struct Table {
    number: u64,
    checksum: u128,
}

/// Finds the damage with which fjall would open and then give wrong answers. It reads no table.
///
/// # Errors
/// `InvalidData` for damage; any I/O error.
pub(super) fn check_structure(files: &Path) -> io::Result<()> {
    let is_journal = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "jnl");
    for keyspace in keyspaces_with_tables(files)? {
        // Without a journal, fjall does not recover its sequence number, and scans skip all that is in tables.
        if !paths_in(files)?.iter().any(is_journal) {
            return Err(damaged(files, "has tables and no journal"));
        }
        read_manifest(&keyspace)?;
    }
    Ok(())
}

/// Reads every table, and compares it with its checksum. The database may be open meanwhile.
///
/// # Errors
/// `InvalidData` for damage; any I/O error.
pub(super) fn check_tables(files: &Path) -> io::Result<()> {
    for keyspace in keyspaces_with_tables(files)? {
        let manifest = read_manifest(&keyspace)?;
        let tables = tables_in(&manifest).map_err(|_| damaged(&keyspace, "has an unknown manifest"))?;
        for table in tables {
            let path = keyspace.join(TABLES).join(table.number.to_string());
            match checksum_of(&path) {
                Ok(checksum) if checksum == table.checksum => {}
                Ok(_) => return Err(damaged(&path, "does not match its checksum")),
                Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
                // A compaction has replaced it.
                Err(_) if read_manifest(&keyspace)? != manifest => {}
                Err(_) => return Err(damaged(&path, "is missing")),
            }
        }
    }
    Ok(())
}

fn keyspaces_with_tables(files: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for keyspace in paths_in(&files.join("keyspaces"))? {
        if !paths_in(&keyspace.join(TABLES))?.is_empty() {
            found.push(keyspace);
        }
    }
    Ok(found)
}

/// The entries of a directory; none if there is no such directory.
fn paths_in(dir: &Path) -> io::Result<Vec<PathBuf>> {
    match fs::read_dir(dir) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            Ok(Vec::new())
        }
        entries => entries?.map(|entry| Ok(entry?.path())).collect(),
    }
}

/// The verified bytes of the manifest that is in use.
fn read_manifest(keyspace: &Path) -> io::Result<Vec<u8>> {
    let read = |path: &Path| match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Err(damaged(path, "is missing")),
        bytes => bytes,
    };
    let pointer = keyspace.join("current");
    let current = read(&pointer)?;
    let (number, checksum) = decode_pointer(&current).map_err(|_| damaged(&pointer, "is truncated"))?;

    let path = keyspace.join(format!("v{number}"));
    let manifest = match read(&path) {
        // An open database has moved on to the next version, and deleted this one.
        Err(_) if read(&pointer)? != current => return read_manifest(keyspace),
        manifest => manifest?,
    };
    if xxh3_128(&manifest) != checksum {
        return Err(damaged(&path, "does not match its checksum"));
    }
    Ok(manifest)
}

fn decode_pointer(bytes: &[u8]) -> Result<(u64, u128), DecodeError> {
    let mut reader = Reader::new(bytes);
    Ok((reader.u64()?, u128::from_le_bytes(reader.array()?)))
}

/// The tables of all runs of all levels.
fn tables_in(manifest: &[u8]) -> Result<Vec<Table>, DecodeError> {
    let mut reader = section(manifest, TABLES)?;
    let mut tables = Vec::new();
    for _level in 0..reader.u8()? {
        for _run in 0..reader.u8()? {
            for _table in 0..reader.u32()? {
                let number = reader.u64()?;
                let _checksum_type = reader.u8()?;
                let checksum = u128::from_le_bytes(reader.array()?);
                let _sequence_number = reader.u64()?;
                tables.push(Table { number, checksum });
            }
        }
    }
    Ok(tables)
}

/// A reader at the start of the section with this name.
fn section<'m>(manifest: &'m [u8], name: &str) -> Result<Reader<'m>, DecodeError> {
    let invalid = || DecodeError::Invalid { what: "manifest" };
    let reader_at = |offset: u64| {
        let rest = usize::try_from(offset).ok().and_then(|offset| manifest.get(offset..));
        rest.map(Reader::new).ok_or_else(invalid)
    };

    let trailer = manifest.last_chunk::<TRAILER_BYTES>().ok_or_else(invalid)?;
    let mut contents = reader_at(Reader::new(trailer).u64()?)?;
    if contents.raw(CONTENTS_MAGIC.len())? != CONTENTS_MAGIC {
        return Err(invalid());
    }
    for _section in 0..contents.u32()? {
        let offset = contents.u64()?;
        let _len = contents.u64()?;
        let name_len = contents.u16()?;
        if contents.raw(name_len.into())? == name.as_bytes() {
            return reader_at(offset);
        }
    }
    Err(invalid())
}

fn checksum_of(path: &Path) -> io::Result<u128> {
    let mut file = File::open(path)?;
    let mut buffer = vec![0; 1 << 18];
    let mut hasher = Xxh3Default::new();
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(hasher.digest128()),
            len => hasher.update(&buffer[..len]),
        }
    }
}

fn damaged(path: &Path, what: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, format!("{} {what}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Replaces the manifest as an open database does.
    fn write_version(keyspace: &Path, number: u64) {
        let manifest = number.to_le_bytes();
        fs::write(keyspace.join(format!("v{number}")), manifest).unwrap();
        let pointer = [&manifest[..], &xxh3_128(&manifest).to_le_bytes()].concat();
        fs::write(keyspace.join("next"), pointer).unwrap();
        fs::rename(keyspace.join("next"), keyspace.join("current")).unwrap();
    }

    #[test]
    fn a_manifest_that_is_replaced_while_it_is_read_is_no_damage() {
        const VERSIONS: u64 = 2_000;
        let dir = tempfile::tempdir().unwrap();
        let version = |number| dir.path().join(format!("v{number}"));
        write_version(dir.path(), 0);

        std::thread::scope(|scope| {
            let database = scope.spawn(|| {
                for number in 1..=VERSIONS {
                    write_version(dir.path(), number);
                    fs::remove_file(version(number - 1)).unwrap();
                }
            });
            while !database.is_finished() {
                read_manifest(dir.path()).unwrap();
            }
        });

        fs::remove_file(version(VERSIONS)).unwrap();
        assert_eq!(read_manifest(dir.path()).unwrap_err().kind(), ErrorKind::InvalidData);
    }
}
