"""Keeps dense blocks for many passes, without gathering them in this process, and takes batches of their rows."""

from __future__ import annotations

import contextlib
import os
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import dask
import numpy as np
from dask.delayed import delayed
from numpy.typing import NDArray

from .. import _inputs
from ._compute import client_of, compute
from ._config import Setting
from ._partitions import Partition

RowList = NDArray[np.uint32]
"""Ascending numbers of rows."""

# The vectors of a batch take this share of a worker thread's memory. Its task needs about four times as much.
_BATCH_SHARE = 1 / 16
_MIN_BATCH_BYTES = 8 << 20
_USUAL_BATCH_BYTES = 64 << 20
_MAX_BATCH_BYTES = 1 << 30
# A block with rows of more batches than this is split once, so that a worker which has spilled it reads it once.
_MAX_TAKES = 3
# The graph of a pass holds a few numbers for each row, and Dask would warn of its size.
_LARGE_GRAPHS = Setting("distributed.admin.large-graph-warning-threshold", "1 PB")


class StoredRows:
    """Blocks that lie on the workers of `client`, or else in temporary files."""

    def __init__(self, partitions: list[Partition], layouts: list[tuple[int, int]], client: Any) -> None:
        self.partitions = partitions
        self.client = client

        dim = layouts[0][0] if layouts else 1
        for part, (own_dim, _) in zip(partitions, layouts, strict=True):
            if own_dim != dim:
                raise ValueError(f"rows: row {part.start} has {own_dim} numbers, but the rows before it have {dim}")
        self.shape = (sum(part.rows for part in partitions), dim)
        self.has_given_values = any(value_bytes == 8 for _, value_bytes in layouts)
        row_bytes = dim * max((value_bytes for _, value_bytes in layouts), default=1)
        self.batch_rows = max(1, _batch_bytes(client) // row_bytes)

    def take(self, batches: list[RowList]) -> list[list[Any]]:
        """For each batch, a `Delayed` of its rows in each block that has some."""
        starts = [part.start for part in self.partitions[1:]]
        shares = [np.split(rows, np.searchsorted(rows, starts)) for rows in batches]

        pieces: list[list[Any]] = [[] for _ in batches]
        for number, part in enumerate(self.partitions):
            wanted = {batch: own[number] - part.start for batch, own in enumerate(shares) if len(own[number])}
            for batch, piece in zip(wanted, self._pieces(part, list(wanted.values())), strict=True):
                pieces[batch].append(piece)
        return pieces

    def _pieces(self, part: Partition, lists: list[RowList]) -> list[Any]:
        if self.client is None or len(lists) <= _MAX_TAKES:
            return [delayed(_select)(part.block, _compact(rows)) for rows in lists]
        split = delayed(_split, nout=len(lists))(part.block, [_compact(rows) for rows in lists])
        # Submitted now, the pieces of one block come before those of the next, and before all tasks that need them.
        pieces: list[Any] = self.client.persist(list(split), fifo_timeout="0ms")
        return pieces


@contextlib.contextmanager
def computed_once(partitions: list[Partition], scheduler: Any) -> Iterator[StoredRows]:
    """Computes and keeps the blocks, until the context ends."""
    partitions = [part for part in partitions if part.rows > 0]
    blocks = [part.block for part in partitions]
    client = client_of(scheduler)

    with contextlib.ExitStack() as stack:
        if client is None:
            parent = dask.config.get("temporary-directory", None)
            folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="tensorchain-", dir=parent))
            paths = [os.path.join(folder, f"{number}.npy") for number in range(len(blocks))]
            # After an error the other tasks run on, while the folder is removed. So no task may create a file.
            for path in paths:
                Path(path).touch()
            layouts = compute(list(map(delayed(_save), blocks, paths)), scheduler, None)
            blocks = list(map(delayed(_load), paths))
        else:
            stack.enter_context(_LARGE_GRAPHS.applied())
            blocks = client.persist(blocks)
            # A traceback would keep them alive.
            stack.callback(client.cancel, blocks)
            layouts = compute(list(map(delayed(_layout), blocks)), scheduler, None)

        stored = [Partition(part.start, part.rows, block) for part, block in zip(partitions, blocks, strict=True)]
        yield StoredRows(stored, layouts, client)


def _batch_bytes(client: Any) -> int:
    workers = [] if client is None else client.scheduler_info()["workers"].values()
    limits = [worker["memory_limit"] / worker["nthreads"] for worker in workers if worker["memory_limit"]]
    if not limits:
        return _USUAL_BATCH_BYTES
    return int(min(max(min(limits) * _BATCH_SHARE, _MIN_BATCH_BYTES), _MAX_BATCH_BYTES))


def _compact(rows: RowList) -> RowList | slice:
    """Consecutive rows need neither a list in the graph nor a copy."""
    first, last = int(rows[0]), int(rows[-1])
    return slice(first, last + 1) if last - first + 1 == len(rows) else rows


def _select(block: NDArray[Any], rows: RowList | slice) -> NDArray[Any]:
    return block[rows]


def _split(block: NDArray[Any], lists: list[RowList | slice]) -> list[NDArray[Any]]:
    return [block[rows] for rows in lists]


def _layout(block: _inputs.Matrix) -> tuple[int, int]:
    """The numbers in a row, and the bytes of each."""
    if not isinstance(block, np.ndarray):
        raise TypeError("rows: got sparse blocks, expected dense vectors; tensorchain.dask.pairs takes sparse ones")
    return block.shape[1], block.itemsize


def _save(block: _inputs.Matrix, path: str) -> tuple[int, int]:
    layout = _layout(block)
    with open(path, "r+b") as file:
        np.save(file, block)
    return layout


def _load(path: str) -> NDArray[Any]:
    return np.asarray(np.load(path, mmap_mode="r"))
