//! Chooses the memory budget and the scratch folder for deduplicating files. The command and Python share it.

mod vectors;

use std::path::{Path, PathBuf};

use tensor_datasets::files::{files_of, fits_in_memory};
use tensor_datasets::tasks::corpus::Resources;
use tensor_kernels::Threads;

pub use self::vectors::{JOINING_SHARE, READING_SHARE, Shortage, VectorPlan, limits_of_mapped};
use crate::platform::{is_in_memory, refuses_writes};

const MIB: u64 = 1 << 20;
/// A smaller budget most likely lacks its unit.
const MIN_BUDGET: u64 = MIB;
/// A shortage of memory lowers a budget no further, since the buffers take more than that anyway.
const MIN_LOWERED_BUDGET: u64 = 8 * MIB;
/// The default is at least this, and grows with the corpus, so that the number of rounds does not.
const BASE_BUDGET: u64 = 160 * MIB;
const TEXT_BYTES_PER_BUDGET_BYTE: u64 = 8;
/// About how many bytes of text a byte of a compressed shard holds.
const COMPRESSION_RATIO: u64 = 4;
/// Unlike `/tmp`, this folder survives a restart, and so lies on a disk.
const PERSISTENT_TEMP_DIR: &str = "/var/tmp";

/// Parses a budget such as `2GiB`, `1.5 GB` or `512M`. A bare prefix is binary, as in `sort` and Docker.
pub fn parse_budget(text: &str) -> Result<u64, &'static str> {
    const EXPECTED: &str = "expected a size of at least 1MiB, such as 512MiB or 2GiB";

    let text = text.trim().to_ascii_lowercase();
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let unit_bytes: u64 = match unit {
        "" | "b" => 1,
        "k" | "ki" | "kib" => 1 << 10,
        "m" | "mi" | "mib" => 1 << 20,
        "g" | "gi" | "gib" => 1 << 30,
        "t" | "ti" | "tib" => 1 << 40,
        "kb" => 1_000,
        "mb" => 1_000_000,
        "gb" => 1_000_000_000,
        "tb" => 1_000_000_000_000,
        _ => return Err(EXPECTED),
    };

    let number: f64 = number.trim_end().parse().map_err(|_| EXPECTED)?;
    let bytes = (number * unit_bytes as f64) as u64;
    if bytes < MIN_BUDGET { Err(EXPECTED) } else { Ok(bytes) }
}

/// What the user has said about a job.
pub struct ResourceRequest<'a> {
    pub inputs: &'a [PathBuf],
    /// The output file or folder, if there is one.
    pub out: Option<&'a Path>,
    pub budget: Option<u64>,
    pub scratch: Option<&'a Path>,
    pub threads: Threads,
}

impl ResourceRequest<'_> {
    /// Fills in the defaults. Also returns warnings.
    pub fn resolve(&self) -> (Resources, Vec<String>) {
        let text_bytes = self.inputs.iter().map(|path| text_bytes_of(path)).sum();
        let budget = choose_budget(self.budget, text_bytes, fits_in_memory);
        let scratch = self.scratch_folder();

        let mut warnings = Vec::new();
        if let Some(given) = self.budget
            && budget < given
        {
            warnings.push(format!(
                "{} MiB of memory are not available, so the budget is {} MiB",
                given / MIB,
                budget / MIB
            ));
        }
        if text_bytes > budget && is_in_memory(&scratch) {
            warnings.push(scratch_in_memory_warning(&scratch));
        }
        (Resources { threads: self.threads, budget, scratch }, warnings)
    }

    fn scratch_folder(&self) -> PathBuf {
        self.scratch.map_or_else(|| default_scratch(self.out), Path::to_owned)
    }
}

fn scratch_in_memory_warning(scratch: &Path) -> String {
    format!(
        "the scratch folder {} is held in memory, outside the budget; choose one on a disk",
        scratch.display()
    )
}

/// An estimate of the text in a file, a folder or a pattern. Reading it will report an error.
pub(crate) fn text_bytes_of(path: &Path) -> u64 {
    files_of(path).unwrap_or_default().paths.iter().map(|file| text_bytes(file)).sum()
}

/// An estimate from the size of the file. Reading it will report an error.
fn text_bytes(file: &Path) -> u64 {
    let bytes = file.metadata().map_or(0, |found| found.len());
    let extension = file.extension().unwrap_or_default().to_ascii_lowercase();
    let is_plain = matches!(extension.to_str(), Some("jsonl" | "ndjson" | "json"));
    if is_plain { bytes } else { bytes.saturating_mul(COMPRESSION_RATIO) }
}

/// The given budget if it `fits`. Any other leaves half of the free memory to the page cache and to other programs.
fn choose_budget(given: Option<u64>, text_bytes: u64, fits: impl Fn(u64) -> bool) -> u64 {
    let mut budget = match given {
        Some(given) if fits(given) => return given,
        Some(given) => given,
        None => BASE_BUDGET.max(text_bytes / TEXT_BYTES_PER_BUDGET_BYTE),
    };
    while budget > MIN_LOWERED_BUDGET && !fits(budget.saturating_mul(2)) {
        budget -= budget / 8;
    }
    budget
}

/// The output's volume is meant for data of this size, while the temporary folder is often small, or memory.
fn default_scratch(out: Option<&Path>) -> PathBuf {
    let out = out.and_then(|out| out.canonicalize().or_else(|_| std::path::absolute(out)).ok());
    let at_output = out.and_then(|out| out.parent().map(Path::to_owned));

    let mut candidates = Vec::from_iter(at_output);
    candidates.push(std::env::temp_dir());
    candidates.push(PERSISTENT_TEMP_DIR.into());

    let is_suitable = |folder: &PathBuf| folder.is_dir() && !is_in_memory(folder) && !refuses_writes(folder);
    let chosen = candidates.iter().position(is_suitable).unwrap_or(0);
    candidates.swap_remove(chosen)
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    #[test]
    fn sizes_have_binary_and_decimal_units() {
        for (text, bytes) in [("2GiB", 2 * GIB), ("2g", 2 * GIB), ("1.5 GB", 1_500_000_000), ("1048576", MIB)]
        {
            assert_eq!(parse_budget(text), Ok(bytes));
        }
        for text in ["", "512", "0G", "-1G", "G", "inf", "2 gigs", "1,5G"] {
            assert!(parse_budget(text).is_err(), "{text}");
        }
    }

    #[test]
    fn the_default_budget_grows_with_the_corpus_up_to_half_of_the_free_memory() {
        let fits = |bytes| bytes <= 8 * GIB;
        assert_eq!(choose_budget(None, GIB, fits), BASE_BUDGET);
        assert_eq!(choose_budget(None, 16 * GIB, fits), 2 * GIB);
        assert!((3 * GIB..=4 * GIB).contains(&choose_budget(None, 1_000 * GIB, fits)));
    }

    #[test]
    fn a_given_budget_is_lowered_only_if_it_does_not_fit() {
        let fits = |bytes| bytes <= 8 * GIB;
        assert_eq!(choose_budget(Some(7 * GIB), 0, fits), 7 * GIB);
        assert!((3 * GIB..=4 * GIB).contains(&choose_budget(Some(u64::MAX), 0, fits)));
    }
}
