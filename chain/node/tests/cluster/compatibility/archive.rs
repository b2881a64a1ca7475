//! Unpacks a fixture.

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use flate2::read::GzDecoder;

const BLOCK_BYTES: usize = 1 << 16;

/// Writes the contents of the archive's top folder into `folder`.
pub(super) fn unpack(archive: &str, folder: &Path) -> io::Result<()> {
    for entry in tar::Archive::new(GzDecoder::new(File::open(archive)?)).entries()? {
        let mut entry = entry?;
        let path = folder.join(PathBuf::from_iter(entry.path()?.components().skip(1)));
        fs::create_dir_all(path.parent().unwrap_or(folder))?;

        if path.extension().is_some_and(|extension| extension == "jnl") {
            write_with_holes(entry.size(), &mut entry, &path)?;
        } else {
            entry.unpack(path)?;
        }
    }
    Ok(())
}

/// The journal of an index is 64 MiB, nearly all of them zeros, and a fixture has up to eleven.
fn write_with_holes(size: u64, contents: &mut impl Read, path: &Path) -> io::Result<()> {
    let file = File::create(path)?;
    file.set_len(size)?;

    let zeros = vec![0; BLOCK_BYTES];
    let mut buffer = zeros.clone();
    for offset in (0..size).step_by(BLOCK_BYTES) {
        let block = &mut buffer[..BLOCK_BYTES.min((size - offset) as usize)];
        contents.read_exact(block)?;
        if !zeros.starts_with(block) {
            file.write_all_at(block, offset)?;
        }
    }
    Ok(())
}
