//! Every operation, on every backend of this machine, gives the oracle's answer.
#![forbid(unsafe_code)]

mod adversarial;
mod all_pairs;
mod all_pairs_scores;
mod approximate;
mod check_regions;
mod conflict_chunks;
mod conflict_matrix;
mod conflict_window;
mod cosine_classes;
mod delta;
mod dense_join;
mod golden;
mod graph;
mod half;
mod independent_set;
mod index;
mod index_touched;
mod int8;
mod kmeans;
mod kmeans_stream;
mod local_kmeans;
mod narrow_rows;
mod prepared_pair;
mod quantize;
mod search;
mod sha256;
mod sparse_join;
mod sparse_pair;
mod sparse_search;
