//! The indexes: `kernels.md` and `large-indexes.md`.

use std::time::Duration;

use tensor_kernels::{
    BitIndex, BitMetric, BitView, DenseView, Filter, IdFilter, Index, IndexError, Kernels, MappedIndex,
    MappedRows, Metric, Query, RowType, SparseBatch, SparseIndex, SparseMetric, TrainMethod, TrainOptions,
    TypedIndex, Wanted,
};

use crate::Result;

fn changing(ids: &[u64], rows: DenseView) -> Result<Index> {
    let mut index = Index::new(384)?;
    index.add(ids, rows)?;
    index.replace(ids, rows)?;
    index.upsert(ids, rows)?;
    index.remove(17);
    index.save("rows.index")?;
    Ok(Index::open("rows.index")?)
}

fn reading(index: &Index) {
    let _: bool = index.contains(17);
    let _: Option<&[f32]> = index.get(17);
    let _: Vec<(u64, &[f32])> = index.iter().collect();
    let _: &[u8] = index.attachment();
}

fn searching(kernels: &Kernels, index: &Index, queries: DenseView, kept: &IdFilter) -> Result {
    let _: u64 = index.search(kernels, queries, Metric::Cosine, Wanted::Top(10))?.value[0][0].id;
    index.search_filtered(kernels, queries, Metric::Cosine, Wanted::Top(10), |id| id % 2 == 0)?;
    index.search_among(kernels, queries, Metric::Cosine, Some(10), Some("0.5".parse()?), Some(&[3, 5]))?;
    index.search_approximate(kernels, queries, Metric::Cosine, 10, 0.95, None)?;
    for filter in [Filter::Ids(&[3, 5]), Filter::Except(&[17]), Filter::Kept(kept)] {
        let query = Query::new(Metric::Cosine).top(10).among(filter);
        let _: Duration = index.expected_time(kernels, 1, &query);
        index.query(kernels, queries, &query)?;
    }
    Ok(())
}

fn training(kernels: &Kernels, index: &mut Index, queries: Option<DenseView>) -> Result {
    index.set_prepares_by_itself(false);
    index.prepare(kernels, Metric::Cosine)?;

    let mut options = TrainOptions::new(Metric::Cosine).by(TrainMethod::Graph);
    options.fast_build = true;
    index.train(kernels, &options)?;
    let _: Option<&str> = index.training_warning();
    index.refresh(kernels, queries)?;

    index.adopt(index.snapshot().train(kernels, &options)?)?;
    index.adopt(index.snapshot().refresh(kernels, queries)?)?;
    Ok(index.save_prepared(kernels, "rows.index")?)
}

fn beyond_memory(kernels: &Kernels, ids: Vec<u64>, rows: MappedRows, vectors: DenseView) -> Result<String> {
    Index::from_mapped(ids, rows)?;
    MappedIndex::rewrite_codes(kernels, "rows.index")?;
    let index = MappedIndex::open("rows.index")?;
    let found = index.query(kernels, vectors, &Query::new(Metric::Cosine).top(10).with_recall(0.95))?.value;
    Ok(format!("{:?}, {:?}", found.nearest[0], found.probing))
}

fn narrow_rows(row_type: RowType) -> Result<TypedIndex> {
    Ok(TypedIndex::new(384, row_type)?)
}

fn sparse_rows(kernels: &Kernels, ids: &[u64], rows: &SparseBatch) -> Result<SparseIndex> {
    let mut index = SparseIndex::new(30_000)?;
    index.add(ids, rows)?;
    index.replace(ids, rows)?;
    index.upsert(ids, rows)?;
    index.remove(17);
    let _ = (index.contains(17), index.get(17), index.iter());
    index.search(kernels, rows, SparseMetric::Dot, Some(10), None)?;
    index.search_filtered(kernels, rows, SparseMetric::Dot, Some(10), None, |id| id % 2 == 0)?;
    index.save("rows.index")?;
    Ok(SparseIndex::open("rows.index")?)
}

fn bits(kernels: &Kernels, queries: BitView, filter: Option<Filter>) -> Result {
    BitIndex::open("bits.index")?.search(kernels, queries, BitMetric::Hamming, Some(10), None, filter)?;
    Ok(())
}

fn is_of_another_kind(error: &IndexError) -> bool {
    matches!(error, IndexError::WrongKind { .. })
}
