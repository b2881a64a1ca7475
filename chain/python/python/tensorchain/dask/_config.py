"""Settings of Dask that a call needs for a while."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Iterator
from typing import Any

import dask


class Setting:
    """Dask's configuration is global, so of several calls at once the first sets the value and the last restores it."""

    def __init__(self, key: str, value: Any) -> None:
        self._config = {key: value}
        self._lock = threading.Lock()
        self._calls = 0
        self._restore = contextlib.ExitStack()

    @contextlib.contextmanager
    def applied(self) -> Iterator[None]:
        with self._lock:
            if self._calls == 0:
                self._restore.enter_context(dask.config.set(self._config))
            self._calls += 1
        try:
            yield
        finally:
            with self._lock:
                self._calls -= 1
                if self._calls == 0:
                    self._restore.close()
