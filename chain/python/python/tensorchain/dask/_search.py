"""`search` and `pairs`, from tasks that compare one partition with another."""

from __future__ import annotations

import itertools
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np
import scipy.sparse
from dask.base import compute
from dask.delayed import delayed

from .. import _inputs, _pairs, _search
from ._partitions import partitions_of, stack

if TYPE_CHECKING:
    from numpy.typing import NDArray
    from scipy.sparse import csr_array

# A merge searches the shortlists of all queries of a task for each of them, so its cost grows with their square.
_NEIGHBORS_PER_TASK = 10_000
_MERGE_WIDTH = 4


class _Shortlist(NamedTuple):
    """The rows that are among the nearest of some query, by ascending id."""

    ids: NDArray[np.int64]
    rows: _inputs.Matrix


def search(
    corpus: _inputs.Matrix,
    queries: _inputs.Matrix,
    k: int = 10,
    metric: str = "cosine",
    *,
    threads: int | None = 1,
    device: str = "cpu",
    scheduler: Any = None,
) -> _search.Neighbors:
    """Computes `tensorchain.search` with one task for each partition of `corpus` and block of `queries`.

    Args:
        threads: Threads of each worker's kernel pool. With 1, the parallelism is Dask's.
        scheduler: As in `dask.compute`. By default the active `Client`, or else local threads.

    >>> import dask.array as da
    >>> corpus = da.from_array([[1, 0], [0, 1], [3, 4]], chunks=(1, 2))
    >>> ids, scores = search(corpus, [[0, 2]], k=2)
    >>> ids.tolist(), scores.tolist()
    ([[1, 2]], [[1.0, 0.8]])
    """
    _inputs.check_metric(metric)
    queries = _inputs.in_order_of(_inputs.column_names(corpus), "queries", queries)
    options = {"k": _inputs.integer("k", k, 1), "metric": metric, "threads": threads, "device": device}
    partitions = partitions_of("corpus", corpus)
    blocks = partitions_of("queries", queries, vector=True)

    step = max(1, _NEIGHBORS_PER_TASK // k)
    answers = []
    for block in blocks:
        for start in range(0, max(block.rows, 1), step):
            asked = block.block[start : start + step]
            lists = [delayed(_scan)(part.block, part.start, asked, options) for part in partitions]
            while len(lists) > _MERGE_WIDTH:
                groups = (lists[at : at + _MERGE_WIDTH] for at in range(0, len(lists), _MERGE_WIDTH))
                lists = [delayed(_merge)(group, asked, options) for group in groups]
            answers.append(delayed(_answer)(lists, asked, options))
    ids, scores = zip(*compute(*answers, scheduler=scheduler), strict=True)
    return np.concatenate(ids), np.concatenate(scores)


def pairs(
    X: _inputs.Matrix,
    Y: _inputs.Matrix = None,
    *,
    threshold: float,
    metric: str = "cosine",
    threads: int | None = 1,
    device: str = "cpu",
    scheduler: Any = None,
) -> csr_array:
    """Computes `tensorchain.pairs` with one task for each pair of partitions. The result must fit in this process.

    `threads` and `scheduler` are as in `search`.

    >>> import dask.array as da
    >>> pairs(da.from_array([[1, 0], [0, 1], [3, 4]], chunks=(2, 2)), threshold=0.7).toarray().tolist()
    [[0.0, 0.0, 0.0], [0.0, 0.0, 0.8], [0.0, 0.0, 0.0]]
    """
    left = partitions_of("X", X)
    right = left if Y is None else partitions_of("Y", _inputs.in_order_of(_inputs.column_names(X), "Y", Y))
    join = delayed(_pairs.pairs)
    options = {"threshold": threshold, "metric": metric, "threads": threads, "device": device}

    corners = []
    tasks = []
    for (i, a), (j, b) in itertools.product(enumerate(left), enumerate(right)):
        if Y is not None or i <= j:
            corners.append((a.start, b.start))
            tasks.append(join(a.block, None if Y is None and i == j else b.block, **options))

    rows, columns, scores = [], [], []
    for (top, side), found in zip(corners, compute(*tasks, scheduler=scheduler), strict=True):
        entries = found.tocoo()
        rows.append(entries.row.astype(np.int64) + top)
        columns.append(entries.col.astype(np.int64) + side)
        scores.append(entries.data)
    shape = (left[-1].start + left[-1].rows, right[-1].start + right[-1].rows)
    return scipy.sparse.csr_array((np.concatenate(scores), (np.concatenate(rows), np.concatenate(columns))), shape)


def _scan(rows: _inputs.Matrix, start: int, queries: _inputs.Matrix, options: dict[str, Any]) -> _Shortlist:
    return _shorten(_Shortlist(np.arange(start, start + rows.shape[0]), rows), queries, options)


def _merge(lists: list[_Shortlist], queries: _inputs.Matrix, options: dict[str, Any]) -> _Shortlist:
    """Searches the rows again. Merging by score would be wrong where different scores round to the same float."""
    return _shorten(_join(lists), queries, options)


def _answer(lists: list[_Shortlist], queries: _inputs.Matrix, options: dict[str, Any]) -> _search.Neighbors:
    ids, rows = _join(lists)
    found, scores = _search.search(rows, queries, **options)
    # The padding, -1, selects the appended -1.
    return np.append(ids, -1)[found], scores


def _shorten(candidates: _Shortlist, queries: _inputs.Matrix, options: dict[str, Any]) -> _Shortlist:
    found, _ = _search.search(candidates.rows, queries, **options)
    kept = np.unique(found[found >= 0])
    return _Shortlist(candidates.ids[kept], candidates.rows[kept])


def _join(lists: list[_Shortlist]) -> _Shortlist:
    ids, rows = zip(*lists, strict=True)
    return _Shortlist(np.concatenate(ids), stack(rows))
