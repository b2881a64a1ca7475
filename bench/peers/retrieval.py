"""Search and near duplicates in sparse rows with many columns. An answer has a line (query, row) for each result."""

from itertools import combinations
from typing import Any

import numpy as np
from registry import Inputs, Prepared, peer

TOP = 10


def rows_and_queries(inputs: Inputs) -> tuple[Any, Any]:
    return inputs.csr(), Inputs(f"{inputs.directory}/queries").csr()


def pairs_of(ids: np.ndarray) -> np.ndarray:
    """The answer for a table with the ids that each query found, where -1 stands for none."""
    return np.column_stack((np.nonzero(ids >= 0)[0], ids[ids >= 0]))


@peer("retrieval/bm25 retrieval/dot", "sp_matmul_rs", "sp-matmul-rs")
def top_products(inputs: Inputs, threads: int) -> Prepared:
    from sp_matmul_rs import sp_matmul_topn

    rows, queries = rows_and_queries(inputs)
    inverted, workers = rows.T.tocsr(), threads if threads > 1 else None
    return Prepared(
        lambda: sp_matmul_topn(queries, inverted, TOP, sort=True, n_threads=workers),
        lambda found: np.column_stack(found.nonzero()),
    )


@peer("retrieval/bm25", "bm25s:numba", "bm25s")
def bm25s_retrieve(inputs: Inputs, threads: int) -> Prepared:
    """Its index is a matrix of weights, so it gets the same weights as the others."""
    from bm25s import BM25

    rows, queries = rows_and_queries(inputs)
    inverted, index = rows.tocsc(), BM25(backend="numba")
    index.index([[column] for column in range(rows.shape[1])], show_progress=False)
    index.scores.update(data=inverted.data, indices=inverted.indices, indptr=inverted.indptr, num_docs=rows.shape[0])
    words = queries.tolil().rows.tolist()
    return Prepared(lambda: index.retrieve(words, k=TOP, n_threads=threads, show_progress=False).documents, pairs_of)


@peer("sets/top", "sp_matmul_rs:rescored", "sp-matmul-rs")
def top_sets(inputs: Inputs, threads: int) -> Prepared:
    """It has no Jaccard index, so this takes the best 20 sets by their cosine and ranks those."""
    from sp_matmul_rs import sp_matmul_topn

    rows, queries = rows_and_queries(inputs)
    sizes, query_sizes = np.diff(rows.indptr), np.diff(queries.indptr)
    rows.data /= np.sqrt(np.repeat(sizes, sizes))
    inverted, workers = rows.T.tocsr(), threads if threads > 1 else None

    def run() -> np.ndarray:
        found = sp_matmul_topn(queries, inverted, 2 * TOP, n_threads=workers)
        left, right = found.tocoo().row, found.indices
        shared = np.rint(found.data * np.sqrt(sizes[right]))
        order = np.lexsort((-shared / (query_sizes[left] + sizes[right] - shared), left))
        return np.column_stack((left, right[order]))[np.arange(len(left)) - found.indptr[left] < TOP]

    return Prepared(run, np.asarray)


@peer("sets/duplicates", "rensa:MinHash flags", "rensa")
def minhash_flags(inputs: Inputs, threads: int) -> Prepared:
    """Says which rows probably have a near duplicate, but not which one. Making the signatures is part of the time."""
    from rensa import RMinHash, RMinHashLSH

    hashes, offsets = (inputs.array(name).astype(np.uint64) for name in ("indices", "indptr"))
    hashes *= np.uint64(0x9E3779B97F4A7C15)  # it expects hashes of 64 bits
    threshold, permutations, bands = float(inputs.array("threshold")[0]), 128, 16

    def run() -> Any:
        signatures = RMinHash.digest_matrix_from_flat_token_hashes(hashes, offsets, permutations, 1)
        return signatures, RMinHashLSH(threshold, permutations, bands).query_duplicate_flags_matrix_one_shot(signatures)

    def flagged_pairs(result: Any) -> np.ndarray:
        """The pairs behind the flags: flagged rows whose signatures agree in a band. Listing them is not timed."""
        signatures, flags = result
        banded = np.reshape(signatures.to_rows(), (len(flags), bands, -1))
        buckets: dict[tuple[int, bytes], list[int]] = {}
        for row in np.flatnonzero(flags).tolist():
            for band, values in enumerate(banded[row]):
                buckets.setdefault((band, values.tobytes()), []).append(row)
        pairs = np.array(sorted({pair for rows in buckets.values() for pair in combinations(rows, 2)}))
        if len(np.unique(pairs)) != np.count_nonzero(flags):
            raise ValueError("rensa has flagged a row that shares no band with another")
        return pairs

    return Prepared(run, flagged_pairs)
