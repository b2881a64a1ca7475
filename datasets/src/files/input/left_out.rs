//! Names the files of a folder or a pattern that are not read, for a warning.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::extension::{format_extension, is_compressed};

/// The warning names this many files of each extension, so that many images do not hide one shard.
const NAMES_PER_EXTENSION: usize = 5;
/// A name such as `part.00017` is no sign of another kind of file.
const NUMBERED: &str = "0";

/// Lists paths relative to `folder`. Of many with the same extension, the later ones are only counted.
pub(crate) fn names(paths: &[PathBuf], folder: &Path) -> String {
    let mut groups: BTreeMap<_, Vec<String>> = BTreeMap::new();
    for path in paths {
        let mut extension = format_extension(path);
        if extension.bytes().filter(u8::is_ascii_digit).count() > 1 {
            NUMBERED.clone_into(&mut extension);
        }
        let name = path.trim_prefix(folder).display().to_string();
        groups.entry((extension, is_compressed(path))).or_default().push(name);
    }

    let lists: Vec<String> = groups.into_values().map(first_names).collect();
    lists.join(", ")
}

fn first_names(mut names: Vec<String>) -> String {
    names.sort_unstable();
    match names.split_at_checked(NAMES_PER_EXTENSION) {
        Some((first, rest)) if !rest.is_empty() => {
            format!("{} and {} like them", first.join(", "), rest.len())
        }
        _ => names.join(", "),
    }
}
