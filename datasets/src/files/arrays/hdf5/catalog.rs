//! The arrays of an HDF5 file by their paths, and the choice of the one that holds the vectors.

use std::collections::HashSet;
use std::fs::File;
use std::sync::{Arc, OnceLock};

use hdf5_reader::{Dataset, Datatype, ExternalLinkResolver, FileStorage, Hdf5File, OpenOptions};

use super::anndata::{EncodedGroup, text_attribute};
use super::error::unreadable;
use super::number_type::is_number;
use crate::files::columns::{NamedArray, choose_array, list, warn_of_unused_scales};
use crate::files::error::Fault;
use crate::files::rows::dense::squeeze;
use crate::files::{Context, memory};

/// An allowance for what the library keeps in memory for each dataset.
const DATASET_BYTES: usize = 4_096;

pub(super) enum Object {
    Dataset(Box<Dataset>),
    Encoded(EncodedGroup),
}

pub(super) struct Entry {
    path: String,
    pub(super) object: Object,
}

impl Entry {
    /// Names this array in an error.
    pub(super) fn locate(&self, fault: Fault) -> Fault {
        fault.at(format_args!("array `{}`", self.path))
    }

    fn shape(&self) -> &[u64] {
        match &self.object {
            Object::Dataset(dataset) => dataset.shape(),
            Object::Encoded(group) => &group.shape,
        }
    }

    fn is_sparse_matrix(&self) -> bool {
        matches!(&self.object, Object::Encoded(group) if group.is_sparse())
    }

    fn is_dense_matrix(&self) -> bool {
        matches!(&self.object, Object::Dataset(dataset) if is_number(dataset.dtype()))
            && squeeze(self.shape()).len() >= 2
    }

    /// Whether a user could mean this array as the vectors, even if its type is not read here.
    fn could_be_vectors(&self) -> bool {
        let Object::Dataset(dataset) = &self.object else {
            return self.is_sparse_matrix();
        };
        match dataset.dtype() {
            Datatype::String { .. } | Datatype::VarLen { .. } => false,
            Datatype::Array { .. } => true,
            _ => dataset.ndim() >= 2,
        }
    }
}

/// Records the first link to another file, which the library would skip silently. No such file is opened.
#[derive(Default)]
struct ExternalLink(OnceLock<String>);

impl ExternalLinkResolver for ExternalLink {
    fn resolve_external_link(&self, filename: &str) -> hdf5_reader::error::Result<Option<Hdf5File>> {
        self.0.get_or_init(|| filename.to_owned());
        Ok(None)
    }
}

pub(super) struct Catalog {
    pub(super) file: Hdf5File,
    pub(super) entries: Vec<Entry>,
    external_link: Arc<ExternalLink>,
}

impl Catalog {
    pub(super) fn open(file: File, context: &mut Context<'_>) -> Result<Self, Fault> {
        let storage = Arc::new(FileStorage::from_file(file).map_err(unreadable)?);
        let external_link = Arc::new(ExternalLink::default());
        let options = OpenOptions::default().with_external_link_resolver(external_link.clone());
        let file = Hdf5File::from_storage_with_options(storage, options).map_err(unreadable)?;
        let mut catalog = Self { file, entries: Vec::new(), external_link };

        let listing = catalog.add_all();
        let options = context.options;
        let mut has_all_needed = options.column.is_some();
        for path in [&options.column, &options.id_column, &options.value_column].into_iter().flatten() {
            has_all_needed &= catalog.add_named(path);
        }

        match listing {
            Ok(()) => {}
            Err(_) if has_all_needed => {
                context.warnings.push("some of the file's other arrays cannot be read".to_owned());
            }
            Err(fault) => return Err(fault),
        }
        Ok(catalog)
    }

    /// Visits each group once, which also ends a loop of links.
    fn add_all(&mut self) -> Result<(), Fault> {
        let mut pending = vec![(String::new(), self.file.root_group().map_err(unreadable)?)];
        let mut visited = HashSet::new();
        let mut meter = memory::Meter::default();

        while let Some((prefix, parent)) = pending.pop() {
            if !visited.insert(parent.address()) {
                continue;
            }
            let (groups, datasets) = parent.members().map_err(unreadable)?;
            for dataset in datasets {
                let path = format!("{prefix}{}", dataset.name());
                let object = Object::Dataset(Box::new(dataset));
                meter.push(&mut self.entries, DATASET_BYTES, Entry { path, object })?;
            }
            for group in groups {
                let path = format!("{prefix}{}", group.name());
                pending.push((format!("{path}/"), group.clone()));
                if let Some(encoded) = EncodedGroup::of(group) {
                    self.entries.push(Entry { path, object: Object::Encoded(encoded) });
                }
            }
        }
        Ok(())
    }

    /// Lists an array as an option spells it, which may be with a leading slash or through a link. Returns whether
    /// it exists.
    fn add_named(&mut self, path: &str) -> bool {
        let object = if let Ok(dataset) = self.file.dataset(path) {
            Object::Dataset(Box::new(dataset))
        } else if let Some(encoded) = self.file.group(path).ok().and_then(EncodedGroup::of) {
            Object::Encoded(encoded)
        } else {
            return false;
        };

        let named = Entry { path: path.to_owned(), object };
        match self.entries.iter_mut().find(|entry| entry.path.trim_matches('/') == path.trim_matches('/')) {
            Some(listed) => *listed = named,
            None => self.entries.push(named),
        }
        true
    }

    /// A text attribute of the whole file.
    pub(super) fn attribute(&self, name: &str) -> Option<String> {
        text_attribute(&self.file.root_group().ok()?, name)
    }

    /// AnnData's `X`. The other matrices of such a file are derived from it.
    fn main_matrix(&self) -> Option<&Entry> {
        let main = self.entries.iter().find(|entry| entry.path == "X")?;
        let is_anndata = self.attribute("encoding-type").is_some_and(|encoding| encoding == "anndata");
        (is_anndata || main.is_sparse_matrix()).then_some(main)
    }

    /// The entries in order. Only the candidates for the vectors count as numeric: the main matrix, or else the dense
    /// ones, or else the sparse ones.
    pub(super) fn arrays(&self) -> Vec<NamedArray> {
        let main = self.main_matrix();
        let has_dense = self.entries.iter().any(Entry::is_dense_matrix);
        let describe = |entry: &Entry| {
            let numeric = match main {
                Some(main) => entry.path == main.path,
                None if has_dense => entry.is_dense_matrix(),
                None => entry.is_sparse_matrix(),
            };
            NamedArray { name: entry.path.clone(), shape: entry.shape().to_vec(), numeric }
        };
        self.entries.iter().map(describe).collect()
    }

    /// The array of the vectors. Without `--column`, warnings name what else the user could have meant.
    pub(super) fn choose(&self, context: &mut Context<'_>) -> Result<&Entry, Fault> {
        let link_note =
            self.external_link.0.get().map(|file| format!("the link to the file {file:?} is not followed"));
        let chosen = match (choose_array(&self.arrays(), context), &link_note) {
            (Ok(position), _) => &self.entries[position],
            (Err(fault), Some(note)) => return Err(fault.remedy(note)),
            (Err(fault), None) => return Err(fault),
        };
        warn_of_unused_scales(context);

        // The members of an encoded group are no arrays of their own to the user.
        let groups = self.entries.iter().filter(|entry| matches!(entry.object, Object::Encoded(_)));
        let groups: HashSet<&str> = groups.map(|entry| entry.path.trim_matches('/')).collect();
        context
            .arrays
            .others
            .retain(|path| path.rsplit_once('/').is_none_or(|(parent, _)| !groups.contains(parent)));

        if context.options.column.is_none() {
            context.warnings.extend(link_note);
            self.warn_of_other_matrices(chosen, context);
        }
        Ok(chosen)
    }

    fn warn_of_other_matrices(&self, chosen: &Entry, context: &mut Context<'_>) {
        let used =
            [Some(&chosen.path), context.options.id_column.as_ref(), context.options.value_column.as_ref()];
        let others = self
            .entries
            .iter()
            .filter(|entry| entry.could_be_vectors() && !used.contains(&Some(&entry.path)));
        let others = list(others.map(|entry| &*entry.path));
        if !others.is_empty() {
            context
                .warnings
                .push(format!("array `{}` is read, and not {others}; --column chooses one", chosen.path));
        }
    }
}
