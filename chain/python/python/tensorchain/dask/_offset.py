"""One offset for all partitions of k-means, whose passes work in float32."""

from __future__ import annotations

import math
from typing import Any, NamedTuple

import numpy as np
from dask.delayed import delayed
from numpy.typing import NDArray

from .. import _kmeans
from .._inputs import Matrix
from .._kmeans import KMeansResult
from ._partitions import Partition

_SAMPLE_ROWS = 64
# Rounding to float32 moves a row by at most this share of its length.
_RELATIVE_ERROR = 2.0**-24
# The share of a typical distance by which that may change it.
_TOLERANCE = 1e-3


def sample_of(block: Matrix) -> NDArray[np.float64] | None:
    """A few rows and the corners of the box around all, if the block has kept digits that float32 lacks."""
    if block.dtype != np.float64:
        return None
    return np.vstack([block[:: len(block) // _SAMPLE_ROWS + 1], block.min(axis=0), block.max(axis=0)])


class Offset(NamedTuple):
    """What is subtracted from each row before it is rounded."""

    values: NDArray[np.float64] | None = None
    error: float = 0.0
    """Rounding then moves no row farther than this."""

    @staticmethod
    def of(samples: list[NDArray[np.float64]]) -> Offset:
        """The mean of the samples, if one process would need float64 for it."""
        rows = np.vstack(samples)
        mean: NDArray[Any] = _kmeans.kmeans(rows, 1, threads=1).centers[0]
        if mean.dtype != np.float64:
            return Offset()
        return Offset(mean, _RELATIVE_ERROR * float(np.linalg.norm(np.abs(rows - mean).max(axis=0))))

    def subtract(self, rows: Matrix) -> Matrix:
        return (rows if self.values is None else rows - self.values).astype(np.float32)

    def shifted(self, partition: Partition) -> Partition:
        return Partition(partition.start, partition.rows, delayed(self.subtract)(partition.block))

    def restore(self, result: KMeansResult, weight: float) -> KMeansResult:
        """The result in the units of the rows, whose weights add up to `weight`."""
        if self.values is None:
            return result
        if self.error > _TOLERANCE * math.sqrt(result.inertia / weight):
            raise ValueError(
                f"X: the clusters are too tight for float32, which changes the rows by up to {self.error:.2g} even "
                "without their offset; ask for fewer clusters, or use tensorchain.kmeans"
            )
        return result._replace(centers=result.centers + self.values)
