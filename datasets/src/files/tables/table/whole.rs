//! A table as a copy has it: each nested column is one column, and the added columns follow the stored ones.

use std::path::Path;

use super::collisions::{Collisions, Decimals};
use super::{Part, Table};
use crate::files::cells::field::{Field, Heading};
use crate::files::error::Fault;
use crate::files::tables::added_columns::AddedColumn;
use crate::files::tables::encoding::{Purpose, Visit};
use crate::files::write::FileFormat;

/// A column is named by its position among the stored columns and then the added ones.
#[derive(Debug)]
pub(super) struct WholeTable {
    pub(super) table: Table,
    /// The names of the stored columns.
    pub(super) stored: Vec<String>,
    pub(super) added: Vec<AddedColumn>,
}

impl Table {
    pub(crate) fn partitions(&self) -> Vec<AddedColumn> {
        let parts: Vec<&Path> = self.parts.iter().map(|part| &*part.source.path).collect();
        AddedColumn::partitions(&self.path, &parts)
    }

    pub(super) fn with_nesting(&self) -> Self {
        Self { parts: self.parts.iter().map(Part::with_nesting).collect(), path: self.path.clone(), ..*self }
    }
}

impl WholeTable {
    pub(super) fn new(table: &Table) -> Result<Self, Fault> {
        let table = table.with_nesting();
        let stored = table.all_names()?;

        // Some writers store the partition's value in the files too.
        let mut added = table.partitions();
        added.retain(|column| !stored.contains(&column.name));
        let mut whole = Self { table, stored, added };

        let parts = &whole.table.parts;
        let first = parts.iter().find(|part| part.declared_rows().is_ok_and(|rows| rows != Some(0)));
        if let Some(range) = first.and_then(Part::range_index) {
            whole.added.extend(AddedColumn::index(
                &range,
                parts.iter().map(Part::range_index),
                &whole.names(),
            ));
        }
        Ok(whole)
    }

    /// The same table, in which the fields within nested columns are columns too.
    pub(super) fn with_inner_columns(mut self) -> Result<Self, Fault> {
        self.table.parts = self.table.parts.iter().map(Part::with_inner_columns).collect();
        self.stored = self.table.all_names()?;
        Ok(self)
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.stored.iter().chain(self.added.iter().map(|column| &column.name)).cloned().collect()
    }

    pub(super) fn all_columns(&self) -> Vec<usize> {
        (0..self.stored.len() + self.added.len()).collect()
    }

    /// Visits the `wanted` cells of each row.
    pub(super) fn scan(
        &self,
        wanted: &[usize],
        purpose: Purpose,
        visit: &mut Visit<'_>,
    ) -> Result<(), Fault> {
        let stored: Vec<usize> = wanted.iter().copied().filter(|&at| at < self.stored.len()).collect();
        let mut all = Vec::new();
        self.table.scan_parts(&self.stored, &stored, purpose, &mut |part, row, fields| {
            if stored.len() == wanted.len() {
                return visit(fields);
            }

            let mut fields = fields.iter_mut().map(std::mem::take);
            all.clear();
            all.extend(wanted.iter().map(|&at| match at.checked_sub(self.stored.len()) {
                Some(added) => self.added[added].cell(part, row),
                None => fields.next().unwrap_or_default(),
            }));
            visit(&mut all)
        })
    }

    /// Like [`scan`](Self::scan), and returns the type in which `format` holds each column.
    pub(super) fn scan_types(
        &self,
        wanted: &[usize],
        format: FileFormat,
        visit: &mut Visit<'_>,
    ) -> Result<Vec<Heading>, Fault> {
        let names = self.names();
        let mut headings: Vec<Heading> = wanted.iter().map(|&at| Heading::new(&names[at])).collect();
        let mut decimals = vec![Decimals::default(); wanted.len()];
        self.scan(wanted, Purpose::Typed, &mut |fields: &mut [Field]| {
            for ((heading, decimals), field) in headings.iter_mut().zip(&mut decimals).zip(&*fields) {
                heading.observe(field);
                decimals.observe(field);
            }
            visit(fields)
        })?;

        if !matches!(format, FileFormat::Csv | FileFormat::Tsv) {
            let suspects =
                Vec::from_iter((0..wanted.len()).filter(|&at| decimals[at].may_collide(&headings[at])));
            let found = self.collisions(&Vec::from_iter(suspects.iter().map(|&at| wanted[at])))?;
            suspects.iter().zip(found).for_each(|(&at, found)| found.apply(&mut headings[at]));
        }
        headings.iter_mut().for_each(|heading| heading.keep_digits_in(format));
        Ok(headings)
    }

    fn collisions(&self, wanted: &[usize]) -> Result<Vec<Collisions>, Fault> {
        let mut columns: Vec<Collisions> = wanted.iter().map(|_| Collisions::default()).collect();
        if !wanted.is_empty() {
            self.scan(wanted, Purpose::Untyped, &mut |fields| {
                columns
                    .iter_mut()
                    .zip(fields)
                    .try_for_each(|(column, field)| column.add(field.text.as_deref()))
            })?;
        }
        Ok(columns)
    }
}
