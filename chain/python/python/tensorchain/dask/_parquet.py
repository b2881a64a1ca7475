"""The vectors in Parquet files, as blocks of whole rows."""

from __future__ import annotations

import os
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import numpy as np
from dask.delayed import delayed

from .. import _arrow, _frames, _inputs, _native
from .._warn import warn
from ._partitions import Partition, convert_chunk

# Row groups of one file are read together until they have so many values.
_BLOCK_VALUES = 1 << 24
# Rows that are decoded at a time. Their levels take several times their own memory.
_DECODED_ROWS = 2_048
# Without a buffer, PyArrow reads the whole of each column in a row group.
_BUFFER_BYTES = 1 << 16


@dataclass(frozen=True)
class _Source:
    """Where the vectors are."""

    roots: list[str]
    """Top-level columns."""
    column: str | None
    """One of them, or a field of it. None if each is a component."""


def as_paths(rows: object) -> list[str]:
    """One path or a list of them; nothing for any other kind of rows."""
    listed = rows if isinstance(rows, (list, tuple)) else [rows]
    paths = [os.fsdecode(path) for path in listed if isinstance(path, (str, os.PathLike))]
    return paths if len(paths) == len(listed) else []


def parquet_partitions(paths: list[str], column: str | None, metric: str) -> tuple[list[Partition], list[str]]:
    """The blocks, and the top-level columns that they come from. The files are those of the commands, in their order."""
    try:
        import pyarrow.parquet
    except ImportError as error:
        raise ImportError("reading Parquet on Dask needs PyArrow: `pip install pyarrow`") from error

    partitions: list[Partition] = []
    source = None
    start = 0
    for file in _files(paths):
        if os.path.getsize(file) == 0:
            continue
        try:
            footer = pyarrow.parquet.read_metadata(file)
        except ValueError as error:
            raise ValueError(f"rows: {file}: {error}") from None
        if footer.num_rows == 0:
            continue

        source = source or _choose(str(file), column)
        if missing := set(source.roots) - set(footer.schema.to_arrow_schema().names):
            raise ValueError(f"rows: {file} has no column {min(missing)!r}; all files must have the same columns")
        for groups in _blocks(footer):
            rows = sum(footer.row_group(group).num_rows for group in groups)
            block = delayed(_read_block)(os.path.abspath(file), groups, source, metric, start, rows)
            partitions.append(Partition(start, rows, block))
            start += rows

    if source is None:
        raise ValueError(f"rows: found no Parquet file with rows in {', '.join(paths)}")
    return partitions, source.roots


def _files(paths: list[str]) -> Iterator[Path]:
    for path in paths:
        if "://" in path:
            raise ValueError(f"rows: got the URL {path!r}, expected a path; pass dask.dataframe.read_parquet(url)")
        files, notes = _native.files_of(os.path.expanduser(path))
        for note in notes:
            warn(f"{path}: {note}")
        yield from files


def _choose(file: str, column: str | None) -> _Source:
    """The first file decides, by its first rows."""
    batch = next(_batches(file, None, None, _frames.SAMPLE_ROWS))
    chosen, notes = _native.read_arrow(f"rows: {file}", batch, True).choose(column)
    for note in notes:
        warn(f"{file}: {note}")
    names = chosen.column_names
    return _Source(list(dict.fromkeys(chosen.root_names)), names[0] if len(names) == 1 else None)


def _blocks(footer: Any) -> list[list[int]]:
    """The row groups that have rows, in runs."""
    blocks: list[list[int]] = []
    values = _BLOCK_VALUES
    for number in range(footer.num_row_groups):
        group = footer.row_group(number)
        if group.num_rows == 0:
            continue
        if values >= _BLOCK_VALUES:
            blocks.append([])
            values = 0
        blocks[-1].append(number)
        values += max(group.column(at).num_values for at in range(group.num_columns))
    return blocks


def _read_block(file: str, groups: list[int], source: _Source, metric: str, start: int, rows: int) -> _inputs.Matrix:
    block: Any = None
    filled = 0
    for batch in _batches(file, groups, source.roots, _DECODED_ROWS):
        name = f"{file}: rows[{start + filled}:{start + filled + len(batch)}]"
        # PyArrow takes a name for a path, and may add a struct that has such a field.
        table = _native.read_arrow(name, batch.select(source.roots), True)
        table = table if source.column is None else table.choose(source.column)[0]
        vectors = convert_chunk(name, _arrow.to_numpy(table), metric, len(batch))
        if block is None:
            block = np.empty((rows, vectors.shape[1]), vectors.dtype)
        if vectors.shape[1] != block.shape[1]:
            raise ValueError(f"{name}: got {vectors.shape[1]} numbers in a row, expected {block.shape[1]}")
        if vectors.itemsize > block.itemsize:
            block = np.concatenate([block[:filled], np.empty((rows - filled, block.shape[1]), vectors.dtype)])
        block[filled : filled + len(vectors)] = vectors
        filled += len(vectors)

    if filled != rows:
        raise ValueError(f"rows: {file} has changed since its footer was read")
    return block


def _batches(file: str, groups: list[int] | None, columns: list[str] | None, rows: int) -> Iterator[Any]:
    import pyarrow.parquet

    try:
        with pyarrow.parquet.ParquetFile(file, buffer_size=_BUFFER_BYTES, pre_buffer=False) as opened:
            yield from opened.iter_batches(rows, groups, columns, use_threads=False)
    except (OSError, ValueError) as error:
        raise OSError(f"rows: {file}: {error}") from error
