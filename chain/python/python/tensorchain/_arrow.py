"""Reads tables and columns through Arrow's C interface, which Polars, DuckDB, PyArrow and many others offer."""

from __future__ import annotations

from typing import Any

import numpy as np
from numpy.typing import NDArray

from . import _native

Table = _native.ArrowTable


def is_stream(data: Any) -> bool:
    """Whether Arrow's interface is the only way to its values, as with the result of a query.

    Such an object may give them only once, or compute them anew each time.
    """
    kind = type(data)
    has_own_way = any(hasattr(kind, method) for method in ("to_list", "to_pylist", "get_columns", "iloc", "__array__"))
    return _offers_arrow(data) and not has_own_way


def read_stream(name: str, data: Any) -> Table:
    table = _native.read_arrow(name, data, True)
    if len(table) == 0 and hasattr(type(data), "read_next_batch"):
        raise ValueError(
            f"{name}: got a reader that has no rows left; a reader gives them only once, so keep its .read_all()"
        )
    return table


def view(name: str, data: Any, *, splits_struct: bool = True) -> Table | None:
    """A table or column that is in memory, without a copy. None if it is not in Arrow's layout.

    With `splits_struct`, a column of structs is a table of their fields.
    """
    if isinstance(data, Table):
        return data
    if hasattr(type(data), "iloc"):
        # pandas would convert its other columns, for which it needs PyArrow.
        if data.ndim == 2 or not hasattr(data.dtype, "pyarrow_dtype"):
            return None
        data = data.array.__arrow_array__()
    if not _offers_arrow(data) or _has_polars_objects(data):
        return None
    try:
        return _native.read_arrow(name, data, splits_struct or hasattr(type(data), "columns"))
    except (TypeError, ValueError):
        # It has a type that only its library knows, which the other ways to its values may still convert.
        return None


def to_numpy(table: Table) -> NDArray[Any]:
    """A matrix of its only column's vectors, or of all its columns. Vectors in a single chunk are not copied."""
    dim, columns = table.numbers()
    arrays = [_joined([np.asarray(chunk) for chunk in chunks]) for chunks in columns]
    if dim is not None:
        return arrays[0].reshape(len(table), dim)
    return arrays[0][:, None] if len(arrays) == 1 else np.array(arrays).T


def _offers_arrow(data: Any) -> bool:
    return hasattr(type(data), "__arrow_c_stream__") or hasattr(type(data), "__arrow_c_array__")


def _has_polars_objects(data: Any) -> bool:
    """Polars would hand over their addresses."""
    dtypes: list[Any] = data.dtypes if hasattr(type(data), "get_columns") else [getattr(data, "dtype", None)]
    return any(hasattr(dtype, "is_object") and dtype.is_object() for dtype in dtypes)


def _joined(chunks: list[NDArray[Any]]) -> NDArray[Any]:
    if len(chunks) == 1:
        return chunks[0]
    return np.concatenate(chunks) if chunks else np.empty(0, np.float32)
