"""Turns the `data` of `dedupe` and `groups`, which may be texts, bits or vectors, into the rows that are compared."""

from __future__ import annotations

from collections.abc import Sequence
from decimal import Decimal
from typing import Any, NamedTuple

import numpy as np

from . import _native
from ._bits import as_bits
from ._cells import Column
from ._engine import reporting_to
from ._frames import column_names, components, read_once
from ._inputs import Matrix, Rows, as_rows, threshold_text, warn_if_packed
from ._mapped import is_mapped
from ._progress import Report, part
from ._texts import as_texts, check_inferred_texts, holds_texts, text_rows

# The usual share of turning texts into rows in the time of a call. Few texts share a shingle, so that join is quick.
_TERMS_SHARE = 0.3
_SHINGLES_SHARE = 0.7


class Compared(NamedTuple):
    rows: Rows
    metric: str
    texts: list[str] | None
    """The text of each row, if the rows were made of texts."""
    text_columns: list[list[str]]
    """Their cells, for warnings about words."""
    has_shingles: bool
    share: float
    """The part of the call's progress that the reading took."""
    named_columns: int = 0
    """The number of components, if each is a named column of a table."""

    def options(self, threshold: float, target: object) -> dict[str, Any]:
        """For the native module, without the options that say which rows are kept."""
        limit = threshold_text(threshold, self.metric)
        return {
            "metric": self.metric,
            "threshold": limit,
            "unmatchable": self._unmatchable(limit),
            "target": target,
            "is_mapped": is_mapped(self.rows),
            "has_shingles": self.has_shingles,
        }

    def _unmatchable(self, limit: str) -> list[int]:
        """The rows of missing and incomplete texts, if the join would pair them. Leaving rows out copies the others."""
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

    def compared(self, data: Column | Matrix, pool: _native.Engine, report: Report | None) -> Compared:
        data = read_once("data", data)
        if self.terms is not None or self.shingles is not None or holds_texts(data):
            return self._of_texts(data, pool, report)

        if self.weights is not None:
            raise ValueError("weights: are for columns of texts, but data holds none")
        if self.fold_accents:
            raise ValueError("fold_accents: got True, but data holds no texts")
        if self.split_numbers:
            raise ValueError("split_numbers: got True, but data holds no texts")
        data = components("data", data)
        if self.packed or self.metric == "hamming":
            rows, _ = as_bits("data", data, self.metric, self.packed)
        else:
            rows = as_rows("data", data, narrow=True, wide=self.metric == "l2")
            warn_if_packed("data", data, self.metric)
            rows = rows.to_sparse() if self.metric == "jaccard" else rows
        named_columns = rows.dim if len(column_names(data)) == rows.dim else 0
        return Compared(rows, self.metric, None, [], False, 0.0, named_columns)

    def _of_texts(self, data: Column, pool: _native.Engine, report: Report | None) -> Compared:
        if self.packed:
            raise ValueError("packed: got True, which needs rows of uint8, not texts, terms or shingles")
        if self.metric == "hamming":
            raise ValueError("metric: got 'hamming', which compares rows of bits, not texts")
        if self.terms is None and self.shingles is None:
            check_inferred_texts("data", data)

        terms = "trigrams" if self.terms is None else self.terms
        table = as_texts("data", data, terms)
        share = share_of_texts(self.shingles)
        reader = reporting_to(pool, part(report, 0.0, share))
        [rows] = text_rows(reader, [table], terms, self.shingles, self.fold_accents, self.weights, self.split_numbers)
        text_columns = table.columns if terms != "sets" else []
        return Compared(rows, self.metric, table.joined, text_columns, self.shingles is not None, share)


def default_metric(terms: str | None, shingles: int | None) -> str:
    return "jaccard" if terms == "sets" or shingles is not None else "cosine"


def share_of_texts(shingles: int | None) -> float:
    return _TERMS_SHARE if shingles is None else _SHINGLES_SHARE
