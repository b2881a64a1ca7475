"""Turns columns of texts, sets or keys into lists of strings, and texts into sparse rows."""

from __future__ import annotations

import json
from collections.abc import Set as AbstractSet
from typing import Any, TypeAlias

import numpy as np

from . import _native
from ._inputs import Rows, choice, integer

Column: TypeAlias = Any
"""A value for each row: a list, an array, or a pandas, Polars or Arrow column. A table gives several."""

TERMS = ("trigrams", "words", "sets")


def as_texts(name: str, data: Column, terms: str) -> list[str]:
    """One text for each row. The cells of a table's row are joined, and a missing value is empty."""
    cell = _set_text if choice("terms", terms, TERMS) == "sets" else _text
    return _joined([[cell(name, value) for value in column] for column in _columns(name, data)], " | ")


def as_keys(name: str, data: Column, rows: int) -> list[str]:
    """Equal for the rows that agree in each column. A missing value equals an empty one."""
    keys = _joined([[_text(name, value).strip() for value in column] for column in _columns(name, data)], "\0")
    if len(keys) != rows:
        raise ValueError(f"{name}: got {len(keys)} values, expected {rows}, one for each row")
    return keys


def holds_texts(data: Any) -> bool:
    """Whether `data` is a column of strings, or a table of strings and codes. One with fractions is a matrix."""
    if hasattr(data, "nnz") or (isinstance(data, np.ndarray) and data.dtype.kind not in "OUT"):
        return False
    if hasattr(data, "columns"):
        cells = [cell for column in _columns("data", data[:100]) for cell in column if not _is_missing(cell)]
        has_fraction = any(isinstance(cell, float) and not cell.is_integer() for cell in cells)
        return not has_fraction and any(isinstance(cell, str) for cell in cells)
    values = _values("data", data)
    return any(isinstance(value, str) for value in values) or all(map(_is_missing, values))


def text_rows(
    pool: _native.Engine, lists: dict[str, list[str]], terms: str, shingles: int | None, fold_accents: bool
) -> list[Rows]:
    """The rows of each named list of texts, with the same columns: sets of shingles, or weighted terms."""
    if shingles is not None:
        if terms == "sets":
            raise ValueError("shingles: are made of the words of texts; leave out terms='sets'")
        words = integer("shingles", shingles, 1)
        return [
            Rows(name, len(texts), *_native.shingles(pool, texts, words, bool(fold_accents)))
            for name, texts in lists.items()
        ]
    dim, matrices = _native.tfidf(list(lists.values()), terms, bool(fold_accents))
    return [Rows(name, len(texts), dim, csr) for (name, texts), csr in zip(lists.items(), matrices, strict=True)]


def _joined(columns: list[list[str]], separator: str) -> list[str]:
    return columns[0] if len(columns) == 1 else [separator.join(cells) for cells in zip(*columns, strict=True)]


def _columns(name: str, data: Column) -> list[list[Any]]:
    if hasattr(type(data), "column_names"):
        return [column.to_pylist() for column in data.columns]
    if hasattr(type(data), "iloc") and data.ndim == 2:
        return [column.tolist() for _, column in data.items()]
    if hasattr(type(data), "get_columns"):
        return [column.to_list() for column in data.get_columns()]
    return [_values(name, data)]


def _values(name: str, column: Column) -> list[Any]:
    if isinstance(column, (str, bytes, set, frozenset, dict)) or not hasattr(column, "__iter__"):
        raise TypeError(f"{name}: got {column!r:.60}, expected a list or a column with a value for each row")
    convert = getattr(column, "to_pylist", None) or getattr(column, "to_list", None)
    return list(column) if convert is None else convert()


def _is_missing(value: Any) -> bool:
    if isinstance(value, (float, np.floating)):
        return bool(np.isnan(value))
    return value is None or type(value).__name__ in ("NAType", "NaTType")


def _text(name: str, value: Any) -> str:
    if isinstance(value, str):
        return value
    if hasattr(value, "__len__"):
        raise TypeError(f"{name}: got {value!r:.60}, expected a text; for lists of tags or ids use terms='sets'")
    if _is_missing(value):
        return ""
    # pandas makes floats of the integers in a column with a missing value.
    return str(int(value) if isinstance(value, (float, np.floating)) and float(value).is_integer() else value)


def _set_text(name: str, value: Any) -> str:
    """A collection as JSON, which the native module splits into its items."""
    if isinstance(value, (list, tuple, AbstractSet, np.ndarray)):
        return json.dumps(sorted(_text(name, item) for item in value), ensure_ascii=False)
    return _text(name, value)
