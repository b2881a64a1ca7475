//! Writes and lists the result of an input that is loaded as one table.

use std::fmt::Display;

use serde::Serialize;
use tensor_datasets::tasks::Duplicates;
use tensor_datasets::tasks::corpus::{Corpus, NumberedCorpus};
use tensor_kernels::Control;

use super::Removal;
use super::listing::{ListedRow, Listing};
use super::outputs::Outputs;
use crate::commands::files::copy;
use crate::commands::files::input::Input;
use crate::exit::Failure;

/// A loaded table, with its shards if the list names them.
pub(in crate::commands::files) struct Source<'a> {
    pub(in crate::commands::files) input: &'a Input,
    pub(in crate::commands::files) shards: Option<NumberedCorpus<'a>>,
}

impl Source<'_> {
    fn listed(&self, row: usize, score: Option<f64>) -> ListedRow<'_> {
        let input = self.input;
        let number = input.number(row);
        let position = self.shards.as_ref().map(|shards| shards.row(number));
        ListedRow {
            number,
            score,
            is_elsewhere: false,
            id: input.ids().map_or("", |ids| &ids[row]),
            text: input.texts().map_or("", |texts| &texts[row]),
            shard: position.as_ref().map_or(&*input.path, |position| position.shard).to_string_lossy(),
            number_in_shard: position.map_or(number, |position| position.number_in_shard),
        }
    }
}

/// The rows that a table loses.
pub(in crate::commands::files) struct LoadedResult<'a> {
    pub(in crate::commands::files) own: Source<'a>,
    pub(in crate::commands::files) against: Option<Source<'a>>,
    pub(in crate::commands::files) duplicates: &'a Duplicates,
    /// With `--removed-nearest`, the same rows with their nearest kept rows.
    pub(in crate::commands::files) nearest: Option<&'a Duplicates>,
    /// That of a dropped row in one of the two.
    pub(in crate::commands::files) score: &'a dyn Fn(&Duplicates, usize) -> f64,
}

impl Removal<'_> {
    /// Writes the kept rows. The `corpus` is needed to write or to name shards.
    pub(in crate::commands::files) fn write_loaded<'a>(
        &self,
        (input, corpus): (&'a Input, Option<&'a Corpus>),
        duplicates: &Duplicates,
        outputs: &Outputs,
        control: &Control,
    ) -> Result<Source<'a>, Failure> {
        outputs.check_dropped_rows(duplicates.removed().count())?;
        let reading = copy::reading(self.config, corpus, control);
        let corpus = corpus.filter(|_| self.args.flag_for_shards().is_some());
        let stays = copy::staying_rows(input, duplicates.removed().map(|(row, _)| row))?;
        let shards = outputs.kept.write_loaded(self.config, (input, corpus), &stays, &reading)?;
        Ok(Source { input, shards })
    }

    /// Lists the dropped rows, and commits the outputs.
    pub(in crate::commands::files) fn finish_loaded(
        &self,
        result: &LoadedResult<'_>,
        outputs: Outputs,
        comparison: impl Display + Serialize,
    ) -> Result<(), Failure> {
        let LoadedResult { own, against, duplicates, nearest, score } = result;
        let partner = |of: &Duplicates, row: usize, kept: usize| {
            let score = Some(score(of, row));
            match kept.checked_sub(own.input.rows()).zip(against.as_ref()) {
                Some((kept, against)) => ListedRow { is_elsewhere: true, ..against.listed(kept, score) },
                None => own.listed(kept, score),
            }
        };

        let mut listing = Listing::new(self, outputs, own.input.ids().is_some())?;
        for ((row, kept), (_, nearest_row)) in
            duplicates.removed().zip(nearest.unwrap_or(duplicates).removed())
        {
            if listing.only_counts() {
                listing.count_row();
                continue;
            }

            let dropped = own.listed(row, None);
            let kept = partner(duplicates, row, kept);
            match nearest {
                Some(nearest) => listing.push(&[dropped, kept, partner(nearest, row, nearest_row)])?,
                None => listing.push(&[dropped, kept])?,
            }
        }
        let inputs = std::iter::once(own).chain(against).map(|source| source.input.describe());
        listing.finish(inputs.collect(), comparison)
    }
}
