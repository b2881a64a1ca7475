//! Files and texts: `datasets.md`, `kernels.md` and `upgrading.md`.

use std::fs::File;
use std::path::Path;

use tensor_datasets::files::{self, Dialect, IdSpelling, ReadOptions, TextOptions};
use tensor_datasets::{ShingleOptions, TermOptions, Terms, shingles, tfidf};
use tensor_kernels::{Int8Rows, SparseBatch};

use crate::Result;

fn reading(path: &Path, rows: &ReadOptions, texts: &TextOptions) -> Result {
    files::load(path, rows)?;
    files::load_texts(path, texts)?;
    files::read(path)?;
    files::map(path)?;
    let _: bool = files::fits_in_memory(1 << 30);
    Ok(())
}

fn writing(file: File, rows: &Int8Rows, ids: Option<&[String]>) -> Result {
    Ok(files::write::write_int8(file, rows, ids)?)
}

fn options_of_files(rows: &mut ReadOptions, texts: &mut TextOptions, dialect: &mut Dialect, ids: IdSpelling) {
    rows.narrow = true;
    texts.as_stored = true;
    dialect.id_spelling = Some(ids);
}

fn options_of_terms(options: &mut TermOptions) {
    options.whole_numbers = false;
}

fn texts_as_rows(texts: &[&str], terms: Terms, options: &ShingleOptions) -> Result {
    let _: Vec<SparseBatch> = tfidf(&[texts], terms)?;
    let _: SparseBatch = shingles(texts, options)?;
    Ok(())
}
