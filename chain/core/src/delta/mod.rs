//! Delta vectors: computing them from operations or embeddings, and comparing them.

pub(crate) mod conflict_detector;
pub(crate) mod embedding;
pub(crate) mod encoder;
pub(crate) mod merge;
mod tokenizer;
