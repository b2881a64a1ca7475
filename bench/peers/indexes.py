"""Approximate indexes. Each gets the least effort with which it reaches the recall on the queries that are timed."""

import os
import zlib
from collections.abc import Callable
from pathlib import Path
from typing import Any

import numpy as np
from isa import faiss_isa
from registry import Inputs, Prepared, peer

Search = Callable[[np.ndarray], np.ndarray]
"""From queries to the ids of their neighbours."""

MOST_EFFORT = 4_096


class Problem:
    """Rows and queries of unit length, so that cosine, dot product and distance rank alike."""

    def __init__(self, inputs: Inputs):
        self.rows, self.queries, self.cutoffs = map(inputs.array, ("rows", "queries", "cutoffs"))
        self.k, self.batch = map(int, inputs.array("parameters"))
        self.recall, self.dim = float(inputs.array("recall")[0]), self.rows.shape[1]
        self.calls = [self.queries[at : at + self.batch] for at in range(0, len(self.queries), self.batch)]

    def index_file(self, name: str) -> Path:
        """Where an index of these rows is kept for the other cases of this run."""
        return Path(os.environ["PEER_INDEXES"], f"{name}-{zlib.crc32(self.rows.data)}")

    def timed(self, search: Search) -> Prepared:
        return Prepared(lambda: [search(queries) for queries in self.calls], np.concatenate)

    def reaches_recall(self, search: Search) -> bool:
        ids = np.concatenate(self.timed(search).run()).astype(np.int64)
        found, queries = self.rows[ids].astype(np.float64), self.queries[:, None].astype(np.float64)
        cosines = (found * queries).sum(2) / (np.linalg.norm(found, axis=2) * np.linalg.norm(queries, axis=2))
        return bool(np.mean((ids >= 0) & (cosines >= self.cutoffs[:, None])) >= self.recall)

    def tuned(self, with_effort: Callable[[int], Search], least: int) -> Prepared:
        """Doubles the effort until it is enough, then bisects to within 5 %."""
        low, high = least - 1, least
        while not self.reaches_recall(with_effort(high)):
            if high >= MOST_EFFORT:
                raise ValueError(f"it does not reach a recall of {self.recall}")
            low, high = high, 2 * high
        while high - low > max(1, high // 20):
            middle = (low + high) // 2
            low, high = (low, middle) if self.reaches_recall(with_effort(middle)) else (middle, high)
        return self.timed(with_effort(high))


@peer("index/approximate", "rabitqlib:SymphonyQG", "rabitqlib")
def symphony_graph(inputs: Inputs, threads: int) -> Prepared:
    from rabitqlib import SymqgIndex

    problem = Problem(inputs)
    file = problem.index_file("graph")
    if not file.exists():
        built = SymqgIndex(problem.dim, seed=1)
        built.add(problem.rows, num_threads=os.cpu_count())
        built.save(str(file))
    index, workers = SymqgIndex.load(str(file)), min(threads, problem.batch)
    return problem.tuned(
        lambda beam: lambda queries: index.search(queries, problem.k, beam, num_threads=workers)[0], problem.k
    )


def fast_scan(problem: Problem, lists: int, threads: int) -> Any:
    """FAISS's 4-bit product quantiser with two columns to a code, whose best rows are scored again in f32."""
    import faiss

    file = problem.index_file(f"fast-scan-{lists}")
    if not file.exists():
        faiss.omp_set_num_threads(os.cpu_count())
        index = faiss.index_factory(problem.dim, f"{f'IVF{lists},' if lists else ''}PQ{problem.dim // 2}x4fs,RFlat")
        if lists:
            clustering = faiss.extract_index_ivf(index).cp
            clustering.spherical, clustering.min_points_per_centroid = True, 1
        index.train(problem.rows[:: max(1, len(problem.rows) // (40_000 if lists else 5_000))])
        index.add(problem.rows)
        faiss.write_index(index, str(file))
    faiss.omp_set_num_threads(min(threads, problem.batch))
    return faiss.read_index(str(file))


@peer("index/approximate", "faiss:IVF fast scan", "faiss-cpu")
def faiss_lists(inputs: Inputs, threads: int) -> Prepared:
    import faiss

    problem = Problem(inputs)
    index = fast_scan(problem, 4 * int(len(problem.rows) ** 0.5), threads)
    index.k_factor = 5

    def with_probes(probes: int) -> Search:
        faiss.extract_index_ivf(index).nprobe = probes
        return lambda queries: index.search(queries, problem.k)[1]

    return problem.tuned(with_probes, 4).on(faiss_isa())


@peer("index/exact", "faiss:fast scan", "faiss-cpu")
def faiss_fast_scan(inputs: Inputs, threads: int) -> Prepared:
    problem = Problem(inputs)
    index = fast_scan(problem, 0, threads)

    def with_factor(factor: int) -> Search:
        index.k_factor = factor
        return lambda queries: index.search(queries, problem.k)[1]

    return problem.tuned(with_factor, 2).on(faiss_isa())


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
