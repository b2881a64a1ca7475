"""`search` and `pairs` over Dask arrays, on any Dask scheduler. Needs Dask and SciPy.

The results are identical to those of one process, however the rows are partitioned. Blocks may be NumPy arrays or
SciPy sparse arrays. Every worker needs this package.
"""

from __future__ import annotations

import itertools
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

try:
    import dask.array
    import scipy.sparse
    from dask.base import compute
    from dask.delayed import delayed
except ImportError as error:
    raise ImportError("tensorchain.dask needs Dask and SciPy: `pip install 'dask[array]' scipy`") from error

from . import _inputs, _pairs, _search

if TYPE_CHECKING:
    from numpy.typing import NDArray
    from scipy.sparse import csr_array

__all__ = ["pairs", "search"]

# A merge searches the shortlists of all queries of a task for each of them, so its cost grows with their square.
_NEIGHBORS_PER_TASK = 10_000
_MERGE_WIDTH = 4


class _Partition(NamedTuple):
    start: int
    rows: int
    block: Any
    """A `Delayed` of the rows."""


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
    partitions, blocks = _partitions("corpus", corpus), _partitions("queries", queries, vector=True)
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
    left = _partitions("X", X)
    right = left if Y is None else _partitions("Y", _inputs.in_order_of(_inputs.column_names(X), "Y", Y))
    join = delayed(_pairs.pairs)
    options = {"threshold": threshold, "metric": metric, "threads": threads, "device": device}
    corners, tasks = [], []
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


def _partitions(name: str, data: _inputs.Matrix, *, vector: bool = False) -> list[_Partition]:
    """The blocks of whole rows of a Dask array or frame. Anything else is one block."""
    if hasattr(data, "to_dask_array"):
        data = data.to_dask_array(lengths=True)
    if not isinstance(data, dask.array.Array):
        block = _convert(name, data, vector)
        return [_Partition(0, block.shape[0], delayed(block))]
    if data.dtype.kind == "O" and data.ndim == 2 and data.shape[1] == 1:
        data = data[:, 0] if _holds_lists(data[:, 0]) else data
    is_list_column = data.ndim == 1 and _holds_lists(data)
    if data.ndim == 1 and vector and not is_list_column:
        data = data[None]
    if data.ndim != 2 and not is_list_column:
        raise ValueError(f"{name}: got shape {data.shape}, expected two dimensions (rows, columns)")
    if np.isnan(data.shape).any():
        raise ValueError(f"{name}: got chunks of unknown size; call .compute_chunk_sizes() first")
    if data.ndim == 2 and len(data.chunks[1]) > 1:
        data = data.rechunk({1: -1})
    sizes = data.chunks[0]
    starts = itertools.accumulate(sizes, initial=0)
    return [
        _Partition(start, rows, delayed(_convert)(f"{name}[{start}:{start + rows}]", block, False))
        for start, rows, block in zip(starts, sizes, data.to_delayed().ravel(), strict=False)
        # An empty list column has no dimension.
        if rows or not is_list_column
    ]


def _holds_lists(column: Any) -> bool:
    """Whether a Dask array of one dimension has a vector in each element, as a list column of Parquet does."""
    return column.dtype.kind == "O" and column.shape[0] > 0 and np.ndim(column[:1].compute()[0]) == 1


def _convert(name: str, block: _inputs.Matrix, vector: bool) -> _inputs.Matrix:
    """Rows that can be indexed. They are checked here, where an error can still name the partition."""
    rows = _inputs.as_rows(name, block, narrow=True, vector=vector)
    if isinstance(rows.values, tuple):
        offsets, columns, values = rows.values
        block = scipy.sparse.csr_array((values, columns, offsets), shape=(rows.rows, rows.dim))
        bad = np.searchsorted(offsets, np.flatnonzero(~np.isfinite(values)), "right") - 1
    else:
        block, bad = rows.values, np.flatnonzero(~np.isfinite(rows.values).all(axis=1))
    if len(bad):
        raise ValueError(f"{name}: row {bad[0]}: got NaN or infinity, expected finite numbers")
    return block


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
    joined = scipy.sparse.vstack(rows, "csr") if scipy.sparse.issparse(rows[0]) else np.concatenate(rows)
    return _Shortlist(np.concatenate(ids), joined)
