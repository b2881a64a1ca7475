"""Joins and k-means on the user's texts and embeddings. A join answers with a line (left, right, score) for each pair."""

from collections.abc import Callable
from typing import Any

import numpy as np
from isa import faiss_isa
from registry import Inputs, Prepared, peer


def pairs_of(left: np.ndarray, right: np.ndarray, scores: np.ndarray) -> np.ndarray:
    """The upper triangle: these libraries return each pair twice, and each row with itself."""
    return np.column_stack((left, right, scores))[left < right]


def upper_triangle(matrix: Any) -> np.ndarray:
    found = matrix.tocoo()
    return pairs_of(found.row, found.col, found.data)


def all_entries(matrix: Any) -> np.ndarray:
    found = matrix.tocoo()
    return np.column_stack((found.row, found.col, found.data))


def top_n(product: Callable[..., Any], inputs: Inputs, threads: int) -> Prepared:
    """`top_n` is the length of the longest true list: the least that loses no pair, which a user would have to guess."""
    rows = inputs.csr()
    turned, limit = rows.T.tocsr(), int(inputs.array("top_n")[0])
    threshold = float(inputs.array("threshold")[0]) or None
    workers = threads if threads > 1 else None
    return Prepared(
        lambda: product(rows, turned, top_n=limit, threshold=threshold, sort=threshold is None, n_threads=workers),
        upper_triangle if threshold else all_entries,
    )


@peer("text", "sp_matmul_rs", "sp-matmul-rs")
def rust_top_n(inputs: Inputs, threads: int) -> Prepared:
    from sp_matmul_rs import sp_matmul_topn

    return top_n(sp_matmul_topn, inputs, threads)


@peer("text", "sparse-dot-topn", "sparse-dot-topn")
def cpp_top_n(inputs: Inputs, threads: int) -> Prepared:
    from sparse_dot_topn import sp_matmul_topn

    return top_n(sp_matmul_topn, inputs, threads)


@peer("embeddings/join0.9", "faiss:range_search", "faiss-cpu")
def faiss_range_search(inputs: Inputs, threads: int) -> Prepared:
    import faiss

    faiss.omp_set_num_threads(threads)
    rows, threshold = inputs.array("rows"), float(inputs.array("threshold")[0])
    index = faiss.IndexFlatIP(rows.shape[1])
    index.add(rows)

    def answer(result: tuple[np.ndarray, np.ndarray, np.ndarray]) -> np.ndarray:
        ends, scores, right = result
        return pairs_of(np.repeat(np.arange(len(rows)), np.diff(ends).astype(np.int64)), right, scores)

    return Prepared(lambda: index.range_search(rows, threshold), answer, faiss_isa())


@peer("embeddings/kmeans", "faiss", "faiss-cpu")
def faiss_kmeans(inputs: Inputs, threads: int) -> Prepared:
    import faiss

    faiss.omp_set_num_threads(threads)
    rows, first, rounds = inputs.array("rows"), inputs.array("centroids"), int(inputs.array("rounds")[0])

    def run() -> np.ndarray:
        model = faiss.Clustering(rows.shape[1], len(first))
        model.niter, model.max_points_per_centroid = rounds, len(rows)
        faiss.copy_array_to_vector(first.ravel(), model.centroids)
        model.train(rows, faiss.IndexFlatL2(rows.shape[1]))
        return np.asarray(faiss.vector_to_array(model.centroids))

    return Prepared(run, np.asarray, faiss_isa())
