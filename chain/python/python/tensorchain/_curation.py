"""Curation beside `dedupe`: the documents that contain a test item, a sample that covers the rows, and outliers."""

from __future__ import annotations

import dataclasses
import os
from decimal import Decimal

import numpy as np
from numpy.typing import NDArray

from . import _native
from ._cells import Column
from ._dedupe import keep_mask
from ._engine import engine
from ._frames import read_each
from ._inputs import Matrix, Rows, as_rows, check_metric, decimal_text, integer
from ._kmeans import MAX_SEED, METRICS
from ._mapped import warn_of_random_access
from ._progress import Progress, reporting
from ._read import read_if_path
from ._recall import recall_target
from ._reports import check_report, shown_labels, write_report
from ._tables import Columns, Tabular
from ._texts import as_texts
from ._warn import warn


@dataclasses.dataclass(frozen=True, eq=False)
class Decontaminated(Tabular):
    """Which documents stay, and which test item each of the others contains."""

    keep: NDArray[np.bool_]
    """For each document, whether it stays."""
    removed: NDArray[np.int64]
    """The other documents, ascending."""
    item: NDArray[np.int64]
    """For each removed document, the item of which it has the largest share."""
    score: NDArray[np.float64]
    """That share."""

    @property
    def table(self) -> Columns:
        """The removed documents as the columns ``row``, ``item`` and ``score``."""
        return {"row": self.removed, "item": self.item, "score": self.score}


def decontaminate(
    texts: Column,
    items: Column,
    *,
    threshold: float = 0.5,
    min_words: int = 6,
    text: str | None = None,
    item_text: str | None = None,
    report: str | os.PathLike[str] | None = None,
    threads: int | None = None,
    progress: Progress = False,
) -> Decontaminated:
    """Drops each document that contains a test item, whatever its case, punctuation and spacing.

    Wording that five items or more share, such as an instruction, does not count. For files beyond memory, use the
    command ``tensorchain decontaminate``.

    Args:
        texts: The documents, as for `match`, or a `pathlib.Path`, which is loaded by `read`.
        items: The same for the test set. The cells of a row form one item.
        threshold: The least share of an item's letters that a document must have, in passages of `min_words`.
        min_words: The fewest words in a passage. A shorter item is found only as a whole document.
        text: The column of the documents in a path, if it has several.
        item_text: The same for the items.
        report: Writes an HTML page here, with examples of items and the passages that have them.
        threads: As for `search`, and so is `progress`.

    >>> import tensorchain as tc
    >>> items = ["Which river flows through the city of Vienna?"]
    >>> found = tc.decontaminate(["A quiz. WHICH RIVER flows through the city of Vienna? Danube.", "Vienna"], items)
    >>> found.keep.tolist(), found.item.tolist()
    ([False, True], [0])
    """
    limit = decimal_text("threshold", threshold)
    if not 0 < Decimal(limit) <= 1:
        raise ValueError(f"threshold: got {limit}, expected a share above 0 and at most 1")
    words = integer("min_words", min_words, 1)
    if item_text is not None and not isinstance(items, os.PathLike):
        raise ValueError(f"item_text: got {item_text!r}, which is for a pathlib.Path; pass that column as items")
    check_report(report)

    with reporting(progress, "decontaminate") as advance:
        texts, items = read_each(
            texts=read_if_path("texts", texts, text=text or True),
            items=read_if_path("items", items, text=item_text or True),
        )
        documents = as_texts("texts", texts, "words").joined
        listed = as_texts("items", items, "words").joined
        pool = engine(threads, "cpu", advance)
        removed, found, scores, page, notes, _ = _native.contaminated(
            pool, documents, listed, limit, words, report is not None
        )
        for note in notes:
            warn(f"items: {note}")
        write_report(report, page)
    return Decontaminated(keep_mask(len(documents), removed), removed, found - len(documents), scores)


def sample(
    X: Matrix,
    n: int,
    *,
    metric: str = "l2",
    seed: int = 42,
    column: str | None = None,
    labels: Column = None,
    report: str | os.PathLike[str] | None = None,
    threads: int | None = None,
    device: str = "auto",
    progress: Progress = False,
) -> NDArray[np.int64]:
    """The ascending numbers of exactly `n` distinct rows that cover `X`: the most typical one of each k-means cluster.

    Args:
        X: Rows as for `kmeans`, or a `pathlib.Path`, which is loaded by `read`.
        n: At most the number of distinct rows.
        metric: As for `kmeans`, and so is `seed`.
        column: The column of vectors in a path, if it has several.
        labels: What the report shows of each row, such as its text.
        report: Writes an HTML page here, with sampled rows and the farthest rows that they stand for.
        threads: As for `search`, and so are `device` and `progress`.

    >>> import tensorchain as tc
    >>> tc.sample([[0], [1], [2], [50], [51], [52]], 2).tolist()
    [1, 4]
    """
    metric = check_metric(metric, METRICS)
    seed = integer("seed", seed, 0, MAX_SEED)
    size = integer("n", n, 1)
    check_report(report)
    rows = _as_rows(X, column, metric)
    if size > rows.rows:
        raise ValueError(f"n: got {size}, expected at most the {rows.rows} rows of X")
    shown = shown_labels(report, labels, rows.rows)
    warn_of_random_access(rows)

    with reporting(progress, "sample") as advance:
        chosen, page = _native.sample(engine(threads, device, advance), rows, size, metric == "cosine", seed, shown)
        if len(chosen) < size:
            raise ValueError(f"n: got {size}, expected at most the {len(chosen)} distinct rows of X")
        write_report(report, page)
    return chosen


def outliers(
    X: Matrix,
    k: int = 10,
    *,
    metric: str = "l2",
    recall: float | None = None,
    seed: int = 0,
    column: str | None = None,
    labels: Column = None,
    report: str | os.PathLike[str] | None = None,
    threads: int | None = None,
    device: str = "auto",
    progress: Progress = False,
) -> NDArray[np.float64]:
    """For each row, the mean distance from its `k` nearest rows. Equal rows count as one, so copies cannot hide.

    Args:
        X: As for `sample`, and so are `column` and `labels`.
        k: The number of neighbours.
        metric: ``l2``, or ``cosine``, whose distance is 1 minus the cosine.
        recall: As for `search`, and so is `seed`. Some scores may then be a little too high.
        report: Writes an HTML page here, with the strangest rows and some ordinary ones.
        threads: As for `search`, and so are `device` and `progress`.

    >>> import tensorchain as tc
    >>> tc.outliers([[0], [1], [2], [9], [9]], k=1).tolist()
    [1.0, 1.0, 1.0, 7.0, 7.0]
    """
    metric = check_metric(metric, METRICS)
    neighbors = integer("k", k, 1)
    target = recall_target(recall, seed)
    check_report(report)
    rows = _as_rows(X, column, metric)
    shown = shown_labels(report, labels, rows.rows)
    if target is not None:
        warn_of_random_access(rows)

    with reporting(progress, "outliers") as advance:
        pool = engine(threads, device, advance)
        scores, page = _native.outliers(pool, rows, neighbors, metric == "cosine", target, shown)
        write_report(report, page)
    return scores


def _as_rows(X: Matrix, column: str | None, metric: str) -> Rows:
    return as_rows("X", read_if_path("X", X, column=column), narrow=True, wide=metric == "l2")
