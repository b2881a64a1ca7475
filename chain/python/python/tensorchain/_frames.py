"""Finds the names and the vectors in tables, whichever library holds them. Columns are chosen as those of a file are."""

from __future__ import annotations

import numbers
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

import numpy as np
from numpy.typing import NDArray

from . import _arrow, _native
from ._dlpack import from_dlpack
from ._warn import warn

SAMPLE_ROWS = 100
"""The first rows of a column, which show what its objects are."""


@dataclass(frozen=True)
class Components:
    """The numbers of a table whose columns have been chosen."""

    column_names: list[str]
    values: NDArray[Any]


def read_once(name: str, data: Any) -> Any:
    """`data` in a form that can be read many times at no cost. Call it before an argument is looked at twice."""
    if type(data) is np.ndarray or data is None:
        return data
    if _arrow.is_stream(data):
        return _arrow.read_stream(name, data)
    if hasattr(type(data), "collect") and not hasattr(type(data), "__len__"):
        raise TypeError(f"{name}: got {type(data).__name__}, which has no rows yet; pass the result of its .collect()")
    return from_dlpack(name, data)


def read_each(**arguments: Any) -> list[Any]:
    """As `read_once`, for the arguments of one call. An object that is passed twice is read once."""
    read: dict[int, Any] = {}
    for name, data in arguments.items():
        if id(data) not in read:
            read[id(data)] = read_once(name, data)
    return [read[id(data)] for data in arguments.values()]


def is_table(data: Any) -> bool:
    return not data.is_column if isinstance(data, _arrow.Table) else hasattr(type(data), "columns")


def column_names(data: Any) -> list[str]:
    """The names of a table's columns, if they are distinct strings."""
    if isinstance(data, Components):
        return data.column_names
    if type(data) is np.ndarray or not is_table(data):
        return []
    return _if_distinct_strings(list(data.column_names if hasattr(type(data), "column_names") else data.columns))


def select(table: Any, names: Sequence[str]) -> Any:
    """Some of the `column_names` of a table."""
    if not isinstance(table, (Components, _arrow.Table)):
        return table.select(names) if hasattr(type(table), "column_names") else table[list(names)]

    known = {name: at for at, name in enumerate(table.column_names)}
    positions = [known[name] for name in names]
    if isinstance(table, Components):
        return Components(list(names), table.values[:, positions])
    return table.select(positions)


def column_kinds(name: str, table: Any) -> list[str]:
    """What each column holds: ``number``, ``vectors``, or the name of something else."""
    arrow = _arrow.view(name, table)
    return arrow.kinds if arrow is not None else [kind for _, kind, _, _ in _described(table)]


def components(name: str, data: Any, names: Sequence[str] = ()) -> Any:
    """The `Components` of a table, or the array of an Arrow column. Anything else is only read.

    Args:
        names: The components of the rows that these are compared with. A table must have them, if it has names.
    """
    data = read_once(name, data)
    if type(data) is np.ndarray:
        return data
    if _is_pandas(data) and data.ndim == 1 and len(names) > 1 and (own := _if_distinct_strings(list(data.index))):
        if found := find_names(own, names):
            return data[found]
        if np.ndim(data.iloc[0]) == 0:
            check_names(name, own, names)

    own = column_names(data)
    if found := find_names(own, names):
        table = every_column(name, data if found == own else select(data, found))
        return Components(list(names), table.values)
    chosen = _chosen(name, data)
    check_names(name, column_names(chosen), names)
    return chosen


def every_column(name: str, data: Any) -> Any:
    """As `components`, but no column of a table is left out."""
    if isinstance(data, Components):
        return data
    arrow = _arrow.view(name, data)
    if arrow is None:
        return Components(column_names(data), _frame_values(name, data)) if is_table(data) else data
    if not arrow.is_column:
        values = _arrow.to_numpy(arrow)
        if len(arrow.column_names) > 1:
            _check_integers(name, values, lambda at: _arrow.to_numpy(arrow.select([at]))[:, 0])
        return Components(column_names(arrow), values)
    if arrow.kinds == ["vectors"]:
        return _arrow.to_numpy(arrow)
    return _arrow.to_numpy(arrow)[:, 0] if arrow is data else data


def chosen_positions(name: str, frame: Any) -> list[int]:
    """The columns of a frame that hold the vectors. Warns of those that are left out."""
    positions, notes = _native.choose_columns(name, _described(frame))
    for note in notes:
        warn(f"{name}: {note}")
    return positions


def find_names(own: Sequence[str], wanted: Sequence[str]) -> list[str]:
    """The `own` name for each of several components, which may be in another case. Nothing if one is missing."""
    if len(wanted) < 2:
        return []
    if set(own) >= set(wanted):
        return list(wanted)

    by_lower_case = {name.lower(): name for name in own}
    found = [by_lower_case[name.lower()] for name in wanted if name.lower() in by_lower_case]
    return found if len(by_lower_case) == len(own) and len(set(found)) == len(wanted) else []


def check_names(name: str, own: Sequence[str], expected: Sequence[str]) -> None:
    """Refuses components that could only be matched by position. Another number of them is refused later."""
    if len(own) == len(expected) > 1 and list(own) != list(expected):
        raise ValueError(
            f"{name}: got the columns {list(own)!s:.200}, expected {list(expected)!s:.200}; rename them, or pass "
            "their array to match them by position"
        )


def check_widened(name: str, integers: NDArray[Any], widened: NDArray[Any], first_column: int = 0) -> None:
    """Refuses a matrix of integers that has lost digits as float64."""
    with np.errstate(invalid="ignore"):
        for row, column in np.argwhere(widened.astype(integers.dtype) != integers)[:1]:
            raise ValueError(
                f"{name}: row {row}, column {first_column + column}: {integers[row, column]} has more digits than "
                "float64 holds; subtract an offset from the column, or leave it out"
            )


def frame_columns(frame: Any) -> list[Any]:
    """The columns of a pandas or Polars frame."""
    return [column for _, column in frame.items()] if _is_pandas(frame) else list(frame.get_columns())


def is_sequence(value: Any) -> bool:
    return (
        hasattr(value, "__len__") and not isinstance(value, (str, bytes, dict, set)) and getattr(value, "ndim", 1) > 0
    )


def _chosen(name: str, data: Any) -> Any:
    arrow = _arrow.view(name, data)
    if arrow is not None and not arrow.is_column:
        data, notes = arrow.choose(None)
        for note in notes:
            warn(f"{name}: {note}")
    elif arrow is None and is_table(data):
        positions = chosen_positions(name, data)
        if len(positions) < len(data.columns):
            data = data.iloc[:, positions] if _is_pandas(data) else data[:, positions]
    return every_column(name, data)


def _frame_values(name: str, frame: Any) -> NDArray[Any]:
    if len(frame.columns) == 1 and column_kinds(name, frame) == ["vectors"]:
        return np.asarray(every_column(name, frame_columns(frame)[0]))

    values = np.asarray(frame)
    _check_integers(name, values, lambda at: np.asarray(frame_columns(frame)[at]))
    return values


def _check_integers(name: str, values: NDArray[Any], column_at: Callable[[int], NDArray[Any]]) -> None:
    """Beside a column of floats, integers become float64, which rounds the longest."""
    if values.dtype != np.float64 or not values.size:
        return
    for at in np.flatnonzero(np.maximum(values.max(axis=0), -values.min(axis=0)) >= 2**53).tolist():
        if (column := column_at(at)).dtype.kind in "iu":
            check_widened(name, column[:, None], values[:, at : at + 1], at)


def _described(frame: Any) -> list[tuple[str, str, bool, int]]:
    """The name and the kind of each column, whether its numbers are integers, and the length of its first vector."""
    described = []
    for at, (label, dtype) in enumerate(zip(frame.columns, frame.dtypes, strict=True)):
        code = getattr(dtype, "kind", "O")
        if code in "fiub":
            described.append((str(label), "number", code != "f", 0))
        elif code in "mM":
            described.append((str(label), "dates", False, 0))
        else:
            column = frame.iloc[:, at].dropna() if _is_pandas(frame) else frame[:, at].drop_nulls()
            described.append((str(label), *_kind_of_objects(list(column.head(SAMPLE_ROWS)))))
    return described


def _kind_of_objects(values: list[Any]) -> tuple[str, bool, int]:
    are_lists = bool(values) and all(map(is_sequence, values))
    first = next(filter(len, values), []) if are_lists else values
    given = [value for value in first if value is not None]
    if not given or not all(isinstance(value, numbers.Number | np.bool_) for value in given):
        return "text", False, 0

    are_integers = all(isinstance(value, numbers.Integral | np.bool_) for value in given)
    return ("vectors", are_integers, len(first)) if are_lists else ("number", are_integers, 0)


def _if_distinct_strings(names: list[Any]) -> list[str]:
    return names if all(isinstance(name, str) for name in names) and len(set(names)) == len(names) else []


def _is_pandas(data: Any) -> bool:
    return hasattr(type(data), "iloc")
