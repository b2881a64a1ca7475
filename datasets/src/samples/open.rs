//! Opens data by the name of a built-in data set, or by path.

use std::io;
use std::path::{Path, PathBuf};

use serde::Serialize;

use crate::files::{self, FileError, Rows};
use crate::samples::{Cache, CacheError, Name, Sha256, Source, SourcesError, State};

/// Rows, and where they come from.
#[derive(Debug)]
pub struct Dataset {
    /// The rows.
    pub rows: Rows,
    /// Where they come from.
    pub provenance: Provenance,
}

/// What a report has to say of its data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Provenance {
    /// Name of the data set, or the file's own name.
    pub name: String,
    /// Digest of the file.
    pub sha256: Sha256,
    /// Rows in it.
    pub rows: usize,
    /// Components of each row.
    pub dim: usize,
}

/// Data that cannot be opened.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OpenError {
    /// A data set that has not been fetched.
    #[error("{name} is not in the cache {}: `tensorchain data fetch {name}` puts it there", cache.display())]
    NotFetched {
        /// The data set.
        name: Name,
        /// The cache.
        cache: PathBuf,
    },
    /// The list of data sets cannot be read.
    #[error(transparent)]
    Sources(#[from] SourcesError),
    /// There is no cache, or a data set in it is not as it was made.
    #[error(transparent)]
    Cache(#[from] CacheError),
    /// The file cannot be hashed.
    #[error("{}: {error}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The system's reason.
        #[source]
        error: io::Error,
    },
    /// The file was refused.
    #[error("{}: {error}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        #[source]
        error: FileError,
    },
}

/// Reads a fetched data set, by its name, or a file, by its path, into memory.
///
/// A valid [`Name`] means a built-in data set. Write `./mnist` for a file of that name.
///
/// # Errors
/// A name that has not been fetched or whose file has changed since; whatever [`files::read`] refuses.
pub fn open(name_or_path: &str) -> Result<Dataset, OpenError> {
    open_with(name_or_path, files::read)
}

/// As [`open`], but leaves dense rows in their file, which may then be larger than memory.
///
/// # Errors
/// A name that has not been fetched or whose file has changed since; whatever [`files::map`] refuses.
pub fn open_mapped(name_or_path: &str) -> Result<Dataset, OpenError> {
    open_with(name_or_path, files::map)
}

fn open_with(
    name_or_path: &str,
    read: impl Fn(&Path) -> Result<Rows, FileError>,
) -> Result<Dataset, OpenError> {
    let (path, name, sha256) = match name_or_path.parse() {
        Ok(name) => {
            let (path, sha256) = cached(name, &Cache::from_env()?)?;
            (path, name_or_path.to_owned(), Some(sha256))
        }
        Err(_) => {
            let path = PathBuf::from(name_or_path);
            let name = path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
            (path, name, None)
        }
    };
    let io = |error| OpenError::Io { path: path.clone(), error };
    let written = || std::fs::metadata(&path).and_then(|file| Ok((file.len(), file.modified()?)));
    let before = written().map_err(io)?;
    let rows = read(&path).map_err(|error| OpenError::File { path: path.clone(), error })?;
    let sha256 = sha256.map_or_else(|| Sha256::of_file(&path), Ok).map_err(io)?;
    if written().map_err(io)? != before {
        return Err(io(io::Error::other("it was written to while it was read")));
    }
    let provenance = Provenance { name, sha256, rows: rows.rows(), dim: rows.dim() };
    Ok(Dataset { rows, provenance })
}

/// Where a data set lies, and its digest, which is the one that it has to have.
fn cached(name: Name, cache: &Cache) -> Result<(PathBuf, Sha256), OpenError> {
    if let Some(source) = Source::all()?.iter().find(|source| source.name == name) {
        let path = cache.path(source);
        match cache.verify(source)? {
            State::Absent => {}
            State::Sound { sha256 } => return Ok((path, sha256)),
            State::Changed { got, expected } => {
                return Err(CacheError::Unexpected { path, got, expected }.into());
            }
        }
    }
    Err(OpenError::NotFetched { name, cache: cache.folder().to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_says_what_it_is() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/f4.npy");
        let sha256 = Sha256::of_file(Path::new(path)).unwrap();
        let expected = Provenance { name: "f4.npy".to_owned(), sha256, rows: 2, dim: 3 };
        for open in [open, open_mapped] {
            assert_eq!(open(path).unwrap().provenance, expected);
        }
        let error = open("no-such-file.npy").unwrap_err().to_string();
        assert!(error.starts_with("no-such-file.npy: "), "{error}");
    }

    #[test]
    fn a_name_is_a_sound_file_in_the_cache_or_a_hint() {
        let folder = tempfile::tempdir().unwrap();
        let cache = Cache::at(folder.path());
        let error = cached(Name::Mnist, &cache).unwrap_err().to_string();
        assert!(error.ends_with("`tensorchain data fetch mnist` puts it there"), "{error}");

        let source =
            Source::all().unwrap().into_iter().find(|source| source.name == Name::DebianDependencies);
        let (source, sha256) = (source.unwrap(), Sha256::of(b"rows"));
        let path = cache.path(&source);
        std::fs::write(&path, "rows").unwrap();
        std::fs::write(format!("{}.sha256", path.display()), sha256.to_string()).unwrap();
        assert_eq!(cached(source.name, &cache).unwrap(), (path.clone(), sha256));
        std::fs::write(&path, "other rows").unwrap();
        match cached(source.name, &cache) {
            Err(OpenError::Cache(CacheError::Unexpected { got, expected, .. })) => {
                assert_eq!((got, expected), (Sha256::of(b"other rows"), sha256));
            }
            other => panic!("{other:?}"),
        }
    }
}
