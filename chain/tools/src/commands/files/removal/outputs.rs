//! The files and the folder that a removal writes. They are checked before any work is done.

use std::path::PathBuf;

use tensor_datasets::files::write::FileFormat;
use tensor_datasets::tasks::corpus::Corpus;

use super::Removal;
use crate::commands::files::destination::Destination;
use crate::commands::files::kept::KeptRows;
use crate::exit::Failure;

pub(in crate::commands::files) struct Outputs {
    pub(in crate::commands::files) kept: KeptRows,
    pub(super) removed: Option<Destination>,
    pub(in crate::commands::files) report: Option<Destination>,
}

impl Outputs {
    /// `--out DIR/` needs the `corpus`.
    pub(super) fn open(removal: &Removal<'_>, corpus: Option<&Corpus>) -> Result<Self, Failure> {
        let args = removal.args;
        let inputs = Vec::from_iter(args.files.iter().chain(removal.against).map(PathBuf::as_path));
        let others = [("--removed", &args.removed), ("--report", &args.report)];
        let kept = KeptRows::open(removal.config, args.out.as_deref(), (&inputs, corpus), &others)?;

        let open = |path| Destination::open("--removed", path, FileFormat::TABLES, &inputs);
        let removed = args.removed.as_deref().map(open).transpose()?;
        Destination::check_distinct(kept.file(), removed.as_ref())?;

        let report = args.report.as_deref().map(|path| Destination::report(path, &inputs)).transpose()?;
        Ok(Self { kept, removed, report })
    }

    /// Refuses a `--removed` whose format cannot hold so many rows.
    pub(super) fn check_dropped_rows(&self, count: usize) -> Result<(), Failure> {
        let Some(removed) = &self.removed else { return Ok(()) };
        removed.format().check_rows(count).map_err(|error| removed.failure(error))
    }
}
