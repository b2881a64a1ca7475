"""The ledger's conflict rules on any rows."""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from . import _native
from ._engine import engine
from ._inputs import Matrix, Rows, as_rows, decimal_text
from ._progress import Progress, reporting

_NEVER = 1.0001  # a Jaccard index that no pair reaches


class Conflicts(NamedTuple):
    """One entry for each pair that is not orthogonal, sorted by `left` and then `right`."""

    left: NDArray[np.int64]
    right: NDArray[np.int64]
    classes: NDArray[np.object_]
    """The name of each pair's class."""
    rules: NDArray[np.int64]
    """The rule that decided, from 1 to 9."""


def conflicts(
    X: Matrix,
    keys: Iterable[Iterable[Hashable]] | None = None,
    *,
    orthogonal: float = 0.1,
    conflict: float = 0.7,
    identical: float = 0.99,
    opposite: float = -0.95,
    structural: float | None = None,
    threads: int | None = None,
    device: str = "auto",
    progress: Progress = False,
) -> Conflicts:
    """Classifies all pairs of rows by the rules that the ledger applies to concurrent changes.

    Args:
        X: Dense or sparse rows, one for each change.
        keys: For each row, the keys that it changes. By default no two rows share a key.
        orthogonal: Pairs whose cosine is smaller in magnitude are orthogonal.
        conflict: Pairs whose cosine is at least this in magnitude conflict.
        identical: The least cosine of identical rows, which also need equal keys.
        opposite: The greatest cosine of opposite rows, which also need equal keys.
        structural: Pairs conflict if the Jaccard index of their columns is at least this. It is 0.5 by default for
            sparse rows, and off for dense rows, which share all columns. 1.0001 turns it off.
        progress: As for `search`.

    Thresholds have at most four decimal places. The result takes 32 bytes for each listed pair, and a high
    `orthogonal` is faster than a low one. Where most pairs would be listed, use `conflict_matrix`.

    >>> import tensorchain as tc
    >>> found = tc.conflicts([[3, 4, 0], [4, 3, 0], [0, 0, 1]])
    >>> found.left.tolist(), found.right.tolist(), found.classes.tolist()
    ([0], [1], ['conflicting'])
    """
    comparison = _comparison(X, keys, orthogonal, conflict, identical, opposite, structural)
    with reporting(progress, "conflicts") as report:
        names, left, right, classes, rules = _native.conflicts(engine(threads, device, report), comparison)
        return Conflicts(left, right, np.array(names, object)[classes], rules)


def conflict_matrix(
    X: Matrix,
    keys: Iterable[Iterable[Hashable]] | None = None,
    *,
    orthogonal: float = 0.1,
    conflict: float = 0.7,
    identical: float = 0.99,
    opposite: float = -0.95,
    structural: float | None = None,
    threads: int | None = None,
    device: str = "auto",
    progress: Progress = False,
) -> NDArray[np.uint8]:
    """One byte for each pair of rows: the rule that decides it, or 0 if it is orthogonal.

    The arguments are those of `conflicts`. The pairs are in the order of SciPy's `pdist`, so
    `scipy.spatial.distance.squareform` makes the square matrix.

    | byte | the pair | class |
    |---|---|---|
    | 0 | is orthogonal | orthogonal |
    | 1 | has a zero row and shares a key | identical if both are zero and their keys equal, otherwise ambiguous |
    | 2, 3 | is the same change or its inverse, on equal keys and columns | identical, opposite |
    | 4, 7 | has the same or the opposite direction | conflicting |
    | 5 | shares many of its columns | conflicting |
    | 8 | is none of those, and shares a key | ambiguous |
    | 9 | is none of those | low_conflict |

    >>> import tensorchain as tc
    >>> tc.conflict_matrix([[3, 4, 0], [4, 3, 0], [0, 1, 1]]).tolist()
    [4, 9, 9]
    """
    comparison = _comparison(X, keys, orthogonal, conflict, identical, opposite, structural)
    rows = comparison.rows.rows
    pairs = rows * (rows - 1) // 2
    _native.check_bytes(pairs, f"the conflict matrix of {rows:,} rows")
    rules = np.empty(pairs, np.uint8)
    with reporting(progress, "conflict_matrix") as report:
        _native.conflict_matrix(engine(threads, device, report), comparison, rules)
    return rules


class _Comparison(NamedTuple):
    rows: Rows
    keys: list[list[int]] | None
    thresholds: list[str]


def _comparison(
    X: Matrix,
    keys: Iterable[Iterable[Hashable]] | None,
    orthogonal: float,
    conflict: float,
    identical: float,
    opposite: float,
    structural: float | None,
) -> _Comparison:
    rows = as_rows("X", X)
    if structural is None:
        structural = 0.5 if rows.is_sparse else _NEVER
    thresholds = [
        decimal_text("orthogonal", orthogonal),
        decimal_text("conflict", conflict),
        decimal_text("identical", identical),
        decimal_text("opposite", opposite),
        decimal_text("structural", structural),
    ]
    return _Comparison(rows, None if keys is None else _numbered(keys, rows.rows), thresholds)


def _numbered(keys: Iterable[Iterable[Hashable]], rows: int) -> list[list[int]]:
    numbers: dict[Hashable, int] = {}
    sets = []
    for row, row_keys in enumerate(keys):
        if isinstance(row_keys, (str, bytes)) or not isinstance(row_keys, Iterable):
            raise TypeError(f"keys: row {row}: got {row_keys!r}, expected a list or set of keys")
        sets.append(sorted({numbers.setdefault(key, len(numbers)) for key in row_keys}))
    if len(sets) != rows:
        raise ValueError(f"keys: got {len(sets)} rows, expected {rows} as in X")
    return sets
