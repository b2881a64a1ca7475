//! k-means and codebooks: `kernels.md` and `clustering.md`.

use tensor_kernels::{
    Codebook, CodebookLookup, DenseView, KMeansCodesOptions, KMeansFitOptions, KMeansInit, KMeansOptions,
    KMeansRows, KMeansStream, Kernels, LocalKMeansOptions, Metric,
};

use crate::Result;

const SEEDING: KMeansInit = KMeansInit::Sampled;

fn lloyd(kernels: &Kernels, rows: DenseView, options: &KMeansOptions) -> Result {
    kernels.kmeans(rows, options)?;
    Ok(())
}

fn codes(kernels: &Kernels, codes: &[i8], options: &KMeansCodesOptions) -> Result {
    kernels.kmeans_codes(codes, 128, options)?;
    Ok(())
}

fn any_rows(
    kernels: &Kernels,
    rows: KMeansRows,
    options: &KMeansFitOptions,
    local: LocalKMeansOptions,
) -> Result {
    kernels.kmeans_fit(rows, options)?;
    kernels.kmeans_local(rows, options, local)?;
    Ok(())
}

fn mini_batches(kernels: &Kernels, stream: &mut KMeansStream, batch: DenseView) -> Result {
    kernels.kmeans_stream(stream, batch)?;
    Ok(())
}

fn trained_centroids(kernels: &Kernels, book: &Codebook, rows: KMeansRows, distances: &mut [f64]) -> Result {
    kernels.kmeans_labels(book, rows)?;
    kernels.kmeans_predict(book, rows)?;
    kernels.kmeans_transform(book, rows, distances)?;
    Ok(())
}

fn nearest_entries(kernels: &Kernels, book: Codebook, rows: DenseView) -> Result {
    kernels.quantize(&book, rows)?;
    CodebookLookup::new(kernels, book).nearest(&[0.6, 0.8], Metric::Cosine)?;
    Ok(())
}
