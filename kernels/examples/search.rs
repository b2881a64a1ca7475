//! Fills an index, searches it with and without a filter, and shows that the scalar reference gives the same rows.
//!
//! ```sh
//! cargo run -p tensor-quick-start
//! ```
#![forbid(unsafe_code)]
#![expect(clippy::print_stdout, reason = "an example")]

use tensor_kernels::{DenseView, Index, Kernels, Metric, Wanted};

const ROWS: u64 = 3_600;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    // Points on a circle, a tenth of a degree apart. An id is the angle in tenths of a degree.
    let point = |id: u64| <[f32; 2]>::from((id as f32 / 10.0).to_radians().sin_cos());
    let ids: Vec<u64> = (0..ROWS).collect();
    let values: Vec<f32> = ids.iter().copied().flat_map(point).collect();
    let mut index = Index::new(2)?;
    index.add(&ids, DenseView::new(&values, ids.len(), 2)?)?;

    let query = point(1_234);
    let query = DenseView::new(&query, 1, 2)?;
    for kernels in [Kernels::detect()?, Kernels::scalar()?] {
        let all = index.search(&kernels, query, Metric::L2, Wanted::Top(1))?;
        let round = index.search_filtered(&kernels, query, Metric::L2, Wanted::Top(1), |id| id % 100 == 0)?;
        let (nearest, round) = (all.value[0][0].id, round.value[0][0].id);
        println!("nearest {nearest}, nearest multiple of 100 {round}; on {}", all.info);
    }
    Ok(())
}
