"""Deduplication of files that need not fit in memory."""

from __future__ import annotations

import dataclasses
import errno
import os
import sys
import warnings
from collections.abc import Iterable, Sequence
from decimal import Decimal
from types import FrameType
from typing import Any

import numpy as np
from numpy.typing import NDArray

from . import _native
from ._compared import DEFAULT_SHINGLES
from ._dedupe import NEEDS_THRESHOLD, keep_mask
from ._engine import engine
from ._inputs import DENSE_METRICS, check_metric, decimal_text, integer, refuse_given, threshold_text
from ._progress import Progress, reporting
from ._read import as_dialect
from ._recall import recall_target
from ._tables import Tabular, origin_column

# Up to this threshold the streaming join pairs empty texts, as the command does, and `dedupe` does not.
_LOW_THRESHOLD = Decimal("0.0001")


@dataclasses.dataclass(frozen=True, eq=False)
class DeduplicatedFiles(Tabular):
    """Which rows of some files stay, and why the others do not. Rows count from 0 through all files."""

    keep: NDArray[np.bool_]
    """For each row, whether it stays."""
    removed: NDArray[np.int64]
    """The other rows, ascending."""
    kept: NDArray[np.int64]
    """For each removed row, the row that stays in its place."""
    score: NDArray[np.float64]
    """For each removed row, its score with that row: for texts, their Jaccard index."""
    table: dict[str, NDArray[Any]] = dataclasses.field(repr=False)
    """The removed rows as the columns ``row``, ``kept``, ``score``, ``shard``, ``shard_row``, ``kept_shard`` and
    ``kept_shard_row``. `id_column` adds ``id`` and ``kept_id``, and `against` adds ``kept_in``."""
    recall: float = 1.0
    """The estimated recall of the pairs, as in `pairs`."""
    exact: bool = True
    """Whether no pair can have been missed."""
    exact_reason: str | None = None
    """Why a call with `recall` was exact."""
    in_against: NDArray[np.bool_] | None = None
    """With `against`, for each removed row, whether `kept` is a row of that."""


def dedupe_files(
    paths: str | os.PathLike[str] | Iterable[str | os.PathLike[str]],
    threshold: float | None = None,
    *,
    prefer: str | None = None,
    against: str | os.PathLike[str] | Iterable[str | os.PathLike[str]] | None = None,
    text: str | Sequence[str] | None = None,
    shingles: int | None = None,
    column: str | None = None,
    metric: str | None = None,
    recall: float | None = None,
    seed: int = 0,
    out: str | os.PathLike[str] | None = None,
    id_column: str | None = None,
    fold_accents: bool = False,
    memory: int | str | None = None,
    scratch: str | os.PathLike[str] | None = None,
    part_order: str | None = None,
    skip_bad_lines: bool = False,
    threads: int | None = None,
    progress: Progress = False,
) -> DeduplicatedFiles:
    """Drops the equal or near-duplicate documents or vectors of JSON Lines, Parquet or Arrow files of any size.

    The answer is that of `dedupe` on the vectors, or on the texts with `shingles`, whatever the budget, the shards and
    the threads. After an error or Ctrl-C, `out` is as it was.

    Args:
        paths: A file, a folder or a pattern such as ``part-*.jsonl.zst``, or several of them.
        threshold: As for `dedupe`. For texts it is a Jaccard index, above 0.0001 and at most 1.
        prefer: The name of a column, whose values are as for `dedupe`.
        against: The paths of an older corpus with the same column. A duplicate of any row there is dropped too.
        text: The column of texts, or several, whose cells are joined. By default the only one beside the ids.
        shingles: The number of words in a run, as for `match`; by default 5.
        column: A column of vectors, which are compared instead of texts.
        metric: For vectors: ``cosine`` (the default), ``l2`` or ``dot``.
        recall: For vectors, as for `dedupe`, and so is `seed`. Without it, the time grows with the square of the rows.
        out: Where to write the rows that stay. A new or empty folder gets shards with the names, formats and
            compression of the input. A name with an extension, such as ``clean.parquet``, is one file, unless it ends
            with a slash or is a folder already. By default nothing is written.
        id_column: A column of ids to add to the result's `table`.
        fold_accents: As for `match`.
        memory: The budget, in bytes or such as ``"2GiB"``. By default it follows the size of the files and the free
            memory. The result is outside it.
        scratch: The folder for temporary files. By default the one that holds `out`, or a temporary folder on a disk.
        part_order: As for `read`, and so is `skip_bad_lines`. A skipped line gets no row number, and is not written.
        threads: As for `search`, and so is `progress`. `out` is complete when the fraction is 1.0.

    >>> import pathlib, tempfile, tensorchain as tc
    >>> with tempfile.TemporaryDirectory() as folder:
    ...     _ = pathlib.Path(folder, "a.jsonl").write_text('{"body": "To be, or not to be"}')
    ...     _ = pathlib.Path(folder, "b.jsonl").write_text('{"body": "to be or not to be?"}')
    ...     found = tc.dedupe_files(folder, 0.8, text="body")
    >>> found.keep.tolist(), found.table["shard"].tolist()
    ([True, False], ['b.jsonl'])
    """
    target = recall_target(recall, seed)
    if threshold is None:
        refuse_given(NEEDS_THRESHOLD, shingles=shingles, metric=metric, recall=recall, fold_accents=fold_accents)
    if prefer is not None and not isinstance(prefer, str):
        raise TypeError(f"prefer: got {type(prefer).__name__}, expected the name of a column")

    vectors = None
    if column is None:
        refuse_given("is for a column of vectors; name it with column=", metric=metric, recall=recall)
        limit = None if threshold is None else decimal_text("threshold", threshold)
        if limit is not None and not _LOW_THRESHOLD < Decimal(limit) <= 1:
            raise ValueError(f"threshold: got {limit}, expected more than {_LOW_THRESHOLD} and at most 1")
    else:
        if not isinstance(column, str):
            raise TypeError(f"column: got {column!r}, expected the name of a column of vectors")
        refuse_given("is for texts, but column= names vectors", text=text, fold_accents=fold_accents)
        metric = check_metric("cosine" if metric is None else metric, DENSE_METRICS)
        limit = None if threshold is None else threshold_text(threshold, metric)
        vectors = {"column": column, "metric": metric, "target": target}
    if scratch is not None and not os.path.isdir(scratch):
        raise FileNotFoundError(errno.ENOENT, "scratch: no such folder", os.fspath(scratch))

    request = {
        "paths": _as_paths("paths", paths),
        "against": [] if against is None else _as_paths("against", against),
        "prefer": prefer,
        "threshold": limit,
        "text": _as_columns(text),
        "vectors": vectors,
        "id_column": id_column,
        "shingles": DEFAULT_SHINGLES if shingles is None else integer("shingles", shingles, 1),
        "fold_accents": bool(fold_accents),
        "out": None if out is None else os.path.expanduser(out),
        "writes_shards": out is not None and _names_a_folder(os.path.expanduser(out)),
        "memory": None if memory is None else str(memory),
        "scratch": scratch,
    }
    dialect = as_dialect(part_order=part_order, skip_bad_lines=skip_bad_lines)
    warn = _WarningRelay(sys._getframe(1))
    try:
        with reporting(progress, "dedupe_files") as report:
            found = _native.dedupe_files(engine(threads, "cpu", report), request, dialect, warn)
    except KeyboardInterrupt:
        if warn.error is None:
            raise
        raise warn.error from None

    in_against = None if against is None else found["in_against"]
    table = _as_table(found, in_against, has_ids=id_column is not None)
    keep = keep_mask(found["rows"], table["row"])
    reached, reason = found["recall"] or (1.0, None)
    is_exact = found["recall"] is None or reason is not None
    return DeduplicatedFiles(
        keep, table["row"], table["kept"], table["score"], table, reached, is_exact, reason, in_against
    )


class _WarningRelay:
    """Warns at the caller's line from any thread. A warning that is an error interrupts the job, and is kept here."""

    def __init__(self, caller: FrameType) -> None:
        self.file = caller.f_code.co_filename
        self.line = caller.f_lineno
        self.module = caller.f_globals.get("__name__", "<unknown>")
        self.error: Exception | None = None

    def __call__(self, message: str) -> None:
        try:
            warnings.warn_explicit(message, UserWarning, self.file, self.line, self.module)
        except Exception as error:
            self.error = self.error or error
            raise


def _as_paths(name: str, paths: Any) -> list[str]:
    listed = list(paths) if isinstance(paths, Iterable) and not isinstance(paths, (str, bytes)) else [paths]
    if not listed:
        raise ValueError(f"{name}: got none, expected at least one")
    for path in listed:
        if not isinstance(path, (str, os.PathLike)):
            raise TypeError(f"{name}: got {type(path).__name__}, expected a path or a list of paths")
    return [os.fsdecode(path) for path in listed]


def _as_columns(text: object) -> str | None:
    if text is None or isinstance(text, str):
        return text
    if not isinstance(text, Iterable):
        raise TypeError(f"text: got {text!r}, expected the name of a column or a list of names")
    return ",".join(text)


def _names_a_folder(path: str) -> bool:
    """A `pathlib.Path` drops its final slash, so a name without an extension is enough."""
    _, extension = os.path.splitext(path)
    return not extension or os.path.isdir(path)


def _as_table(found: dict[str, Any], in_against: NDArray[np.bool_] | None, has_ids: bool) -> dict[str, NDArray[Any]]:
    """The columns of ``--removed --removed-shards --removed-no-texts``."""
    table = {
        "row": found["removed"]["row"].astype(np.int64),
        "kept": found["kept"]["row"].astype(np.int64),
        "score": found["score"],
    }
    if in_against is not None:
        table["kept_in"] = origin_column(in_against)
    sides = {"": found["removed"], "kept_": found["kept"]}
    if has_ids:
        for prefix, side in sides.items():
            table[f"{prefix}id"] = np.array(side["id"], object)

    names = np.array(found["shards"], object)
    for prefix, side in sides.items():
        table[f"{prefix}shard"] = names[side["shard"]]
        table[f"{prefix}shard_row"] = side["shard_row"].astype(np.int64)
    return table
