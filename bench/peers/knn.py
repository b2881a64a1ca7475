"""knn: exact top-k search on generated distributions and on the user's files."""

import numpy as np
from isa import faiss_isa
from registry import Inputs, Prepared, peer

METRICS = ("cosine", "dot", "l2")
"""The metrics, in the order of the codes in `parameters.npy`."""


def parameters(inputs: Inputs) -> tuple[int, str]:
    """k and the metric."""
    k, metric = inputs.array("parameters")
    return int(k), METRICS[int(metric)]


# FAISS is registered first: the runner skips scikit-learn once it has measured the baseline of a workload.
@peer("knn", "faiss:IndexFlat", "faiss-cpu")
def faiss_flat(inputs: Inputs, threads: int) -> Prepared:
    import faiss

    faiss.omp_set_num_threads(threads)
    # Always use the BLAS path, which is the faster one for a batch of queries.
    faiss.cvar.distance_compute_blas_threshold = 1
    k, metric = parameters(inputs)
    rows, queries = inputs.array("rows"), inputs.array("queries")
    if metric == "cosine":
        faiss.normalize_L2(rows)
    index = faiss.IndexFlat(rows.shape[1], faiss.METRIC_L2 if metric == "l2" else faiss.METRIC_INNER_PRODUCT)
    index.add(rows)

    def run() -> np.ndarray:
        batch = queries
        if metric == "cosine":
            batch = queries.copy()
            faiss.normalize_L2(batch)
        return index.search(batch, k)[1]

    return Prepared(run, np.asarray, faiss_isa())


@peer("knn", "scikit-learn:brute force f64", "scikit-learn")
def sklearn_brute(inputs: Inputs, threads: int) -> Prepared:
    """Takes its thread count from the environment."""
    from sklearn.neighbors import NearestNeighbors
    from sklearn.preprocessing import normalize

    k, metric = parameters(inputs)
    if metric == "dot":
        raise ValueError("scikit-learn has no search by dot product")
    rows, queries = (inputs.array(name).astype(np.float64) for name in ("rows", "queries"))

    def scaled(values: np.ndarray) -> np.ndarray:
        # Unit rows have the same order by L2 as by cosine, and scikit-learn's L2 search is much the faster one.
        return normalize(values) if metric == "cosine" else values

    index = NearestNeighbors(n_neighbors=k, algorithm="brute", metric="euclidean").fit(scaled(rows))
    return Prepared(lambda: index.kneighbors(scaled(queries))[1], np.asarray)
