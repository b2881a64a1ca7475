//! Chooses the columns of a table, or the array of an archive, that hold the vectors.
//!
//! All tables share these rules. Where they leave more than one reading, the file is refused.

use super::error::Fault;
use super::rows::dense::squeeze;
use super::rows::matrix::Labels;
use super::{Arrays, Context, LoadError, Mode, ReadOptions};

/// A list of at most this length, such as a bounding box, is not assumed to be the vector by its length alone.
const SHORT_LIST: usize = 8;
/// Names listed in a message.
const MAX_LISTED: usize = 12;

/// What a column holds.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A list of numbers in each row; `len` is that of the first.
    Vector { integer: bool, len: usize },
    /// A number or a boolean in each row.
    Number { integer: bool },
    /// Something else, described for messages: "text", "dates".
    Other(&'static str),
}

#[derive(Debug, Clone)]
pub(crate) struct Column {
    pub(crate) name: String,
    pub(crate) kind: Kind,
    /// Read only if an option names it: a pandas index, or one field of a struct.
    pub(crate) on_request: bool,
    /// Its vectors might be mere text: Parquet or Arrow strings, or cells in round brackets.
    pub(crate) is_text: bool,
}

impl Column {
    pub(crate) const fn new(name: String, kind: Kind) -> Self {
        Self { name, kind, on_request: false, is_text: false }
    }
}

/// The chosen columns, by position.
#[derive(Debug)]
pub(crate) struct Choice {
    /// One vector column, or one column for each component.
    pub(crate) components: Vec<usize>,
    pub(crate) is_vector: bool,
    pub(crate) id: Option<usize>,
    pub(crate) value: Option<usize>,
}

impl Choice {
    pub(crate) fn labels(&self, columns: &[Column]) -> Labels {
        let mut names: Vec<String> = self.components.iter().map(|&at| columns[at].name.clone()).collect();
        if self.is_vector { Labels::Vector(names.swap_remove(0)) } else { Labels::Columns(names) }
    }
}

/// Follows the options, or else the rules in `docs/reference/datasets.md`, and records the choice in the context.
pub(crate) fn choose(columns: &[Column], context: &mut Context<'_>) -> Result<Choice, Fault> {
    let names: Vec<&str> = columns.iter().map(|column| &*column.name).collect();
    let options = context.options;
    let id =
        options.id_column.as_deref().map(|name| find(&names, name, "--id-column", "column")).transpose()?;
    let is_vector = |at: usize| matches!(columns[at].kind, Kind::Vector { .. });
    if let Some(id) = id.filter(|&id| is_vector(id) && !columns[id].is_text) {
        return Err(Fault::usage(format!("--id-column: column `{}` holds vectors, not ids", names[id])));
    }
    let value = options.value_column.as_deref().map(|name| find(&names, name, "--value-column", "column"));
    let value = value.transpose()?;
    if let Some(value) = value.filter(|&value| is_vector(value) && !columns[value].is_text) {
        return Err(Fault::usage(format!(
            "--value-column: column `{}` holds vectors, not values",
            names[value]
        )));
    }
    let components = if !context.chosen.is_empty() {
        context
            .chosen
            .iter()
            .enumerate()
            .map(|(nth, first)| same_column(columns, nth, first))
            .collect::<Result<_, _>>()?
    } else if let Some(name) = &options.column {
        vec![find(&names, name, "--column", "column")?]
    } else if options.columns.is_empty() {
        infer(columns, [id, value], &mut context.warnings)?
    } else {
        options
            .columns
            .iter()
            .map(|name| find(&names, name, "--columns", "column"))
            .collect::<Result<_, _>>()?
    };
    check_components(columns, &components)?;
    context.source = Some(match *components {
        [only] => format!("column `{}`", names[only]),
        _ => format!("columns {}", list(components.iter().map(|&at| names[at]))),
    });
    if !is_vector(components[0]) {
        context.columns = components.iter().map(|&at| names[at].to_owned()).collect();
    }
    context.chosen = components.iter().map(|&at| columns[at].clone()).collect();
    context.id_column = id.map(|id| names[id].to_owned());
    Ok(Choice { is_vector: is_vector(components[0]), components, id, value })
}

/// Refuses columns that are neither one column of vectors nor all numbers.
pub(crate) fn check_components(columns: &[Column], components: &[usize]) -> Result<(), Fault> {
    let chosen = || components.iter().map(|&at| &columns[at]);
    if components.len() > 1
        && let Some(Column { name, .. }) = chosen().find(|column| matches!(column.kind, Kind::Vector { .. }))
    {
        return Err(Fault::usage(format!(
            "--columns: column `{name}` holds vectors; name it alone, with --column"
        )));
    }
    for Column { name, kind, .. } in chosen() {
        if let Kind::Other(what) = kind {
            return Err(Fault::usage(format!("column `{name}` holds {what}, not numbers; name another")));
        }
    }
    Ok(())
}

/// The columns of a table in memory that hold its vectors.
#[doc(hidden)]
#[derive(Debug)]
pub struct Chosen {
    /// One column of vectors, or one column for each component.
    pub positions: Vec<usize>,
    /// They name the columns that were left out.
    pub warnings: Vec<String>,
}

impl Chosen {
    /// Chooses as in a file. Errors begin with the name of the `table`.
    pub fn among(table: &str, columns: Vec<(String, Kind)>) -> Result<Self, LoadError> {
        let columns = Vec::from_iter(columns.into_iter().map(|(name, kind)| Column::new(name, kind)));
        Self::of(&columns, None).map_err(|fault| LoadError { path: table.into(), fault })
    }

    /// Follows the rules, unless `column` names one. An only column was picked by the caller, whatever its name is.
    pub(crate) fn of(columns: &[Column], column: Option<&str>) -> Result<Self, Fault> {
        let only = if let [only] = columns { Some(&*only.name) } else { None };
        let options = ReadOptions { column: column.or(only).map(str::to_owned), ..ReadOptions::default() };
        let mut context = Context::new(&options, Mode::Load);
        let positions = choose(columns, &mut context)?.components;
        Ok(Self { positions, warnings: context.warnings })
    }
}

/// The column of a later part that is the first part's `nth` component. Parts may order their columns differently.
fn same_column(columns: &[Column], nth: usize, first: &Column) -> Result<usize, Fault> {
    let is_same = |&at: &usize| {
        columns[at].name == first.name
            && std::mem::discriminant(&columns[at].kind) == std::mem::discriminant(&first.kind)
    };
    (nth..columns.len()).chain(0..nth.min(columns.len())).find(is_same).ok_or_else(|| {
        Fault::content(format!(
            "column `{}` is missing or has another type; all parts must have the same columns",
            first.name
        ))
    })
}

fn infer(
    columns: &[Column],
    taken: [Option<usize>; 2],
    warnings: &mut Vec<String>,
) -> Result<Vec<usize>, Fault> {
    let names = |positions: &[usize]| list(positions.iter().map(|&at| &*columns[at].name));
    let (mut floats, mut integers, mut numbers, mut unused) = (vec![], vec![], vec![], vec![]);
    // pandas leaves every level of an index without a name.
    let index = columns.iter().take_while(|column| column.name.starts_with("Unnamed: ")).count();
    let is_free = |at: usize| {
        !taken.contains(&Some(at)) && !columns[at].on_request && (at >= index || index == columns.len())
    };
    let is_certain = |at: usize| match columns[at].kind {
        Kind::Number { integer } => !is_id(&columns[at].name) && !is_metadata(&columns[at].name, integer),
        Kind::Vector { .. } => !columns[at].is_text,
        Kind::Other(_) => false,
    };
    let has_others = (0..columns.len()).any(|at| is_free(at) && is_certain(at));
    let has_lists = (0..columns.len())
        .any(|at| is_free(at) && is_certain(at) && matches!(columns[at].kind, Kind::Vector { .. }));
    for (at, column) in columns.iter().enumerate().filter(|&(at, _)| is_free(at)) {
        match column.kind {
            // Such as a point or a phone number in round brackets.
            Kind::Vector { len, .. }
                if column.is_text
                    && (has_lists || (has_others && len <= SHORT_LIST && !is_vector_name(&column.name))) =>
            {
                unused.push(format!("{} (text)", column.name));
            }
            Kind::Vector { integer: false, .. } => floats.push(at),
            Kind::Vector { integer: true, .. } => integers.push(at),
            // Floats are rarely ids: `NO` may be nitric oxide.
            Kind::Number { integer: false } if is_id(&column.name) => {
                unused.push(format!("{} (by its name)", column.name));
            }
            _ if is_id(&column.name) => {}
            Kind::Number { integer } if !is_metadata(&column.name, integer) => numbers.push(at),
            Kind::Number { .. } => unused.push(format!("{} (by its name)", column.name)),
            Kind::Other(what) => unused.push(format!("{} ({what})", column.name)),
        }
    }
    // Beside a list of floats, lists of integers are token ids or tags, unless their name says otherwise.
    let (mut vectors, passed): (Vec<usize>, Vec<usize>) =
        integers.iter().partition(|&&at| floats.is_empty() || is_vector_name(&columns[at].name));
    vectors.extend(floats);
    vectors.sort_unstable();
    // Spark ML stores its vectors in a struct, and the numbers beside it are labels or weights.
    let is_nested = |column: &&Column| {
        column.on_request && !column.is_text && matches!(column.kind, Kind::Vector { integer: false, .. })
    };
    if vectors.is_empty() {
        let is_named = |at: &usize| columns[*at].name.rsplit('.').next().is_some_and(is_vector_name);
        vectors.extend((0..columns.len()).filter(|&at| is_nested(&&columns[at])).filter(is_named));
    }
    if vectors.is_empty()
        && let Some(nested) = columns.iter().find(is_nested)
    {
        return Err(Fault::usage(format!(
            "the vectors could be `{0}`, a field of a struct; choose it with --column {0} if it holds dense \
             vectors and not the values of sparse ones, or choose numeric columns with --columns",
            nested.name
        )));
    }
    let is_clear = |at: usize| {
        let is_long =
            matches!(columns[at].kind, Kind::Vector { len, .. } if len > SHORT_LIST.max(numbers.len()));
        numbers.len() < 2 || is_long || is_vector_name(&columns[at].name)
    };
    match *vectors {
        [] if numbers.is_empty() => {
            let all = list(columns.iter().map(|column| &*column.name));
            let usable = columns.iter().any(|column| !matches!(column.kind, Kind::Other(_)));
            Err(if usable {
                Fault::usage(format!(
                    "no column is clearly the vectors; name one of {all} with --column or --columns"
                ))
            } else {
                Fault::content(format!("no column holds numbers or vectors (columns: {all})"))
            })
        }
        [] => {
            if !unused.is_empty() {
                let unused = list(unused.iter().map(String::as_str));
                warnings.push(format!("columns left out: {unused}; choose columns with --columns"));
            }
            Ok(numbers)
        }
        [only] if is_clear(only) => {
            if !passed.is_empty() {
                warnings.push(format!(
                    "lists of integers left out: {}; choose one with --column",
                    names(&passed)
                ));
            }
            Ok(vectors)
        }
        [only] => Err(Fault::usage(format!(
            "the vectors could be column `{0}` or the columns {1}; choose with --column {0} or with --columns",
            columns[only].name,
            names(&numbers)
        ))),
        _ => Err(Fault::usage(format!(
            "several columns could be the vectors: {}; choose one with --column",
            names(&vectors)
        ))),
    }
}

/// The lower-case words of a name: `userId` and `user_id` both give `user` and `id`.
fn words(name: &str) -> Vec<String> {
    let (mut spaced, mut after_lower) = (String::new(), false);
    for character in name.chars() {
        if after_lower && character.is_uppercase() {
            spaced.push(' ');
        }
        after_lower = character.is_lowercase();
        spaced.extend(character.to_lowercase());
    }
    spaced.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty()).map(str::to_owned).collect()
}

/// Whether a name is that of an id or a row number. `heat_index` is not.
#[doc(hidden)]
#[must_use]
pub fn is_id(name: &str) -> bool {
    let words = words(name);
    let whole = words.join(" ");
    matches!(&*whole, "" | "index" | "idx" | "key" | "row" | "row number" | "no" | "nr" | "level 0")
        || whole.starts_with("unnamed 0")
        || whole.starts_with("index level ")
        || words.iter().any(|word| matches!(&**word, "id" | "ids" | "uid" | "uuid" | "guid"))
}

/// Whether a numeric column is, by its name, a date, a class label or an id such as `userid`.
fn is_metadata(name: &str, integer: bool) -> bool {
    let words = words(name);
    let Some(last) = words.last() else { return false };
    let is_word = ["acid", "grid", "paid", "valid", "humid", "solid", "fluid", "liquid", "bid", "mid"]
        .contains(&&**last);
    let is_label = words.len() == 1 && matches!(&**last, "label" | "labels" | "class" | "target" | "cluster");
    last == "date" || (integer && (is_label || (last.ends_with("id") && !is_word)))
}

fn is_vector_name(name: &str) -> bool {
    let is_vector =
        |word: &String| word.starts_with("embed") || matches!(&**word, "emb" | "vec" | "vector" | "vectors");
    words(name).iter().any(is_vector)
}

/// The position of the name that a flag gives: an exact match, or else the only one in another case.
pub(crate) fn find(names: &[&str], wanted: &str, flag: &str, noun: &str) -> Result<usize, Fault> {
    let positions =
        |matches: &dyn Fn(&str) -> bool| (0..names.len()).filter(|&at| matches(names[at])).collect();
    let mut found: Vec<usize> = positions(&|name| name == wanted);
    if found.is_empty() {
        found = positions(&|name| name.trim().eq_ignore_ascii_case(wanted.trim()));
    }
    // Only some headers lose the `# ` before a name, so it is optional.
    if found.is_empty() {
        found = positions(&|name| {
            name.trim_start_matches("# ").eq_ignore_ascii_case(wanted.trim_start_matches("# "))
        });
    }
    match *found {
        [only] => Ok(only),
        [] => Err(Fault::usage(format!(
            "{flag}: no {noun} `{wanted}`; the file has {}",
            list(names.iter().copied())
        ))),
        _ => Err(Fault::usage(format!("{flag}: {} {noun}s are named `{wanted}`; rename one", found.len()))),
    }
}

/// Names separated by commas; of many, the first ones and the last.
pub(crate) fn list<'a>(names: impl Iterator<Item = &'a str>) -> String {
    let names: Vec<String> =
        names.map(|name| name.chars().take(60).filter(|c| !c.is_control()).collect()).collect();
    match names.last() {
        Some(last) if names.len() > MAX_LISTED => {
            format!("{}, ..., {last} ({} in all)", names[..MAX_LISTED - 4].join(", "), names.len())
        }
        _ => names.join(", "),
    }
}

/// An array of an `.npz` or a `.safetensors`.
#[derive(Debug)]
pub(crate) struct NamedArray {
    pub(crate) name: String,
    pub(crate) shape: Vec<u64>,
    pub(crate) numeric: bool,
}

/// The array that `--column` names, or else the only matrix, or else the only array.
pub(crate) fn choose_array(arrays: &[NamedArray], context: &mut Context<'_>) -> Result<usize, Fault> {
    let names: Vec<&str> = arrays.iter().map(|array| &*array.name).collect();
    if !context.options.columns.is_empty() {
        return Err(Fault::usage(
            "the file holds arrays, not columns; choose one with --column instead of --columns",
        ));
    }
    let taken = [context.options.id_column.as_deref(), context.options.value_column.as_deref()];
    let mut candidates: Vec<usize> =
        (0..arrays.len()).filter(|&at| !taken.contains(&Some(names[at]))).collect();
    let is_matrix = |&at: &usize| arrays[at].numeric && squeeze(&arrays[at].shape).len() >= 2;
    if candidates.iter().any(is_matrix) {
        candidates.retain(is_matrix);
    }
    let chosen = match (&context.options.column, &*candidates) {
        (Some(name), _) => find(&names, name, "--column", "array")?,
        (None, []) => return Err(Fault::content("the file holds no array of vectors")),
        (None, &[only]) => only,
        (None, _) => {
            let described: Vec<_> =
                candidates.iter().map(|&at| format!("{} {:?}", names[at], arrays[at].shape)).collect();
            let described = list(described.iter().map(String::as_str));
            return Err(Fault::usage(format!(
                "several arrays could be the vectors: {described}; choose one with --column"
            )));
        }
    };
    context.source = Some(format!("array `{}`", names[chosen]));
    context.arrays = Arrays::new(Some(names[chosen]), names.iter().copied());
    Ok(chosen)
}

/// Quantised rows are codes and scales; the codes alone are other vectors.
pub(crate) fn warn_of_unused_scales(context: &mut Context<'_>) {
    if let Some(scales) = context.arrays.others.iter().find(|name| name.starts_with("scale")) {
        context.warnings.push(format!("array `{scales}` is not applied to the rows"));
    }
}

/// Reads the arrays that `--id-column` and `--value-column` name. `texts` reads the array at a position, which
/// has this many elements.
pub(crate) fn read_row_arrays(
    arrays: &[NamedArray],
    rows: usize,
    context: &mut Context<'_>,
    mut texts: impl FnMut(usize, usize) -> Result<Vec<String>, Fault>,
) -> Result<(), Fault> {
    let (options, rows) = (context.options, rows + context.skipped.len());
    if let Some(name) = &options.id_column {
        let position = row_array(arrays, rows, name, "--id-column")?;
        context.id_column = Some(arrays[position].name.clone());
        texts(position, rows)?.into_iter().try_for_each(|id| context.push_id(id))?;
    }
    if let Some(name) = &options.value_column {
        let values = texts(row_array(arrays, rows, name, "--value-column")?, rows)?;
        values.into_iter().try_for_each(|value| context.push_value(value.into_bytes()))?;
    }
    Ok(())
}

/// The array that a flag names, which must have one element for each row.
fn row_array(arrays: &[NamedArray], rows: usize, name: &str, flag: &str) -> Result<usize, Fault> {
    let names: Vec<&str> = arrays.iter().map(|array| &*array.name).collect();
    let position = find(&names, name, flag, "array")?;
    let NamedArray { name, shape, .. } = &arrays[position];
    if *shape != [rows as u64] && *shape != [rows as u64, 1] {
        return Err(Fault::usage(format!(
            "{flag}: array `{name}` has shape {shape:?}, but there are {rows} rows"
        )));
    }
    Ok(position)
}
