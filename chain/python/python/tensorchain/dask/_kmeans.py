"""`kmeans`: its arguments, the first centres, and the best of several runs."""

from __future__ import annotations

import math
from dataclasses import dataclass
from typing import Any

import numpy as np
from dask.base import compute, is_dask_collection
from numpy.typing import ArrayLike

from .. import _kmeans, _native
from .._inputs import Matrix, check_metric, choice, integer
from .._kmeans import KMeansResult
from .._progress import Progress, Report, part, reporting
from . import _lloyd
from ._partitions import check_order, partitions_of, vector_columns
from ._passes import Centers, Passes, Tasks, Weights

# As `init="sampled"` is defined.
_SAMPLE_PER_CENTER = 16
# Three generations of centres in float32, and their sums and intermediate results in float64.
_BYTES_PER_CENTER_VALUE = 40


def kmeans(
    X: Matrix,
    k: int,
    *,
    metric: str = "l2",
    weights: ArrayLike | None = None,
    method: str = "lloyd",
    init: str | Matrix = "sampled",
    n_init: int = 1,
    max_iter: int = 300,
    tol: float | None = None,
    seed: int = 42,
    threads: int | None = 1,
    scheduler: Any = None,
    progress: Progress = False,
) -> KMeansResult:
    """Computes `tensorchain.kmeans` while the rows stay on the workers.

    Every iteration reads all of `X`, so call ``X.persist()`` first if it fits in the workers' memory. The centres and
    a few numbers for each row must fit in this process. `threads`, `scheduler` and `progress` are as in `search`.
    The fraction counts `max_iter` iterations for each run, so it jumps when a run converges.

    Args:
        method: Only ``lloyd``.
        init: ``sampled``, which gathers 16 rows for each centre on one worker, or the `k` first centres.

    >>> import dask.array as da
    >>> result = kmeans(da.from_array([[0], [2], [50]], chunks=(2, 1)), 2, init=[[0], [40]])
    >>> result.centers.tolist(), result.labels.tolist(), result.inertia
    ([[1.0], [50.0]], [0, 0, 1], 2.0)
    """
    if choice("method", method, _kmeans.METHODS) != "lloyd":
        raise ValueError(f"method: got {method!r}, expected 'lloyd' on Dask; tensorchain.kmeans has both")
    if isinstance(init, str) and init != "sampled":
        raise ValueError(f"init: got {init!r}, expected 'sampled' or the first centres on Dask")
    metric = check_metric(metric, _kmeans.METRICS)
    seeds = _native.kmeans_run_seeds(integer("seed", seed, 0, _kmeans.MAX_SEED), integer("n_init", n_init, 1))
    max_iter = integer("max_iter", max_iter, 0)
    tolerance = _kmeans.check_tolerance(tol)

    with reporting(progress, "kmeans") as report:
        X = vector_columns("X", X, scheduler)
        partitions = partitions_of("X", X, metric, scheduler)
        rows = partitions[-1].span.stop
        k = _kmeans.check_k(k, rows)
        if is_dask_collection(weights):
            check_order("weights", weights)
        init, weights = compute(init, weights, traverse=False, scheduler=scheduler)
        weights = None if weights is None else _kmeans.check_weights(weights, rows)
        passes = Passes(partitions, weights, Tasks(metric, threads), scheduler, report)
        given = _kmeans.given_centers(init, X, (k, passes.dim))
        _native.check_bytes(k * passes.dim * _BYTES_PER_CENTER_VALUE, "the centres")

        settled_movement = tolerance * _lloyd.variance(passes) if tolerance > 0 else -math.inf
        training = _Training(passes, k, weights, max_iter, settled_movement)
        if given is not None:
            first = passes.offset.subtract(given.values if given.given is None else given.given)
            best = training.from_centers(_for_metric(first, metric, threads), report)
        else:
            reports = [part(report, run / len(seeds), (run + 1) / len(seeds)) for run in range(len(seeds))]
            best = min(map(training.from_sample, seeds, reports), key=lambda result: result.inertia)
        return passes.offset.restore(best, rows if weights is None else float(weights.sum()))


def _for_metric(centers: Matrix, metric: str, threads: int | None) -> Centers:
    """The caller's centres as one process starts from them: checked, and for the cosine normalised."""
    start = _kmeans.kmeans(centers, len(centers), metric=metric, init=centers, max_iter=0, tol=0, threads=threads)
    return start.centers


@dataclass(frozen=True)
class _Training:
    """What the runs of one call share."""

    passes: Passes
    k: int
    weights: Weights | None
    max_iter: int
    settled_movement: float

    def from_sample(self, seed: int, report: Report | None) -> KMeansResult:
        trained = np.flatnonzero(self.passes.is_trained)
        weights = None if self.weights is None else self.weights[trained]
        size = _SAMPLE_PER_CENTER * self.k
        if size >= len(trained):
            centers = self.passes.seeds(trained, min(self.k, len(trained)), weights, seed)
            return self.from_centers(centers, report, drops_empty=True)

        sample = trained[_native.kmeans_sample(len(trained), weights, size, seed)]
        centers = self.passes.seeds(sample, self.k, None, seed)
        if len(centers) < self.k:
            # One process would now run k-means++ on all rows, which takes k passes.
            raise ValueError(
                f"k: got {self.k}, but only {len(centers)} of the {size} sampled rows are distinct; ask for fewer "
                "clusters, replace repeated rows by weights, or pass the first centres as init"
            )
        return self.from_centers(centers, report)

    def from_centers(self, centers: Centers, report: Report | None, *, drops_empty: bool = False) -> KMeansResult:
        passes = self.passes
        centers, labels, sizes, iterations, converged = _lloyd.iterate(
            passes, centers, self.max_iter, self.settled_movement, report
        )
        if drops_empty and converged and not sizes.all():
            centers = centers[sizes > 0]
            labels = passes.labels(centers)

        # A row without a direction is at distance 1 from every centre.
        zero_weights = passes.is_zero if self.weights is None else self.weights[passes.is_zero]
        inertia = _lloyd.inertia(passes, centers) * passes.common_weight + _lloyd.sum_in_order(zero_weights)
        return KMeansResult(centers, labels.astype(np.int64), inertia, iterations, converged)
