"""Search and joins on bit vectors. Packing the rows and sorting them by size is not part of the time."""

from collections.abc import Callable
from typing import Any

import numpy as np
from crew import Crew
from isa import faiss_isa
from registry import Inputs, Prepared, peer
from retrieval import TOP, pairs_of, rows_and_queries


class Problem:
    """Packed queries, and packed rows in the order of their sizes."""

    def __init__(self, inputs: Inputs):
        rows, queries = rows_and_queries(inputs)
        self.order = np.argsort(np.diff(rows.indptr), kind="stable")
        self.rows, self.sizes = packed(rows[self.order])
        self.queries, self.query_sizes = packed(queries)
        self.threshold = float(inputs.array("threshold")[0])

    def first_partner(self, size: int) -> int:
        """The first row that is large enough to reach the threshold with a row of this size."""
        return int(np.searchsorted(self.sizes, int(self.threshold * size)))

    def top(self, positions: np.ndarray) -> np.ndarray:
        return pairs_of(np.where(positions >= 0, self.order[positions], -1))

    def pairs(self, parts: list[np.ndarray]) -> np.ndarray:
        return np.sort(self.order[np.concatenate(parts)], axis=1)


def packed(sets: Any) -> tuple[np.ndarray, np.ndarray]:
    """The bytes of each set, filled up to whole words, and its size."""
    bits = np.pad(sets.astype(bool).toarray(), ((0, 0), (0, -sets.shape[1] % 64)))
    return np.packbits(bits, axis=1), bits.sum(axis=1)


def in_blocks(count: int, threads: int, block: Callable[[int, int], np.ndarray]) -> Callable[[], list[np.ndarray]]:
    """A function that shares `count` rows between the threads, and returns the result of each block."""
    step, found = 128, {}

    def one(start: int) -> None:
        found[start] = block(start, min(start + step, count))

    crew, starts = Crew(threads, lambda: one), range(0, count, step)

    def run() -> list[np.ndarray]:
        crew.do(starts)
        return [found.pop(start) for start in starts]

    return run


@peer("bits/top", "numba:popcount scan", "numba", crew=True)
def popcount_top(inputs: Inputs, threads: int) -> Prepared:
    from popcount import scans

    problem = Problem(inputs)
    rows, queries = problem.rows.view(np.uint64), problem.queries.view(np.uint64)
    top, _ = scans(rows.shape[1])
    run = in_blocks(len(queries), threads, lambda start, end: top(rows, problem.sizes, queries[start:end], TOP))
    return Prepared(run, lambda parts: problem.top(np.concatenate(parts)))


@peer("bits/pairs", "numba:popcount scan", "numba", crew=True)
def popcount_pairs(inputs: Inputs, threads: int) -> Prepared:
    from popcount import scans

    problem = Problem(inputs)
    rows = problem.rows.view(np.uint64)
    _, pairs = scans(rows.shape[1])
    run = in_blocks(len(rows), threads, lambda start, end: pairs(rows, problem.sizes, start, end, problem.threshold))
    return Prepared(run, problem.pairs)


def indexes_by_size(problem: Problem, threads: int) -> list[tuple[int, int, Any]]:
    """Each size with its first row and an index. Among rows of one size, Hamming distance ranks as Jaccard does."""
    import faiss

    faiss.omp_set_num_threads(threads)
    indexes = []
    for size, start, count in zip(*np.unique(problem.sizes, return_index=True, return_counts=True), strict=True):
        index = faiss.IndexBinaryFlat(8 * problem.rows.shape[1])
        index.add(problem.rows[start : start + count])
        indexes.append((size, start, index))
    return indexes


def jaccard(size_sums: np.ndarray, distances: np.ndarray) -> np.ndarray:
    return (size_sums - distances) / np.maximum(size_sums + distances, 1)


@peer("bits/top", "faiss:IndexBinaryFlat", "faiss-cpu")
def faiss_top(inputs: Inputs, threads: int) -> Prepared:
    problem = Problem(inputs)
    indexes = indexes_by_size(problem, threads)

    def run() -> np.ndarray:
        scores, ids = [], []
        for size, start, index in indexes:
            distances, found = index.search(problem.queries, min(TOP, index.ntotal))
            scores.append(jaccard(problem.query_sizes[:, None] + size, distances))
            ids.append(found + start)
        return np.take_along_axis(np.hstack(ids), np.argpartition(np.hstack(scores), -TOP)[:, -TOP:], axis=1)

    return Prepared(run, problem.top, faiss_isa())


@peer("bits/pairs", "faiss:IndexBinaryFlat", "faiss-cpu")
def faiss_pairs(inputs: Inputs, threads: int) -> Prepared:
    problem = Problem(inputs)
    indexes, least = indexes_by_size(problem, threads), problem.threshold

    def with_smaller_rows(size: int, start: int, index: Any) -> np.ndarray:
        first, end = problem.first_partner(size), start + index.ntotal
        radius = int(2 * size * (1 - least) / (1 + least)) + 2
        ends, distances, found = index.range_search(problem.rows[first:end], radius)
        left, right = np.repeat(np.arange(first, end), np.diff(ends).astype(np.int64)), found + start
        reaches = jaccard(problem.sizes[left] + size, distances) >= least
        return np.column_stack((left, right))[reaches & (left < right)]

    return Prepared(lambda: [with_smaller_rows(*entry) for entry in indexes], problem.pairs, faiss_isa())


def bit_vectors(rows: np.ndarray) -> list[Any]:
    from rdkit.DataStructs import CreateFromBinaryText

    return [CreateFromBinaryText(row.tobytes()) for row in rows]


@peer("bits/top", "rdkit:BulkTanimotoSimilarity", "rdkit")
def rdkit_top(inputs: Inputs, threads: int) -> Prepared:
    """It holds the interpreter's lock, and so has one thread."""
    from rdkit.DataStructs import BulkTanimotoSimilarity

    problem = Problem(inputs)
    rows, queries = bit_vectors(problem.rows), bit_vectors(problem.queries)
    return Prepared(
        lambda: np.array([np.argpartition(BulkTanimotoSimilarity(query, rows), -TOP)[-TOP:] for query in queries]),
        problem.top,
    )


@peer("bits/pairs", "rdkit:BulkTanimotoSimilarity", "rdkit")
def rdkit_pairs(inputs: Inputs, threads: int) -> Prepared:
    from rdkit.DataStructs import BulkTanimotoSimilarity

    problem = Problem(inputs)
    rows = bit_vectors(problem.rows)

    def with_smaller_rows(row: int) -> np.ndarray:
        first = problem.first_partner(problem.sizes[row])
        found = np.flatnonzero(np.array(BulkTanimotoSimilarity(rows[row], rows[first:row])) >= problem.threshold)
        return np.column_stack((found + first, np.full_like(found, row)))

    return Prepared(lambda: [with_smaller_rows(row) for row in range(len(rows))], problem.pairs)


@peer("bits/hamming", "faiss:IndexBinaryFlat", "faiss-cpu")
def faiss_hamming(inputs: Inputs, threads: int) -> Prepared:
    import faiss

    faiss.omp_set_num_threads(threads)
    rows, queries, batch = inputs.array("rows"), inputs.array("queries"), int(inputs.array("batch")[0])
    index, top = faiss.IndexBinaryFlat(8 * rows.shape[1]), min(TOP, len(rows))
    index.add(rows)
    calls = [queries[start : start + batch] for start in range(0, len(queries), batch)]
    return Prepared(lambda: [index.search(asked, top)[1] for asked in calls], np.concatenate, faiss_isa())
