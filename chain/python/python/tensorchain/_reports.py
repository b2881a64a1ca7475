"""The arguments `report` and `labels`."""

from __future__ import annotations

import os
import pathlib
from typing import TypeAlias

from . import _native
from ._cells import Column
from ._texts import as_texts

ReportPath: TypeAlias = str | os.PathLike[str] | None


def check_report(report: ReportPath) -> None:
    """Refuses to replace a file of another kind."""
    if report is not None:
        _native.check_report(os.fspath(report))


def shown_labels(report: ReportPath, labels: Column, rows: int) -> list[str] | None:
    """What the report shows of each row, which may be nothing. None without a report."""
    texts = [] if labels is None else as_texts("labels", labels, "words").joined
    if labels is not None and len(texts) != rows:
        raise ValueError(f"labels: got {len(texts)}, expected {rows}, one for each row")
    return None if report is None else texts


def write_report(report: ReportPath, page: str) -> None:
    if report is not None:
        pathlib.Path(report).write_text(page, encoding="utf-8")
