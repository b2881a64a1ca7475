"""Scores of pairs of rows: those that meet a threshold, or all of them."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import numpy as np
from numpy.typing import DTypeLike, NDArray

from . import _native
from ._bits import check_any_metric, comparable_bits, searchable
from ._engine import engine, reporting_to
from ._inputs import Matrix, comparable, scipy_sparse, threshold_text
from ._mapped import warn_of_random_access
from ._progress import Progress, reporting
from ._recall import attach_report, recall_target

if TYPE_CHECKING:
    from scipy.sparse import csr_array


def pairs(
    X: Matrix,
    Y: Matrix | None = None,
    *,
    threshold: float,
    metric: str = "cosine",
    packed: bool = False,
    recall: float | None = None,
    seed: int = 0,
    threads: int | None = None,
    device: str = "auto",
    progress: Progress = False,
) -> csr_array:
    """Every pair of rows whose score is at least `threshold`, or whose distance is at most that. Needs SciPy.

    The threshold is the decimal number that it prints as, and the comparison is exact. The other arguments are those
    of `search`. Two rows of zeros have a cosine of 0, and by Jaccard they are no pair at a threshold above 0.

    With `recall`, such as 0.99, many dense rows are joined faster, and some pairs may be missed. No pair is false, and
    scores are exact. The result then has the attributes `recall`, `exact` and `exact_reason`. Its `recall` is an
    estimate of the share of a row's partners that were found, averaged over the distinct rows that have any.

    Returns:
        Rows of X × rows of Y, with sorted indices. Without `Y`, each pair of different rows of `X` once, above the
        diagonal. A pair whose score is 0 is a stored zero, so list the pairs with ``.tocoo()``, not ``.nonzero()``.

    >>> import tensorchain as tc
    >>> found = tc.pairs([[3, 4], [1, 0], [4, 3]], threshold=0.8).tocoo()
    >>> list(zip(found.row.tolist(), found.col.tolist(), found.data.tolist()))
    [(0, 2, 0.96), (1, 2, 0.8)]
    """
    metric = check_any_metric(metric, packed)
    sparse = scipy_sparse("pairs")
    limit = threshold_text(threshold, metric)
    target = recall_target(recall, seed)
    pool = engine(threads, device)

    sides = ("X", X), None if Y is None else ("Y", Y)
    # Booleans go to the sparse join by Jaccard, because it need not compare all pairs.
    are_bits = packed or metric == "hamming"
    left, right = comparable_bits(*sides, metric, packed) if are_bits else comparable(*sides, metric)
    if target is not None:
        warn_of_random_access(left, None if Y is None else right)
    with reporting(progress, "pairs") as report:
        (offsets, ids, scores), reached = _native.join(
            reporting_to(pool, report), left, None if Y is None else right, metric, limit, target
        )

    result = sparse.csr_array((scores, ids, offsets), shape=(left.rows, right.rows))
    attach_report(result, reached)
    return result


def distances(
    X: Matrix,
    Y: Matrix | None = None,
    metric: str = "l2",
    *,
    packed: bool = False,
    dtype: DTypeLike = np.float64,
    threads: int | None = None,
    device: str = "auto",
    progress: Progress = False,
) -> NDArray[Any]:
    """The score that `search` gives each row of `X` with each row of `Y`, or of `X` again.

    For ``l2`` and ``hamming`` that is the distance, which is exactly 0 for equal rows. Otherwise it is the similarity.
    With ``dtype="float32"`` each score is rounded to that type, which is faster for the ``l2`` of dense rows.

    >>> import tensorchain as tc
    >>> tc.distances([[0, 0], [3, 4]]).tolist()
    [[0.0, 5.0], [5.0, 0.0]]
    """
    metric = check_any_metric(metric, packed)
    if (kind := np.dtype(dtype)) not in (np.float32, np.float64):
        raise ValueError(f"dtype: got {kind}, expected float32 or float64")
    left, right = searchable(("X", X), None if Y is None else ("Y", Y), metric, packed)
    shape = (left.rows, right.rows)
    with reporting(progress, "distances") as report:
        pool = engine(threads, device, report)
        if not left.is_sparse and metric not in ("jaccard", "hamming"):
            return _native.score_matrix(pool, left, right, metric, kind == np.float32).reshape(shape)
        _native.check_results(left.rows * right.rows)
        (_, ids, scores), _ = _native.search(pool, right, left, metric, None, None)
        result = np.empty(shape, kind)
        np.put_along_axis(result, ids.reshape(shape), scores.reshape(shape), axis=1)
        return result
