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
_LEAST_DENSITY = 0.1
_MOST_DENSE_ROWS = 46_000  # their classes take 1 GiB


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
    device: str = "cpu",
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

    Thresholds have at most four decimal places. Up to 46,000 dense rows without keys take a faster kernel, if there
    is memory for its one byte a pair.

    >>> import tensorchain as tc
    >>> found = tc.conflicts([[3, 4, 0], [4, 3, 0], [0, 0, 1]])
    >>> found.left.tolist(), found.right.tolist(), found.classes.tolist()
    ([0], [1], ['conflicting'])
    """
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
    key_sets = None if keys is None else _numbered(keys, rows.rows)
    # Without keys and the Jaccard rule, only the rules on the cosine remain, which are those of the dense kernel.
    if keys is not None or structural <= 1 or not _suits_dense_kernel(rows):
        rows = rows.to_sparse()
    with reporting(progress, "conflicts") as report:
        names, left, right, classes, rules = _native.conflicts(
            engine(threads, device, report), rows, key_sets, thresholds
        )
        return Conflicts(left, right, np.array(names, object)[classes], rules)


def _suits_dense_kernel(rows: Rows) -> bool:
    """It multiplies zeros too, and unlike the sparse kernel it needs a byte for every pair."""
    if isinstance(rows.values, tuple) or rows.rows > _MOST_DENSE_ROWS:
        return False
    try:
        _native.check_bytes(rows.rows**2 + rows.values.nbytes, "the classes")
    except MemoryError:
        return False
    sample = rows.values[:: rows.rows // 64 + 1]
    return bool(np.count_nonzero(sample) >= _LEAST_DENSITY * sample.size)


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
