"""Data files."""

from __future__ import annotations

import os
import warnings
from collections.abc import Sequence
from typing import Any

import numpy as np

from . import _native
from ._inputs import choice, refuse_given, scipy_sparse


def read(
    path: str | os.PathLike[str],
    *,
    column: str | None = None,
    columns: Sequence[str] = (),
    id_column: str | None = None,
    text: str | Sequence[str] | bool = False,
    skip_missing: bool = False,
    standardize: bool = False,
    encoding: str | None = None,
    quotes: bool = True,
    sheet: str | None = None,
    delimiter: str | None = None,
    part_order: str | None = None,
    id_spelling: str | None = None,
    skip_bad_lines: bool = False,
) -> Any:
    """Reads the vectors or the texts of a file in any format that the command line reads.

    Args:
        path: A file, a folder or a pattern such as ``part-*.csv``. The extension gives the format.
        column: The column or array that holds the vectors. By default the only one that can.
        columns: Numeric columns instead, one for each component.
        id_column: A column that holds an id for each row.
        text: Read the texts of one or several columns instead of vectors. True takes the only column.
        skip_missing: Leave out rows with a missing value.
        standardize: Give each column the mean 0 and the standard deviation 1, before rounding to float32.
        encoding: The encoding of a text file, such as ``windows-1252``. By default UTF-8, or by its byte order mark.
        quotes: False makes ``"`` an ordinary character in CSV and TSV.
        sheet: The sheet of an Excel file.
        delimiter: The character between the cells of CSV. By default it is found from the content.
        part_order: ``natural`` reads ``part-2`` before ``part-10``, and ``alphabetical`` after it. The default is
            the natural order, with a warning where they differ.
        id_spelling: ``0.1.2`` or ``0.1.3`` spells ids from Arrow and Excel as that release did. The default is the
            latter, with a warning where they differ.
        skip_bad_lines: Leave out the lines of JSON Lines that are not valid rows, with a warning.

    Returns:
        An array, a SciPy CSR array if the file is sparse, or a list of texts. Numbers are float32, or float64 if that
        is too coarse for them, as for coordinates and times. With `id_column`,
        ``(rows, ids)``, where the ids are a list of strings. `skip_missing` appends the rows' numbers in the file:
        ``(rows, numbers)`` or ``(rows, ids, numbers)``. Columns and rows that were left out are reported as warnings,
        except for columns of integers or text that are named like an id, such as ``id`` or ``row``.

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

    path = os.fspath(path)
    dialect = as_dialect(encoding, quotes, sheet, delimiter, part_order, id_spelling, skip_bad_lines)

    rows: Any
    if text is not False:
        if column is not None or columns or skip_missing or standardize:
            raise ValueError("text: cannot be combined with column, columns, skip_missing or standardize")
        names = None if text is True else text if isinstance(text, str) else ",".join(text)
        rows, ids, notes = _native.read_texts(path, names, id_column, dialect)
    else:
        wanted = (column, list(columns), id_column, bool(skip_missing), bool(standardize))
        shape, values, structure, ids, skipped, notes = _native.read(path, wanted, dialect)
        if structure is None:
            rows = values.reshape(shape)
        else:
            indptr, indices = structure
            rows = scipy_sparse("read").csr_array((values, indices, indptr), shape=shape)
    for note in notes:
        warnings.warn(f"{path}: {note}", stacklevel=2)
    result = (rows,) if id_column is None else (rows, ids)
    if skip_missing:
        return (*result, np.delete(np.arange(shape[0] + len(skipped)), skipped))
    return rows if id_column is None else result


def read_if_path(name: str, data: Any, *, text: str | bool | None = None, column: str | None = None) -> Any:
    """What `read` gives for a path object, which a text cannot be mistaken for. Anything else is returned as it is."""
    if isinstance(data, os.PathLike):
        return read(data, text=text or False, column=column)
    named = None if text is True else text
    refuse_given(f"is for a pathlib.Path; pass that column as {name}", text=named, column=column)
    return data


def as_dialect(
    encoding: str | None = None,
    quotes: bool = True,
    sheet: str | None = None,
    delimiter: str | None = None,
    part_order: str | None = None,
    id_spelling: str | None = None,
    skip_bad_lines: bool = False,
) -> dict[str, str | bool | None]:
    """What a file does not say about itself, for the native module."""
    return {
        "encoding": encoding,
        "quotes": bool(quotes),
        "sheet": sheet,
        "skip_bad_lines": bool(skip_bad_lines),
        "delimiter": delimiter,
        "part_order": None if part_order is None else choice("part_order", part_order, ("natural", "alphabetical")),
        "id_spelling": None if id_spelling is None else choice("id_spelling", id_spelling, ("0.1.2", "0.1.3")),
    }
