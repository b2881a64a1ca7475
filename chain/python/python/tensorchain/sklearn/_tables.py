"""Gives scikit-learn's checks the tables that they cannot read themselves."""

from __future__ import annotations

import importlib.util

from .. import _arrow, _frames
from .._inputs import Matrix, as_numbers


def for_validation(X: Matrix) -> Matrix:
    """The numbers of a stream or of a column of vectors. As in scikit-learn, no column is left out."""
    X = _frames.read_once("X", X)
    if not isinstance(X, _arrow.Table) and not _has_vectors(X):
        return X

    table = _frames.every_column("X", X)
    values = as_numbers("X", table)
    names = _frames.column_names(table)
    if len(names) < 2 or importlib.util.find_spec("pandas") is None:
        return values

    import pandas

    # Only a frame lets scikit-learn check the names of later tables.
    return pandas.DataFrame(values, columns=names, copy=False)


def _has_vectors(X: Matrix) -> bool:
    if hasattr(type(X), "to_frame") and not _frames.is_table(X):
        X = X.to_frame()
    if _frames.is_table(X):
        return len(X.columns) == 1 and _frames.column_kinds("X", X) == ["vectors"]
    column = _arrow.view("X", X)
    return column is not None and column.kinds == ["vectors"]
