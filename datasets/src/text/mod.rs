//! Turns texts into sparse rows, whose cosine or Jaccard index is then the score of two texts.
//!
//! `words` folds a text and splits it. `tfidf` weighs its terms, and `shingles` hashes its runs of words. `table` says
//! which of the two suits a row, and `conditions` which rows differ although their score is high. `warnings` finds the
//! texts on which either score misleads. `containment` scores the share of a test item that a document has.

pub(crate) mod conditions;
pub(crate) mod containment;
pub(crate) mod json_text;
mod numbers;
mod progress;
pub(crate) mod shingles;
mod stop_words;
mod table;
mod tfidf;
#[doc(hidden)]
pub mod warnings;
pub(crate) mod words;

pub use shingles::{ShingleOptions, shingles, shingles_to_compare};
pub use stop_words::ENGLISH_STOP_WORDS;
pub use table::{DEFAULT_SHINGLE_WORDS, LONG_TEXT_CHARS, TextTable};
pub use tfidf::{TermOptions, Terms, TextRows, Vectorizer, default_weights, tfidf};
