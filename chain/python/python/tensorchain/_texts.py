"""Turns columns of texts, sets or keys into lists of strings, and texts into sparse rows."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import chain
from typing import Any, NamedTuple

import numpy as np

from . import _arrow, _native
from ._cells import Column, has_words, is_missing, spelled_columns, values_of
from ._frames import SAMPLE_ROWS, column_kinds, column_names, is_table, read_once, select
from ._inputs import Int8Rows, Rows, choice, integer
from ._warn import warn

TERMS = ("trigrams", "words", "sets")
_SEPARATOR = " | "


class Texts(NamedTuple):
    """The texts of one argument. A missing value is empty."""

    name: str
    labels: list[str]
    """The names of the columns, if they have any."""
    columns: list[list[str]]
    types: list[_native.ColumnType | None]
    joined: list[str]
    """One text for each row."""

    @classmethod
    def of_columns(
        cls, name: str, labels: list[str], columns: list[list[str]], types: list[_native.ColumnType | None]
    ) -> Texts:
        return cls(name, labels, columns, types, _joined(columns, _SEPARATOR))

    def cells(self) -> list[str]:
        """Row by row."""
        return self.joined if len(self.columns) == 1 else list(chain.from_iterable(zip(*self.columns, strict=True)))

    def with_width(self, width: int) -> Texts:
        """With so many columns. Missing ones are empty, and further ones become a part of the first."""
        first, *others = self.columns or [[]]
        if len(self.columns) > width:
            first = _joined([first, *self.columns[width:]], _SEPARATOR)
        empty = [[""] * len(first)] * (width - 1 - len(others))
        return self._replace(columns=[first, *others[: width - 1], *empty])

    def beside(self, other: Texts) -> Texts:
        """The texts in the spelling that they share with another table, whose columns may have other types."""
        if len(self.columns) != len(other.columns):
            return self

        others = other.types
        if self.labels != other.labels and set(self.labels) == set(other.labels):
            others = [other.types[other.labels.index(label)] for label in self.labels]

        changed = list(map(_native.align, self.columns, self.types, others))
        if not any(changed):
            return self
        columns = [new or old for new, old in zip(changed, self.columns, strict=True)]
        return self._replace(columns=columns, joined=_joined(columns, _SEPARATOR))


class TermOptions(NamedTuple):
    """How the terms of texts are counted. The pickle of a `TextIndex` holds these fields by name."""

    terms: str
    fold_accents: bool
    weights: list[float] | None
    split_numbers: bool
    has_default_weights: bool = False

    def cells_of(self, texts: Texts) -> list[str]:
        """Row by row, one text for each weight."""
        if self.weights is None:
            return texts.joined
        if self.has_default_weights:
            return texts.with_width(len(self.weights)).cells()
        if len(self.weights) != len(texts.columns):
            raise ValueError(
                f"weights: got {len(self.weights)}, expected {len(texts.columns)}, one for each column of {texts.name}"
            )
        return texts.cells()


def term_options(
    terms: str, shingles: int | None, fold_accents: bool, weights: Sequence[float] | None, split_numbers: bool
) -> TermOptions:
    if isinstance(weights, (dict, str, int, float)):
        raise TypeError(f"weights: got {weights!r:.60}, expected a list with a number for each column")
    if weights is not None and (shingles is not None or terms == "sets"):
        raise ValueError("weights: cannot be combined with shingles or terms='sets'")
    if split_numbers and (shingles is not None or terms == "sets"):
        raise ValueError("split_numbers: cannot be combined with shingles or terms='sets'")
    return TermOptions(terms, bool(fold_accents), None if weights is None else list(weights), bool(split_numbers))


def as_texts(name: str, data: Column, terms: str) -> Texts:
    are_sets = choice("terms", terms, TERMS) == "sets"
    data = read_once(name, data)
    spelled = spelled_columns(name, data, are_sets)
    return Texts.of_columns(name, column_names(data), [cells for cells, _ in spelled], [kind for _, kind in spelled])


def in_order_of(names: list[str], data: Column, *, leaves_out: bool = True) -> Column:
    """A table with the columns `names` in their order, if it has them. Without `leaves_out` it must have no others."""
    own = column_names(data)
    has_them = set(own) >= set(names) if leaves_out else set(own) == set(names)
    return select(data, names) if len(names) > 1 and has_them and own != names else data


def aligned(lists: list[Texts]) -> list[Texts]:
    """One table as it is, or two in one spelling."""
    if len(lists) == 1:
        return lists
    left, right = lists
    return [left.beside(right), right.beside(left)]


def followed_by(own: Texts, against: Column, terms: str) -> Texts:
    """The texts, and then those of an older table."""
    older = as_texts("against", in_order_of(own.labels, against), terms)
    if len(older.columns) != len(own.columns):
        raise ValueError(f"against: got {len(older.columns)} columns of texts, expected {len(own.columns)}")
    own, older = aligned([own, older])
    columns = [first + second for first, second in zip(own.columns, older.columns, strict=True)]
    return Texts.of_columns(own.name, own.labels, columns, own.types)


def check_inferred_texts(name: str, data: Column) -> None:
    """For a table that only `holds_texts` says is one of texts."""
    if not is_table(data):
        return
    kinds = column_kinds(name, data)
    labels = column_names(data) or list(map(str, range(len(kinds))))

    for label in filter(_native.is_id_name, column_names(data) if len(labels) > 1 else []):
        [(cells, _)] = spelled_columns(name, select(data, [label]))
        if len(set(cells)) == len(cells) > 1:
            raise TypeError(
                f"{name}: the column {label!r} has another id in each row, which would hide duplicates; leave it out, "
                "or pass terms= to compare it as a text"
            )

    # As texts, the numbers of a row lose their columns: 1 and 90 equal 90 and 1.
    numeric = [label for label, kind in zip(labels, kinds, strict=True) if kind == "number"]
    if numeric:
        warn(
            f"{name}: the numbers in the columns {numeric!s:.200} are compared as words, whatever their column and "
            "size; pass only numeric columns to compare vectors, or terms= to confirm that these are texts"
        )


def as_keys(block: Column, right_block: Column, sides: list[Rows]) -> list[list[str]]:
    """The keys of the rows of one side or of two."""
    tables = [as_texts("block", block, "words")]
    if right_block is not None:
        tables.append(as_texts("right_block", right_block, "words"))

    keys = [block_keys(table, side.rows) for table, side in zip(aligned(tables), sides, strict=True)]
    if right_block is not None and (note := _native.unmatched_keys(*keys)):
        warn(f"right_block: {note}")
    return keys


def block_keys(table: Texts, rows: int) -> list[str]:
    """Equal for the rows that agree in each column. A missing value equals an empty one, and an error nothing."""
    name = table.name
    columns = [[cell.strip() for cell in column] for column in table.columns]
    keys = _joined(columns, "\0")
    if unknown := {row for column in columns for row in _native.error_cells(column)}:
        warn(f"{name}: rows with an error match nothing ({len(unknown)} in all, first: row {min(unknown)})")
        # No other key begins with a space.
        keys = [f" {name} {row}" if row in unknown else key for row, key in enumerate(keys)]
    if len(keys) != rows:
        raise ValueError(f"{name}: got {len(keys)} values, expected {rows}, one for each row")
    return keys


def holds_texts(data: Any) -> bool:
    """Whether `data` is a column of texts, or a table of texts and codes. One with fractions is a matrix."""
    if isinstance(data, Int8Rows):
        return False
    if hasattr(data, "nnz") or (isinstance(data, np.ndarray) and data.dtype.kind not in "OUT"):
        return False
    if is_table(data):
        return _is_table_of_texts(data)
    if (arrow := _arrow.view("data", data, splits_struct=False)) is not None:
        return arrow.kinds == ["text"] or (arrow.kinds != ["vectors"] and not any(arrow.texts()[0][0]))
    values = values_of("data", data)
    if any(isinstance(value, str) for value in values) or all(map(is_missing, values)):
        return True
    return any(map(has_words, values[:100]))


def _is_table_of_texts(table: Any) -> bool:
    kinds = column_kinds("data", table)
    are_ids = list(map(_native.is_id_name, column_names(table))) or [False] * len(kinds)
    has_texts = any(kind == "text" and not is_id for kind, is_id in zip(kinds, are_ids, strict=True))
    if "vectors" in kinds or not has_texts:
        return all(kind == "text" for kind in kinds)

    sample = table.head(SAMPLE_ROWS) if hasattr(table, "head") else table[:SAMPLE_ROWS]
    floats = [cells for cells, kind in spelled_columns("data", sample) if kind and kind.example()[0] == "number"]
    return not any("." in cell for cells in floats for cell in cells)


def text_rows(
    pool: _native.Engine,
    lists: list[Texts],
    terms: str,
    shingles: int | None,
    fold_accents: bool,
    weights: Sequence[float] | None,
    split_numbers: bool,
) -> list[Rows]:
    """The rows of each list of texts, with the same columns: sets of shingles, or weighted terms."""
    options = term_options(terms, shingles, fold_accents, weights, split_numbers)
    if shingles is not None:
        if terms == "sets":
            raise ValueError("shingles: are made of the words of texts; leave out terms='sets'")
        words = integer("shingles", shingles, 1)
        dim, matrices = _native.shingles(pool, [texts.joined for texts in lists], words, bool(fold_accents))
    else:
        options = with_default_weights(pool, lists, options)
        dim, matrices = _native.tfidf(pool, [options.cells_of(texts) for texts in lists], options)
        if terms != "sets" and not split_numbers:
            note = _native.number_punctuation_warning(pool, [texts.joined for texts in lists])
            if note is not None:
                warn(f"{lists[0].name}: {note}")

    sides = [Rows(texts.name, len(texts.joined), dim, parts) for texts, parts in zip(lists, matrices, strict=True)]
    return list(map(_without_gaps, lists, sides))


def with_default_weights(pool: _native.Engine, lists: list[Texts], options: TermOptions) -> TermOptions:
    """Weighs down the long columns, unless the caller has chosen weights."""
    width = max(len(texts.columns) for texts in lists)
    if width < 2 or options.weights is not None:
        return options
    cells = list(chain.from_iterable(texts.with_width(width).cells() for texts in lists))
    weights = _native.default_weights(pool, cells, width, options)
    return options._replace(weights=weights, has_default_weights=weights is not None)


def unmatchable_rows(texts: Texts) -> list[int]:
    """The rows whose texts are too incomplete to be in a pair. Warns of all incomplete ones."""
    unmatchable, notes = _native.text_gaps(texts.cells(), max(len(texts.columns), 1))
    for note in notes:
        warn(f"{texts.name}: {note}")
    return unmatchable


def _without_gaps(texts: Texts, rows: Rows) -> Rows:
    """Empties the rows whose texts are too incomplete to be in a pair."""
    unmatchable = unmatchable_rows(texts)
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
