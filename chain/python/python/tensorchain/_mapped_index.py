"""Opens an index in place, and writes the file beside it that this needs."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress

from . import _native
from ._engine import engine
from ._warn import warn

if sys.platform != "win32":
    import fcntl


def open_mapped(path: str) -> _native.Index:
    with _one_at_a_time(path):
        index = _native.Index.open(path, 0, "mapped")
        if not index.lacks_codes():
            return index

        # Its copy of the graph need not be in memory beside the next one.
        del index
        try:
            _native.Index.rewrite_codes(engine(None, "cpu"), path)
        except OSError as error:
            warn(f"{error}; without that file, each process loads a graph, and lists read all rows")
        return _native.Index.open(path, 0, "mapped")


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
