"""Groups of similar rows, such as the records of one person."""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence

import numpy as np
from numpy.typing import NDArray

from . import _native
from ._bits import check_any_metric
from ._cells import Column
from ._compared import Reading, default_metric
from ._engine import engine, reporting_to
from ._frames import read_each
from ._inputs import Matrix, choice
from ._progress import Progress, part, reporting
from ._recall import recall_target
from ._tables import Columns, Tabular
from ._texts import as_keys


@dataclasses.dataclass(frozen=True, eq=False)
class Groups(Tabular):
    """The group of each row."""

    labels: NDArray[np.int64]
    """For each row, the lowest row of its group. A row that is in no group has its own number."""
    count: int
    """The number of groups with two or more rows."""
    largest: int
    """The rows in the largest of those, or 0."""
    recall: float = 1.0
    """The estimated recall of the pairs, as in `pairs`."""
    exact: bool = True
    """Whether no pair can have been missed."""
    exact_reason: str | None = None
    """Why a call with `recall` was exact."""

    @property
    def table(self) -> Columns:
        """All rows as the columns ``row`` and ``group``."""
        return {"row": np.arange(len(self.labels), dtype=np.int64), "group": self.labels}


def groups(
    data: Column | Matrix,
    threshold: float,
    *,
    linkage: str = "third",
    metric: str | None = None,
    packed: bool = False,
    weights: Sequence[float] | None = None,
    terms: str | None = None,
    shingles: int | None = None,
    fold_accents: bool = False,
    split_numbers: bool = False,
    block: Column = None,
    recall: float | None = None,
    seed: int = 0,
    threads: int | None = None,
    device: str = "auto",
    progress: Progress = False,
) -> Groups:
    """Divides texts or vectors into groups of similar ones, as the command ``pairs --groups`` does.

    In one column of texts, the long ones are compared by their shingles, as in `dedupe`.

    Args:
        data: As for `dedupe`, and so are the arguments that are not listed here.
        threshold: The least score of a pair, or its largest distance.
        linkage: When two groups become one. With ``third``, a third of all pairs between them must be within
            `threshold`, and with ``average`` their mean score. Both take the best first, and hold pairs in memory.
            With ``single``, one pair suffices, which gives the connected components.

    >>> import tensorchain as tc
    >>> points = [[0], [1], [3], [4], [9]]
    >>> tc.groups(points, 2, metric="l2").labels.tolist()
    [0, 0, 2, 2, 4]
    >>> tc.groups(points, 2, metric="l2", linkage="single").labels.tolist()
    [0, 0, 0, 0, 4]
    """
    linkage = choice("linkage", linkage, ("third", "single", "average"))
    has_metric = metric is not None
    metric = check_any_metric(default_metric(terms, shingles) if metric is None else metric, packed)
    target = recall_target(recall, seed)
    pool = engine(threads, device)

    with reporting(progress, "groups") as report:
        data, block = read_each(data=data, block=block)
        reading = Reading(metric, packed, weights, terms, shingles, fold_accents, split_numbers, has_metric=has_metric)
        compared = reading.compared(data, pool, report)
        options = compared.options(threshold, target) | {"chains": True, "nearest": False}
        keys = None if block is None else as_keys(block, None, [compared.rows])[0]

        pool = reporting_to(pool, part(report, compared.share, 1.0))
        labels, reached = _native.groups(pool, compared.rows, options, linkage, keys, compared.wording)

    sizes = np.bincount(labels)
    sizes = sizes[sizes > 1]
    share, reason = reached or (1.0, None)
    is_exact = reached is None or reason is not None
    return Groups(labels, len(sizes), int(sizes.max(initial=0)), share, is_exact, reason)
