"""k-means."""

from __future__ import annotations

from typing import Any, NamedTuple

import numpy as np
from numpy.typing import ArrayLike, NDArray

from . import _native
from ._engine import engine
from ._frames import column_names, components, read_each
from ._inputs import Matrix, Rows, as_array, as_dense, as_rows, check_metric, choice, decimal_text, integer, unmasked
from ._mapped import warn_of_random_access
from ._progress import Progress, reporting
from ._tables import Columns, Tabular
from ._warn import warn

METHODS = ("lloyd", "local")
METRICS = ("l2", "cosine")
MAX_SEED = 2**64 - 1
NO_DIRECTIONS = "X: got only rows of zeros, expected rows with a direction for the metric 'cosine'"


class _KMeansFields(NamedTuple):
    centers: NDArray[np.floating[Any]]
    """One row for each cluster. Unless `init` gave them, there are fewer than k if fewer rows are distinct.

    They are float32, or float64 for rows that need it, such as coordinates and times.
    """
    labels: NDArray[np.int64]
    """The exact nearest centre of each row, ties to the lowest. With ``exact_labels=False``, a near one.

    By cosine, it is the nearest of the row once that is normalised and rounded to float32.
    """
    inertia: float
    """The weighted sum of the squared distances from rows to their centres."""
    iterations: int
    converged: bool
    """Usually false for the local method, which does not wait for that."""


class KMeansResult(_KMeansFields, Tabular):
    """The best run of `kmeans`. It unpacks into `centers`, `labels`, `inertia`, `iterations` and `converged`."""

    __slots__ = ()

    @property
    def table(self) -> Columns:
        """All rows as the columns ``row`` and ``cluster``."""
        return {"row": np.arange(len(self.labels), dtype=np.int64), "cluster": self.labels}


def kmeans(
    X: Matrix,
    k: int,
    *,
    metric: str = "l2",
    weights: ArrayLike | None = None,
    method: str | None = None,
    init: str | Matrix | None = None,
    n_init: int = 1,
    max_iter: int = 300,
    tol: float | None = None,
    full_round: bool = True,
    exact_labels: bool = True,
    seed: int = 42,
    threads: int | None = None,
    device: str = "auto",
    progress: Progress = False,
) -> KMeansResult:
    """Clusters rows by k-means. One seed gives the same result on every machine.

    Args:
        X: Dense or sparse rows, or the result of `quantize_int8`. float16, int8 and uint8 are read as they are.
        k: Clusters, at most as many as rows.
        metric: ``l2``, or ``cosine`` to cluster the rows' directions.
        weights: A weight of at least 0 for each row.
        method: ``lloyd``, or ``local``, which compares each row only with nearby centres and is much faster for a
            large `k`. That usually runs 12 iterations, and uses neither `init` nor `tol`. Where it does not suit the
            rows, Lloyd's algorithm runs instead. By default it is ``local`` if rows times columns times `k` is at least a
            billion and the call gives neither `init` nor `tol`.
        init: ``k-means++`` (the default), ``sampled`` (k-means++ on 16 rows for each centre, which is faster),
            ``random``, or the `k` first centres.
        n_init: Runs from different first centres. The one with the least inertia is returned.
        max_iter: The most iterations of each run.
        tol: A run ends once the centres' squared movement is at most this share of the columns' mean variance; by
            default 0.0001.
        full_round: Lets the local method compare all rows with all centres once, if a sample shows the need.
        exact_labels: If false, the local method returns its own labels and their inertia, which saves most of its time
            at a large `k`. The centres are the same.
        seed: Seeds every random draw.
        progress: As for `search`. The fraction jumps when a run converges.

    >>> import tensorchain as tc
    >>> result = tc.kmeans([[0], [2], [50]], 2, init=[[0], [40]])
    >>> result.centers.tolist(), result.labels.tolist(), result.inertia
    ([[1.0], [50.0]], [0, 0, 1], 2.0)
    """
    X, init = read_each(X=X, init=init)
    X = components("X", X)
    metric = check_metric(metric, METRICS)
    rows = as_rows("X", X, narrow=True, wide=metric == "l2")
    k = check_k(k, rows.rows)
    max_iter = integer("max_iter", max_iter, 0)
    if method is None:
        is_local = init is None and tol is None and _native.kmeans_prefers_local(rows.rows, rows.dim, k, max_iter)
    else:
        is_local = choice("method", method, METHODS) == "local"
    init = "k-means++" if init is None else init
    centers = given_centers(init, X, (k, rows.dim))
    options = {
        "k": k,
        "metric": metric,
        "is_local": is_local,
        "init": choice("init", init, ("k-means++", "random", "sampled")) if centers is None else "",
        "centers": centers,
        "weights": None if weights is None else check_weights(weights, rows.rows),
        "n_init": integer("n_init", n_init, 1),
        "max_iter": max_iter,
        "tol": check_tolerance(tol),
        "full_round": _boolean("full_round", full_round),
        "exact_labels": _boolean("exact_labels", exact_labels),
        "seed": integer("seed", seed, 0, MAX_SEED),
    }
    if is_local:
        warn_of_random_access(rows)

    with reporting(progress, "kmeans") as report:
        fitted = _native.kmeans(engine(threads, device, report), rows, options)
        values, labels, inertia, iterations, converged, lloyd_reason = fitted
        if not len(values):
            raise ValueError(NO_DIRECTIONS)
    if method == "local" and lloyd_reason is not None:
        warn(f"method: Lloyd's algorithm ran instead of 'local', because {lloyd_reason}")
    return KMeansResult(values.reshape(-1, rows.dim), labels, inertia, iterations, converged)


def check_k(k: int, rows: int) -> int:
    k = integer("k", k, 1)
    if k > rows:
        raise ValueError(f"k: got {k}, expected at most the {rows} rows of X")
    return k


def check_tolerance(tol: float | None) -> float:
    if tol is None:
        return _native.KMEANS_TOLERANCE
    tolerance = float(decimal_text("tol", tol))
    if tolerance < 0:
        raise ValueError(f"tol: got {tol}, expected at least 0")
    return tolerance


def given_centers(init: str | Matrix, X: Matrix, shape: tuple[int, int]) -> Rows | None:
    """The centres in `init` with the columns of `X`, unless it names a way to choose them."""
    if isinstance(init, str):
        return None
    centers = as_dense("init", components("init", init, column_names(X)), wide=True)
    if (centers.rows, centers.dim) != shape:
        raise ValueError(f"init: got shape {(centers.rows, centers.dim)}, expected {shape}")
    return centers


def check_weights(weights: ArrayLike, rows: int) -> NDArray[np.float32]:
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


def _boolean(name: str, value: Any) -> bool:
    if not isinstance(value, (bool, np.bool_)):
        raise TypeError(f"{name}: got {value!r}, expected True or False")
    return bool(value)
