//! Expands a leading `~` in paths that no shell has seen, such as those in a configuration file.

use std::path::{Path, PathBuf};

use tensor_datasets::Cache;

use crate::exit::{Exit, Failure};

/// Replaces a first component `~` with the home directory.
pub fn expand(path: &Path) -> Result<PathBuf, Failure> {
    let Ok(rest) = path.strip_prefix("~") else { return Ok(path.to_owned()) };
    match std::env::home_dir().filter(|home| home.is_absolute()) {
        Some(home) => Ok(home.join(rest)),
        None => {
            let message = format!("{}: cannot expand ~; set HOME or give the full path", path.display());
            Err(Failure::new(Exit::BadConfig, message))
        }
    }
}

/// The cache directory that the environment names.
pub fn cache() -> Result<Cache, Failure> {
    Ok(Cache::at(expand(Cache::from_env()?.folder())?))
}
