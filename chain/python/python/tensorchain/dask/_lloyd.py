"""Lloyd's iteration in the client, with the rules and the order of sums of `kernels/src/kmeans/lloyd.rs`."""

from __future__ import annotations

from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from .._progress import Report, part
from ._passes import Centers, Labels, Passes, Sums

_FLOAT32_MAX = float(np.finfo(np.float32).max)


class Trained(NamedTuple):
    centers: Centers
    labels: Labels
    sizes: NDArray[np.intp]
    iterations: int
    converged: bool


def iterate(passes: Passes, centers: Centers, max_iter: int, settled_movement: float, report: Report | None) -> Trained:
    """Ends when no row moves, the centres repeat, or their squared movement is at most `settled_movement`."""
    k = len(centers)
    step = 1 / (max_iter + 1)
    labels, sums = passes.labels_and_sums(centers, part(report, 0, step))
    sizes = np.bincount(labels[passes.is_trained], minlength=k)
    checkpoint = centers
    iterations = 0
    converged = False

    while not converged and iterations < max_iter:
        if not sizes.all():
            _fill_empty(labels, sizes, passes.deviations(centers))
            sums = passes.sums(labels, k)

        old_centers = centers
        old_labels = labels
        centers = _means(passes, labels, sums, old_centers)
        labels, sums = passes.labels_and_sums(centers, part(report, (iterations + 1) * step, (iterations + 2) * step))
        sizes = np.bincount(labels[passes.is_trained], minlength=k)

        has_moves = (labels != old_labels)[passes.is_trained].any()
        repeats = np.array_equal(centers, old_centers) or np.array_equal(centers, checkpoint)
        movement = sum_in_order(np.square(centers.astype(np.float64) - old_centers))
        is_settled = bool(sizes.all()) and movement <= settled_movement
        converged = not has_moves or repeats or is_settled

        # Brent's checkpoints find a cycle of any length.
        iterations += 1
        if iterations.bit_count() == 1:
            checkpoint = old_centers
    return Trained(centers, labels, sizes, iterations, converged)


def inertia(passes: Passes, centers: Centers) -> float:
    """The sum of the trained rows' squared distances, by the weights that they have in the means."""
    deviations = passes.deviations(centers)
    return sum_in_order(deviations if passes.weights is None else deviations * passes.weights)


def variance(passes: Passes) -> float:
    """The inertia of a single cluster, per column and unit of weight."""
    labels = np.zeros(len(passes.is_trained), np.uint32)
    center = _means(passes, labels, passes.sums(labels, 1), np.zeros((1, passes.dim), np.float32))
    return inertia(passes, center) / (float(_masses(passes, labels, 1)[0]) * passes.dim)


def sum_in_order(values: NDArray[Any]) -> float:
    """`np.sum` adds pairwise, which rounds differently."""
    return float(np.cumsum(values, dtype=np.float64)[-1]) if values.size else 0.0


def _masses(passes: Passes, labels: Labels, k: int) -> NDArray[Any]:
    weights = None if passes.weights is None else passes.weights[passes.is_trained]
    return np.bincount(labels[passes.is_trained], weights, minlength=k)


def _means(passes: Passes, labels: Labels, sums: Sums, old_centers: Centers) -> Centers:
    """A centre stays where it is if it has no rows, or if their directions cancel out."""
    if passes.metric == "cosine":
        divisors = np.sqrt(np.cumsum(np.square(sums), axis=1)[:, -1])
    else:
        divisors = _masses(passes, labels, len(sums))

    moves = divisors > 0
    centers = old_centers.copy()
    centers[moves] = np.clip(sums[moves] / divisors[moves, None], -_FLOAT32_MAX, _FLOAT32_MAX)
    return centers


def _fill_empty(labels: Labels, sizes: NDArray[np.intp], deviations: NDArray[np.float64]) -> None:
    """Gives each empty cluster the row farthest from its centre, among those whose cluster keeps a member."""
    farthest = np.argsort(-deviations, kind="stable")[: np.count_nonzero(deviations)]
    spare_rows = (row for row in farthest if sizes[labels[row]] > 1)
    for cluster, row in zip(np.flatnonzero(sizes == 0), spare_rows, strict=False):
        sizes[labels[row]] -= 1
        sizes[cluster] = 1
        labels[row] = cluster
