"""k-means."""

from __future__ import annotations

from typing import Any, NamedTuple

import numpy as np
from numpy.typing import ArrayLike, NDArray

from . import _native
from ._engine import engine
from ._inputs import (
    Matrix,
    as_array,
    as_dense,
    as_rows,
    check_metric,
    choice,
    column_names,
    decimal_text,
    in_order_of,
    integer,
    unmasked,
)


class KMeansResult(NamedTuple):
    """The best run of `kmeans`."""

    centers: NDArray[np.float32]
    """One row for each cluster. Unless `init` gave them, there are fewer than k if fewer rows are distinct."""
    labels: NDArray[np.int64]
    """The exact nearest centre of each row, ties to the lowest."""
    inertia: float
    """The weighted sum of the squared distances from rows to their centres."""
    iterations: int
    converged: bool


def kmeans(
    X: Matrix,
    k: int,
    *,
    metric: str = "l2",
    weights: ArrayLike | None = None,
    init: str | Matrix = "k-means++",
    n_init: int = 1,
    max_iter: int = 300,
    tol: float = 1e-4,
    seed: int = 0,
    threads: int | None = None,
    device: str = "cpu",
) -> KMeansResult:
    """Clusters rows by Lloyd's algorithm. One seed gives the same result on every machine.

    Args:
        X: Dense or sparse rows.
        k: Clusters, at most as many as rows.
        metric: ``l2``, or ``cosine`` to cluster the rows' directions.
        weights: A weight of at least 0 for each row.
        init: ``k-means++``, ``sampled`` (k-means++ on 16 rows for each centre, which is faster), ``random``, or the
            `k` first centres.
        n_init: Runs from different first centres. The one with the least inertia is returned.
        max_iter: The most iterations of each run.
        tol: A run ends once the centres' squared movement is at most this share of the columns' mean variance.
        seed: Seeds every random draw.

    >>> import tensorchain as tc
    >>> result = tc.kmeans([[0], [2], [50]], 2, init=[[0], [40]])
    >>> result.centers.tolist(), result.labels.tolist(), result.inertia
    ([[1.0], [50.0]], [0, 0, 1], 2.0)
    """
    rows, k = as_rows("X", X), integer("k", k, 1)
    if k > rows.rows:
        raise ValueError(f"k: got {k}, expected at most the {rows.rows} rows of X")
    if (tolerance := float(decimal_text("tol", tol))) < 0:
        raise ValueError(f"tol: got {tol}, expected at least 0")
    centers = None if isinstance(init, str) else as_dense("init", in_order_of(column_names(X), "init", init))
    if centers is not None and (centers.rows, centers.dim) != (k, rows.dim):
        raise ValueError(f"init: got shape {(centers.rows, centers.dim)}, expected {(k, rows.dim)}")
    options = {
        "k": k,
        "metric": check_metric(metric, ("l2", "cosine")),
        "init": choice("init", init, ("k-means++", "random", "sampled")) if centers is None else "",
        "centers": centers,
        "weights": None if weights is None else _weights(weights, rows.rows),
        "n_init": integer("n_init", n_init, 1),
        "max_iter": integer("max_iter", max_iter, 0),
        "tol": tolerance,
        "seed": integer("seed", seed, 0, 2**64 - 1),
    }
    values, labels, inertia, iterations, converged = _native.kmeans(engine(threads, device), rows, options)
    if not len(values):
        raise ValueError("X: got only rows of zeros, expected rows with a direction for the metric 'cosine'")
    return KMeansResult(values.reshape(-1, rows.dim), labels, inertia, iterations, converged)


def _weights(weights: ArrayLike, rows: int) -> NDArray[Any]:
    given = unmasked("weights", weights)
    if given.shape != (rows,):
        raise ValueError(f"weights: got shape {given.shape}, expected ({rows},), one for each row")
    values = as_array("weights", given[:, None])[:, 0]
    if (bad := ~np.isfinite(values) | (values < 0)).any():
        row = bad.argmax()
        raise ValueError(f"weights: row {row}: got {values[row]}, expected a finite number of at least 0")
    if not values.any():
        raise ValueError("weights: got only zeros, expected at least one positive weight")
    return values
