"""Takes the cells out of lists, arrays and data frames. The native module spells them, as it does those of files.

Columns in Arrow's layout go to the readers of files as they are. Only Python's objects are converted here.
"""

from __future__ import annotations

import datetime as dt
import json
import math
import re
from collections.abc import Mapping
from collections.abc import Set as AbstractSet
from decimal import Decimal
from typing import Any, TypeAlias

import numpy as np

from . import _arrow, _native
from ._dlpack import from_dlpack
from ._frames import frame_columns, is_table

Column: TypeAlias = Any
"""A value for each row: a list, an array, or a pandas, Polars or Arrow column. A table gives several."""

Spelled: TypeAlias = tuple[list[str], _native.ColumnType | None]
"""The text of each cell, and the type of the column unless it holds strings."""

_NARROW_FLOAT = re.compile(r"float(32|16|\b)", re.IGNORECASE)
_NANOSECONDS_PER_SECOND = 10**9
_NUMBERS = (int, float, np.number, np.bool_)


def spelled_columns(name: str, data: Column, are_sets: bool = False) -> list[Spelled]:
    """One column, or each column of a table. A list of numbers is a text only in a column of sets."""
    arrow = _arrow.view(name, data, splits_struct=False)
    if arrow is not None:
        if "vectors" in arrow.kinds and not are_sets:
            raise TypeError(f"{name}: got lists of numbers, expected texts; for lists of tags or ids use terms='sets'")
        return arrow.texts()
    if is_table(data):
        return [spelled for column in frame_columns(data) for spelled in spelled_columns(name, column, are_sets)]
    return [_spell(name, values_of(name, data), are_sets)]


def values_of(name: str, column: Column) -> list[Any]:
    column = from_dlpack(name, column)
    # The elements of a tensor are tensors again, which would not pass for single values.
    if hasattr(type(column), "__dlpack__") and hasattr(column, "ndim"):
        column = np.asanyarray(column)
    if isinstance(column, (str, bytes, set, frozenset, dict)) or not hasattr(column, "__iter__"):
        raise TypeError(f"{name}: got {column!r:.60}, expected a list or a column with a value for each row")
    return _to_list(column)


def is_missing(value: Any) -> bool:
    if isinstance(value, (float, np.floating)):
        return math.isnan(value)
    if isinstance(value, (np.datetime64, np.timedelta64)):
        return bool(np.isnat(value))
    return value is None or type(value).__name__ in ("NAType", "NaTType")


def is_nested(value: Any) -> bool:
    """Whether a value is an object or a list that is compared as JSON. A list of numbers is a vector or a set."""
    if isinstance(value, Mapping):
        return True
    return _is_list(value) and (len(value) == 0 or not all(isinstance(item, _NUMBERS) for item in value))


def has_words(value: Any) -> bool:
    """Whether a value is a string, an object, or a list that begins with one of these."""
    if _is_list(value):
        return any(has_words(item) for item in value[:1])
    return isinstance(value, (str, Mapping))


def _spell(name: str, values: list[Any], are_sets: bool) -> Spelled:
    positions = _native.unspelled(values)
    if all(isinstance(values[at], str) or is_missing(values[at]) for at in positions):
        texts = values.copy()
        spelled, _ = _native.spell([_typed_text(name, values[at]) for at in positions])
        for at, text in zip(positions, spelled, strict=True):
            texts[at] = text
        return texts, None
    cell = _typed_set if are_sets else _typed_text
    return _native.spell([cell(name, value) for value in values])


def _typed_set(name: str, value: Any) -> tuple[str, str]:
    """A collection as JSON, which the native module splits into its items."""
    if isinstance(value, AbstractSet):
        return "nested", f"[{','.join(sorted(_as_json(name, item) for item in value))}]"
    return ("nested", _as_json(name, value)) if _is_list(value) else _typed_text(name, value)


def _is_list(value: Any) -> bool:
    return isinstance(value, (list, tuple)) or (isinstance(value, np.ndarray) and value.ndim > 0)


def _well_formed(text: str) -> str:
    """Half of a surrogate pair, which `json.loads` leaves of a cut emoji, becomes U+FFFD, as it does in a file."""
    try:
        text.encode()
    except UnicodeEncodeError:
        return text.encode("utf-16", "surrogatepass").decode("utf-16", "replace")
    return text


def _to_list(column: Column) -> list[Any]:
    if not hasattr(column, "to_list"):
        return list(column)
    values: list[Any] = column.to_list()
    return list(map(_narrowed, values)) if _NARROW_FLOAT.search(repr(getattr(column, "dtype", None))) else values


def _narrowed(value: Any) -> Any:
    """As a Python float, the float32 0.1 would be 0.10000000149011612."""
    return np.float32(value) if isinstance(value, float) else value


def _typed_text(name: str, value: Any) -> tuple[str, str]:
    """The type of a value, and a text that has all its digits."""
    if isinstance(value, str):
        return "text", _well_formed(value)
    if is_missing(value):
        return "missing", ""
    if isinstance(value, (bool, np.bool_)):
        return "boolean", str(value)
    # NumPy's durations are integers too.
    if isinstance(value, (dt.timedelta, np.timedelta64)):
        return "time", _iso_duration(value)
    if isinstance(value, (int, float, np.integer, np.floating)):
        return "number", str(np.float32(value) if isinstance(value, np.float16) else value)
    if isinstance(value, Decimal):
        return "decimal", str(value)
    if isinstance(value, (dt.date, dt.time)):
        return "time", value.isoformat()
    if isinstance(value, np.datetime64):
        return "time", str(value + np.timedelta64(0, "s"))
    if isinstance(value, (bytes, bytearray)):
        return "text", _decoded(value)
    if is_nested(value):
        return "nested", _as_json(name, value)
    if hasattr(value, "__len__"):
        raise TypeError(f"{name}: got {value!r:.60}, expected a text; for lists of tags or ids use terms='sets'")
    return "text", str(value)


def _as_json(name: str, value: Any) -> str:
    """As JSON Lines would hold it. The native module makes the canonical text of that."""
    if isinstance(value, Mapping):
        members = (f"{_as_json(name, str(key))}:{_as_json(name, member)}" for key, member in value.items())
        return f"{{{','.join(members)}}}"
    if _is_list(value):
        return f"[{','.join(_as_json(name, item) for item in value)}]"

    kind, text = _typed_text(name, value)
    if kind == "missing" or (kind == "number" and not math.isfinite(value)):
        return "null"
    if kind != "text":
        [text], _ = _native.spell([(kind, text)])
    return json.dumps(text, ensure_ascii=False) if kind in ("text", "time") else text


def _iso_duration(value: Any) -> str:
    if isinstance(value, np.timedelta64):
        if np.datetime_data(value.dtype)[0] == "ns":
            return _iso_seconds(int(value.astype(np.int64)))
        # Months and years have no fixed length.
        if not isinstance(value.item(), dt.timedelta):
            return str(value)
        value = value.item()

    microseconds = (value.days * 86_400 + value.seconds) * 1_000_000 + value.microseconds
    return _iso_seconds(microseconds * 1_000 + getattr(value, "nanoseconds", 0))


def _iso_seconds(nanoseconds: int) -> str:
    seconds, fraction = divmod(abs(nanoseconds), _NANOSECONDS_PER_SECOND)
    return f"PT{'-' if nanoseconds < 0 else ''}{seconds}.{fraction:09}S"


def _decoded(value: bytes | bytearray) -> str:
    try:
        return value.decode()
    except UnicodeDecodeError:
        return value.hex()
