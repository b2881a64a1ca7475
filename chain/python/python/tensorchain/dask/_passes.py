"""The passes of k-means over partitioned rows.

Each task is a pure function of one partition, so the scheduler can repeat those of a lost worker. The client receives
a few numbers for each row, and never the rows.

A sum in float64 depends on the order of its terms, and one process adds a cluster's rows in ascending order. So the
running sums travel from each partition to the next. They do so in groups of clusters, which follow each other as in a
pipeline. Labelling costs far more, and runs on all partitions at once.
"""

from __future__ import annotations

import itertools
import math
from dataclasses import dataclass
from typing import Any, TypeAlias

import numpy as np
from dask.delayed import delayed
from numpy.typing import NDArray

from .. import _kmeans, _native, _progress
from .._engine import engine
from .._inputs import Matrix, as_dense, as_rows
from .._progress import Report
from ._compute import compute
from ._offset import Offset, sample_of
from ._partitions import Partition, stack, take

Centers: TypeAlias = NDArray[np.float32]
Labels: TypeAlias = NDArray[np.uint32]
Sums: TypeAlias = NDArray[np.float64]
Weights: TypeAlias = NDArray[np.float32]

# Adding fewer values would not repay the scheduling of a task.
_VALUES_PER_SUM_TASK = 1 << 22
_MAX_GROUPS = 16


@dataclass(frozen=True)
class Tasks:
    """What a worker does with one block of rows."""

    metric: str
    threads: int | None

    def squared_norms(self, block: Matrix) -> NDArray[np.float64]:
        return _native.kmeans_squared_norms(as_rows("X", block, narrow=True), self.metric)

    def survey(self, block: Matrix) -> tuple[int, NDArray[np.bool_], NDArray[np.float64] | None]:
        """The number of columns, which rows lack a direction that the metric needs, and a sample for the offset."""
        rows, dim = block.shape
        is_zero = self.squared_norms(block) == 0 if self.metric == "cosine" else np.zeros(rows, bool)
        return dim, is_zero, sample_of(block)

    def labels(self, block: Matrix, centers: Centers) -> Labels:
        rows = as_rows("X", block, narrow=True)
        return _native.kmeans_labels(engine(self.threads, "cpu"), rows, as_dense("centers", centers), self.metric)

    def deviations(self, block: Matrix, centers: Centers) -> NDArray[np.float64]:
        # The mean of directions that cancel out is the origin, which is no centre for the cosine.
        if not centers.any():
            return self.squared_norms(block)
        rows = as_rows("X", block, narrow=True)
        return _native.kmeans_deviations(engine(self.threads, "cpu"), rows, as_dense("centers", centers), self.metric)

    def add(self, block: Matrix, labels: Labels, weights: Weights | None, group: range, before: Sums | None) -> Sums:
        """Continues the sums of the clusters in `group`."""
        members = np.flatnonzero((labels >= group.start) & (labels < group.stop))
        rows = as_rows("X", block if len(members) == len(labels) else block[members], narrow=True)
        member_weights = None if weights is None else weights[members]

        sums = np.zeros((len(group), rows.dim)) if before is None else before.copy()
        _native.kmeans_add(rows, self.metric, labels[members] - np.uint32(group.start), member_weights, sums)
        return sums

    def seeds(self, blocks: list[Matrix], k: int, weights: Weights | None, seed: int) -> Centers:
        found = _kmeans.kmeans(
            stack(blocks), k, metric=self.metric, weights=weights, max_iter=0, tol=0, seed=seed, threads=self.threads
        )
        return found.centers


class Passes:
    """The rows as the client sees them. Each method computes one graph.

    Attributes:
        offset: What has been subtracted from the rows, and so from all centres.
        is_zero: The rows without a direction, if the metric needs one.
        is_trained: The other rows of positive weight. Only they move centres.
        weights: Each row's weight in the means. None if all are 1.
        common_weight: The factor of the inertia if the caller's weights are equal, since those count as 1 in means.
    """

    def __init__(
        self, partitions: list[Partition], weights: Weights | None, tasks: Tasks, scheduler: Any, report: Report | None
    ) -> None:
        self._partitions = [part for part in partitions if part.rows]
        self._tasks = tasks
        self._scheduler = scheduler
        # Only labelling advances the fraction. The other passes repeat it, so that the caller can stop them too.
        self._repeat_fraction = _progress.part(report, 0, 0)
        self.metric = tasks.metric

        dims, zeros, samples = zip(*self._compute(self._each(tasks.survey)), strict=True)
        if len(set(dims)) > 1:
            raise ValueError(f"X: got partitions of {min(dims)} and {max(dims)} columns, expected the same in all")
        self.dim: int = dims[0]

        self.offset = Offset()
        if given := [sample for sample in samples if sample is not None]:
            self.offset = Offset.of(given)
            self._partitions = list(map(self.offset.shifted, self._partitions))

        self.is_zero: NDArray[np.bool_] = np.concatenate(zeros)
        self.is_trained = ~self.is_zero if weights is None else ~self.is_zero & (weights > 0)
        if not self.is_trained.any():
            raise ValueError(_kmeans.NO_DIRECTIONS)

        self.weights = weights
        self.common_weight = 1.0
        if weights is not None and np.ptp(weights[self.is_trained]) == 0:
            self.weights = self.is_trained.astype(np.float32)
            self.common_weight = float(weights[self.is_trained][0])

    def seeds(self, sample: NDArray[np.intp], k: int, weights: Weights | None, seed: int) -> Centers:
        """At most `k` centres by k-means++ among the ascending rows `sample`, which gather on one worker."""
        blocks = take(self._partitions, sample)
        centers: Centers = self._compute(delayed(self._tasks.seeds)(blocks, k, weights, seed))
        return centers

    def labels(self, centers: Centers) -> Labels:
        return np.concatenate(self._compute(self._each(self._tasks.labels, delayed(centers))))

    def labels_and_sums(self, centers: Centers, report: Report | None) -> tuple[Labels, Sums]:
        """The labels and their `sums`, from one reading of the rows."""
        labels = self._each(self._tasks.labels, delayed(centers))
        labels, sums = compute([labels, self._pipeline(labels, len(centers))], self._scheduler, report)
        return np.concatenate(labels), np.concatenate(sums)

    def sums(self, labels: Labels, k: int) -> Sums:
        """The weighted sum of each cluster's rows. Rows that are not trained add zeros."""
        shares = [delayed(labels[part.span]) for part in self._partitions]
        return np.concatenate(self._compute(self._pipeline(shares, k)))

    def deviations(self, centers: Centers) -> NDArray[np.float64]:
        """The squared distance of each trained row from its nearest centre, and 0 for the others."""
        found = np.concatenate(self._compute(self._each(self._tasks.deviations, delayed(centers))))
        return np.where(self.is_trained, found, 0.0)

    def _pipeline(self, labels: list[Any], k: int) -> list[Any]:
        """The delayed sums of each group of clusters, given the delayed labels of each partition."""
        values = max(part.rows for part in self._partitions) * self.dim
        count = min(k, _MAX_GROUPS, len(self._partitions), math.ceil(values / _VALUES_PER_SUM_TASK))
        groups = [range(*ends) for ends in itertools.pairwise(k * at // count for at in range(count + 1))]

        add = delayed(self._tasks.add)
        sums: list[Any] = [None] * count
        for part, own in zip(self._partitions, labels, strict=True):
            weights = None if self.weights is None else delayed(self.weights[part.span])
            sums = [add(part.block, own, weights, group, before) for group, before in zip(groups, sums, strict=True)]
        return sums

    def _each(self, task: Any, *arguments: Any) -> list[Any]:
        return [delayed(task)(part.block, *arguments) for part in self._partitions]

    def _compute(self, graph: Any) -> Any:
        return compute(graph, self._scheduler, self._repeat_fraction)
