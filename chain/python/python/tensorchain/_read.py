"""Data files."""

from __future__ import annotations

import os
import warnings
from collections.abc import Sequence
from typing import Any

from . import _native
from ._inputs import scipy_sparse


def read(
    path: str | os.PathLike[str],
    *,
    column: str | None = None,
    columns: Sequence[str] = (),
    id_column: str | None = None,
) -> Any:
    """Reads the vectors of a NumPy, SciPy, Parquet, CSV, JSON Lines, safetensors, fvecs or fbin file.

    Args:
        path: A file, or a folder of Parquet files. The extension gives the format.
        column: The column or array that holds the vectors. By default the only one that can.
        columns: Numeric columns instead, one for each component.
        id_column: A column that holds an id for each row.

    Returns:
        A float32 array, or a SciPy CSR array if the file is sparse. With `id_column`, ``(rows, ids)``, where the ids
        are a list of strings. Columns that were left out are reported as warnings.

    >>> import pathlib, tempfile, tensorchain as tc
    >>> with tempfile.TemporaryDirectory() as folder:
    ...     path = pathlib.Path(folder, "cities.csv")
    ...     _ = path.write_text("city,lat,lon\\nOslo,60,10.75\\n")
    ...     rows, ids = tc.read(path, id_column="city")
    >>> rows.tolist(), ids
    ([[60.0, 10.75]], ['Oslo'])
    """
    if isinstance(columns, str):
        raise TypeError(f"columns: got {columns!r}, expected a list of names; for a column of vectors use column=")
    shape, values, structure, ids, notes = _native.read(os.fspath(path), column, list(columns), id_column)
    for note in notes:
        warnings.warn(f"{os.fspath(path)}: {note}", stacklevel=2)
    if structure is None:
        rows = values.reshape(shape)
    else:
        indptr, indices = structure
        rows = scipy_sparse("read").csr_array((values, indices, indptr), shape=shape)
    return rows if id_column is None else (rows, ids)
