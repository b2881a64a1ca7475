"""Turns the `data` of `dedupe` and `groups`, which may be texts, bits or vectors, into the rows that are compared."""

from __future__ import annotations

import itertools
from collections.abc import Sequence
from decimal import Decimal
from typing import Any, NamedTuple

import numpy as np

from . import _native
from ._bits import as_bits
from ._cells import Column
from ._engine import reporting_to
from ._frames import column_names, components, read_once
from ._inputs import Matrix, Rows, as_rows, integer, threshold_text, warn_if_packed
from ._mapped import is_mapped
from ._progress import Report, part
from ._texts import (
    TermOptions,
    Texts,
    as_texts,
    check_inferred_texts,
    followed_by,
    holds_texts,
    term_options,
    text_rows,
    unmatchable_rows,
)

# The usual share of turning texts into rows in the time of a call. Few texts share a shingle, so that join is quick.
_TERMS_SHARE = 0.3
_SHINGLES_SHARE = 0.7
# By these metrics, a threshold means about the same for terms and for shingles.
_EITHER_SCORE = ("cosine", "jaccard")
DEFAULT_SHINGLES = 5


class ComparedTexts(NamedTuple):
    """What `dedupe` and `groups` need of texts beside the rows of their terms."""

    cells: list[str]
    width: int
    is_long: list[bool]
    """For each row, whether it is compared by its shingles. It then has no terms."""
    shingles: int
    shingle_metric: str
    options: TermOptions


class Compared(NamedTuple):
    rows: Rows
    metric: str
    texts: list[str] | None
    """The text of each row, if the rows were made of texts."""
    share: float
    """The part of the call's progress that the reading took."""
    named_columns: int = 0
    """The number of components, if each is a named column of a table."""
    wording: ComparedTexts | None = None
    unmatchable: list[int] | None = None
    """The rows of incomplete texts, if the rows of terms do not show them."""
    older: Rows | None = None
    """The vectors of an older table."""
    older_texts: int = 0
    """So many of the last `rows` are the texts of an older table."""

    def options(self, threshold: float, target: object) -> dict[str, Any]:
        """For the native module, without the options that say which rows are kept."""
        limit = threshold_text(threshold, self.metric)
        return {
            "metric": self.metric,
            "threshold": limit,
            "unmatchable": self._unmatchable(limit),
            "target": target,
            "is_mapped": is_mapped(self.rows) or (self.older is not None and is_mapped(self.older)),
        }

    def _unmatchable(self, limit: str) -> list[int]:
        """The rows of missing and incomplete texts, if the join would pair them. Leaving rows out copies the others."""
        if self.unmatchable is not None:
            return self.unmatchable
        if self.texts is None or (self.metric != "l2" and Decimal(limit) > 0):
            return []
        indptr, _, _ = self.rows.values
        return [int(row) for row in np.flatnonzero(np.diff(indptr) == 0)]


class Reading(NamedTuple):
    """The arguments that say how `data` is read."""

    metric: str
    packed: bool
    weights: Sequence[float] | None
    terms: str | None
    shingles: int | None
    fold_accents: bool
    split_numbers: bool
    dedupes: bool = False
    has_metric: bool = False
    """Whether the caller has named the metric."""

    def compared(
        self, data: Column | Matrix, pool: _native.Engine, report: Report | None, against: Column | Matrix = None
    ) -> Compared:
        data = read_once("data", data)
        if self.terms is not None or self.shingles is not None or holds_texts(data):
            own = self._table_of_texts(data)
            table = own if against is None else followed_by(own, against, self.terms or "trigrams")
            return self._of_texts(table, pool, report)._replace(older_texts=len(table.joined) - len(own.joined))

        if self.weights is not None:
            raise ValueError("weights: are for columns of texts, but data holds none")
        if self.fold_accents:
            raise ValueError("fold_accents: got True, but data holds no texts")
        if self.split_numbers:
            raise ValueError("split_numbers: got True, but data holds no texts")
        data = components("data", data)
        rows, width = self._vectors("data", data)
        named_columns = rows.dim if len(column_names(data)) == rows.dim else 0
        if against is None:
            return Compared(rows, self.metric, None, 0.0, named_columns)

        older, older_width = self._vectors("against", components("against", against, column_names(data)))
        if older_width != width:
            raise ValueError(f"against: got {older_width} columns, expected {width}")
        return Compared(rows, self.metric, None, 0.0, named_columns, older=older)

    def _vectors(self, name: str, data: Matrix) -> tuple[Rows, int]:
        """Also the number of columns that they had."""
        if self.packed or self.metric == "hamming":
            bits, given = as_bits(name, data, self.metric, self.packed)
            return bits, given.shape[1]
        rows = as_rows(name, data, narrow=True, wide=self.metric == "l2")
        warn_if_packed(name, data, self.metric)
        return rows.to_sparse() if self.metric == "jaccard" else rows, rows.dim

    def _table_of_texts(self, data: Column) -> Texts:
        if self.packed:
            raise ValueError("packed: got True, which needs rows of uint8, not texts, terms or shingles")
        if self.metric == "hamming":
            raise ValueError("metric: got 'hamming', which compares rows of bits, not texts")
        if self.terms is None and self.shingles is None:
            check_inferred_texts("data", data)
        return as_texts("data", data, "trigrams" if self.terms is None else self.terms)

    def _of_texts(self, table: Texts, pool: _native.Engine, report: Report | None) -> Compared:
        terms = "trigrams" if self.terms is None else self.terms
        if self.dedupes and terms != "sets":
            return self._with_wording(table, terms, self._long_rows(table), pool, report)
        if self.shingles is None and len(table.columns) == 1 and any(is_long := self._long_rows(table)):
            return self._with_wording(table, terms, is_long, pool, report)

        share = share_of_texts(self.shingles)
        reader = reporting_to(pool, part(report, 0.0, share))
        [rows] = text_rows(reader, [table], terms, self.shingles, self.fold_accents, self.weights, self.split_numbers)
        return Compared(rows, self.metric, table.joined, share)

    def _long_rows(self, table: Texts) -> list[bool]:
        """For each row, whether it is compared by its shingles."""
        if self.shingles is None and self.terms is None and self.weights is None and self.metric in _EITHER_SCORE:
            return _native.long_texts(table.cells(), len(table.columns))
        return [self.shingles is not None] * len(table.joined)

    def _with_wording(
        self, table: Texts, terms: str, is_long: list[bool], pool: _native.Engine, report: Report | None
    ) -> Compared:
        """Leaves the shingles to the search for duplicates or groups."""
        options = term_options(terms, self.shingles, self.fold_accents, self.weights, self.split_numbers)
        cells, width = table.cells(), len(table.columns)
        words = DEFAULT_SHINGLES if self.shingles is None else integer("shingles", self.shingles, 1)
        shingle_metric = self.metric if self.has_metric else "jaccard"
        wording = ComparedTexts(cells, width, is_long, words, shingle_metric, options)

        share = _TERMS_SHARE * is_long.count(False) / max(len(is_long), 1)
        reader = reporting_to(pool, part(report, 0.0, share))
        if not any(is_long):
            # The search for duplicates applies the default weights.
            weights = [1.0] * width if self.weights is None and width > 1 else self.weights
            [rows] = text_rows(reader, [table], terms, None, self.fold_accents, weights, self.split_numbers)
            return Compared(rows, self.metric, table.joined, share, wording=wording)

        short = list(table.joined)
        for row in itertools.compress(itertools.count(), is_long):
            short[row] = ""
        dim, [parts] = _native.tfidf(reader, [short], options)
        rows = Rows(table.name, len(short), dim, parts)
        metric = shingle_metric if all(is_long) else self.metric
        return Compared(rows, metric, table.joined, share, wording=wording, unmatchable=unmatchable_rows(table))


def default_metric(terms: str | None, shingles: int | None) -> str:
    return "jaccard" if terms == "sets" or shingles is not None else "cosine"


def share_of_texts(shingles: int | None) -> float:
    return _TERMS_SHARE if shingles is None else _SHINGLES_SHARE
