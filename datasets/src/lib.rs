//! Named data with provenance, the user's own files, and seeded generators.
//!
//! [`EcbFx`] is 27 years of real exchange rates, embedded. [`open`] takes a file of the user's or one of
//! the larger data sets of [`Source`], which [`fetch`](fetch::fetch) has put into a [`Cache`]. [`generate`] holds
//! one small generator per shape of data that a kernel or the chain has to be good at: same seed, same
//! bytes, on every machine. [`tfidf()`] and [`shingles()`] turn texts into sparse rows.
#![forbid(unsafe_code)]

mod cache;
#[doc(hidden)]
pub mod corpus;
mod date;
mod ecb_fx;
pub mod fetch;
pub mod files;
mod fixed_point;
pub mod generate;
mod kmeans_memory;
// For the program and the Python module only; no part of the stable API.
mod json_text;
#[doc(hidden)]
pub mod matching;
mod numbers;
mod open;
mod sha256;
mod shingles;
mod sources;
mod stop_words;
#[doc(hidden)]
pub mod text_warnings;
mod tfidf;
mod words;
mod workers;

pub use cache::{CACHE_ENV, Cache, CacheError, State};
pub use date::{BadDate, Date};
pub use ecb_fx::{ECB_FX_ZIP, EcbFx, EcbFxError, Rate};
#[doc(hidden)]
pub use fixed_point::fixed_point_warnings;
#[doc(hidden)]
pub use kmeans_memory::kmeans_working_bytes;
pub use open::{Dataset, OpenError, Provenance, open, open_mapped};
pub use sha256::{BadSha256, Sha256};
pub use shingles::{ShingleOptions, shingles};
#[doc(hidden)]
pub use shingles::{shingles_to_compare, shingles_with_progress};
pub use sources::{Client, Format, Name, Package, PackageFile, Source, SourcesError, UnknownName};
pub use stop_words::ENGLISH_STOP_WORDS;
#[doc(hidden)]
pub use tfidf::Vectorizer;
pub use tfidf::{TermOptions, Terms, TextRows, tfidf};
