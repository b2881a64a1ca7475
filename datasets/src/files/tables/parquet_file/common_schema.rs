//! One schema for the parts of a table, whose writer may have inferred the types of each part on its own.
//!
//! Parts may order their columns differently, and may differ in which can be null. A column without any value fits
//! every type.

use std::sync::Arc;

use ::parquet::basic::{ConvertedType, LogicalType, Repetition};
use ::parquet::errors::ParquetError;
use ::parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData};
use ::parquet::schema::types::{Type, TypePtr};

use crate::files::error::Fault;
use crate::files::write::rebuilt_type;

/// A schema, or one of its groups or columns.
#[derive(Clone)]
pub(super) struct Node {
    /// Gives the name and the type. The two fields below replace its repetition and its children.
    stored: TypePtr,
    repetition: Repetition,
    children: Vec<Self>,
    /// The position in its file of its first stored column.
    column: usize,
    /// It is a stored column that holds only nulls.
    is_empty: bool,
}

/// Where a part has one column of the common schema.
#[derive(Clone)]
pub(super) struct ColumnSource {
    pub(super) column: usize,
    /// For each definition level of the part, that of the common schema.
    pub(super) definition_levels: Vec<i16>,
    /// The part's column has another type, and so must have no value.
    pub(super) is_retyped: bool,
}

impl Node {
    pub(super) fn of_file(file: &ParquetMetaData) -> Self {
        Self::new(&file.file_metadata().schema_descr().root_schema_ptr(), file, &mut 0)
    }

    fn new(stored: &TypePtr, file: &ParquetMetaData, next_column: &mut usize) -> Self {
        let mut node = Self {
            stored: Arc::clone(stored),
            repetition: repetition_of(stored),
            children: Vec::new(),
            column: *next_column,
            is_empty: false,
        };

        if stored.is_group() {
            node.children =
                stored.get_fields().iter().map(|field| Self::new(field, file, next_column)).collect();
        } else {
            let mut chunks = file.row_groups().iter().map(|group| group.column(node.column));
            node.is_empty =
                node.repetition == Repetition::OPTIONAL && (node.is_untyped() || chunks.all(has_only_nulls));
            *next_column += 1;
        }
        node
    }

    /// Widens this schema so that it holds the rows of another part too.
    pub(super) fn merge(&mut self, part: &Self) -> Result<(), Fault> {
        if let Some(extra) = (0..part.children.len()).find(|&at| self.match_of(part, at).is_none()) {
            return Err(Fault::column_only_in_part(part.children[extra].stored.name()));
        }

        for at in 0..self.children.len() {
            let name = self.children[at].stored.name().to_owned();
            let other = part.match_of(self, at).ok_or_else(|| Fault::column_missing_in_part(&name))?;
            self.children[at].merge_column(other).ok_or_else(|| Fault::column_differs_in_part(&name))?;
        }
        Ok(())
    }

    /// `None` if no type holds the values of both.
    fn merge_column(&mut self, other: &Self) -> Option<()> {
        let repetition = match (self.repetition, other.repetition) {
            (own, others) if own == others => own,
            (Repetition::REPEATED, _) | (_, Repetition::REPEATED) => return None,
            _ => Repetition::OPTIONAL,
        };

        if self.has_type_of(other) {
            self.is_empty &= other.is_empty;
            self.merge(other).ok()?;
        } else if self.is_untyped() || (self.is_empty && !other.is_empty) {
            self.clone_from(other);
        } else if !other.is_empty {
            return None;
        }
        self.repetition = repetition;
        Some(())
    }

    /// The child that corresponds to the `other` group's child `at`.
    fn match_of(&self, other: &Self, at: usize) -> Option<&Self> {
        // Writers call the items of a list `item` or `element`.
        if self.repetition == Repetition::REPEATED
            && self.stored.name() == "list"
            && other.children.len() == 1
        {
            return self.children.first();
        }

        let has_name = |child: &&Self| child.stored.name() == other.children[at].stored.name();
        self.children.get(at).filter(has_name).or_else(|| {
            let earlier = other.children[..at].iter().filter(has_name).count();
            self.children.iter().filter(has_name).nth(earlier)
        })
    }

    fn is_untyped(&self) -> bool {
        self.stored.get_basic_info().logical_type_ref() == Some(&LogicalType::Unknown)
    }

    /// Looks neither at the repetition nor at the children.
    fn has_type_of(&self, other: &Self) -> bool {
        let layout = |node: &Self| match *node.stored {
            Type::PrimitiveType { physical_type, type_length, scale, precision, .. } => {
                Some((physical_type, type_length, scale, precision))
            }
            Type::GroupType { .. } => None,
        };
        let own = self.stored.get_basic_info();
        let others = other.stored.get_basic_info();
        // Older writers give no logical type, which adds nothing to these.
        let is_plain = matches!(own.converted_type(), ConvertedType::UTF8 | ConvertedType::LIST);

        layout(self) == layout(other)
            && own.converted_type() == others.converted_type()
            && (is_plain || own.logical_type_ref() == others.logical_type_ref())
    }

    pub(super) fn to_type(&self) -> Result<TypePtr, ParquetError> {
        let info = self.stored.get_basic_info();
        let fields = self.children.iter().map(Self::to_type).collect::<Result<Vec<_>, _>>()?;
        if !info.has_repetition() {
            return Ok(Arc::new(Type::GroupType { basic_info: info.clone(), fields }));
        }
        rebuilt_type(&self.stored, info.name(), self.repetition, &fields)
    }

    /// The position in a part of the top-level column `at`, if the part has all of its types.
    pub(super) fn typed_position(&self, at: usize, part: &Self) -> Option<usize> {
        let own = part.match_of(self, at).filter(|own| self.children[at].has_all_types_of(own))?;
        part.children.iter().position(|child| std::ptr::eq(child, own))
    }

    fn has_all_types_of(&self, other: &Self) -> bool {
        let mut children = self.children.iter().zip(&other.children);
        self.has_type_of(other) && children.all(|(own, others)| own.has_all_types_of(others))
    }

    /// For each stored column of this schema, its source in a part that was merged into it.
    pub(super) fn sources_in(&self, part: &Self) -> Result<Vec<ColumnSource>, Fault> {
        let mut sources = Vec::new();
        self.add_sources(part, &[0], &mut sources)?;
        Ok(sources)
    }

    fn add_sources(&self, part: &Self, levels: &[i16], sources: &mut Vec<ColumnSource>) -> Result<(), Fault> {
        for (at, child) in self.children.iter().enumerate() {
            let own =
                part.match_of(self, at).ok_or_else(|| Fault::column_missing_in_part(child.stored.name()))?;
            let present = levels[levels.len() - 1] + i16::from(child.repetition != Repetition::REQUIRED);
            let mut definition_levels = levels.to_vec();
            // A required field is present wherever its parent is.
            if own.repetition == Repetition::REQUIRED {
                definition_levels.pop();
            }
            definition_levels.push(present);

            if own.stored.is_group() {
                child.add_sources(own, &definition_levels, sources)?;
            } else {
                let source = ColumnSource {
                    column: own.column,
                    definition_levels,
                    is_retyped: !child.has_type_of(own),
                };
                sources.extend(std::iter::repeat_n(source, child.stored_columns()));
            }
        }
        Ok(())
    }

    fn stored_columns(&self) -> usize {
        if self.stored.is_group() { self.children.iter().map(Self::stored_columns).sum() } else { 1 }
    }
}

/// The root has none.
fn repetition_of(stored: &Type) -> Repetition {
    let info = stored.get_basic_info();
    if info.has_repetition() { info.repetition() } else { Repetition::REQUIRED }
}

fn has_only_nulls(chunk: &ColumnChunkMetaData) -> bool {
    let nulls = chunk.statistics().and_then(|statistics| statistics.null_count_opt());
    nulls.unwrap_or(0) == chunk.num_values().cast_unsigned()
}
