"""The argument `prefer`."""

from __future__ import annotations

import numpy as np
from numpy.typing import NDArray

from . import _native
from ._cells import Column
from ._texts import as_texts


def preferred_order(prefer: Column, rows: int) -> NDArray[np.uint32]:
    """The rows from the highest value to the lowest, ties by the lower row."""
    values = _as_values(prefer)
    if len(values) != rows:
        raise ValueError(f"prefer: got {len(values)} values, expected {rows}, one for each row")
    return _native.preferred_order(values)


def _as_values(prefer: Column) -> NDArray[np.float64] | NDArray[np.int64] | list[str]:
    """Plain numbers as they are. All else is spelled, and read as a column of a file is."""
    dtype = getattr(prefer, "dtype", None)
    if isinstance(dtype, np.dtype) and np.ndim(prefer) == 1 and not np.ma.isMaskedArray(prefer):
        if dtype.kind == "f":
            return np.asarray(prefer, np.float64)
        if np.can_cast(dtype, np.int64) and dtype.kind in "iub":
            return np.asarray(prefer, np.int64)

    texts = as_texts("prefer", prefer, "words")
    if len(texts.columns) != 1:
        raise ValueError(f"prefer: got {len(texts.columns)} columns, expected one")
    return texts.joined
