"""Turns columns of texts, sets or keys into lists of strings, and texts into sparse rows."""

from __future__ import annotations

import json
from collections.abc import Sequence
from collections.abc import Set as AbstractSet
from itertools import chain
from typing import Any, NamedTuple, TypeAlias

import numpy as np

from . import _native
from ._inputs import Rows, choice, column_names, from_dlpack, integer, warn

Column: TypeAlias = Any
"""A value for each row: a list, an array, or a pandas, Polars or Arrow column. A table gives several."""

TERMS = ("trigrams", "words", "sets")


class Texts(NamedTuple):
    """The texts of one argument. A missing value is empty."""

    name: str
    columns: list[list[str]]
    joined: list[str]
    """One text for each row."""

    def cells(self) -> list[str]:
        """Row by row."""
        return self.joined if len(self.columns) == 1 else list(chain.from_iterable(zip(*self.columns, strict=True)))


def as_texts(name: str, data: Column, terms: str) -> Texts:
    cell = _set_text if choice("terms", terms, TERMS) == "sets" else _text
    columns = [[cell(name, value) for value in column] for column in _columns(name, data)]
    return Texts(name, columns, _joined(columns, " | "))


def warn_of_numeric_columns(name: str, data: Column) -> None:
    """As texts, the numbers of a row lose their columns: 1 and 90 equal 90 and 1."""
    if not hasattr(data, "columns"):
        return
    columns = _columns(name, data[:100])
    labels = column_names(data) or range(len(columns))
    numeric = [label for label, column in zip(labels, columns, strict=True) if any(map(_is_number, column))]
    if numeric:
        warn(
            f"{name}: the numbers in the columns {numeric!s:.200} are compared as words, whatever their column and "
            "size; pass only numeric columns to compare vectors, or terms= to confirm that these are texts"
        )


def as_keys(name: str, data: Column, rows: int) -> list[str]:
    """Equal for the rows that agree in each column. A missing value equals an empty one, and an error nothing."""
    columns = [[_text(name, value).strip() for value in column] for column in _columns(name, data)]
    keys = _joined(columns, "\0")
    if unknown := {row for column in columns for row in _native.error_cells(column)}:
        warn(f"{name}: rows with an error match nothing ({len(unknown)} in all, first: row {min(unknown)})")
        # No other key begins with a space.
        keys = [f" {name} {row}" if row in unknown else key for row, key in enumerate(keys)]
    if len(keys) != rows:
        raise ValueError(f"{name}: got {len(keys)} values, expected {rows}, one for each row")
    return keys


def holds_texts(data: Any) -> bool:
    """Whether `data` is a column of strings, or a table of strings and codes. One with fractions is a matrix."""
    data = from_dlpack("data", data)
    if hasattr(data, "nnz") or (isinstance(data, np.ndarray) and data.dtype.kind not in "OUT"):
        return False
    if hasattr(data, "columns"):
        cells = [cell for column in _columns("data", data[:100]) for cell in column if not _is_missing(cell)]
        has_fraction = any(isinstance(cell, float) and not cell.is_integer() for cell in cells)
        return not has_fraction and any(isinstance(cell, str) for cell in cells)
    values = _values("data", data)
    return any(isinstance(value, str) for value in values) or all(map(_is_missing, values))


def text_rows(
    pool: _native.Engine,
    lists: list[Texts],
    terms: str,
    shingles: int | None,
    fold_accents: bool,
    weights: Sequence[float] | None,
) -> list[Rows]:
    """The rows of each list of texts, with the same columns: sets of shingles, or weighted terms."""
    if isinstance(weights, (dict, str, int, float)):
        raise TypeError(f"weights: got {weights!r:.60}, expected a list with a number for each column")
    if weights is not None and (shingles is not None or terms == "sets"):
        raise ValueError("weights: cannot be combined with shingles or terms='sets'")
    if shingles is not None:
        if terms == "sets":
            raise ValueError("shingles: are made of the words of texts; leave out terms='sets'")
        words = integer("shingles", shingles, 1)
        found = [_native.shingles(pool, texts.joined, words, bool(fold_accents)) for texts in lists]
    else:
        for name, columns, _ in lists:
            if weights is not None and len(weights) != len(columns):
                raise ValueError(f"weights: got {len(weights)}, expected {len(columns)}, one for each column of {name}")
        cells = [texts.joined if weights is None else texts.cells() for texts in lists]
        dim, matrices = _native.tfidf(cells, terms, bool(fold_accents), [1.0] if weights is None else list(weights))
        found = [(dim, matrix) for matrix in matrices]
    sides = [Rows(texts.name, len(texts.joined), *matrix) for texts, matrix in zip(lists, found, strict=True)]
    return list(map(_without_gaps, lists, sides))


def _without_gaps(texts: Texts, rows: Rows) -> Rows:
    """Empties the rows whose texts are too incomplete to be in a pair."""
    unmatchable, notes = _native.text_gaps(texts.cells(), max(len(texts.columns), 1))
    for note in notes:
        warn(f"{texts.name}: {note}")
    if not unmatchable:
        return rows
    indptr, indices, values = rows.values
    lengths, stays = np.diff(indptr).astype(np.int64), np.ones(rows.rows, bool)
    stays[unmatchable] = False
    stored = np.repeat(stays, lengths)
    indptr = np.append(0, np.cumsum(lengths * stays)).astype(np.uintp)
    return rows._replace(values=(indptr, indices[stored], values[stored]))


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
    column = from_dlpack(name, column)
    # The elements of a tensor are tensors again, which would not pass for single values.
    if hasattr(type(column), "__dlpack__") and hasattr(column, "ndim"):
        column = np.asanyarray(column)
    if isinstance(column, (str, bytes, set, frozenset, dict)) or not hasattr(column, "__iter__"):
        raise TypeError(f"{name}: got {column!r:.60}, expected a list or a column with a value for each row")
    convert = getattr(column, "to_pylist", None) or getattr(column, "to_list", None)
    return list(column) if convert is None else convert()


def _is_missing(value: Any) -> bool:
    if isinstance(value, (float, np.floating)):
        return bool(np.isnan(value))
    return value is None or type(value).__name__ in ("NAType", "NaTType")


def _is_number(value: Any) -> bool:
    return isinstance(value, (int, float, np.number)) and not _is_missing(value)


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
