//! Loads vectors or bits, and gives those of a second file the columns of the first.

use std::path::Path;

use tensor_datasets::files::{BitLayout, LoadError, Loaded, ReadOptions, load_with};
use tensor_kernels::Control;

use super::{Loading, extension, no_ids_warning, scratch_failure, second_dialect};
use crate::commands::files::flags::SecondArgs;
use crate::commands::files::input::{Input, read};
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::format::{counted, grouped};
use crate::progress::Progress;

/// Extensions of files that hold arrays, not tables with named columns.
const ARRAY_FILES: [&str; 14] = [
    "npy",
    "npz",
    "safetensors",
    "fvecs",
    "ivecs",
    "bvecs",
    "fbin",
    "ibin",
    "u8bin",
    "i8bin",
    "f16bin",
    "hdf5",
    "h5",
    "h5ad",
];

impl Loading<'_> {
    pub(super) fn load_vectors(&self, config: &Config) -> Result<(Input, Option<Input>), Failure> {
        let mut options = self.options();
        // A numeric column of `--block` need not hold bits, and is known as such only after the first reading.
        let deferred = options.bits.take_if(|_| !self.block.is_empty());
        let mut loaded = self.read_first(config, &mut options)?;
        // A first column such as `# of units` may be named without its sign.
        let is_block = |name: &String| {
            self.block.iter().any(|block| block.trim_start_matches("# ") == name.trim_start_matches("# "))
        };
        let includes_block = options.columns.is_empty()
            && loaded.columns.iter().any(is_block)
            && !loaded.columns.iter().all(is_block);
        if includes_block {
            options.columns = loaded.columns.iter().filter(|name| !is_block(name)).cloned().collect();
        }
        if includes_block || deferred.is_some() {
            options.bits = self.bits;
            drop(loaded);
            loaded = self.read_first(config, &mut options)?;
        }
        let first = Input::from_vectors(config, &self.name(), loaded);
        let second =
            self.second.map(|(path, own)| self.second_vectors(config, &first, path, own)).transpose()?;
        Ok((first, second))
    }

    fn read_first(&self, config: &Config, options: &mut ReadOptions) -> Result<Loaded, Failure> {
        let Some((plan, control)) = self.plan else { return Ok(read(config, self.first, options)?) };
        let _spinner = control.is_none().then(|| Progress::spinner(config, "reading"));
        let reading = plan.prepare_reading(options, control.cloned().unwrap_or_default());
        load_with(self.first, options, &reading).map_err(|error| match error.into_spill_error() {
            Ok(error) => scratch_failure(&error),
            Err(error) => error.with_advice_to_skip().into(),
        })
    }

    /// The flags of the first file apply to the second too, unless it has its own or is another kind of file: the
    /// queries for a Parquet corpus often come as a `.npy`, which has no columns.
    fn second_vectors(
        &self,
        config: &Config,
        first: &Input,
        path: &Path,
        own: &SecondArgs,
    ) -> Result<Input, Failure> {
        let mut options = self.options();
        let array_kind = |path| Some(extension(path)).filter(|kind| ARRAY_FILES.contains(&kind.as_str()));
        if array_kind(path) != array_kind(self.first) {
            options.column = None;
            options.columns.clear();
            options.id_column = None;
        }
        options.scaling.clone_from(&first.scaling);
        options.dialect = second_dialect(options.dialect, (path, own), self.against);
        let has_own_columns = own.query_column.is_some() || !own.query_columns.is_empty();
        if has_own_columns {
            options.column.clone_from(&own.query_column);
            options.columns.clone_from(&own.query_columns);
        }
        let inherits_ids = options.id_column.is_some() && own.query_id_column.is_none();
        if !inherits_ids {
            options.id_column.clone_from(&own.query_id_column);
        }
        let read_planned = |options: &mut ReadOptions| match self.plan {
            Some((plan, _)) => {
                let reading = plan.prepare_reading(options, Control::new());
                load_with(path, options, &reading)
            }
            None => read(config, path, options),
        };
        let read_second = |mut options: ReadOptions| match read_planned(&mut options) {
            // Queries often have no ids. If something else was wrong, the second attempt fails too.
            Err(error) if inherits_ids && error.is_usage() => {
                let column = options.id_column.take().unwrap_or_default();
                let mut loaded = read_planned(&mut options)?;
                loaded.warnings.extend(self.against.is_empty().then(|| no_ids_warning(&column)));
                Ok::<Loaded, LoadError>(loaded)
            }
            loaded => loaded,
        };
        let remedy = match self.against {
            [] => "name the matching columns, in that order, with --query-columns",
            _ => "give them the same names",
        };
        let loaded = match has_own_columns {
            true => read_second(options)?,
            false => read_same_columns((&first.path, &first.columns), options, (path, remedy), read_second)?,
        };
        let second = Input::from_vectors(config, &self.second_name(path), loaded);
        if self.bits == Some(BitLayout::Packed) && first.dim() != second.dim() {
            let [own, other] = [&second, first].map(|input| counted(input.dim() as u64, "byte"));
            let first = first.path.display();
            return Err(second.failure(format_args!(
                "the packed rows have a width of {own}, but those of {first} have {other}"
            )));
        }
        check_dim((&first.path, first.dim()), &second)?;
        Ok(second)
    }
}

/// Refuses a second file whose vectors are not as long as those of the first.
pub(in crate::commands::files) fn check_dim(
    (first, dim): (&Path, usize),
    second: &Input,
) -> Result<(), Failure> {
    if second.dim() == dim {
        return Ok(());
    }
    let message = format!(
        "the dimensions differ: {} has vectors of {}, but {} has vectors of {}",
        first.display(),
        counted(dim as u64, "component"),
        second.path.display(),
        grouped(second.dim() as u64),
    );
    Err(Failure::new(Exit::Failed, message))
}

/// Reads another file by the names of the columns of `first`, in their order. Columns are matched by position only if
/// one of the files does not name them.
pub(in crate::commands::files) fn read_same_columns(
    (first, names): (&Path, &[String]),
    options: ReadOptions,
    (second, remedy): (&Path, &str),
    read_second: impl Fn(ReadOptions) -> Result<Loaded, LoadError>,
) -> Result<Loaded, Failure> {
    if names.is_empty() || options.column.is_some() || !options.columns.is_empty() {
        return Ok(read_second(options)?);
    }
    let mut by_name = options.clone();
    by_name.columns = names.to_vec();
    match read_second(by_name) {
        Ok(loaded) if !loaded.columns.is_empty() => return Ok(loaded),
        Err(error) if !error.is_usage() => return Err(error.into()),
        _ => {}
    }

    let loaded = read_second(options)?;
    // pandas numbers the columns of an array.
    let are_named = |names: &[String]| (0_usize..).zip(names).any(|(at, name)| *name != at.to_string());
    if loaded.columns.len() == names.len()
        && names.len() > 1
        && are_named(names)
        && are_named(&loaded.columns)
    {
        let [own, other] = [&*loaded.columns, names].map(first_names);
        let second = second.display();
        let first = first.display();
        let message = format!("{second}: the columns are {own}, but those of {first} are {other}; {remedy}");
        return Err(Failure::new(Exit::Usage, message));
    }
    Ok(loaded)
}

fn first_names(names: &[String]) -> String {
    const SHOWN: usize = 6;

    let more = if names.len() > SHOWN { ",..." } else { "" };
    format!("{}{more}", names[..names.len().min(SHOWN)].join(","))
}
