"""Nearest rows: by count, by threshold, and as a sparse matrix."""

from __future__ import annotations

from typing import TYPE_CHECKING, TypeAlias, overload

import numpy as np
from numpy.typing import NDArray

from . import _native
from ._bits import check_any_metric, searchable
from ._engine import engine
from ._inputs import DISTANCES, Matrix, integer, scipy_sparse, threshold_text
from ._mapped import warn_of_random_access
from ._progress import Progress, reporting
from ._recall import attach_report, recall_target
from ._tables import Columns, Tabular

if TYPE_CHECKING:
    from scipy.sparse import csr_array

Neighbors: TypeAlias = tuple[NDArray[np.int64], NDArray[np.float64]]
Lists: TypeAlias = tuple[NDArray[np.int64], NDArray[np.int64], NDArray[np.float64]]


class NearestRows(tuple[NDArray[np.int64], NDArray[np.float64]], Tabular):
    """The result of `search`. It unpacks into the ids and the scores."""

    __slots__ = ()

    @property
    def table(self) -> Columns:
        """The neighbours as the columns ``query``, ``rank``, ``row`` and ``score``."""
        ids, scores = (np.atleast_2d(values) for values in self)
        queries, ranks = np.nonzero(np.isfinite(scores))
        return {"query": queries, "rank": ranks, "row": ids[queries, ranks], "score": scores[queries, ranks]}


class RowsInRange(tuple[NDArray[np.int64], NDArray[np.int64], NDArray[np.float64]], Tabular):
    """The result of `range_search`. It unpacks into the offsets, the ids and the scores."""

    __slots__ = ()

    @property
    def table(self) -> Columns:
        """As for `search`."""
        offsets, ids, scores = self
        queries = np.repeat(np.arange(len(offsets) - 1, dtype=np.int64), np.diff(offsets))
        return {"query": queries, "rank": np.arange(len(ids)) - offsets[queries], "row": ids, "score": scores}


class ApproximateNeighbors(NearestRows):
    """The ids and the scores of a search with a recall. It unpacks into these two, as the result of an exact one does."""

    recall: float
    """The mean recall that was measured on a sample of the queries, or in an `Index` for this `k` and these lists
    or this beam; 1 if the search was exact."""
    lists: int = 0
    """The lists that were probed for each query; 0 without lists. A filter can add to them."""
    beam: int = 0
    """The nodes that a walk in a graph kept; 0 for any other search."""
    exact: bool
    """Whether all rows were searched, because an approximate search does not apply or would not have helped."""
    exact_reason: str | None = None
    """Why `tensorchain.search` was exact. An `Index` gives no reason."""
    stale: bool = False
    """Whether more than a fifth of the rows have changed since `Index.train`. The recall of lists may then be lower
    than stated, and a graph is slower."""


@overload
def search(
    corpus: Matrix,
    queries: Matrix = None,
    k: int = 10,
    metric: str = "cosine",
    *,
    packed: bool = False,
    recall: None = None,
    seed: int = 0,
    threads: int | None = None,
    device: str = "auto",
    progress: Progress = False,
) -> NearestRows: ...


@overload
def search(
    corpus: Matrix,
    queries: Matrix = None,
    k: int = 10,
    metric: str = "cosine",
    *,
    packed: bool = False,
    recall: float,
    seed: int = 0,
    threads: int | None = None,
    device: str = "auto",
    progress: Progress = False,
) -> ApproximateNeighbors: ...


def search(
    corpus: Matrix,
    queries: Matrix = None,
    k: int = 10,
    metric: str = "cosine",
    *,
    packed: bool = False,
    recall: float | None = None,
    seed: int = 0,
    threads: int | None = None,
    device: str = "auto",
    progress: Progress = False,
) -> NearestRows:
    """The `k` nearest rows of `corpus` for each query. They are exact unless you pass `recall`.

    Args:
        corpus: Dense or sparse rows. Values are rounded to float32, except where that would change an ``l2`` distance
            noticeably, as for coordinates and times.
        queries: Rows with as many columns, or a single vector. The columns of two tables are matched by name.
            Without queries, each row of `corpus` gets its nearest other rows.
        k: Neighbours for each query.
        metric: ``cosine``, ``dot``, ``l2`` or ``euclidean`` (the distance, not its square), ``jaccard`` (of
            the columns that are not zero), or ``hamming`` (the number of columns that differ, for Booleans or 0 and 1).
        packed: The rows are uint8 with eight bits each, as `numpy.packbits` gives them. The metric must then be
            ``hamming`` or ``jaccard``, which chemists call Tanimoto.
        recall: Finds only about this share of the true neighbours, such as 0.95. That is faster for many dense rows
            and queries by ``cosine`` or ``l2``; other searches stay exact. Scores are always exact. The result is then
            an `ApproximateNeighbors`, which has the measured recall.
        seed: Seeds the random choices of `recall`. One seed gives the same result on every machine.
        threads: By default all cores, unless ``TENSORCHAIN_THREADS``, threadpoolctl or ``OMP_NUM_THREADS`` sets a
            number. Results never depend on it.
        device: ``auto`` uses a GPU where one is measured to be faster. The others are ``cpu`` or ``simd``, ``scalar``
            (the reference code), ``gpu`` and ``gpu:N``. Results never depend on it.
        progress: True shows a bar on stderr. A function gets the fraction that is done, on the caller's thread: it
            never decreases, and ends with 1.0. An exception in the function cancels the call.

    Returns:
        ``(ids, scores)``, both queries × k: nearest first, ties by the lower row. If the corpus has fewer than `k`
        rows, the remaining ids are -1 and their scores are -inf (inf for a distance).

    >>> import tensorchain as tc
    >>> ids, scores = tc.search([[1, 0], [0, 1], [3, 4]], [[0, 2]], k=2)
    >>> ids.tolist(), scores.tolist()
    ([[1, 2]], [[1.0, 0.8]])
    >>> import numpy as np
    >>> ids, scores = tc.search(np.uint8([[0b1111], [0b0110]]), np.uint8([0b0010]), 2, "hamming", packed=True)
    >>> ids.tolist(), scores.tolist()
    ([[1, 0]], [[1.0, 3.0]])
    """
    k = integer("k", k, 1)
    metric = check_any_metric(metric, packed)
    target = recall_target(recall, seed)
    left, right = searchable(
        ("corpus", corpus), None if queries is None else ("queries", queries), metric, packed, vector=True
    )
    _native.check_results(right.rows * k)
    if target is not None:
        warn_of_random_access(left)

    with reporting(progress, "search") as report:
        pool = engine(threads, device, report)
        (_, ids, scores), reached = _native.search(
            pool, left, None if queries is None else right, metric, k, None, target
        )

    shape = (right.rows, len(ids) // max(right.rows, 1))
    neighbors = padded((ids.reshape(shape), scores.reshape(shape)), k, metric)
    if target is None:
        return NearestRows(neighbors)

    result = ApproximateNeighbors(neighbors)
    attach_report(result, reached)
    return result


def range_search(
    corpus: Matrix,
    queries: Matrix,
    threshold: float,
    metric: str = "cosine",
    *,
    packed: bool = False,
    threads: int | None = None,
    device: str = "auto",
    progress: Progress = False,
) -> RowsInRange:
    """For each query, every row whose score is at least `threshold`, or whose distance is at most that.

    With ``metric="l2"`` this is a radius search, and the threshold is its radius. The threshold is the decimal number
    that it prints as, and the comparison is exact. The other arguments are those of `search`.

    Returns:
        ``(offsets, ids, scores)``. Query ``i`` has ``ids[offsets[i]:offsets[i + 1]]``, nearest first.

    >>> import tensorchain as tc
    >>> offsets, ids, scores = tc.range_search([[1, 0], [0, 1], [3, 4]], [[0, 2], [5, 0]], 0.8)
    >>> offsets.tolist(), ids.tolist(), scores.tolist()
    ([0, 2, 3], [1, 2, 0], [1.0, 0.8, 1.0])
    """
    metric = check_any_metric(metric, packed)
    limit = threshold_text(threshold, metric)
    left, right = searchable(("corpus", corpus), ("queries", queries), metric, packed, vector=True)
    with reporting(progress, "range_search") as report:
        lists, _ = _native.search(engine(threads, device, report), left, right, metric, None, limit)
    return RowsInRange(lists)


def top_n(
    A: Matrix,
    B: Matrix,
    n: int,
    *,
    threshold: float | None = None,
    metric: str = "cosine",
    packed: bool = False,
    threads: int | None = None,
    device: str = "auto",
    progress: Progress = False,
) -> csr_array:
    """For each row of `A`, its `n` nearest rows of `B` that meet `threshold`, as a sparse array. Needs SciPy.

    With ``metric="dot"`` this is ``A @ B.T`` with only the `n` largest values of each row. The other arguments are
    those of `range_search`.

    Returns:
        Rows of A × rows of B. Each row is stored nearest first. Similarities of 0 are not stored; distances of 0 are.

    >>> import tensorchain as tc
    >>> tc.top_n([[0, 2], [5, 0]], [[1, 0], [0, 1], [3, 4]], 2).toarray().tolist()
    [[0.0, 1.0, 0.8], [1.0, 0.0, 0.6]]
    """
    sparse, n, metric = scipy_sparse("top_n"), integer("n", n, 1), check_any_metric(metric, packed)
    limit = None if threshold is None else threshold_text(threshold, metric)
    left, right = searchable(("A", A), ("B", B), metric, packed)
    with reporting(progress, "top_n") as report:
        (offsets, ids, scores), _ = _native.search(engine(threads, device, report), right, left, metric, n, limit)
    result = sparse.csr_array((scores, ids, offsets), shape=(left.rows, right.rows))
    if metric not in DISTANCES:
        result.eliminate_zeros()
    return result


def padded(neighbors: Neighbors, k: int, metric: str) -> Neighbors:
    """Ids and scores, filled up to `k` columns."""
    queries, found = neighbors[0].shape
    if found == k:
        return neighbors
    all_ids, all_scores = np.empty((queries, k), np.int64), np.empty((queries, k))
    all_ids.fill(-1)
    all_scores.fill(np.inf if metric in DISTANCES else -np.inf)
    all_ids[:, :found], all_scores[:, :found] = neighbors
    return all_ids, all_scores
