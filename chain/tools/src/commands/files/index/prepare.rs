//! `index prepare`: writes the codes or the nodes of an index file again.

use std::path::PathBuf;

use clap::Args;
use tensor_kernels::{Control, MappedIndex};

use super::info::Info;
use crate::config::Config;
use crate::exit::Failure;
use crate::progress::Progress;
use crate::{device, output};

/// Arguments of `index prepare`.
#[derive(Debug, Args)]
pub struct PrepareArgs {
    /// The .index file.
    file: PathBuf,
}

pub(super) fn run(config: &Config, args: &PrepareArgs) -> Result<(), Failure> {
    let path = super::resolve(&args.file);
    let control = Control::new();
    let kernels = device::open(config)?.with_control(&control);
    let progress = Progress::of_control(config, "coding", &control);
    MappedIndex::rewrite_codes(&kernels, &path).map_err(super::explain)?;
    drop(progress);
    let index = MappedIndex::open(&path)?;
    let k = index.training().map_or(1, |training| training.max_k().clamp(1, 10));
    Ok(output::answer(config.output, &Info::of((&args.file, &path), &index, k)?)?)
}
