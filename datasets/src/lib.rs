//! Everything between a user's data and the kernels: files, texts and sample data.
//!
//! * [`files`] reads and writes vectors and tables.
//! * [`tfidf()`] and [`shingles()`] turn texts into sparse rows.
//! * [`EcbFx`] is 27 years of real exchange rates, embedded. [`open`] takes a file of the user's or one of the larger
//!   data sets of [`Source`], which [`fetch`](fetch::fetch) has put into a [`Cache`].
//! * [`generate`] has one small generator for each shape of data that a kernel or the chain has to be good at. A seed
//!   gives the same bytes on every machine.
//!
//! The crate also holds the tasks behind the commands and the Python package: search, pairs, duplicates, k-means, and
//! the deduplication of corpora. Those are hidden, and no part of the stable API.
#![forbid(unsafe_code)]

pub mod files;
mod memory;
mod samples;
mod scratch;
#[doc(hidden)]
pub mod tasks;
mod text;
mod workers;

#[doc(hidden)]
pub use memory::{FreeMemory, affordable_threads, describe_shortage, random_access_warning};
pub use samples::{
    BadDate, BadSha256, CACHE_ENV, Cache, CacheError, Client, Dataset, Date, ECB_FX_ZIP, EcbFx, EcbFxError,
    Format, Name, OpenError, Package, PackageFile, Provenance, Rate, Sha256, Source, SourcesError, State,
    UnknownName, fetch, generate, open, open_mapped,
};
#[doc(hidden)]
pub use text::{
    DEFAULT_SHINGLE_WORDS, LONG_TEXT_CHARS, TextTable, Vectorizer, default_weights, shingles_to_compare,
    warnings as text_warnings,
};
pub use text::{ENGLISH_STOP_WORDS, ShingleOptions, TermOptions, Terms, TextRows, shingles, tfidf};
#[doc(hidden)]
pub use workers::list_with_pages;
