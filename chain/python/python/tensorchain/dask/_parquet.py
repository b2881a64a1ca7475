"""A column of vectors in Parquet files, as blocks of whole rows."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import numpy as np
from dask.delayed import delayed

from .. import _inputs, _native
from ._partitions import Partition, convert_chunk

# Row groups of one file are read together until they have so many values.
_BLOCK_VALUES = 1 << 24
# Rows that are decoded at a time. Their levels take several times their own memory.
_DECODED_ROWS = 2_048


def as_paths(rows: object) -> list[str]:
    """One path or a list of them; nothing for any other kind of rows."""
    listed = rows if isinstance(rows, (list, tuple)) else [rows]
    paths = [os.fsdecode(path) for path in listed if isinstance(path, (str, os.PathLike))]
    return paths if len(paths) == len(listed) else []


def parquet_partitions(paths: list[str], column: str | None) -> list[Partition]:
    """Reads only footers. The files are those that the commands read, in the same order."""
    try:
        import pyarrow.parquet
    except ImportError as error:
        raise ImportError("reading Parquet on Dask needs PyArrow: `pip install pyarrow`") from error

    partitions: list[Partition] = []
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

        column = _vector_column(file, footer.schema.to_arrow_schema(), column)
        for groups in _blocks(footer):
            rows = sum(footer.row_group(group).num_rows for group in groups)
            block = delayed(_read_block)(os.path.abspath(file), groups, column, start, rows)
            partitions.append(Partition(start, rows, block))
            start += rows

    if not partitions:
        raise ValueError(f"rows: found no Parquet file with rows in {', '.join(paths)}")
    return partitions


def _files(paths: list[str]) -> Iterator[Path]:
    for path in paths:
        files, notes = _native.files_of(os.path.expanduser(path))
        for note in notes:
            _inputs.warn(f"{path}: {note}")
        yield from files


def _vector_column(file: os.PathLike[str], schema: Any, wanted: str | None) -> str:
    from pyarrow import types

    def holds_vectors(kind: Any) -> bool:
        is_list = types.is_list(kind) or types.is_large_list(kind) or types.is_fixed_size_list(kind)
        return bool(is_list and (types.is_floating(kind.value_type) or types.is_integer(kind.value_type)))

    names: list[str] = [
        field.name for field in schema if holds_vectors(getattr(field.type, "storage_type", field.type))
    ]
    if wanted in names or (wanted is None and len(names) == 1):
        return wanted or names[0]
    found = f"its columns of vectors are {', '.join(map(repr, names))}" if names else "it has no column of vectors"
    raise ValueError(f"column: got {wanted!r} for {file}, but {found}")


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


def _read_block(file: str, groups: list[int], column: str, start: int, rows: int) -> _inputs.Matrix:
    block: Any = None
    filled = 0
    for batch in _batches(file, groups, column):
        name = f"{file}: rows[{start + filled}:{start + filled + len(batch)}]"
        vectors = convert_chunk(name, batch.column(0), len(batch))
        if block is None:
            block = np.empty((rows, vectors.shape[1]), vectors.dtype)
        if vectors.shape[1] != block.shape[1]:
            raise ValueError(f"{name}: got {vectors.shape[1]} numbers in a row, expected {block.shape[1]}")
        block[filled : filled + len(vectors)] = vectors
        filled += len(vectors)

    if filled != rows:
        raise ValueError(f"rows: {file} has changed since its footer was read")
    return block


def _batches(file: str, groups: list[int], column: str) -> Iterator[Any]:
    import pyarrow.parquet

    try:
        with pyarrow.parquet.ParquetFile(file) as opened:
            yield from opened.iter_batches(_DECODED_ROWS, groups, [column], use_threads=False)
    except (OSError, ValueError) as error:
        raise OSError(f"rows: {file}: {error}") from error
