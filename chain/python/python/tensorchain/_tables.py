"""Turns a result into a table with named columns, for whichever library the caller uses."""

from __future__ import annotations

import importlib
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, TypeAlias

import numpy as np
from numpy.typing import NDArray

from . import _native

Columns: TypeAlias = dict[str, NDArray[Any]]


class Tabular:
    """A result whose `table` has named columns."""

    __slots__ = ()

    if TYPE_CHECKING:

        @property
        def table(self) -> Columns: ...

    def to_pandas(self) -> Any:
        """The `table` as a ``pandas.DataFrame``."""
        return importlib.import_module("pandas").DataFrame(self.table)

    def to_polars(self) -> Any:
        """The `table` as a ``polars.DataFrame``."""
        return importlib.import_module("polars").DataFrame(self._exported())

    def to_duckdb(self) -> Any:
        """The `table` as a relation of DuckDB's default connection."""
        return importlib.import_module("duckdb").from_arrow(self._exported())

    def _exported(self) -> Any:
        return _native.export_table([(name, _plain(values)) for name, values in self.table.items()])


def text_column(texts: Sequence[str]) -> NDArray[Any]:
    return np.array(texts, object)


def origin_column(in_against: NDArray[np.bool_]) -> NDArray[Any]:
    """The column ``kept_in``."""
    return text_column(["input", "against"])[in_against.astype(np.intp)]


def _plain(values: NDArray[Any]) -> NDArray[Any] | list[str]:
    if values.dtype.kind in "iuf":
        return values.astype(np.float64 if values.dtype.kind == "f" else np.int64, copy=False)
    return [str(value) for value in values.tolist()]
