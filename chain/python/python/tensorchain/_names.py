"""The names of an index's rows, as arguments."""

from __future__ import annotations

import numbers
from collections.abc import Iterable
from typing import Any, TypeAlias

Names: TypeAlias = str | int | Iterable[str | int]


def as_names(argument: str, names: Names) -> list[str]:
    """Names are strings. An integer stands for its digits, as in the file that an index was built from."""
    values: Any = [names] if isinstance(names, (str, numbers.Integral)) else names
    if hasattr(values, "to_pylist"):
        values = values.to_pylist()
    if isinstance(values, bytes) or not isinstance(values, Iterable):
        raise TypeError(f"{argument}: got {type(names).__name__}, expected strings or integers")
    return [_name(argument, position, value) for position, value in enumerate(values)]


def _name(argument: str, position: int, value: object) -> str:
    if isinstance(value, bool) or not isinstance(value, (str, numbers.Integral)):
        raise TypeError(f"{argument}: position {position}: got {value!r}, expected a string or an integer")
    return str(value)
