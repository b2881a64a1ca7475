//! Splits a text into words, so that spellings which look or read the same give the same words.

mod ascii;
mod character;
mod folding;
mod items;
pub(crate) mod letters;
#[cfg(test)]
pub(crate) mod reference;
mod splitting;
mod symbols;
#[cfg(test)]
mod tests;

pub(crate) use character::{is_alphanumeric, is_numeric};
pub(crate) use folding::{fold, fold_into, without_accents};
pub(crate) use items::for_each_item;
pub(crate) use splitting::{WordVisitor, for_each_word, split_unspaced, visit_words};
pub(crate) use symbols::is_number_punctuation;
