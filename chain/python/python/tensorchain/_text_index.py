"""A list of texts that is prepared once for repeated lookups."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import numpy as np

from . import _native
from ._cells import Column
from ._engine import engine
from ._frames import read_once
from ._inputs import integer, scipy_sparse
from ._matching import Matches, match_threshold
from ._progress import Progress, reporting
from ._texts import TermOptions, Texts, as_texts, in_order_of, term_options, unmatchable_rows, with_default_weights

_PICKLE_VERSION = 2


class TextIndex:
    """Texts that are weighed and indexed once, so that each lookup is fast.

    Terms are weighed by the list alone, so a score never depends on other queries. A query's terms that the list lacks
    get the highest weight, and lower its scores. A text of the list has the scores that ``match(texts)`` gives it.
    Those of ``match(queries, texts)`` differ, because that call also counts the queries when it weighs terms. Sets have
    no weights, and score alike in both.

    An index never changes. Threads can share it, and it can be pickled.

    Args:
        texts: As for `tensorchain.match`, and so are the other arguments.

    >>> import tensorchain as tc
    >>> index = tc.TextIndex(["Springfield", "Shelbyville", "Ogdenville"])
    >>> found = index.match("Springfeld", threshold=0.5, k=1)
    >>> found.right.tolist(), found.right_text
    ([0], ['Springfield'])
    """

    def __init__(
        self,
        texts: Column,
        *,
        weights: Sequence[float] | None = None,
        terms: str = "trigrams",
        fold_accents: bool = False,
        split_numbers: bool = False,
        threads: int | None = None,
        progress: Progress = False,
    ) -> None:
        with reporting(progress, "TextIndex") as report:
            table = as_texts("texts", texts, terms)
            options = term_options(terms, None, fold_accents, weights, split_numbers)
            pool = engine(threads, "cpu", report)
            options = with_default_weights(pool, [table], options)
            self._build(table, options, unmatchable_rows(table), pool)

    def match(
        self,
        queries: Column,
        *,
        threshold: float | None = None,
        k: int | None = None,
        threads: int | None = None,
        progress: Progress = False,
    ) -> Matches:
        """The texts of the list that have a score of at least `threshold` with each query.

        Args:
            queries: One string, or texts as for `tensorchain.match`.
            threshold: From 0.0001 to 1. By default as for `tensorchain.match`.
            k: Only the best `k` matches of each query, best first. By default all, in the order of the list.
            threads: As for `tensorchain.search`, and so is `progress`.

        Returns:
            Pairs whose `left` is the position of a query, and whose `right` is a position in the list.
        """
        metric = "jaccard" if self._options.terms == "sets" else "cosine"
        limit = match_threshold(threshold, metric, len(self._table.columns))
        k = None if k is None else integer("k", k, 1)
        with reporting(progress, "match") as report:
            table = self._read("queries", queries)
            cells = self._cells(table, unmatchable_rows(table))
            offsets, rights, scores = self._index.search(engine(threads, "cpu", report), cells, k, limit)

        lefts = np.arange(len(table.joined), dtype=np.int64).repeat(offsets[1:] - offsets[:-1])
        left_texts = [table.joined[at] for at in lefts.tolist()]
        right_texts = [self._table.joined[at] for at in rights.tolist()]
        return Matches(lefts, rights, scores, left_texts, right_texts)

    def rows(self, texts: Column = None, *, threads: int | None = None) -> Any:
        """The TF-IDF rows of the list, or of other `texts`, as a SciPy CSR array with the columns of `vocabulary`.

        The list's rows have unit length, or are empty if they can match nothing. Terms that the list lacks have no
        column but count in a row's length. So the scores of `match` are the dot products with the list's rows, up to
        float32 rounding, and not the cosines. With ``terms="sets"``, all values are 1.
        """
        sparse = scipy_sparse("rows")
        table = self._table if texts is None else self._read("texts", texts)
        cells = self._cells(table, self._unmatchable if texts is None else unmatchable_rows(table))
        dim, (indptr, indices, values) = self._index.transform(engine(threads, "cpu"), cells)

        # SciPy keeps the type that it is given, and many of scikit-learn's estimators refuse int64.
        index_type = np.int32 if max(dim, len(values)) < 2**31 else np.int64
        unknown = np.flatnonzero(indices >= dim)
        offsets = (indptr.astype(np.int64) - unknown.searchsorted(indptr)).astype(index_type)
        columns = np.delete(indices, unknown).astype(index_type)
        return sparse.csr_array((np.delete(values, unknown), columns, offsets), shape=(len(table.joined), dim))

    def vocabulary(self) -> list[str]:
        """The term of each column of `rows`. A number with a sign or with several parts begins with ``=``."""
        return self._index.vocabulary()

    def __len__(self) -> int:
        return len(self._table.joined)

    def __repr__(self) -> str:
        return f"<tensorchain.TextIndex of {len(self)} texts, by {self._options.terms}>"

    def __getstate__(self) -> dict[str, Any]:
        return {
            "version": _PICKLE_VERSION,
            "labels": self._table.labels,
            "columns": self._table.columns,
            "types": [None if kind is None else kind.example() for kind in self._table.types],
            "options": self._options._asdict(),
            "unmatchable": self._unmatchable,
        }

    def __setstate__(self, state: dict[str, Any]) -> None:
        if state["version"] not in range(1, _PICKLE_VERSION + 1):
            raise ValueError(
                f"got a TextIndex of format version {state['version']}, expected 1 to {_PICKLE_VERSION}; "
                "upgrade tensorchain"
            )

        types = [None if example is None else _native.spell([example])[1] for example in state["types"]]
        table = Texts.of_columns("texts", state["labels"], state["columns"], types)
        self._build(table, TermOptions(**state["options"]), state["unmatchable"], engine(None, "cpu"))

    def _build(self, table: Texts, options: TermOptions, unmatchable: list[int], pool: _native.Engine) -> None:
        self._table = table
        self._options = options
        self._unmatchable = unmatchable
        self._index = _native.TextIndex(pool, self._cells(table, []), options, unmatchable)

    def _read(self, name: str, data: Column) -> Texts:
        data = [data] if isinstance(data, str) else read_once(name, data)
        has_weights = self._options.weights is not None and not self._options.has_default_weights
        data = in_order_of(self._table.labels, data, leaves_out=has_weights)
        return as_texts(name, data, self._options.terms)

    def _cells(self, table: Texts, emptied_rows: list[int]) -> list[str]:
        """Spelled by the types of the list's columns. Those of a batch would make a query depend on the others."""
        if any(self._table.types):
            table = table._replace(types=[None] * len(table.types)).beside(self._table)

        cells = list(self._options.cells_of(table))
        width = 1 if self._options.weights is None else len(self._options.weights)
        for row in emptied_rows:
            cells[row * width : (row + 1) * width] = [""] * width
        return cells
