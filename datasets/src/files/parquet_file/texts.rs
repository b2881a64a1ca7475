//! A column of texts, and one of ids, from all parts of a Parquet table.

use std::fs::File;
use std::path::Path;

use ::parquet::file::reader::FileReader;

use super::leaf::Leaf;
use super::{Reader, check_rows, parts, schema, without_panic};
use crate::files::error::Fault;
use crate::files::{TextOptions, Texts};

pub(in crate::files) fn read(path: &Path, options: &TextOptions) -> Result<Texts, Fault> {
    let (mut found, mut options) = (Texts::default(), options.clone());
    let parts = if path.is_dir() { parts::list(path, &mut found.warnings)? } else { vec![path.to_owned()] };
    for part in parts {
        without_panic(|| append(&part, &options, &mut found)).map_err(|fault| {
            match part.strip_prefix(path) {
                Ok(name) if part != path => fault.at(format_args!("part {}", name.display())),
                _ => fault,
            }
        })?;
        // Every part must have the column of the first.
        options.column = found.column.clone().or(options.column);
    }
    Ok(found)
}

fn append(part: &Path, options: &TextOptions, found: &mut Texts) -> Result<(), Fault> {
    let file = Reader::new(File::open(part)?)?;
    let columns = schema::columns(&file);
    let names: Vec<&str> = columns.iter().map(|column| &*column.name).collect();
    for group in 0..file.num_row_groups() {
        let group = file.get_row_group(group)?;
        if group.metadata().num_rows() == 0 {
            continue;
        }
        let ((text, id), before) = (options.choose(&names, found)?, found.texts.len());
        Leaf::new(&*group, text, names[text])?.texts_to_match(&mut found.texts)?;
        check_rows(&*group, found.texts.len() - before)?;
        if let (Some(id), Some(ids)) = (id, &mut found.ids) {
            Leaf::new(&*group, id, names[id])?.texts(ids)?;
            check_rows(&*group, ids.len() - before)?;
        }
    }
    Ok(())
}
