"""Scores of pairs of rows: those that meet a threshold, or all of them."""

from __future__ import annotations

from decimal import Decimal
from typing import TYPE_CHECKING

import numpy as np
from numpy.typing import NDArray

from . import _native
from ._engine import engine
from ._inputs import Matrix, check_metric, comparable, scipy_sparse, threshold_text

if TYPE_CHECKING:
    from scipy.sparse import csr_array


def pairs(
    X: Matrix,
    Y: Matrix | None = None,
    *,
    threshold: float,
    metric: str = "cosine",
    threads: int | None = None,
    device: str = "cpu",
) -> csr_array:
    """Every pair of rows whose score is at least `threshold`, or whose ``l2`` distance is at most that. Needs SciPy.

    The threshold is the decimal number that it prints as, and the comparison is exact. The other arguments are those
    of `search`. Two rows of zeros have a cosine of 0 and a Jaccard index of 1.

    Returns:
        Rows of X × rows of Y, with sorted indices. Without `Y`, each pair of different rows of `X` once, above the
        diagonal. A pair whose score is 0 is a stored zero, so list the pairs with ``.tocoo()``, not ``.nonzero()``.

    >>> import tensorchain as tc
    >>> found = tc.pairs([[3, 4], [1, 0], [4, 3]], threshold=0.8).tocoo()
    >>> list(zip(found.row.tolist(), found.col.tolist(), found.data.tolist()))
    [(0, 2, 0.96), (1, 2, 0.8)]
    """
    metric = check_metric(metric)
    sparse, limit, pool = scipy_sparse("pairs"), threshold_text(threshold, metric), engine(threads, device)
    left, right = comparable(("X", X), None if Y is None else ("Y", Y), metric)
    shape = (left.rows, right.rows)
    if not left.is_sparse or (metric in ("cosine", "jaccard") and Decimal("0.0001") <= Decimal(limit) <= 1):
        offsets, ids, scores = _native.join(pool, left, None if Y is None else right, metric, limit)
        return sparse.csr_array((scores, ids, offsets), shape=shape)
    # The sparse join has no bound for these metrics and thresholds, but the search does.
    offsets, ids, scores = _native.search(pool, right, left, metric, None, limit)
    result = sparse.csr_array((scores, ids, offsets), shape=shape)
    result.sort_indices()
    return sparse.csr_array(sparse.triu(result, 1)) if Y is None else result


def distances(
    X: Matrix,
    Y: Matrix | None = None,
    metric: str = "l2",
    *,
    threads: int | None = None,
    device: str = "cpu",
) -> NDArray[np.float64]:
    """The score that `search` gives each row of `X` with each row of `Y`, or of `X` again.

    For ``l2`` that is the distance, which is exactly 0 for equal rows. For the other metrics it is the similarity.

    >>> import tensorchain as tc
    >>> tc.distances([[0, 0], [3, 4]]).tolist()
    [[0.0, 5.0], [5.0, 0.0]]
    """
    metric = check_metric(metric)
    left, right = comparable(("X", X), None if Y is None else ("Y", Y), metric)
    shape, pool = (left.rows, right.rows), engine(threads, device)
    if not left.is_sparse:
        return _native.score_matrix(pool, left, right, metric).reshape(shape)
    _native.check_results(left.rows * right.rows)
    _, ids, scores = _native.search(pool, right, left, metric, None, None)
    result = np.empty(shape)
    np.put_along_axis(result, ids.reshape(shape), scores.reshape(shape), axis=1)
    return result
