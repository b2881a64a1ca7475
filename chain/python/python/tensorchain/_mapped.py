"""Rows that are left in their file."""

from __future__ import annotations

import mmap

import numpy as np

from . import _native
from ._inputs import Rows
from ._warn import warn


def is_mapped(rows: Rows) -> bool:
    """Whether the values are a view of a memory-mapped file."""
    owner: object = rows.values
    while isinstance(owner, (np.ndarray, memoryview)):
        owner = owner.obj if isinstance(owner, memoryview) else owner.base
    return isinstance(owner, mmap.mmap)


def warn_of_random_access(*tables: Rows | None) -> None:
    """Warns before a method that reads rows at random, if they are mapped and exceed the free memory."""
    for rows in tables:
        if rows is not None and isinstance(rows.values, np.ndarray) and is_mapped(rows):
            warning = _native.random_access_warning(rows.values.nbytes)
            if warning is not None:
                warn(f"{rows.name}: {warning}")
