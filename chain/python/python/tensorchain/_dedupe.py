"""The equal or near duplicates among texts or vectors in memory."""

from __future__ import annotations

import os
from collections.abc import Sequence
from typing import NamedTuple, TypeAlias

import numpy as np
from numpy.typing import NDArray

from . import _native
from ._bits import check_any_metric
from ._cells import Column
from ._compared import Reading, default_metric
from ._engine import engine, reporting_to
from ._equal import exact_rows, holds_records
from ._frames import read_each
from ._inputs import Matrix, refuse_given
from ._preference import preferred_order
from ._progress import Progress, part, reporting
from ._read import read, read_if_path
from ._recall import Report, attach_report, recall_target
from ._reports import ReportPath, check_report, shown_labels, write_report
from ._tables import Columns, Tabular, origin_column
from ._texts import as_texts, block_keys, followed_by, unmatchable_rows
from ._warn import warn

NEEDS_THRESHOLD = "needs a threshold; without one, only equal rows are duplicates"

Removed: TypeAlias = tuple[NDArray[np.int64], NDArray[np.int64], NDArray[np.float64], str, list[str], Report | None]
"""From the native module: the removed rows, the rows kept for them, their scores, a page, warnings and the recall."""


class _DeduplicatedFields(NamedTuple):
    keep: NDArray[np.bool_]
    """For each row, whether it stays."""
    removed: NDArray[np.int64]
    """The other rows, ascending."""
    kept: NDArray[np.int64]
    """For each removed row, the row that stays in its place."""
    score: NDArray[np.float64]
    """For each removed row, its score with that row; 1 without a threshold."""


class Deduplicated(_DeduplicatedFields, Tabular):
    """Which rows stay, and why the others do not. It unpacks into `keep`, `removed`, `kept` and `score`."""

    in_against: NDArray[np.bool_] | None = None
    """With `against`, for each removed row, whether `kept` is a row of that."""
    recall: float = 1.0
    """The estimated recall of the pairs, as in `pairs`. With blocks, the lowest of any block."""
    exact: bool = True
    """Whether no pair can have been missed."""
    exact_reason: str | None = None
    """Why a call with `recall` was exact."""

    @property
    def table(self) -> Columns:
        """The removed rows as the columns ``row``, ``kept`` and ``score``, and with `against` also ``kept_in``."""
        origin = {} if self.in_against is None else {"kept_in": origin_column(self.in_against)}
        return {"row": self.removed, "kept": self.kept, "score": self.score} | origin


class Choice(NamedTuple):
    """For the native module: which rows are compared, which of them stay, and how a report shows them."""

    rows: int
    older_rows: int
    order: NDArray[np.uint32] | None
    keys: list[str] | None
    labels: list[str] | None


class _Choosing(NamedTuple):
    """The arguments that a `Choice` is made of."""

    prefer: Column
    block: Column
    labels: Column
    report: ReportPath

    def of(self, rows: int, older_rows: int, texts: list[str] | None) -> Choice:
        """The `texts` include the older ones."""
        order = None if self.prefer is None else preferred_order(self.prefer, rows)
        keys = None if self.block is None else block_keys(as_texts("block", self.block, "words"), rows)
        shown = shown_labels(self.report, self.labels, rows)
        if shown is not None and texts is not None:
            shown = shown + texts[len(shown) :]
        return Choice(rows, older_rows, order, keys, shown)


def dedupe(
    data: Column | Matrix,
    threshold: float | None = None,
    *,
    prefer: Column = None,
    against: Column | Matrix = None,
    metric: str | None = None,
    packed: bool = False,
    chains: bool = False,
    nearest: bool = False,
    weights: Sequence[float] | None = None,
    terms: str | None = None,
    shingles: int | None = None,
    fold_accents: bool = False,
    split_numbers: bool = False,
    block: Column = None,
    text: str | None = None,
    column: str | None = None,
    labels: Column = None,
    report: str | os.PathLike[str] | None = None,
    recall: float | None = None,
    seed: int = 0,
    threads: int | None = None,
    device: str = "auto",
    progress: Progress = False,
) -> Deduplicated:
    """Drops each row that equals an earlier or a preferred row that is kept, or is within `threshold` of one.

    With a threshold, texts are compared by their trigrams, but chats and texts of over 300 characters by their shingles
    of five words, unless `terms`, `weights` or `shingles` is given. A text stays if it says something of its own:
    another message, a passage beside a shared template, or in a short text another word, number or symbol.

    Args:
        data: Texts as for `match`, rows as for `search`, or a `pathlib.Path`, which is loaded by `read`. For files
            beyond memory, and to write the result, see `dedupe_files`.
        threshold: The least score of duplicates, or their largest distance. Without one, only rows with the same
            texts or numbers in all columns are duplicates. Missing and empty texts stay.
        prefer: A number or a date for each row. The higher one stays, a tie goes to the earlier row, and a missing
            value is the lowest. With a path, it may be the name of a column, and so may `block` and `labels`.
        against: Older data of the same kind. A duplicate of any row there is dropped too. It cannot be combined with
            `chains`, `nearest` or `block`.
        metric: As for `search`. By default ``cosine``, or ``jaccard`` for sets and shingles. A table of fewer than 64
            numeric columns has no default.
        packed: As for `search`.
        chains: Keeps one row of each chain of neighbours, however far apart its ends are.
        nearest: Makes `kept` and `score` those of the nearest row that stays, instead of the first within `threshold`.
        terms: As for `match`, and so are `weights`, `shingles`, `fold_accents`, `split_numbers` and `block`.
        text: The column of texts in a path.
        column: The column of vectors in a path, if it has several.
        labels: What the report shows of each row. By default its text.
        report: Writes an HTML page here, with a histogram of the scores and examples, to choose a threshold by.
        recall: As for `pairs`, and so is `seed`. Some duplicates may then stay, but no row is dropped without a true
            partner.
        progress: As for `search`.

    >>> import tensorchain as tc
    >>> found = tc.dedupe(["Müller AG", "Globex", "MULLER AG"], 0.8, fold_accents=True)
    >>> found.keep.tolist(), found.removed.tolist(), found.kept.tolist()
    ([True, True, False], [2], [0])
    >>> tc.dedupe(["a", "b", "a", "c"], prefer=[1, 1, 2, 1], against=["c"]).keep.tolist()
    [False, True, True, False]
    """
    has_metric = metric is not None
    if threshold is None:
        refuse_given(NEEDS_THRESHOLD, metric=metric, packed=packed, chains=chains, nearest=nearest, recall=recall)
        refuse_given(NEEDS_THRESHOLD, weights=weights, terms=terms, shingles=shingles)
        refuse_given(NEEDS_THRESHOLD, fold_accents=fold_accents, split_numbers=split_numbers)
    metric = check_any_metric(default_metric(terms, shingles) if metric is None else metric, packed)
    target = recall_target(recall, seed)
    pool = engine(threads, device)
    if nearest and chains:
        raise ValueError("nearest: cannot be combined with chains")
    if against is not None and (chains or nearest or block is not None):
        raise ValueError("against: cannot be combined with chains, nearest or block")
    check_report(report)

    with reporting(progress, "dedupe") as advance:
        prefer, block, labels = (_named_column(data, values) for values in (prefer, block, labels))
        if isinstance(against, os.PathLike):
            against = read(against, text=text or False, column=column)
        data = read_if_path("data", data, text=text, column=column)
        data, against, prefer, block, labels = read_each(
            data=data, against=against, prefer=prefer, block=block, labels=labels
        )
        choosing = _Choosing(prefer, block, labels, report)

        if threshold is None:
            rows, found = _find_equal(reporting_to(pool, advance), data, against, choosing)
        else:
            reading = Reading(metric, packed, weights, terms, shingles, fold_accents, split_numbers)
            compared = reading._replace(dedupes=True, has_metric=has_metric).compared(data, pool, advance, against)
            if not has_metric:
                check_default_metric("data", compared.named_columns)
            options = compared.options(threshold, target) | {"chains": bool(chains), "nearest": bool(nearest)}
            if compared.texts is not None and metric in ("cosine", "jaccard", "dot") and threshold <= 0:
                limit = options["threshold"]
                raise ValueError(f"threshold: got {limit}, which any two texts reach; expected more than 0")

            parts = [compared.rows] if compared.older is None else [compared.rows, compared.older]
            rows = compared.rows.rows - compared.older_texts
            choice = choosing.of(rows, sum(table.rows for table in parts) - rows, compared.texts)
            pool = reporting_to(pool, part(advance, compared.share, 1.0))
            found = _native.duplicates(pool, parts, options, compared.wording, choice)

        removed, kept, scores, page, notes, reached = found
        for note in notes:
            warn(f"data: {note}")
        write_report(report, page)

    in_against = kept >= rows
    result = Deduplicated(keep_mask(rows, removed), removed, np.where(in_against, kept - rows, kept), scores)
    if against is not None:
        result.in_against = in_against
    attach_report(result, reached)
    return result


def _find_equal(
    pool: _native.Engine, data: Column | Matrix, against: Column | Matrix, choosing: _Choosing
) -> tuple[int, Removed]:
    """Also returns the number of rows in `data`."""
    if not holds_records(data):
        parts = exact_rows(data, against)
        choice = choosing.of(parts[0].rows, sum(older.rows for older in parts[1:]), None)
        return choice.rows, _native.equal_rows(pool, parts, choice)

    own = as_texts("data", data, "words")
    table = own if against is None else followed_by(own, against, "words")
    choice = choosing.of(len(own.joined), len(table.joined) - len(own.joined), table.joined)
    width = max(len(table.columns), 1)
    return choice.rows, _native.equal_texts(pool, table.cells(), width, unmatchable_rows(table), choice)


def _named_column(data: object, values: Column) -> Column:
    return read(data, text=values) if isinstance(data, os.PathLike) and isinstance(values, str) else values


def keep_mask(rows: int, removed: NDArray[np.int64]) -> NDArray[np.bool_]:
    keep = np.ones(rows, bool)
    keep[removed] = False
    return keep


def check_default_metric(name: str, named_columns: int) -> None:
    """Refuses to drop the rows of so many numeric columns by a cosine that nobody chose."""
    if reason := _native.why_metric_is_needed(named_columns):
        raise ValueError(f"{name}: {reason}; pass metric='l2' with the largest distance, or metric='cosine'")
