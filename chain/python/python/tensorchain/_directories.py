"""The data directories that this process has open. Opening one again shares it, since its lock admits one owner."""

from __future__ import annotations

import contextlib
import os
import threading

from . import _native
from ._engine import engine

# It is reentrant because the garbage collector may close a ledger at any point.
_lock = threading.RLock()
_shared: dict[_native.Store, tuple[str, int]] = {}


def open_store(path: str | None, dim: int | None, dense: bool) -> _native.Store:
    """Returns a new handle. A directory stays open until all its handles are closed."""
    if path is None:
        return _native.Store.open(engine(None, "cpu"), path, dim, dense)
    with _lock:
        store = _share(path) or _native.Store.open(engine(None, "cpu"), path, dim, dense)
        _shared[store] = _identity(path)
        return store


def stop_sharing(store: _native.Store) -> None:
    _shared.pop(store, None)


def close(store: _native.Store) -> None:
    # Another thread must not find the directory locked and no handle to share.
    with _lock if store in _shared else contextlib.nullcontext():
        stop_sharing(store)
        store.close()


def _share(path: str) -> _native.Store | None:
    wanted = _identity(path) if os.path.isdir(path) else None
    for store, identity in _shared.copy().items():
        if identity == wanted:
            with contextlib.suppress(ValueError):  # it has just been collected
                return store.share()
    return None


def _identity(path: str) -> tuple[str, int]:
    """A directory that was deleted and created again is another one."""
    return os.path.realpath(path), os.stat(path).st_ino


def _forget_the_parent() -> None:
    global _lock
    _lock = threading.RLock()
    _shared.clear()


if hasattr(os, "register_at_fork"):  # Windows cannot fork
    os.register_at_fork(after_in_child=_forget_the_parent)
