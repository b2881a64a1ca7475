//! `tensorchain._native`, the private module under the Python package.
//!
//! It takes and returns plain arrays. The Python layer converts inputs, checks arguments and shapes results;
//! `python/tensorchain/_native.pyi` has the signatures.
#![forbid(unsafe_code)]

mod arrow;
mod batched;
mod command;
mod conflicts;
mod corpus;
mod curation;
mod dbscan;
mod duplicates;
mod engine;
mod error;
mod fork_lock;
mod frontend;
mod given;
mod gpu;
mod index;
mod int8;
mod join;
mod kmeans;
mod ledger;
mod matching;
mod memory;
mod outputs;
mod pools;
mod read;
mod recall;
mod recall_hint;
mod rows;
mod search;
mod spelling;
mod text_index;
mod texts;

use pyo3::prelude::*;

// No test runs on free-threaded Python, so the module does not claim to be safe there.
#[pymodule(gil_used = true)]
fn _native(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add("__version__", env!("CARGO_PKG_VERSION"))?;
    module.add("DamagedCodesError", module.py().get_type::<error::DamagedCodesError>())?;
    given::register(module)?;
    kmeans::register(module)?;
    curation::register(module)?;
    duplicates::register(module)?;
    ledger::register(module)?;
    module.add_class::<arrow::ArrowTable>()?;
    module.add_class::<engine::Engine>()?;
    module.add_class::<index::IdFilter>()?;
    module.add_class::<index::Index>()?;
    module.add_class::<spelling::ColumnType>()?;
    module.add_class::<text_index::TextIndex>()?;
    module.add_function(wrap_pyfunction!(arrow::columns::choose_columns, module)?)?;
    module.add_function(wrap_pyfunction!(arrow::columns::is_id_name, module)?)?;
    module.add_function(wrap_pyfunction!(arrow::export::export_table, module)?)?;
    module.add_function(wrap_pyfunction!(arrow::read_arrow, module)?)?;
    module.add_function(wrap_pyfunction!(batched::duplicates_in_store, module)?)?;
    module.add_function(wrap_pyfunction!(batched::run_batch, module)?)?;
    module.add_function(wrap_pyfunction!(engine::build_info, module)?)?;
    module.add_function(wrap_pyfunction!(engine::cores, module)?)?;
    module.add_function(wrap_pyfunction!(engine::last_run, module)?)?;
    module.add_function(wrap_pyfunction!(gpu::adapters, module)?)?;
    module.add_function(wrap_pyfunction!(command::run_command, module)?)?;
    module.add_function(wrap_pyfunction!(conflicts::conflict_matrix, module)?)?;
    module.add_function(wrap_pyfunction!(conflicts::conflicts, module)?)?;
    module.add_function(wrap_pyfunction!(corpus::dedupe_files, module)?)?;
    module.add_function(wrap_pyfunction!(dbscan::dbscan, module)?)?;
    module.add_function(wrap_pyfunction!(int8::quantize_int8, module)?)?;
    module.add_function(wrap_pyfunction!(int8::dequantize_int8, module)?)?;
    module.add_function(wrap_pyfunction!(engine::parse_device, module)?)?;
    module.add_function(wrap_pyfunction!(join::join, module)?)?;
    module.add_function(wrap_pyfunction!(join::score_matrix, module)?)?;
    module.add_function(wrap_pyfunction!(matching::groups, module)?)?;
    module.add_function(wrap_pyfunction!(matching::why_metric_is_needed, module)?)?;
    module.add_function(wrap_pyfunction!(texts::error_cells, module)?)?;
    module.add_function(wrap_pyfunction!(texts::default_weights, module)?)?;
    module.add_function(wrap_pyfunction!(texts::long_texts, module)?)?;
    module.add_function(wrap_pyfunction!(texts::number_punctuation_warning, module)?)?;
    module.add_function(wrap_pyfunction!(matching::matches, module)?)?;
    module.add_function(wrap_pyfunction!(texts::shingles, module)?)?;
    module.add_function(wrap_pyfunction!(texts::text_gaps, module)?)?;
    module.add_function(wrap_pyfunction!(texts::tfidf, module)?)?;
    module.add_function(wrap_pyfunction!(texts::unmatched_keys, module)?)?;
    module.add_function(wrap_pyfunction!(outputs::check_report, module)?)?;
    module.add_function(wrap_pyfunction!(read::files_of, module)?)?;
    module.add_function(wrap_pyfunction!(read::read, module)?)?;
    module.add_function(wrap_pyfunction!(read::read_texts, module)?)?;
    module.add_function(wrap_pyfunction!(index::plain_ids, module)?)?;
    module.add_function(wrap_pyfunction!(rows::storage_fault, module)?)?;
    module.add_function(wrap_pyfunction!(search::search, module)?)?;
    module.add_function(wrap_pyfunction!(spelling::align, module)?)?;
    module.add_function(wrap_pyfunction!(spelling::spell, module)?)?;
    module.add_function(wrap_pyfunction!(spelling::unspelled, module)?)?;
    module.add_function(wrap_pyfunction!(memory::check_bytes, module)?)?;
    module.add_function(wrap_pyfunction!(memory::check_results, module)?)?;
    module.add_function(wrap_pyfunction!(memory::random_access_warning, module)?)?;
    Ok(())
}
