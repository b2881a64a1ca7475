"""The peers' approximate indexes, for the scoreboard, lists.py and one_query.py.

Each gets the least effort with which it reaches a recall on the queries that are timed.
"""

import os
import pickle
import zlib
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Protocol

import numpy as np
from isa import faiss_isa
from registry import Inputs, Prepared, peer

Search = Callable[[np.ndarray], np.ndarray]
"""From queries to the ids of their neighbours."""

MOST_EFFORT = 4_096


class Adapter(Protocol):
    """One library's index, for rows of unit length."""

    def build(self, rows: np.ndarray, threads: int) -> Any: ...

    def save(self, index: Any, path: str) -> None: ...

    def load(self, path: str) -> Any: ...

    def search(self, index: Any, k: int, effort: int, threads: int) -> Search:
        """More effort gives more recall. The result is valid until the next call with this index."""


class Symphony:
    """SymphonyQG. The effort is the width of the beam."""

    def build(self, rows: np.ndarray, threads: int) -> Any:
        from rabitqlib import SymqgIndex

        index = SymqgIndex(rows.shape[1], seed=1)
        index.add(rows, num_threads=threads)
        return index

    def save(self, index: Any, path: str) -> None:
        index.save(path)

    def load(self, path: str) -> Any:
        from rabitqlib import SymqgIndex

        return SymqgIndex.load(path)

    def search(self, index: Any, k: int, effort: int, threads: int) -> Search:
        return lambda queries: index.search(queries, k, effort, num_threads=threads)[0]


@dataclass
class Faiss:
    """The index of a factory string. The effort is HNSW's beam, the IVF lists to probe, or else `k_factor`."""

    factory: str
    by_distance: bool = False
    """Whether it ranks by L2 distance rather than by dot product."""
    training_step: int = 1
    """It is trained on one row in this many."""
    k_factor: int = 1
    """With IVF lists, this many candidates for each neighbour are scored again in f32."""

    def build(self, rows: np.ndarray, threads: int) -> Any:
        import faiss

        faiss.omp_set_num_threads(threads)
        metric = faiss.METRIC_L2 if self.by_distance else faiss.METRIC_INNER_PRODUCT
        index = faiss.index_factory(rows.shape[1], self.factory, metric)
        if self.factory.startswith("IVF"):
            clustering = faiss.extract_index_ivf(index).cp
            clustering.spherical = True
            clustering.min_points_per_centroid = 1
        index.train(rows[:: self.training_step])
        index.add(rows)
        return index

    def save(self, index: Any, path: str) -> None:
        import faiss

        faiss.write_index(index, path)

    def load(self, path: str) -> Any:
        import faiss

        return faiss.read_index(path)

    def search(self, index: Any, k: int, effort: int, threads: int) -> Search:
        import faiss

        faiss.omp_set_num_threads(threads)
        if self.factory.startswith("HNSW"):
            index.hnsw.efSearch = effort
        elif self.factory.startswith("IVF"):
            faiss.extract_index_ivf(index).nprobe = effort
            index.k_factor = self.k_factor
        else:
            index.k_factor = effort
        return lambda queries: index.search(queries, k)[1]


@dataclass
class Hnswlib:
    """hnswlib with its default of 16 edges, and space for rows that come later. The effort is the width of the beam."""

    metric: str
    capacity: int

    def build(self, rows: np.ndarray, threads: int) -> Any:
        import hnswlib

        index = hnswlib.Index("l2" if self.metric == "l2" else "ip", rows.shape[1])
        index.init_index(self.capacity)
        index.add_items(rows, num_threads=threads)
        return index

    def save(self, index: Any, path: str) -> None:
        Path(path).write_bytes(pickle.dumps(index))

    def load(self, path: str) -> Any:
        return pickle.loads(Path(path).read_bytes())

    def search(self, index: Any, k: int, effort: int, threads: int) -> Search:
        index.set_ef(effort)
        return lambda queries: index.knn_query(queries, k, num_threads=threads)[0]


def fast_scan(dim: int) -> str:
    """FAISS's 4-bit product quantiser with two columns to a code, whose best rows are scored again in f32."""
    return f"PQ{dim // 2}x4fs,RFlat"


@dataclass
class Scann:
    """ScaNN with SOAR. It is built for one k, and searches on one thread. The effort is the leaves to search."""

    k: int
    leaves: int
    training_rows: int

    def build(self, rows: np.ndarray, threads: int) -> Any:
        from scann import scann_ops_pybind

        builder = scann_ops_pybind.builder(rows, self.k, "dot_product")
        builder.set_n_training_threads(threads)
        builder.tree(self.leaves, 1, self.training_rows, spherical=True, soar_lambda=1.5)
        return builder.score_ah(2, anisotropic_quantization_threshold=0.2).reorder(10 * self.k).build()

    def save(self, index: Any, path: str) -> None:
        Path(path).mkdir(exist_ok=True)
        index.serialize(path)

    def load(self, path: str) -> Any:
        from scann import scann_ops_pybind

        return scann_ops_pybind.load_searcher(path)

    def search(self, index: Any, k: int, effort: int, threads: int) -> Search:
        def search(queries: np.ndarray) -> np.ndarray:
            if len(queries) == 1:
                return np.asarray(index.search(queries[0], leaves_to_search=effort)[0])[None]
            return np.asarray(index.search_batched(queries, leaves_to_search=effort)[0])

        return search


def least_effort(is_enough: Callable[[int], bool], least: int, most: int, precision: int) -> int | None:
    """Doubles the effort until it is enough, then bisects to one part in `precision`. None if `most` is too little."""
    low, high = least - 1, least
    while not is_enough(high):
        if high >= most:
            return None
        low, high = high, 2 * high

    while high - low > max(1, high // precision):
        middle = (low + high) // 2
        if is_enough(middle):
            high = middle
        else:
            low = middle
    return high


def least_target(recall_at: Callable[[float], float], recall: float) -> float:
    """The lowest recall to ask our index for, so that some queries get `recall`."""
    low, high = 0.0, 1.0
    for _ in range(11):
        middle = (low + high) / 2
        low, high = (low, middle) if recall_at(middle) >= recall else (middle, high)
    return high


class Problem:
    """A case of the scoreboard. Rows and queries have unit length, so cosine, dot product and distance rank alike."""

    def __init__(self, inputs: Inputs):
        self.rows, self.queries, self.cutoffs = map(inputs.array, ("rows", "queries", "cutoffs"))
        self.k, self.batch = map(int, inputs.array("parameters"))
        self.recall = float(inputs.array("recall")[0])
        self.count, self.dim = self.rows.shape
        self.calls = [self.queries[at : at + self.batch] for at in range(0, len(self.queries), self.batch)]

    def timed(self, search: Search) -> Prepared:
        return Prepared(lambda: [search(queries) for queries in self.calls], np.concatenate)

    def reaches_recall(self, search: Search) -> bool:
        ids = np.concatenate(self.timed(search).run()).astype(np.int64)
        found = self.rows[ids].astype(np.float64)
        queries = self.queries[:, None].astype(np.float64)
        cosines = (found * queries).sum(2) / (np.linalg.norm(found, axis=2) * np.linalg.norm(queries, axis=2))
        return bool(np.mean((ids >= 0) & (cosines >= self.cutoffs[:, None])) >= self.recall)

    def tuned(self, with_effort: Callable[[int], Search], least: int) -> Prepared:
        effort = least_effort(lambda effort: self.reaches_recall(with_effort(effort)), least, MOST_EFFORT, precision=20)
        if effort is None:
            raise ValueError(f"it does not reach a recall of {self.recall}")
        return self.timed(with_effort(effort))

    def tuned_index(self, name: str, adapter: Adapter, threads: int, least: int) -> Prepared:
        """The index is kept under `name` for the other cases of this run."""
        file = Path(os.environ["PEER_INDEXES"], f"{name}-{zlib.crc32(self.rows.data)}")
        if not file.exists():
            adapter.save(adapter.build(self.rows, os.cpu_count() or 1), str(file))
        index = adapter.load(str(file))
        return self.tuned(lambda effort: adapter.search(index, self.k, effort, min(threads, self.batch)), least)


@peer("index/approximate", "rabitqlib:SymphonyQG", "rabitqlib")
def symphony_graph(inputs: Inputs, threads: int) -> Prepared:
    problem = Problem(inputs)
    return problem.tuned_index("graph", Symphony(), threads, least=problem.k)


@peer("index/approximate", "faiss:IVF fast scan", "faiss-cpu")
def faiss_lists(inputs: Inputs, threads: int) -> Prepared:
    problem = Problem(inputs)
    factory = f"IVF{4 * int(problem.count**0.5)},{fast_scan(problem.dim)}"
    adapter = Faiss(factory, by_distance=True, training_step=max(1, problem.count // 40_000), k_factor=5)
    return problem.tuned_index("lists", adapter, threads, least=4).on(faiss_isa())


@peer("index/exact", "faiss:fast scan", "faiss-cpu")
def faiss_fast_scan(inputs: Inputs, threads: int) -> Prepared:
    problem = Problem(inputs)
    adapter = Faiss(fast_scan(problem.dim), by_distance=True, training_step=max(1, problem.count // 5_000))
    return problem.tuned_index("fast-scan", adapter, threads, least=2).on(faiss_isa())


@peer("index/exact", "turbovec:rescored", "turbovec")
def turbovec_rescored(inputs: Inputs, threads: int) -> Prepared:
    from turbovec import TurboQuantIndex

    problem = Problem(inputs)
    index = TurboQuantIndex(problem.dim, 4)
    index.add(problem.rows)
    index.prepare()

    def search(queries: np.ndarray, candidates: int) -> np.ndarray:
        lists = zip(queries, index.search(queries, candidates)[1], strict=True)
        return np.array([ids[(problem.rows[ids] @ query).argsort()[: -problem.k - 1 : -1]] for query, ids in lists])

    return problem.tuned(lambda factor: lambda queries: search(queries, factor * problem.k), 2)


@peer("index/exact", "faiss:IndexFlat", "faiss-cpu")
def faiss_flat(inputs: Inputs, threads: int) -> Prepared:
    import faiss

    faiss.omp_set_num_threads(threads)
    faiss.cvar.distance_compute_blas_threshold = 1
    problem = Problem(inputs)
    index = faiss.IndexFlatIP(problem.dim)
    index.add(problem.rows)
    return problem.timed(lambda queries: index.search(queries, problem.k)[1]).on(faiss_isa())
