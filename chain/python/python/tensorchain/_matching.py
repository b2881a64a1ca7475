"""Matching records: the pairs of similar texts."""

from __future__ import annotations

from collections.abc import Sequence
from decimal import Decimal
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from . import _native
from ._cells import Column
from ._compared import default_metric, share_of_texts
from ._engine import engine, reporting_to
from ._frames import column_names, read_each
from ._inputs import integer, threshold_text
from ._progress import Progress, part, reporting
from ._tables import Columns, Tabular, text_column
from ._texts import aligned, as_keys, as_texts, in_order_of, text_rows

_LEAST_THRESHOLD = Decimal("0.0001")


class _MatchFields(NamedTuple):
    left: NDArray[np.int64]
    right: NDArray[np.int64]
    score: NDArray[np.float64]
    left_text: list[str]
    right_text: list[str]


class Matches(_MatchFields, Tabular):
    """Pairs of texts, one for each element of `left`, `right`, `score`, `left_text` and `right_text`."""

    __slots__ = ()

    @property
    def table(self) -> Columns:
        """These five as columns."""
        texts = {"left_text": text_column(self.left_text), "right_text": text_column(self.right_text)}
        return {"left": self.left, "right": self.right, "score": self.score} | texts


def match(
    left: Column,
    right: Column = None,
    *,
    threshold: float | None = None,
    k: int | None = None,
    one_to_one: bool = False,
    weights: Sequence[float] | None = None,
    terms: str = "trigrams",
    shingles: int | None = None,
    fold_accents: bool = False,
    split_numbers: bool = False,
    block: Column = None,
    right_block: Column = None,
    threads: int | None = None,
    progress: Progress = False,
) -> Matches:
    """The pairs of texts whose TF-IDF rows have a cosine of at least `threshold`. Case and punctuation are ignored.

    For repeated lookups in one list, use a `TextIndex`.

    Args:
        left: Texts, or a table whose cells are joined row by row. A missing or empty text matches nothing. Nor does
            a row with an error such as ``#REF!``, or one without its first cell and half of its cells or more.
            Numbers and dates are spelled as the commands spell them, such as ``10115`` and ``1990-01-02``.
        right: Texts to match them with. By default `left` is matched with itself.
        threshold: From 0.0001 to 1. By default 0.7, which is lowered by 0.1 for a table of several columns, and by 0.1
            with `one_to_one`. For shingles and sets it is 0.8.
        k: Only the best `k` matches of each left text, best first. By default all pairs, in ascending order, and
            within one list each pair once.
        one_to_one: Links each text to at most one of the other list. The best pairs are taken first, and a tie goes
            to the lower row. ``numpy.delete(numpy.arange(len(left)), found.left)`` gives the unmatched rows.
        weights: How many times the terms of each column of a table count, in the order of its columns. By default
            once, but a long column such as a description counts much less than the first.
        terms: ``trigrams`` for names, ``words`` for longer texts, or ``sets`` for lists of tags or ids, which are
            compared by their Jaccard index.
        shingles: Instead of `terms`, compares the sets of all runs of so many words by their Jaccard index, such as 5
            for near-duplicate articles. A shorter text is one run. Runs count as equal if their hashes are, which
            have 32 bits, or 64 between texts of at most 32 runs.
        fold_accents: Makes ``Müller`` equal to ``Muller``.
        split_numbers: Ignores signs and the punctuation in numbers, which otherwise count. ``555.1234`` then equals
            ``555-1234``, but ``1.5`` also equals ``5.1``.
        block: A column or table with a key for each left text. Only texts with the same key are compared.
        right_block: The keys of the right texts.
        threads: As for `search`, and so is `progress`.

    Returns:
        The positions of the texts, counted from 0 whatever the index of a pandas column, their scores and the texts.

    >>> import tensorchain as tc
    >>> found = tc.match(["Acme, Inc.", "Globex", "ACME INC"])
    >>> found.left.tolist(), found.right.tolist(), found.right_text
    ([0], [2], ['ACME INC'])
    """
    metric = default_metric(terms, shingles)
    pool = engine(threads, "cpu")
    if (right_block is not None) != (right is not None and block is not None):
        raise ValueError("right_block: is needed with both right and block, and only then")
    if one_to_one and right is None:
        raise ValueError("one_to_one: got True, which needs two lists; pass right")
    with reporting(progress, "match") as report:
        left, right, block, right_block = read_each(left=left, right=right, block=block, right_block=right_block)
        lists = [as_texts("left", left, terms)]
        limit = match_threshold(threshold, metric, len(lists[0].columns), one_to_one)
        if right is not None:
            right = in_order_of(column_names(left), right, leaves_out=weights is not None)
            lists.append(as_texts("right", right, terms))
        texts_share = share_of_texts(shingles)
        reader = reporting_to(pool, part(report, 0.0, texts_share))
        sides = text_rows(reader, aligned(lists), terms, shingles, fold_accents, weights, split_numbers)
        keys = []
        if block is not None:
            right_block = in_order_of(column_names(block), right_block)
            keys = as_keys(block, right_block, sides)

        options = {
            "metric": metric,
            "threshold": limit,
            "k": None if k is None else integer("k", k, 1),
            "one_to_one": bool(one_to_one),
        }
        pool = reporting_to(pool, part(report, texts_share, 1.0))
        lefts, rights, scores = _native.matches(pool, sides[0], None if right is None else sides[1], options, keys)
        own_texts, other_texts = lists[0].joined, lists[-1].joined
        return Matches(
            lefts, rights, scores, [own_texts[at] for at in lefts.tolist()], [other_texts[at] for at in rights.tolist()]
        )


def match_threshold(threshold: float | None, metric: str, columns: int, one_to_one: bool = False) -> str:
    if threshold is None:
        return _default_threshold(metric, columns, one_to_one)
    limit = threshold_text(threshold, metric)
    if Decimal(limit) < _LEAST_THRESHOLD:
        raise ValueError(f"threshold: got {limit}, expected at least {_LEAST_THRESHOLD}")
    return limit


def _default_threshold(metric: str, columns: int, one_to_one: bool) -> str:
    """The cosines are those with the best mean F1 on the labelled sets of ``bench/match_default.py``."""
    if metric == "jaccard":
        return "0.8"
    if columns > 1:
        return "0.5" if one_to_one else "0.6"
    return "0.6" if one_to_one else "0.7"
