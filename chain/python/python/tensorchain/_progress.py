"""The argument ``progress``: a bar on stderr, or a function that receives the fraction."""

from __future__ import annotations

import contextlib
import sys
import time
from collections.abc import Callable, Iterator
from typing import TextIO, TypeAlias

import numpy as np

Progress: TypeAlias = bool | Callable[[float], object]
Report: TypeAlias = Callable[[float], None]

# Only the end of a call reports 1.0.
_ALMOST_DONE = 0.999
_BAR_CELLS = 24
_REDRAW_SECONDS = 0.1
_LOG_SECONDS = 1.0
_LOG_STEP = 0.1
_SILENT = contextlib.nullcontext()


def reporting(progress: Progress, title: str) -> contextlib.AbstractContextManager[Report | None]:
    """Yields the function to which a call reports its fraction, or None if the call is silent.

    What reaches ``progress`` begins with 0.0 and never decreases. It is 1.0 exactly once, when the block ends without
    an exception.
    """
    # A generator would take a noticeable part of a short call.
    if progress is False:
        return _SILENT
    if callable(progress):
        return _to_function(progress)
    if not isinstance(progress, (bool, np.bool_)):
        raise TypeError(f"progress: got {type(progress).__name__}, expected True, False or a function")

    # A program without a console has no stderr.
    return _to_bar(title, sys.stderr) if progress and sys.stderr is not None else _SILENT


def part(report: Report | None, start: float, end: float) -> Report | None:
    """The report of a step that takes the whole call from the fraction ``start`` to ``end``."""
    if report is None:
        return None
    return lambda fraction: report(start + (end - start) * fraction)


@contextlib.contextmanager
def _to_function(receive: Callable[[float], object]) -> Iterator[Report]:
    reached = 0.0

    def report(fraction: float) -> None:
        nonlocal reached
        reached = min(max(reached, float(fraction)), _ALMOST_DONE)
        receive(reached)

    receive(0.0)
    yield report
    receive(1.0)


@contextlib.contextmanager
def _to_bar(title: str, stream: TextIO) -> Iterator[Report]:
    with contextlib.closing(_Bar(title, stream)) as bar, _to_function(bar) as report:
        yield report


class _Bar:
    """Redraws one line in a terminal or a notebook. Elsewhere it writes a line for each tenth, at most one a second."""

    def __init__(self, title: str, stream: TextIO) -> None:
        self._title = title
        self._stream = stream
        self._redraws = _can_redraw(stream)
        self._started = time.monotonic()
        self._shown_seconds = 0.0
        self._shown_fraction = 0.0
        self._width = 0

    def __call__(self, fraction: float) -> None:
        seconds = time.monotonic() - self._started
        if not self._is_due(fraction, seconds):
            return
        self._shown_seconds = seconds
        self._shown_fraction = fraction

        cells = "#" * int(fraction * _BAR_CELLS)
        minutes, rest = divmod(int(seconds), 60)
        line = f"{self._title} [{cells:{_BAR_CELLS}}] {int(fraction * 100):3}% {minutes}:{rest:02}"
        if self._redraws:
            self._width = len(line)
            self._write(f"\r{line}")
        else:
            self._write(f"{line}\n")

    def close(self) -> None:
        """Ends the line, so that later output or a traceback starts on its own."""
        if self._width:
            self._write("\n")

    def _is_due(self, fraction: float, seconds: float) -> bool:
        if fraction == 1.0:
            return True
        waited = seconds - self._shown_seconds
        if self._redraws:
            return not self._width or waited >= _REDRAW_SECONDS
        return waited >= _LOG_SECONDS and fraction - self._shown_fraction >= _LOG_STEP

    def _write(self, text: str) -> None:
        # A closed stderr or a full disk under the log must not cost the result of a long call.
        with contextlib.suppress(OSError, ValueError):
            self._stream.write(text)
            self._stream.flush()


def _can_redraw(stream: TextIO) -> bool:
    # Jupyter's stream is no terminal, but notebooks honour a carriage return.
    if type(stream).__module__.startswith("ipykernel."):
        return True
    try:
        return stream.isatty()
    except (AttributeError, ValueError):
        return False
