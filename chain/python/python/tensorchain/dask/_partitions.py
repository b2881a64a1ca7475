"""Divides a Dask collection into checked blocks of whole rows."""

from __future__ import annotations

import itertools
from collections.abc import Sequence
from typing import Any, NamedTuple

import dask.array
import numpy as np
import scipy.sparse
from dask.delayed import delayed

from .. import _inputs


class Partition(NamedTuple):
    start: int
    rows: int
    block: Any
    """A `Delayed` of the rows."""

    @property
    def span(self) -> slice:
        return slice(self.start, self.start + self.rows)


def partitions_of(name: str, data: _inputs.Matrix, *, vector: bool = False) -> list[Partition]:
    """The blocks of whole rows of a Dask array or frame. Anything else is one block."""
    if hasattr(data, "to_dask_array"):
        data = data.to_dask_array(lengths=True)
    if not isinstance(data, dask.array.Array):
        block = _convert(name, data, vector)
        return [Partition(0, block.shape[0], delayed(block))]
    if data.dtype.kind == "O" and data.ndim == 2 and data.shape[1] == 1:
        data = data[:, 0] if _holds_lists(data[:, 0]) else data
    is_list_column = data.ndim == 1 and _holds_lists(data)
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
        Partition(start, rows, delayed(_convert)(f"{name}[{start}:{start + rows}]", block, False))
        for start, rows, block in zip(starts, sizes, data.to_delayed().ravel(), strict=False)
        # An empty list column has no dimension.
        if rows or not is_list_column
    ]


def stack(blocks: Sequence[_inputs.Matrix]) -> _inputs.Matrix:
    return scipy.sparse.vstack(blocks, "csr") if scipy.sparse.issparse(blocks[0]) else np.concatenate(blocks)


def _holds_lists(column: Any) -> bool:
    """Whether a Dask array of one dimension has a vector in each element, as a list column of Parquet does."""
    return column.dtype.kind == "O" and column.shape[0] > 0 and np.ndim(column[:1].compute()[0]) == 1


def _convert(name: str, block: _inputs.Matrix, vector: bool) -> _inputs.Matrix:
    """Rows that can be indexed. They are checked here, where an error can still name the partition."""
    # Codes would be indexed without their scales.
    rows = _inputs.as_rows(name, block, narrow=not isinstance(block, _inputs.Int8Rows), vector=vector)
    if isinstance(rows.values, tuple):
        offsets, columns, values = rows.values
        block = scipy.sparse.csr_array((values, columns, offsets), shape=(rows.rows, rows.dim))
        bad = np.searchsorted(offsets, np.flatnonzero(~np.isfinite(values)), "right") - 1
    else:
        block, bad = rows.values, np.flatnonzero(~np.isfinite(rows.values).all(axis=1))
    if len(bad):
        raise ValueError(f"{name}: row {bad[0]}: got NaN or infinity, expected finite numbers")
    return block
