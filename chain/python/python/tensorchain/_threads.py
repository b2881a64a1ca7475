"""The number of threads of a call that names none."""

from __future__ import annotations

import functools
import os
from typing import NamedTuple

from . import _native

MAX_THREADS = 1024

_OWN_VARIABLE = "TENSORCHAIN_THREADS"


class Default(NamedTuple):
    threads: int
    source: str | None
    """What has set the number; None for one thread on each core."""


_limit: Default | None = None


def default_threads(process: int) -> Default:
    """The default in this `process`: our own variable wins, then threadpoolctl, then ``OMP_NUM_THREADS``."""
    found = _from_environment(process)
    return found if _limit is None or found.source == _OWN_VARIABLE else _limit


def set_limit(threads: int) -> None:
    """Applies threadpoolctl's limit to the whole process. It lifts one by setting the earlier number again."""
    global _limit
    is_lifted = threads < 1 or threads == _from_environment(os.getpid()).threads
    _limit = None if is_lifted else Default(min(threads, MAX_THREADS), "threadpoolctl")


@functools.cache
def _from_environment(process: int) -> Default:
    """Read once in each process, because that takes a noticeable part of a short call."""
    own = _count(os.environ.get(_OWN_VARIABLE, ""))
    if own is not None:
        # As for the commands, 0 stands for all cores.
        return Default(own or _native.cores(), _OWN_VARIABLE)

    # A list has a number for each level of nested parallelism.
    outermost, _, _ = os.environ.get("OMP_NUM_THREADS", "").partition(",")
    if threads := _count(outermost):
        return Default(threads, "OMP_NUM_THREADS")
    return Default(_native.cores(), None)


def _count(text: str) -> int | None:
    try:
        count = int(text)
    except ValueError:
        return None
    return count if 0 <= count <= MAX_THREADS else None
