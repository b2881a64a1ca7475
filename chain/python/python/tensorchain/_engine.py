"""Thread pools and devices, and the reports of what ran."""

from __future__ import annotations

import functools
import os
import subprocess
import sys
import threading
from typing import NamedTuple

import numpy as np

from . import _native
from ._inputs import integer
from ._progress import Report
from ._threads import MAX_THREADS, default_threads

# By process and device, so that a forked child never waits for a lock that was held at the fork.
_opening: dict[tuple[int, str], threading.RLock] = {}

# Its arguments are the import path.
_LIST_ADAPTERS = """
import sys
sys.path[:] = sys.argv[1:]
from tensorchain import _native
for line in _native.adapters():
    print(line)
"""


def engine(threads: int | None, device: str, report: Report | None = None) -> _native.Engine:
    """The pools for these arguments. A forked child has no threads of its parent, so each process has its own.

    With `report`, the result serves one call.
    """
    if not isinstance(device, str):
        raise TypeError(f"device: got {type(device).__name__}, expected a string")
    process = os.getpid()
    count = default_threads(process).threads if threads is None else integer("threads", threads, 1, MAX_THREADS)
    opened = _open_once(process, count, device)
    return opened if report is None else opened.reporting_to(report)


def reporting_to(pool: _native.Engine, report: Report | None) -> _native.Engine:
    """The same pools for one native call, which passes its fraction to `report`."""
    return pool if report is None else pool.reporting_to(report)


@functools.lru_cache(maxsize=8)
def _open_once(process: int, threads: int, device: str) -> _native.Engine:
    """A cache alone would let callers that arrive together each open the GPU."""
    with _opening.setdefault((process, device), threading.RLock()):
        return _open(process, threads, device)


@functools.lru_cache(maxsize=8)
def _open(process: int, threads: int, device: str) -> _native.Engine:
    parsed = _native.parse_device(device)
    if parsed is None:
        raise ValueError(f"device: got {device!r}, expected 'cpu', 'simd', 'auto', 'scalar', 'gpu' or 'gpu:N'")
    return _native.Engine(threads, *parsed)


class RunInfo(NamedTuple):
    """What computed a result."""

    backend: str
    """``simd``, ``scalar`` or ``gpu``."""
    isa: str
    """The CPU's instruction set, such as ``avx2``."""
    threads: int
    seconds: float
    """Wall time in the kernel."""
    fallback: str | None
    """Why the CPU computed although the device was ``gpu`` or ``auto``."""


def last_run() -> RunInfo | None:
    """What ran this thread's latest successful kernel call, or None before the first. Training is not recorded.

    >>> import tensorchain as tc
    >>> _ = tc.search([[1, 0]], [[1, 1]], k=1, threads=1, device="scalar")
    >>> tc.last_run().backend, tc.last_run().threads
    ('scalar', 1)
    """
    run = _native.last_run()
    return None if run is None else RunInfo(*run)


def show_config() -> None:
    """Prints the version and what this build uses on this machine, and its GPU adapters.

    >>> import tensorchain as tc
    >>> tc.show_config()  # doctest: +ELLIPSIS
    tensorchain ...
    instruction set: ...
    """
    isa, available, gpu, optimised = _native.build_info()
    threads, source = default_threads(os.getpid())
    print(f"tensorchain {_native.__version__} ({'release' if optimised else 'debug'} build), NumPy {np.__version__}")
    print(f"instruction set: {isa} (available: {', '.join(available)})")
    print(f"threads: {threads}" if source is None else f"threads: {threads} (set by {source})")
    print(f"GPU backend: {'included' if gpu else 'not in this build'}")
    for line in _adapters() if gpu else ():
        print(line)


def _adapters() -> list[str]:
    """Asks another process: one that has loaded the drivers cannot give a GPU to the workers that it forks."""
    if not sys.executable or getattr(sys, "frozen", False):
        return ["GPU adapter: unknown: there is no interpreter to list them"]
    command = [sys.executable, "-X", "utf8", "-c", _LIST_ADAPTERS, *map(str, sys.path)]
    try:
        listed = subprocess.run(command, capture_output=True, check=True, timeout=60)
    except subprocess.CalledProcessError as error:
        return [f"GPU adapter: unknown: listing them failed with status {error.returncode}"]
    except (OSError, subprocess.TimeoutExpired) as error:
        return [f"GPU adapter: unknown: listing them failed with {type(error).__name__}"]
    return listed.stdout.decode(errors="replace").splitlines()
