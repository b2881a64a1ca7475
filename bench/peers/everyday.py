"""The peers of `scoreboard`, `peers --everyday` and `sweep` on dense rows, and of k-means on sparse ones.

Without queries, the rows are searched among themselves.
"""

from typing import Any

import numpy as np
from crew import Crew
from isa import faiss_isa
from knn import parameters
from registry import Inputs, Prepared, peer
from search import faiss_parts
from topk import top_k


class Problem:
    """The inputs of a search or a join. For cosine they have unit length, which spares a peer the scaling."""

    def __init__(self, inputs: Inputs):
        self.k, self.metric = parameters(inputs)
        self.threshold, self.only = float(inputs.array("threshold")[0]), inputs.array("only")
        self.rows, queries = (scaled(inputs.array(name), self.metric) for name in ("rows", "queries"))
        self.among_itself = len(queries) == 0
        self.queries = self.rows if self.among_itself else queries

    def passing(self) -> np.ndarray:
        """The rows that may be found: a copy, unless they are all."""
        return self.rows if len(self.only) == len(self.rows) else self.rows[self.only]

    def ids(self, positions: np.ndarray) -> np.ndarray:
        return self.only[positions]

    def pairs(self, ends: np.ndarray, positions: np.ndarray) -> np.ndarray:
        """A line (query, row) for each result; `ends` is where the queries' lists start and end. A join has i < j."""
        left, right = np.repeat(np.arange(len(self.queries)), np.diff(ends).astype(np.int64)), self.ids(positions)
        found = np.column_stack((left, right))
        return found[left < right] if self.among_itself else found


def scaled(rows: np.ndarray, metric: str) -> np.ndarray:
    if metric == "cosine":
        rows /= np.maximum(np.linalg.norm(rows, axis=1, keepdims=True), np.finfo(np.float32).tiny)
    return rows


def faiss_for(problem: Problem, threads: int) -> tuple[Any, int]:
    """The module and its code of the metric."""
    import faiss

    faiss.omp_set_num_threads(threads)
    # The BLAS path is the faster one for all but a few queries.
    faiss.cvar.distance_compute_blas_threshold = 1 if len(problem.queries) >= 4 else 1 << 30
    return faiss, faiss.METRIC_L2 if problem.metric == "l2" else faiss.METRIC_INNER_PRODUCT


def flat_index(problem: Problem, threads: int) -> Any:
    faiss, metric = faiss_for(problem, threads)
    index = faiss.IndexFlat(problem.rows.shape[1], metric)
    index.add(problem.passing())
    return index


@peer("everyday/top", "faiss:IndexFlat", "faiss-cpu")
def faiss_flat(inputs: Inputs, threads: int) -> Prepared:
    problem = Problem(inputs)
    index = flat_index(problem, threads)
    return Prepared(lambda: index.search(problem.queries, problem.k)[1], problem.ids, faiss_isa())


@peer("everyday/top", "faiss:knn", "faiss-cpu")
def faiss_knn(inputs: Inputs, threads: int) -> Prepared:
    """Copying the rows that pass a filter is part of the time."""
    problem = Problem(inputs)
    faiss, metric = faiss_for(problem, threads)
    return Prepared(
        lambda: faiss.knn(problem.queries, problem.passing(), problem.k, metric)[1], problem.ids, faiss_isa()
    )


@peer("everyday/top", "numpy:matmul", "numpy")
def numpy_product(inputs: Inputs, threads: int) -> Prepared:
    problem = Problem(inputs)
    rows = problem.passing()
    half_norms = (rows * rows).sum(axis=1) / 2

    def run() -> np.ndarray:
        scores = problem.queries @ rows.T
        return top_k(scores - half_norms if problem.metric == "l2" else scores, problem.k)

    return Prepared(run, problem.ids)


@peer("everyday/top", "scipy:cKDTree", "scipy")
def tree_top(inputs: Inputs, threads: int) -> Prepared:
    """Building the tree is part of the time."""
    from scipy.spatial import cKDTree

    problem = Problem(inputs)
    return Prepared(
        lambda: cKDTree(problem.passing()).query(problem.queries, problem.k, workers=threads)[1], problem.ids
    )


def scan_bytes(inputs: Inputs, threads: int, direct: bool) -> Prepared:
    """FAISS holds our int8 or uint8 values without loss. Its direct quantisers apply no scale or offset."""
    problem = Problem(inputs)
    faiss, metric = faiss_for(problem, threads=1)  # each thread gets a shard instead
    dim = problem.rows.shape[1]
    signed = problem.rows.min() < 0
    lowest = -128 if signed else 0

    kinds = faiss.ScalarQuantizer
    direct_kind = kinds.QT_8bit_direct_signed if signed else kinds.QT_8bit_direct
    # SQ8 decodes a code to the middle of its interval.
    limits = np.full((2, dim), [[lowest - 0.5], [lowest + 254.5]], np.float32)

    def make(rows: np.ndarray) -> Any:
        index = faiss.IndexScalarQuantizer(dim, direct_kind if direct else kinds.QT_8bit, metric)
        index.train(limits)
        index.add_sa_codes((rows - lowest).astype(np.uint8))
        return index

    index = faiss_parts(problem.passing(), threads, make)
    return Prepared(lambda: index.search(problem.queries, problem.k)[1], problem.ids, faiss_isa())


@peer("everyday/bytes", "faiss:SQ8", "faiss-cpu", crew=True)
def faiss_sq8(inputs: Inputs, threads: int) -> Prepared:
    return scan_bytes(inputs, threads, direct=False)


@peer("everyday/bytes", "faiss:SQ8 direct", "faiss-cpu", crew=True)
def faiss_sq8_direct(inputs: Inputs, threads: int) -> Prepared:
    return scan_bytes(inputs, threads, direct=True)


@peer("everyday/within", "faiss:range_search", "faiss-cpu")
def faiss_within(inputs: Inputs, threads: int) -> Prepared:
    problem = Problem(inputs)
    index = flat_index(problem, threads)
    radius = problem.threshold**2 if problem.metric == "l2" else problem.threshold
    return Prepared(
        lambda: index.range_search(problem.queries, radius),
        lambda found: problem.pairs(found[0], found[2]),
        faiss_isa(),
    )


@peer("everyday/within", "scipy:cKDTree", "scipy")
def tree_within(inputs: Inputs, threads: int) -> Prepared:
    """Building the tree is part of the time. `query_pairs` has one thread."""
    from scipy.spatial import cKDTree

    problem = Problem(inputs)
    radius = problem.threshold if problem.metric == "l2" else max(2 - 2 * problem.threshold, 0) ** 0.5
    if problem.among_itself:
        return Prepared(lambda: cKDTree(problem.rows).query_pairs(radius, output_type="ndarray"), np.asarray)
    return Prepared(
        lambda: cKDTree(problem.passing()).query_ball_point(problem.queries, radius, workers=threads),
        lambda lists: problem.pairs(np.cumsum([0, *map(len, lists)]), np.concatenate(lists).astype(np.int64)),
    )


@peer("everyday/kmeans", "faiss:random start", "faiss-cpu")
def faiss_kmeans(inputs: Inputs, threads: int) -> Prepared:
    import faiss

    faiss.omp_set_num_threads(threads)
    (k, metric), rounds = parameters(inputs), int(inputs.array("rounds")[0])
    rows = scaled(inputs.array("rows"), metric)

    def run() -> np.ndarray:
        model = faiss.Kmeans(
            rows.shape[1],
            k,
            niter=rounds,
            spherical=metric == "cosine",
            min_points_per_centroid=1,
            max_points_per_centroid=len(rows),
        )
        model.train(rows)
        return np.asarray(model.centroids)

    return Prepared(run, np.asarray, faiss_isa())


@peer("everyday/sparse-kmeans", "scikit-learn:random start", "scikit-learn")
def sklearn_sparse_kmeans(inputs: Inputs, threads: int) -> Prepared:
    """Takes its thread count from the environment."""
    from sklearn.cluster import KMeans

    rows = inputs.csr()
    k = int(inputs.array("k")[0])
    rounds = int(inputs.array("rounds")[0])
    model = KMeans(k, init="random", n_init=1, max_iter=rounds, tol=0, random_state=0)
    return Prepared(lambda: model.fit(rows).labels_, np.asarray)


@peer("everyday/converged", "scikit-learn-intelex", "scikit-learn-intelex")
def intelex_converged(inputs: Inputs, threads: int) -> Prepared:
    from sklearnex.cluster import KMeans

    rows, model = inputs.array("rows"), KMeans(parameters(inputs)[0], n_init=1, random_state=0, n_jobs=threads)
    return Prepared(lambda: model.fit(rows).cluster_centers_, np.asarray)


@peer("everyday/converged", "scikit-learn", "scikit-learn")
def sklearn_converged(inputs: Inputs, threads: int) -> Prepared:
    """Elkan's bounds pay on long rows with few centroids."""
    from sklearn.cluster import KMeans

    rows, k = inputs.array("rows"), parameters(inputs)[0]
    model = KMeans(k, n_init=1, random_state=0, algorithm="elkan" if rows.shape[1] > 16 * k else "lloyd")
    return Prepared(lambda: model.fit(rows).cluster_centers_, np.asarray)


@peer("everyday/conflicts", "numpy:matmul", "numpy", crew=True)
def numpy_conflicts(inputs: Inputs, threads: int) -> Prepared:
    rows, (orthogonal, conflict) = inputs.array("rows"), inputs.array("limits")
    step, found = 256, {}

    def block(start: int) -> None:
        sizes = np.abs(rows[start : start + step] @ rows[start:].T)
        sizes[:, :step] = np.triu(sizes[:, :step], 1)
        listed = np.flatnonzero(sizes >= orthogonal)
        left, right = np.divmod(listed, sizes.shape[1])
        found[start] = left + start, right + start, sizes.ravel()[listed] >= conflict

    crew, starts = Crew(threads, lambda: block), range(0, len(rows), step)

    def run() -> list[np.ndarray]:
        crew.do(starts)
        return [np.concatenate(column) for column in zip(*map(found.pop, starts), strict=True)]

    return Prepared(run, np.column_stack)


@peer("everyday/quantize", "faiss:ScalarQuantizer", "faiss-cpu")
def faiss_quantize(inputs: Inputs, threads: int) -> Prepared:
    """The range of each column is found beforehand, whereas finding our scales is part of our time."""
    import faiss

    faiss.omp_set_num_threads(threads)
    rows = inputs.array("rows")
    quantizer = faiss.ScalarQuantizer(rows.shape[1], faiss.ScalarQuantizer.QT_8bit)
    quantizer.train(rows)
    return Prepared(lambda: quantizer.compute_codes(rows), quantizer.decode, faiss_isa())


@peer("everyday/distances", "scikit-learn:euclidean_distances f64", "scikit-learn")
def sklearn_distances(inputs: Inputs, threads: int) -> Prepared:
    """Takes its thread count from the environment."""
    from sklearn.metrics.pairwise import euclidean_distances

    rows, queries = (inputs.array(name).astype(np.float64) for name in ("rows", "queries"))
    return Prepared(lambda: euclidean_distances(queries, rows), np.asarray)
