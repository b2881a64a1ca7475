//! Data for demos, tests and benchmarks: real data sets with their provenance, and seeded generators.

mod cache;
mod date;
mod ecb_fx;
pub mod fetch;
pub mod generate;
mod open;
mod sha256;
mod sources;

pub use cache::{CACHE_ENV, Cache, CacheError, State};
pub use date::{BadDate, Date};
pub use ecb_fx::{ECB_FX_ZIP, EcbFx, EcbFxError, Rate};
pub use open::{Dataset, OpenError, Provenance, open, open_mapped};
pub use sha256::{BadSha256, Sha256};
pub use sources::{Client, Format, Name, Package, PackageFile, Source, SourcesError, UnknownName};
