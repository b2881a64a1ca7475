"""`dedupe`, whose passes over the rows are Dask graphs.

The native module decides what is compared, as it does on one machine. For each pass it names batches of rows and a
task for each. A task depends on its rows in each block, and Dask brings those together.
"""

from __future__ import annotations

import os
from typing import Any

import dask
import numpy as np
from dask.delayed import delayed
from numpy.typing import NDArray
from scipy.sparse import csr_array

from .. import _frames, _inputs, _native
from .._cells import Column
from .._dedupe import Deduplicated, check_default_metric, keep_mask
from .._engine import engine
from .._preference import preferred_order
from .._progress import Progress, Report, reporting
from .._read import read
from .._recall import attach_report, recall_target
from ._compute import compute
from ._pairs import pairs_of_partitions
from ._parquet import as_paths, parquet_partitions
from ._partitions import partitions_of, vector_columns
from ._stored import RowList, StoredRows, computed_once


def dedupe(
    rows: _inputs.Matrix | str | os.PathLike[str],
    threshold: float,
    *,
    prefer: Column = None,
    recall: float | None = None,
    seed: int = 0,
    metric: str | None = None,
    column: str | None = None,
    threads: int | None = 1,
    scheduler: Any = None,
    progress: Progress = False,
) -> Deduplicated:
    """Computes `tensorchain.dedupe` of dense vectors, and keeps the same rows.

    The vectors stay on the workers. This process needs about 250 bytes for each row, and 80 for each pair. Each
    block is computed once. A cluster persists it, and spills it if memory is short; a local scheduler saves it in Dask's
    ``temporary-directory``. Rows that need float64, such as coordinates, are joined exactly, as by `pairs`.

    Args:
        rows: A Dask array, frame or column of lists; or Parquet files, folders or patterns that all workers can read.
        threshold: As for `tensorchain.dedupe`, and so are `recall` and `seed`. Without a recall, the time grows with
            the square of the rows.
        prefer: As for `tensorchain.dedupe`: values, which may be a Dask array or column, or the name of a column in
            Parquet. They are gathered in this process.
        metric: ``cosine``, ``l2`` or ``dot``. The default is the cosine, except for a table of a few numeric columns.
        column: The column of vectors in Parquet. By default the columns are chosen as the commands choose them.
        threads: As for `search`, and so are `scheduler` and `progress`.

    >>> import dask.array as da
    >>> dedupe(da.from_array([[3, 4], [1, 0], [6, 8]], chunks=(2, 2)), 0.99, recall=0.99).keep.tolist()
    [True, True, False]
    """
    has_metric = metric is not None
    metric = _inputs.check_metric("cosine" if metric is None else metric, _inputs.DENSE_METRICS)
    criteria = {"metric": metric, "threshold": _inputs.threshold_text(threshold, metric)}
    target = recall_target(recall, seed)
    pool = engine(threads, "cpu")
    paths = as_paths(rows)
    if column is not None and not paths:
        raise ValueError(f"column: got {column!r}, which is for Parquet files; pass that column as rows")

    with reporting(progress, "dedupe") as report:
        prefer = _gathered(prefer, paths, scheduler)
        if paths:
            partitions, names = parquet_partitions(paths, column, metric)
        else:
            rows = vector_columns("rows", rows, scheduler)
            partitions, names = partitions_of("rows", rows, metric, scheduler), _frames.column_names(rows)

        reached: tuple[float, str | None] | None
        with computed_once(partitions, scheduler) as stored:
            if not has_metric and len(names) == stored.shape[1]:
                check_default_metric("rows", len(names))
            order = None if prefer is None else preferred_order(prefer, stored.shape[0])
            if _needs_given_values(stored, threshold, scheduler):
                options = {"threshold": threshold, "metric": metric, "threads": threads}
                pairs = pairs_of_partitions(stored.partitions, None, options, scheduler, report)
                removed, kept, scores = _later_rows(pairs if order is None else _by_positions(pairs, order))
                reached = None if target is None else (1.0, "the distances need more digits than float32 has")
            else:
                table = Table(stored, order, criteria, threads, scheduler, report)
                removed, kept, scores, reached = _native.duplicates_in_store(pool, table, criteria, target)

    if order is not None:
        ascending = np.argsort(order[removed])
        removed, kept = (order[positions[ascending]].astype(np.int64) for positions in (removed, kept))
        scores = scores[ascending]
    result = Deduplicated(keep_mask(stored.shape[0], removed), removed, kept, scores)
    attach_report(result, reached)
    return result


def _gathered(prefer: Column, paths: list[str], scheduler: Any) -> Column:
    if isinstance(prefer, str) and paths:
        return [value for path in paths for value in read(path, text=prefer)]
    return compute([prefer], scheduler, None)[0] if dask.is_dask_collection(prefer) else prefer


def _by_positions(pairs: csr_array, order: RowList) -> csr_array:
    """The same pairs, of rows that are numbered by their positions in `order`. The earlier one is the left."""
    positions = np.argsort(order)
    listed = pairs.tocoo()
    ends = np.sort([positions[listed.row], positions[listed.col]], axis=0)
    return csr_array((listed.data, (ends[0], ends[1])), shape=pairs.shape)


def _needs_given_values(stored: StoredRows, threshold: float, scheduler: Any) -> bool:
    """The passes of the native module see only rounded values."""
    if not stored.has_given_values:
        return False
    tasks = [delayed(_least_rounded_distance)(part.block) for part in stored.partitions]
    return bool(threshold < 2 * max(compute(tasks, scheduler, None)))


def _least_rounded_distance(block: NDArray[Any]) -> float:
    return _native.least_rounded_distance(_inputs.as_rows("rows", block, narrow=True, wide=True))


def _later_rows(pairs: csr_array) -> tuple[NDArray[np.int64], NDArray[np.int64], NDArray[np.float64]]:
    """The rows that are paired with an earlier row that stays, the first such row, and their score."""
    kept = np.full(pairs.shape[0], -1, np.int64)
    scores = np.zeros(pairs.shape[0])
    for row in np.flatnonzero(np.diff(pairs.indptr)).tolist():
        if kept[row] < 0:
            span = slice(pairs.indptr[row], pairs.indptr[row + 1])
            is_open = kept[pairs.indices[span]] < 0
            dropped = pairs.indices[span][is_open]
            kept[dropped] = row
            scores[dropped] = pairs.data[span][is_open]

    removed = np.flatnonzero(kept >= 0)
    return removed, kept[removed], scores[removed]


class Table:
    """The rows as the native module sees them: their `shape`, the `batch_rows`, and `run_pass`.

    With an `order`, it sees them in that order.
    """

    def __init__(
        self,
        rows: StoredRows,
        order: RowList | None,
        criteria: dict[str, str],
        threads: int | None,
        scheduler: Any,
        report: Report | None,
    ) -> None:
        self.rows = rows
        self.order = order
        self.shape = rows.shape
        self.batch_rows = rows.batch_rows
        self.criteria = criteria
        self.threads = threads
        self.scheduler = scheduler
        self.report = report

    def run_pass(self, shared: RowList, batches: list[tuple[RowList, bytes]], fraction: float) -> list[bytes]:
        """Runs each task on the `shared` rows and those of its batch, and returns the replies."""
        if self.report is not None:
            self.report(fraction)

        [(pieces, places)] = self._take([shared])
        of_shared = delayed(_joined)(pieces, places) if pieces else None
        of_batches = self._take([rows for rows, _ in batches])
        tasks = [
            delayed(_run_batch)(task, of_shared, pieces, places, self.criteria, self.threads)
            for (_, task), (pieces, places) in zip(batches, of_batches, strict=True)
        ]
        replies: list[bytes] = compute(tasks, self.scheduler, None)
        return replies

    def _take(self, batches: list[RowList]) -> list[tuple[list[Any], RowList | None]]:
        """For each list of positions, the pieces with its rows, and with an `order` the place of each row in those."""
        places: list[RowList | None] = [None] * len(batches)
        if self.order is not None:
            numbers = [self.order[positions] for positions in batches]
            batches = [np.sort(rows) for rows in numbers]
            places = [np.searchsorted(own, rows).astype(np.uint32) for own, rows in zip(batches, numbers, strict=True)]
        return list(zip(self.rows.take(batches), places, strict=True))


def _joined(pieces: list[NDArray[Any]], places: RowList | None) -> NDArray[Any]:
    rows = pieces[0] if len(pieces) == 1 else np.concatenate(pieces)
    return rows if places is None else rows[places]


def _run_batch(
    task: bytes,
    shared: NDArray[Any] | None,
    pieces: list[NDArray[Any]],
    places: RowList | None,
    criteria: dict[str, str],
    threads: int | None,
) -> bytes:
    rows = _joined(pieces, places)
    of_shared = _inputs.as_rows("rows", rows[:0] if shared is None else shared, narrow=True)
    of_batch = _inputs.as_rows("rows", rows, narrow=True)
    return _native.run_batch(engine(threads, "cpu"), task, of_shared, of_batch, criteria)
