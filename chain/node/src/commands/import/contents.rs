//! Reads the files of an import: its vectors, with their keys, values and metadata.

use tensor_datasets::files::{Cells, IdSpelling, LoadError, Loaded, Narrowing, ReadOptions, Rows, load};
use tensor_tools::format::grouped;
use tensor_tools::notice;
use tensor_tools::progress::Progress;

use super::documents::Metadata;
use super::{ImportArgs, texts};
use crate::config::Config;
use crate::exit::{Exit, Failure};

pub(super) struct Contents {
    pub(super) loaded: Loaded,
    pub(super) spelling: IdSpelling,
    /// If the rows become documents.
    pub(super) metadata: Option<Metadata>,
    /// In a series with named columns, their numbers as the file has them.
    pub(super) numbers: Option<Cells>,
    /// Each begins with the name of its file.
    text_warnings: Vec<String>,
}

impl Contents {
    /// `columns` takes the place of `--columns`.
    pub(super) fn read(
        config: &Config,
        args: &ImportArgs,
        columns: &[String],
        spelling: IdSpelling,
    ) -> Result<Self, Failure> {
        let mut options = ReadOptions::default();
        options.column.clone_from(&args.column);
        options.columns = columns.to_vec();
        options.dialect = args.dialect.dialect();
        options.dialect.id_spelling = Some(spelling);
        if args.series {
            options.narrowing = Narrowing::Keep;
        }
        if args.texts.is_none() {
            options.id_column.clone_from(&args.key_column);
            options.value_column.clone_from(&args.value_column);
        }

        let progress = Progress::spinner(&config.local(), "reading");
        let mut loaded = load(&args.file, &options).map_err(unreadable)?;
        // A series needs its given values only where rounding would distort its changes.
        loaded.rows = match loaded.rows {
            Rows::Wide(rows) if rows.view().loss().is_none() => rows.into_rounded(),
            rows => rows,
        };
        drop(progress);

        let is_value = |name: &&String| args.texts.is_none() && args.value_columns.contains(name);
        if let Some(name) = loaded.columns.iter().find(is_value).filter(|_| args.columns.is_empty()) {
            let message =
                format!("the column `{name}` would also be part of the vectors: name theirs with --columns");
            return Err(Failure::new(Exit::Usage, message));
        }

        let mut text_warnings = Vec::new();
        let texts = texts::add(args, &options.dialect, &mut loaded, &mut text_warnings)?;
        let metadata = args.collection.as_ref().map(|_| Metadata::read(args, &loaded, texts)).transpose()?;
        let series = loaded.table.as_ref().filter(|_| args.series && !loaded.columns.is_empty());
        let numbers = series.map(|table| table.read("--series", &loaded.columns)).transpose()?;
        Ok(Self { loaded, spelling, metadata, numbers, text_warnings })
    }

    /// Says on stderr what was read.
    pub(super) fn announce(&self, config: &Config, args: &ImportArgs) {
        let Loaded { rows, element_type, source, warnings, .. } = &self.loaded;
        for warning in &self.text_warnings {
            notice::warning(&config.local(), warning);
        }

        let file = args.file.display();
        let source = source.as_ref().map(|source| format!(", from {source}")).unwrap_or_default();
        let shape =
            format!("{} x {} {element_type}", grouped(rows.rows() as u64), grouped(rows.dim() as u64));
        notice::info(&config.local(), format_args!("read {file}: {shape}{source}"));

        for warning in warnings {
            notice::warning(&config.local(), format_args!("{file}: {warning}"));
        }
    }
}

/// The readers name the flag as the other commands spell it.
fn unreadable(error: LoadError) -> Failure {
    let failure = Failure::from(error);
    let message = failure.message().unwrap_or_default().replace("--id-column", "--key-column");
    Failure::new(failure.exit(), message)
}
