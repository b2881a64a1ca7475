//! Selects the cases of a family: rows of the named table, or the same tasks at the shapes of the flags or of `--data`.

use tensor_kernels::{DenseView, Similarity};

use super::Family;
use crate::harness::named::{self, DENSITY, Named, Pattern, Sizes, Task};
use crate::harness::options::{Options, or_default};

fn family_of(task: Task) -> Family {
    match task {
        Task::Search { .. } | Task::SearchInt8 { .. } => Family::Search,
        Task::Classes | Task::ClassesInt8 => Family::DensePairs,
        Task::SparseScores(..) | Task::SparseClasses(_) | Task::SinglePairs { .. } => Family::Sparse,
        Task::KMeans { .. } | Task::NearestCentroid { .. } => Family::KMeans,
        Task::Quantize | Task::Dequantize => Family::Int8,
    }
}

/// The family's rows of the named table.
pub fn named(family: Family, options: &Options) -> Vec<Named> {
    let sizes = Sizes::new(options.quick);
    let mut cases = named::all(&sizes);
    cases.retain(|case| family_of(case.task) == family);
    if family == Family::Sparse {
        // `--quick` shortens the scaling curve.
        cases.retain(|case| case.rows <= sizes.transactions);
    } else {
        // Puts f32 and int8 of the same shape next to each other.
        cases.sort_by_key(|case| case.dim);
    }
    cases
}

/// Every combination of `--n`, `--dim`, `--queries` and `--density`. A missing flag has the values of the named table.
pub fn of_flags(family: Family, options: &Options) -> Vec<Named> {
    let sizes = Sizes::new(options.quick);
    let (default_rows, default_dims): (usize, &[u32]) = match family {
        Family::Search => (sizes.search, &[128, 768]),
        Family::DensePairs => (sizes.classes, &[128, 768]),
        Family::Sparse => (sizes.even, &[768]),
        Family::KMeans => (sizes.kmeans, &[128]),
        Family::Int8 => (sizes.int8, &[768]),
        Family::Operations => return Vec::new(),
    };
    let row_counts = or_default(&options.n, &[default_rows]);
    let dims = or_default(&options.dim, default_dims);

    let mut cases = Vec::new();
    for &rows in &row_counts {
        for &dim in &dims {
            cases.extend(of_shape(family, options, rows, dim as usize));
        }
    }
    if family == Family::Search {
        // Searches are listed by dimension first.
        cases.sort_by_key(|case| dims.iter().position(|&dim| dim as usize == case.dim));
    }
    if family == Family::Sparse {
        // The time of a single pair does not depend on `--n`.
        for &dim in &dims {
            for density in or_default(&options.density, &[DENSITY]) {
                let task = Task::SinglePairs { density };
                cases.push(Named { id: "sparse pair", task, rows: sizes.single_pairs, dim: dim as usize });
            }
        }
    }
    cases
}

/// The cases on the user's dense rows. A search takes up to half of them as its queries.
pub fn of_data(family: Family, options: &Options, data: DenseView<'_>) -> Vec<Named> {
    let mut cases = of_shape(family, options, data.rows(), data.dim());
    for case in &mut cases {
        if let Task::Search { queries } = &mut case.task {
            *queries = (data.rows() / 2).min(*queries);
            case.rows -= *queries;
        }
    }
    cases
}

/// The family's tasks at a shape that the user chose. Their names differ from the table's, which imply a shape.
fn of_shape(family: Family, options: &Options, rows: usize, dim: usize) -> Vec<Named> {
    let Sizes { queries, k, .. } = Sizes::new(options.quick);
    let row = |id, task| Named { id, task, rows, dim };
    match family {
        Family::Search => {
            let batches = or_default(&options.queries, &[1, queries]);
            batches.into_iter().map(|queries| row("search", Task::Search { queries })).collect()
        }
        Family::DensePairs => vec![row("dense", Task::Classes), row("dense", Task::ClassesInt8)],
        Family::Sparse => {
            let mut cases = Vec::new();
            for density in or_default(&options.density, &[DENSITY]) {
                let pattern = Pattern::Even(density);
                cases.push(row("sparse", Task::SparseScores(pattern, Similarity::Cosine)));
                cases.push(row("sparse", Task::SparseScores(pattern, Similarity::Jaccard)));
                cases.push(row("sparse", Task::SparseClasses(pattern)));
            }
            cases
        }
        Family::KMeans => {
            vec![row("kmeans", Task::KMeans { k }), row("nearest", Task::NearestCentroid { k })]
        }
        Family::Int8 => vec![row("int8 rows", Task::Quantize), row("int8 rows", Task::Dequantize)],
        Family::Operations => Vec::new(),
    }
}
