//! Copies some rows of a table, to its own format or to another.

use std::fs::File;
use std::io::{self, BufWriter, Write};

use tensor_kernels::Threads;

use super::whole::WholeTable;
use super::{Part, Table};
use crate::files::cells::field::Typed;
use crate::files::error::Fault;
use crate::files::source::Source;
use crate::files::tables::encoding::{Encoding, Keep, Purpose};
use crate::files::tables::{arrow_file, text};
use crate::files::write::changes;
use crate::files::write::{FileFormat, TableWriter};
use crate::files::{Heading, LoadError, Reading};

const UNREAD_IN_XLS: &str = "links and comments of an .xls file are not copied, and its hidden rows and columns \
                             become visible; save it as .xlsx to learn whether it has any";

impl Table {
    /// Writes the rows for which `keep` is true, with all columns. Values in the names of folders (`year=2024`) and an
    /// index that pandas stored as a range become further columns.
    ///
    /// Within one format the values stay exactly as they are. Between formats each column gets the nearest type.
    pub fn copy(&self, keep: &dyn Fn(usize) -> bool, file: File, format: FileFormat) -> io::Result<()> {
        self.copy_with_warnings(keep, file, format).map(drop)
    }

    /// Like [`copy`](Self::copy), and returns warnings that name each column whose cells do not come out as they went
    /// in.
    pub fn copy_with_warnings(
        &self,
        keep: &dyn Fn(usize) -> bool,
        file: File,
        format: FileFormat,
    ) -> io::Result<Vec<String>> {
        self.copy_within(keep, file, format, &Reading::new(Threads::default()))
    }

    /// The same within the threads and the memory of a `reading`, which change no byte.
    #[doc(hidden)]
    pub fn copy_within(
        &self,
        keep: &dyn Fn(usize) -> bool,
        file: File,
        format: FileFormat,
        reading: &Reading,
    ) -> io::Result<Vec<String>> {
        if format.check_rows(self.rows).is_err() {
            format.check_rows((0..self.rows).filter(|&row| keep(row)).count())?;
        }

        let mut row = 0;
        let mut warnings = Vec::new();
        let mut next = || {
            row += 1;
            row <= self.rows && keep(row - 1)
        };
        let copied = self
            .copy_rows(&mut next, file, format, reading, &mut warnings)
            .and_then(|()| self.check_rows(row));
        copied.map(|()| warnings).map_err(|fault| fault.into_io_error(&self.path))
    }

    /// Refuses parts that cannot be copied into one file of this format, so that no work is done in vain.
    #[doc(hidden)]
    pub fn check_copy(&self, format: FileFormat) -> Result<(), LoadError> {
        let sources: Vec<&Source> = self.parts.iter().map(|part| &part.source).collect();
        let checked = match format {
            _ if self.parts.len() == 1 => Ok(()),
            #[cfg(feature = "parquet")]
            FileFormat::Parquet if self.all_are(|part| matches!(part, Encoding::Parquet)) => {
                crate::files::tables::parquet_file::check_copy(&sources)
            }
            FileFormat::Arrow if self.all_are(|part| matches!(part, Encoding::Arrow)) => {
                arrow_file::check_copy(&sources)
            }
            FileFormat::Arrow => Err(Fault::content("only some parts are Arrow; write another format")),
            FileFormat::Lines => Ok(()),
            _ => self.with_nesting().check_columns(),
        };
        checked.map_err(|fault| self.error(fault))
    }

    /// Each part with a header or a schema must have every column.
    fn check_columns(&self) -> Result<(), Fault> {
        let has_no_header = |encoding: &Encoding| matches!(encoding, Encoding::JsonLines | Encoding::Lines);
        if self.all_are(has_no_header) {
            return Ok(());
        }

        let names = self.all_names()?;
        let all: Vec<usize> = (0..names.len()).collect();
        for part in self.parts.iter().filter(|part| !has_no_header(&part.encoding)) {
            part.positions(&names, &all)
                .map_err(|fault| fault.in_part(&part.source.path, &self.path, None))?;
        }
        Ok(())
    }

    fn all_are(&self, is: fn(&Encoding) -> bool) -> bool {
        self.parts.iter().all(|part| is(&part.encoding))
    }

    #[cfg_attr(not(feature = "parquet"), expect(unused_variables, reason = "only Parquet takes threads"))]
    fn copy_rows(
        &self,
        keep: &mut Keep<'_>,
        file: File,
        format: FileFormat,
        reading: &Reading,
        warnings: &mut Vec<String>,
    ) -> Result<(), Fault> {
        if let Part { source, encoding: Encoding::Csv(shape) } = &self.parts[0] {
            warnings.extend(shape.changed_names(source)?);
        }
        if self.parts.iter().any(|part| part.source.converted_from == Some("xls")) {
            warnings.push(UNREAD_IN_XLS.to_owned());
        }

        let sources: Vec<&Source> = self.parts.iter().map(|part| &part.source).collect();
        let is_delimited =
            |part: &Part| part.source.converted_from.is_none() && matches!(part.encoding, Encoding::Csv(_));
        // The names of JSON Lines take a pass over the file, which a plain copy does not need.
        let copies_json =
            format == FileFormat::JsonLines && self.all_are(|part| matches!(part, Encoding::JsonLines));
        if copies_json && self.partitions().is_empty() {
            return text::copy_lines(&sources, true, keep, file);
        }

        let whole = WholeTable::new(self)?;
        match (format, &self.parts[0].encoding) {
            #[cfg(feature = "parquet")]
            (FileFormat::Parquet, _) if self.all_are(|part| matches!(part, Encoding::Parquet)) => {
                crate::files::tables::parquet_file::copy(&sources, &whole.added, keep, file, Some(reading))
            }
            #[cfg(feature = "parquet")]
            (FileFormat::Parquet, _) if let Some(types) = whole.all_array_types()? => {
                whole.copy_arrays(&types, keep, file)
            }
            (FileFormat::Arrow, _) if self.all_are(|part| matches!(part, Encoding::Arrow)) => {
                arrow_file::copy(&sources, &whole.added, keep, file).map(|changes| warnings.extend(changes))
            }
            _ if copies_json && whole.has_only_objects()? => whole.copy_objects(keep, file),
            (FileFormat::Lines, Encoding::Lines) => {
                let lost = whole.added.iter().map(|column| &column.name);
                warnings.extend(lost.map(|name| format!("column `{name}`: a .txt file has no place for it")));
                text::copy_lines(&sources, false, keep, file)
            }
            (FileFormat::Csv | FileFormat::Tsv, Encoding::Csv(shape))
                if self.parts.iter().all(is_delimited) =>
            {
                let delimiter = match (format, shape.delimiter) {
                    (FileFormat::Tsv, _) => b'\t',
                    // Its numbers may have decimal commas.
                    (_, b';') => b';',
                    _ => sources[0].given_delimiter.unwrap_or(b','),
                };
                whole.copy_cells(shape.has_header, delimiter, keep, file)
            }
            _ => whole.convert(keep, file, format).map(|changes| warnings.extend(changes)),
        }
    }
}

impl WholeTable {
    fn copy_cells(
        &self,
        has_header: bool,
        delimiter: u8,
        keep: &mut Keep<'_>,
        mut file: File,
    ) -> Result<(), Fault> {
        text::copy_byte_order_mark(&self.table.parts[0].source, &mut file)?;
        let mut file = csv::WriterBuilder::new().delimiter(delimiter).from_writer(file);
        let mut write = |cells: &mut dyn Iterator<Item = &str>| {
            file.write_record(cells).map_err(|error| match error.into_kind() {
                csv::ErrorKind::Io(error) => error,
                other => io::Error::other(format!("{other:?}")),
            })
        };
        if has_header {
            write(&mut self.names().iter().map(String::as_str))?;
        }
        self.scan(&self.all_columns(), Purpose::Untyped, &mut |fields| match keep() {
            true => Ok(write(&mut fields.iter().map(|field| field.text.as_deref().unwrap_or_default()))?),
            false => Ok(()),
        })?;
        Ok(file.flush()?)
    }

    /// Whether the lines of all parts are objects, and not arrays.
    fn has_only_objects(&self) -> Result<bool, Fault> {
        for part in &self.table.parts {
            if text::holds_arrays(&part.source)? == Some(true) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Copies JSON Lines as they are, with the added columns at the end of each object.
    fn copy_objects(&self, keep: &mut Keep<'_>, file: File) -> Result<(), Fault> {
        let mut file = BufWriter::new(file);
        for (at, part) in self.table.parts.iter().enumerate() {
            let mut members = Vec::new();
            for column in &self.added {
                let cell = column.cell(at, 0);
                let value = serde_json::to_string(&Typed(cell.kind, cell.text.as_deref()))
                    .map_err(io::Error::from)?;
                members.push(format!("{}:{value}", serde_json::json!(column.name)));
            }
            let members = members.join(",");

            text::for_each_kept_line(&part.source, true, keep, &mut |line| match line
                .trim_end()
                .strip_suffix('}')
                .filter(|_| !members.is_empty())
            {
                Some(open) if open.trim() == "{" => writeln!(file, "{open}{members}}}"),
                Some(open) => writeln!(file, "{open},{members}}}"),
                None => writeln!(file, "{line}"),
            })?;
        }
        Ok(file.flush()?)
    }

    /// A first pass finds the types. Returns the warnings.
    fn convert(&self, keep: &mut Keep<'_>, file: File, format: FileFormat) -> Result<Vec<String>, Fault> {
        let all = self.all_columns();
        let mut headings = self.scan_types(&all, format, &mut |_| Ok(()))?;
        Heading::make_distinct(&mut headings, &[]);

        let mut table = TableWriter::with_headings(file, format, &[], &headings)?;
        table.keep_columns_hidden()?;
        self.scan(&all, Purpose::Untyped, &mut |fields| match keep() {
            true => Ok(table.copy_row(fields)?),
            false => Ok(()),
        })?;
        table.finish()?;
        Ok(changes::warnings(&headings, format, format == FileFormat::Excel))
    }
}
