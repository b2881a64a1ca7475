"""`search`: its arguments, and how the work is divided."""

from __future__ import annotations

import bisect
from collections.abc import Iterator
from typing import Any

import numpy as np
from scipy.special import bdtrc

from .. import _frames, _inputs, _native, _search
from .._progress import Progress, part, reporting
from ._nearest import MAX_CANDIDATES, Batch, Corpus, Scan
from ._partitions import Partition, partitions_of, vector_columns

# Enough to repay the preparation of a partition's rows, which each task repeats.
_QUERIES_PER_TASK = 1024
# The accepted chance that a partition of shuffled rows is searched again because it gave too few.
_RESCAN_PROBABILITY = 0.02
_BYTES_PER_RESULT = 16


def search(
    corpus: _inputs.Matrix,
    queries: _inputs.Matrix,
    k: int = 10,
    metric: str = "cosine",
    *,
    threads: int | None = 1,
    device: str = "auto",
    scheduler: Any = None,
    progress: Progress = False,
) -> _search.Neighbors:
    """Computes `tensorchain.search` on the partitions of `corpus`, which need not fit in memory together.

    Args:
        threads: Threads of each worker's kernel pool. With 1, the parallelism is Dask's.
        scheduler: As in `dask.compute`. By default the active `Client`, or else local threads.
        progress: True for a bar, or a function that receives the fraction on this thread. Its exception ends the call.

    >>> import dask.array as da
    >>> corpus = da.from_array([[1, 0], [0, 1], [3, 4]], chunks=(1, 2))
    >>> ids, scores = search(corpus, [[0, 2]], k=2)
    >>> ids.tolist(), scores.tolist()
    ([[1, 2]], [[1.0, 0.8]])
    """
    metric = _inputs.check_metric(metric)
    k = _inputs.integer("k", k, 1)

    with reporting(progress, "search") as report:
        corpus, queries = _frames.read_each(corpus=corpus, queries=queries)
        corpus = vector_columns("corpus", corpus, scheduler)
        queries = vector_columns("queries", queries, scheduler, _frames.column_names(corpus))
        partitions = partitions_of("corpus", corpus, metric, scheduler)
        blocks = partitions_of("queries", queries, metric, scheduler, vector=True)
        count = blocks[-1].span.stop
        _native.check_bytes(count * k * _BYTES_PER_RESULT, "the results")

        available = min(k, partitions[-1].span.stop)
        depths = _depths(partitions, available, max(count, 1))
        searched = Corpus(partitions, available, depths, Scan(metric, threads, device), scheduler)
        found = np.empty((count, available), np.int64), np.empty((count, available))

        for batch in _batches(blocks, MAX_CANDIDATES // max(sum(depths), 1) + 1):
            share = part(report, batch[0].start / max(count, 1), batch[-1].span.stop / max(count, 1))
            Batch(searched, batch, found, share).search()
        return _search.padded(found, k, metric)


def _depths(partitions: list[Partition], k: int, queries: int) -> list[int]:
    """How many of its nearest rows each partition gives for a query at first. Only the time depends on it."""
    total = partitions[-1].span.stop

    def depth(rows: int) -> int:
        # Of shuffled rows, the number that a partition has among the nearest k is about binomial.
        def suffices(count: int) -> bool:
            return bool(bdtrc(count - 1, k, rows / total) * queries <= _RESCAN_PROBABILITY)

        likely = bisect.bisect_left(range(k), True, key=suffices)
        # A result costs about as much as reading a row, so few queries had better not risk a second reading.
        cheap = min(rows, MAX_CANDIDATES // len(partitions)) // queries
        return min(max(likely, cheap), k, rows)

    return [depth(partition.rows) for partition in partitions]


def _batches(blocks: list[Partition], most: int) -> Iterator[list[Partition]]:
    """The queries of each task, in groups of at most `most` queries that share one reading of the corpus."""
    batch: list[Partition] = []
    for block in blocks:
        for piece in block.split(min(most, _QUERIES_PER_TASK)):
            if batch and piece.span.stop - batch[0].start > most:
                yield batch
                batch = []
            batch.append(piece)
    yield batch
