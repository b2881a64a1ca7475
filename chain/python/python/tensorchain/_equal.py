"""Reads the `data` of `dedupe` without a threshold, so that no digit and no column of a record is lost."""

from __future__ import annotations

from typing import Any

import numpy as np
from numpy.typing import NDArray

from ._cells import Column
from ._frames import column_kinds, column_names, components, is_table
from ._inputs import Int8Rows, Matrix, Rows, as_numbers, as_rows, is_sparse
from ._texts import holds_texts


def holds_records(data: Column | Matrix) -> bool:
    """Whether the cells are compared as texts. Beside a text, a number is one more cell that must be equal."""
    if isinstance(data, Int8Rows) or not is_table(data):
        return holds_texts(data)
    kinds = set(column_kinds("data", data))
    return "vectors" not in kinds and kinds != {"number"}


def exact_rows(data: Matrix, against: Matrix) -> list[Rows]:
    """The rows of `data`, and those of `against` if it is given."""
    tables = {"data": components("data", data)}
    if against is not None:
        tables["against"] = components("against", against, column_names(tables["data"]))

    if any(is_sparse(table) or isinstance(table, Int8Rows) for table in tables.values()):
        parts = [as_rows(name, table) for name, table in tables.items()]
        _check_widths([part.dim for part in parts])
        return parts

    arrays = {name: as_numbers(name, table) for name, table in tables.items()}
    _check_widths([array.shape[1] for array in arrays.values()])
    dtype = np.result_type(*arrays.values())
    if np.can_cast(dtype, np.float32):
        return [as_rows(name, array, narrow=True) for name, array in arrays.items()]
    return [_as_bytes(name, array, dtype if dtype.kind in "iu" else np.float64) for name, array in arrays.items()]


def _check_widths(widths: list[int]) -> None:
    if widths[-1] != widths[0]:
        raise ValueError(f"against: got {widths[-1]} columns, expected {widths[0]}")


def _as_bytes(name: str, array: NDArray[Any], dtype: Any) -> Rows:
    """Numbers that float32 would round are equal if their bytes are."""
    values = np.array(array, dtype, order="C")
    for row, column in np.argwhere(~np.isfinite(values))[:1]:
        raise ValueError(f"{name}: row {row}, column {column}: got {values[row, column]}, expected a finite number")
    # This turns -0 into 0.
    values += 0
    stored = values.view(np.uint8)
    return Rows(name, len(stored), stored.shape[1], stored, packed=True)
