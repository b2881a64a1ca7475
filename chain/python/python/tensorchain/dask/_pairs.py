"""`pairs`, from tasks that compare one partition with another."""

from __future__ import annotations

import itertools
from typing import Any

import numpy as np
from dask.delayed import delayed
from scipy.sparse import csr_array

from .. import _frames, _inputs, _pairs
from .._progress import Progress, Report, reporting
from ._compute import compute
from ._partitions import Partition, partitions_of, vector_columns


def pairs(
    X: _inputs.Matrix,
    Y: _inputs.Matrix = None,
    *,
    threshold: float,
    metric: str = "cosine",
    threads: int | None = 1,
    device: str = "auto",
    scheduler: Any = None,
    progress: Progress = False,
) -> csr_array:
    """Computes `tensorchain.pairs` with one task for each pair of partitions. The result must fit in this process.

    `threads`, `scheduler` and `progress` are as in `search`.

    >>> import dask.array as da
    >>> pairs(da.from_array([[1, 0], [0, 1], [3, 4]], chunks=(2, 2)), threshold=0.7).toarray().tolist()
    [[0.0, 0.0, 0.0], [0.0, 0.0, 0.8], [0.0, 0.0, 0.0]]
    """
    metric = "l2" if metric == "euclidean" else metric
    with reporting(progress, "pairs") as report:
        X, Y = _frames.read_each(X=X, Y=Y)
        X = vector_columns("X", X, scheduler)
        left = partitions_of("X", X, metric, scheduler)
        Y = None if Y is None else vector_columns("Y", Y, scheduler, _frames.column_names(X))
        right = None if Y is None else partitions_of("Y", Y, metric, scheduler)
        options = {"threshold": threshold, "metric": metric, "threads": threads, "device": device}
        return pairs_of_partitions(left, right, options, scheduler, report)


def pairs_of_partitions(
    left: list[Partition], right: list[Partition] | None, options: dict[str, Any], scheduler: Any, report: Report | None
) -> csr_array:
    """`options` are those of `tensorchain.pairs`."""
    join = delayed(_pairs.pairs)
    others = left if right is None else right

    corners = []
    tasks = []
    for (i, a), (j, b) in itertools.product(enumerate(left), enumerate(others)):
        if right is not None or i <= j:
            corners.append((a.start, b.start))
            tasks.append(join(a.block, None if right is None and i == j else b.block, **options))
    return _assemble(corners, compute(tasks, scheduler, report), (left[-1].span.stop, others[-1].span.stop))


def _assemble(corners: list[tuple[int, int]], blocks: list[csr_array], shape: tuple[int, int]) -> csr_array:
    rows, columns, scores = [], [], []
    for (top, side), found in zip(corners, blocks, strict=True):
        entries = found.tocoo()
        rows.append(entries.row.astype(np.int64) + top)
        columns.append(entries.col.astype(np.int64) + side)
        scores.append(entries.data)
    return csr_array((np.concatenate(scores), (np.concatenate(rows), np.concatenate(columns))), shape)
