"""Divides a Dask collection into checked blocks of whole rows."""

from __future__ import annotations

import itertools
from collections.abc import Sequence
from typing import Any, NamedTuple

import dask.array
import numpy as np
import scipy.sparse
from dask.delayed import delayed
from dask.utils import key_split
from numpy.typing import NDArray

from .. import _frames, _inputs
from ._config import Setting

# Dask would join Parquet files of which only some columns are read, although one column may be most of a file. The
# partitions would then no longer be those that were counted.
_FIXED_PARTITIONS = Setting("optimization.tune.active", False)
# Dask's tasks that hand on rows in the order in which they arrive.
_SHUFFLE_TASKS = ("shuffle-partition", "shuffle-transfer", "hash-join-transfer")


class Partition(NamedTuple):
    start: int
    rows: int
    block: Any
    """A `Delayed` of the rows."""
    local: _inputs.Matrix | None = None
    """The rows, if this process has them."""

    @property
    def span(self) -> slice:
        return slice(self.start, self.start + self.rows)

    def select(self, rows: slice | NDArray[np.integer[Any]]) -> Any:
        """A `Delayed` of some rows. Its graph does not carry the other local rows to a cluster."""
        return self.block[rows] if self.local is None else delayed(self.local[rows])

    def split(self, size: int) -> list[Partition]:
        """Pieces of at most `size` rows."""
        if self.rows <= size:
            return [self]
        return [
            Partition(self.start + first, min(size, self.rows - first), self.select(slice(first, first + size)))
            for first in range(0, self.rows, size)
        ]


def vector_columns(name: str, data: _inputs.Matrix, scheduler: Any, names: Sequence[str] = ()) -> _inputs.Matrix:
    """A table with only the columns that hold its vectors. `names` are those of the rows that it is compared with."""
    if not dask.is_dask_collection(data):
        return _frames.components(name, data, names)
    if not _frames.is_table(data) or len(data.columns) == 1:
        return data
    if found := _frames.find_names(_frames.column_names(data), names):
        return data[found]

    positions = _frames.chosen_positions(name, _first_rows(data, scheduler))
    chosen = data if len(positions) == len(data.columns) else data.iloc[:, positions]
    _frames.check_names(name, _frames.column_names(chosen), names)
    return chosen


def check_order(name: str, collection: Any) -> None:
    """A row is known by its position, so each computation must give the same order: ours, and the caller's."""
    tasks = {key_split(key) for key in collection.__dask_graph__()}
    if any(shuffle in task for task in tasks for shuffle in _SHUFFLE_TASKS):
        raise ValueError(
            f"{name}: its graph has a shuffle, as after a merge or a sort, so its rows can come in another order each "
            "time; call .persist() on it first, and use that also with the result"
        )


def partitions_of(
    name: str, data: _inputs.Matrix, metric: str, scheduler: Any, *, vector: bool = False
) -> list[Partition]:
    """The blocks of whole rows of a Dask array or frame. Anything else is one block.

    A block is float64 if its scores by `metric` may depend on the digits that float32 lacks.
    """
    if hasattr(data, "to_dask_array"):
        data = _frame_to_array(name, data, scheduler)
    elif isinstance(data, dask.array.Array):
        check_order(name, data)
    if not isinstance(data, dask.array.Array):
        block = _convert(name, data, metric, vector)
        return [Partition(0, block.shape[0], delayed(block), block)]

    column = data[:, 0] if data.ndim == 2 and data.shape[1] == 1 else data
    is_list_column = column.ndim == 1 and _holds_lists(column, scheduler)
    if is_list_column:
        data = column
    if data.ndim == 1 and vector and not is_list_column:
        data = data[None]
    if data.ndim != 2 and not is_list_column:
        raise ValueError(f"{name}: got shape {data.shape}, expected two dimensions (rows, columns)")
    if np.isnan(data.shape).any():
        raise ValueError(f"{name}: got chunks of unknown size; call .compute_chunk_sizes() first")
    if data.ndim == 2 and len(data.chunks[1]) > 1:
        data = data.rechunk({1: -1})

    sizes = data.chunks[0]
    starts = itertools.accumulate(sizes, initial=0)
    return [
        Partition(start, rows, delayed(convert_chunk)(f"{name}[{start}:{start + rows}]", block, metric, rows))
        for start, rows, block in zip(starts, sizes, data.to_delayed().ravel(), strict=False)
        # An empty list column has no dimension.
        if rows or not is_list_column
    ]


def take(partitions: list[Partition], ids: NDArray[np.integer[Any]]) -> list[Any]:
    """The rows with the ascending `ids`, as a `Delayed` for each partition that has some."""
    shares = np.split(ids, np.searchsorted(ids, [part.start for part in partitions[1:]]))
    return [part.select(own - part.start) for part, own in zip(partitions, shares, strict=True) if len(own)]


def stack(blocks: Sequence[_inputs.Matrix]) -> _inputs.Matrix:
    return scipy.sparse.vstack(blocks, "csr") if scipy.sparse.issparse(blocks[0]) else np.concatenate(blocks)


def _frame_to_array(name: str, frame: Any, scheduler: Any) -> Any:
    with _FIXED_PARTITIONS.applied():
        check_order(name, frame.optimize())
        # The index gives the lengths without reading a column.
        lengths = frame.index.map_partitions(len).compute(scheduler=scheduler)
        if len(lengths) != frame.npartitions:
            # The optimiser still changes the partitions, as it may after a repartition by size.
            frame = frame.optimize()
            lengths = frame.map_partitions(len).compute(scheduler=scheduler)
        return frame.to_dask_array(lengths=tuple(lengths))


def _first_rows(frame: Any, scheduler: Any) -> Any:
    """A pandas frame that shows what the columns hold. Only objects need to be computed for that."""
    if any(dtype.kind == "O" and "str" not in dtype.name for dtype in frame.dtypes):
        for number in range(frame.npartitions):
            rows = frame.get_partition(number).compute(scheduler=scheduler)
            if len(rows):
                return rows
    return frame._meta


def _holds_lists(column: Any, scheduler: Any) -> bool:
    """Whether a Dask array of one dimension has a vector in each element, as a list column of Parquet does."""
    if column.dtype.kind != "O" or not column.shape[0] > 0:
        return False
    return np.ndim(column[:1].compute(scheduler=scheduler)[0]) == 1


def convert_chunk(name: str, block: _inputs.Matrix, metric: str, rows: int) -> _inputs.Matrix:
    """Dask trusts the declared size of a chunk, and the ids of all later rows depend on it."""
    block = _convert(name, block, metric, vector=False)
    if block.shape[0] != rows:
        raise ValueError(f"{name}: got {block.shape[0]} rows, expected {rows} as Dask has declared for this partition")
    return block


def _convert(name: str, block: _inputs.Matrix, metric: str, vector: bool) -> _inputs.Matrix:
    """Rows that can be indexed. They are checked here, where an error can still name the partition."""
    # Codes would be indexed without their scales.
    rows = _inputs.as_rows(
        name, block, narrow=not isinstance(block, _inputs.Int8Rows), vector=vector, wide=metric == "l2"
    )
    if isinstance(rows.values, tuple):
        offsets, columns, values = rows.values
        block = scipy.sparse.csr_array((values, columns, offsets), shape=(rows.rows, rows.dim))
        bad = np.searchsorted(offsets, np.flatnonzero(~np.isfinite(values)), "right") - 1
    else:
        block = rows.values if rows.given is None else rows.given
        bad = np.flatnonzero(~np.isfinite(rows.values).all(axis=1))
    if len(bad):
        raise ValueError(f"{name}: row {bad[0]}: got NaN or infinity, expected finite numbers")
    return block
