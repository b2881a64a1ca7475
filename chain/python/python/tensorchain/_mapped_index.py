"""Opens an index in place, and writes the file beside it that this needs."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import NamedTuple

from . import _native
from ._engine import engine
from ._warn import warn

if sys.platform != "win32":
    import fcntl


class MappedFile(NamedTuple):
    """The file that an unchanged index has mapped."""

    path: str
    """Absolute."""
    digest: str

    def is_in_place(self) -> bool:
        """Whether the path still leads to this content."""
        try:
            return _native.Index.map(self.path)[1] == self.digest
        except (OSError, ValueError):
            return False


def open_mapped(path: str, *, has_damaged_codes: bool = False) -> tuple[_native.Index, MappedFile]:
    with _one_at_a_time(path):
        index, digest = _native.Index.map(path)
        if has_damaged_codes or index.lacks_codes():
            # Its copy of the graph need not be in memory beside the next one.
            del index
            try:
                _native.Index.rewrite_codes(engine(None, "cpu"), path)
            except OSError as error:
                warn(f"{error}; without that file, each process loads a graph, and lists read all rows")
            index, digest = _native.Index.map(path)
    return index, MappedFile(os.path.abspath(path), digest)


@contextmanager
def _one_at_a_time(path: str) -> Iterator[None]:
    """Workers start together, and would each write the file. That would only be slower, so no lock is no error."""
    with ExitStack() as stack:
        if sys.platform != "win32":
            with suppress(OSError):
                file = stack.enter_context(open(path, "rb"))
                fcntl.flock(file, fcntl.LOCK_EX)
                # Closing would not end the lock if another thread has forked meanwhile.
                stack.callback(fcntl.flock, file, fcntl.LOCK_UN)
        yield
