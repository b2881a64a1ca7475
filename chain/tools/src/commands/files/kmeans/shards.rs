//! `kmeans --out DIR/`: the shards of the input, with each row's cluster as further columns.

use std::sync::Arc;

use tensor_datasets::files::{NewColumn, NewValues};
use tensor_datasets::tasks::corpus::Corpus;
use tensor_kernels::Control;

use super::args::KMeansArgs;
use crate::commands::files::input::Input;
use crate::commands::files::results::Results;
use crate::commands::files::shards::{NUMBERING_SHARE, ShardFolder, corpus_for_folder};
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::format::counted;
use crate::notice;
use crate::progress::Progress;

pub(super) struct ClusteredShards {
    corpus: Corpus,
    folder: ShardFolder,
}

impl ClusteredShards {
    /// `None` unless `--out` names a folder.
    pub(super) fn open(config: &Config, args: &KMeansArgs) -> Result<Option<Self>, Failure> {
        let dialect = args.input.vectors.options().dialect;
        let corpus =
            corpus_for_folder(config, std::slice::from_ref(&args.file), &dialect, args.out.as_deref())?;
        let Some((corpus, out)) = corpus.zip(args.out.as_deref()) else { return Ok(None) };
        if !corpus.has_columns() {
            let message = "--out DIR/: shards of .npy have no place for the clusters; name a file, such as clusters.csv";
            return Err(Failure::new(Exit::Usage, message));
        }

        let others = [("--centroids", &args.centroids), ("--report", &args.report)];
        let folder = ShardFolder::open("--out", out, &corpus, &others)?;
        Ok(Some(Self { corpus, folder }))
    }

    /// Without `names` there is no column for them. A row that was skipped gets nulls.
    pub(super) fn write(
        self,
        config: &Config,
        input: &Input,
        (assignments, distances, names): (&[u32], &[f64], &[String]),
        results: &mut Results<'_>,
    ) -> Result<(), Failure> {
        input.check_memory(48 * input.rows_in_file() as u64, "the new columns")?;
        let clusters = by_rows_in_file(input, assignments);
        let column = |name: &str, values| NewColumn { name: name.to_owned(), values };
        let mut columns = vec![
            column("cluster", NewValues::Integers(Arc::clone(&clusters))),
            column("distance", NewValues::Floats(by_rows_in_file(input, distances))),
        ];
        if !names.is_empty() {
            columns.push(column("cluster_name", NewValues::Categories(clusters, names.into())));
        }

        let control = Control::new();
        let progress = Progress::of_control(config, "writing", &control);
        let numbered = self.corpus.number_rows(input.rows_in_file(), &control.part(NUMBERING_SHARE));
        let written =
            numbered.and_then(|numbered| numbered.write_shards_with(columns, &self.folder.folder, &control));
        drop(progress);
        input.add_warnings(config, written.map_err(|error| self.folder.failure(error))?);

        let rows = counted(input.rows_in_file() as u64, "row");
        let message = format!("wrote {rows} with their clusters to {}", self.folder.name());
        self.folder.commit_after(results)?;
        notice::info(config, message);
        Ok(())
    }
}

fn by_rows_in_file<T: Copy>(input: &Input, values: &[T]) -> Arc<[Option<T>]> {
    let mut all = vec![None; input.rows_in_file()];
    for (row, &value) in values.iter().enumerate() {
        all[input.number(row)] = Some(value);
    }
    all.into()
}
