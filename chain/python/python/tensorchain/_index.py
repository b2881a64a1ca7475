"""Rows by id, for repeated search."""

from __future__ import annotations

import numbers
import os
from collections.abc import Sequence
from collections.abc import Set as AbstractSet
from typing import Any, TypeAlias

import numpy as np
from numpy.typing import ArrayLike, NDArray

from . import _native
from ._engine import engine
from ._inputs import (
    MAX_ID,
    Matrix,
    Rows,
    as_dense,
    as_ids,
    as_rows,
    check_metric,
    column_names,
    in_order_of,
    integer,
    scipy_sparse,
    threshold_text,
)
from ._search import Lists, Neighbors, padded

Ids: TypeAlias = ArrayLike | AbstractSet[int]


class Index:
    """An exact index that owns a float32 copy of its rows, each under an id from 0 to 2**63 - 1.

    Repeated searches are faster than with `search`, because the rows are checked and packed once. A change succeeds
    completely or not at all. Threads can share an index, and it can be pickled. Tables are matched by name with the
    first table that was added, but a file or a pickle does not hold these names.

    Args:
        dim: Columns of each row.
        sparse: Stores only values that are not zero, and allows the metric ``jaccard``.

    >>> import tensorchain as tc
    >>> index = tc.Index(2)
    >>> index.add([[1, 0], [0, 1], [3, 4]], ids=[10, 20, 30]).tolist()
    [10, 20, 30]
    >>> index.search([0, 2], k=1)[0].tolist()
    [[20]]
    >>> index.search([0, 2], k=1, only=[10, 30])[0].tolist()
    [[30]]
    >>> index.remove([20, 99]), len(index), 20 in index
    (1, 2, False)
    """

    _columns: Sequence[str] = ()

    def __init__(self, dim: int, *, sparse: bool = False) -> None:
        self._index = _native.Index(integer("dim", dim, 1), bool(sparse), 0)

    @classmethod
    def open(cls, path: str | os.PathLike[str]) -> Index:
        """Opens and verifies a saved index. Changes stay in memory until `save`.

        Dense rows are memory-mapped: `save` may replace the file, but nothing may truncate or overwrite it in place.
        """
        index = cls.__new__(cls)
        index._index = _native.Index.open(os.fspath(path))
        return index

    def save(self, path: str | os.PathLike[str]) -> None:
        """Writes the index to one file, atomically. The Rust library reads the same format."""
        self._index.save(os.fspath(path))

    @property
    def dim(self) -> int:
        """Columns of each row."""
        return self._index.dim

    @property
    def sparse(self) -> bool:
        """Whether the rows are sparse."""
        return self._index.sparse

    def ids(self) -> NDArray[np.int64]:
        """All ids, ascending."""
        return np.sort(self._index.ids()).view(np.int64)

    def get(self, ids: Ids) -> Any:
        """The rows of `ids`: an array, or a SciPy CSR array for a sparse index. Raises KeyError for an unknown id."""
        rows = self._stored(as_ids("ids", ids))
        if not isinstance(rows.values, tuple):
            return rows.values
        return scipy_sparse("get").csr_array(rows.values[::-1], shape=(rows.rows, rows.dim))

    def add(self, rows: Matrix, ids: Ids | None = None) -> NDArray[np.int64]:
        """Adds rows under new ids, and returns the ids.

        By default they count on from the highest so far. A file does not record the ids of removed rows, so after
        `open` they count on from the highest that it holds.
        """
        return self._add(rows, None if ids is None else _ordered(ids), replace=False)

    def upsert(self, rows: Matrix, ids: Ids) -> None:
        """Adds the rows whose ids are new, and replaces the others."""
        self._add(rows, _ordered(ids), replace=True)

    def remove(self, ids: Ids) -> int:
        """Removes rows, and returns how many of the ids were present."""
        return self._index.remove(as_ids("ids", ids))

    def search(
        self,
        queries: Matrix,
        k: int = 10,
        metric: str = "cosine",
        *,
        only: Ids | None = None,
        threads: int | None = None,
        device: str = "cpu",
    ) -> Neighbors:
        """As `tensorchain.search`, with ties by the lower id.

        `only` restricts the search to these ids before ranking, so it finds `k` rows whenever that many are allowed.
        """
        k, metric, rows = integer("k", k, 1), check_metric(metric), self._rows("queries", queries)
        _native.check_results(rows.rows * k)
        return padded(self._search(engine(threads, device), rows, (metric, k, None), only), k, metric)

    def range_search(
        self,
        queries: Matrix,
        threshold: float,
        metric: str = "cosine",
        *,
        only: Ids | None = None,
        threads: int | None = None,
        device: str = "cpu",
    ) -> Lists:
        """As `tensorchain.range_search`.

        A dense index is fastest with a threshold of at most four decimal places, below 200,000. Any other searches a
        temporary copy of the rows.
        """
        metric = check_metric(metric)
        wanted = (metric, None, threshold_text(threshold, metric))
        return self._search(engine(threads, device), self._rows("queries", queries), wanted, only)

    def __len__(self) -> int:
        return self._index.count()

    def __contains__(self, id: object) -> bool:
        return isinstance(id, numbers.Integral) and 0 <= int(id) <= MAX_ID and self._index.contains(int(id))

    def __repr__(self) -> str:
        return f"<tensorchain.Index of {len(self)} {'sparse' if self.sparse else 'dense'} rows, {self.dim} columns>"

    def __getstate__(self) -> dict[str, Any]:
        ids = np.sort(self._index.ids())
        return {"dim": self.dim, "next_id": self._index.next_id(), "ids": ids, "values": self._stored(ids).values}

    def __setstate__(self, state: dict[str, Any]) -> None:
        rows = Rows("rows", len(state["ids"]), state["dim"], state["values"])
        self._index = _native.Index(rows.dim, rows.is_sparse, state["next_id"])
        self._index.add(rows, state["ids"], False)

    def _rows(self, name: str, data: Matrix) -> Rows:
        data = in_order_of(list(self._columns), name, data)
        rows = as_rows(name, data, vector=True).to_sparse() if self.sparse else as_dense(name, data, vector=True)
        if rows.dim != self.dim:
            raise ValueError(f"{name}: got {rows.dim} columns, expected {self.dim} as in the index")
        return rows

    def _stored(self, ids: NDArray[np.uint64]) -> Rows:
        arrays = self._index.get(ids)
        return Rows("rows", len(ids), self.dim, arrays if self.sparse else arrays[2].reshape(-1, self.dim))

    def _add(self, data: Matrix, ids: NDArray[np.uint64] | None, replace: bool) -> NDArray[np.int64]:
        rows = self._rows("rows", data)
        if ids is not None and len(ids) != rows.rows:
            raise ValueError(f"ids: got {len(ids)}, expected {rows.rows}, one for each row")
        added = self._index.add(rows, ids, replace).view(np.int64)
        self._columns = self._columns or column_names(data)
        return added

    def _search(
        self, pool: _native.Engine, queries: Rows, wanted: tuple[str, int | None, str | None], only: Ids | None
    ) -> Lists:
        if wanted[0] == "jaccard" and not self.sparse:
            raise ValueError("metric: got 'jaccard', which needs an index created with sparse=True")
        return self._index.search(pool, queries, wanted, None if only is None else as_ids("only", only))


def _ordered(ids: Ids) -> NDArray[np.uint64]:
    if isinstance(ids, (set, frozenset)) and len(ids) > 1:
        raise TypeError("ids: got a set, which has no order, expected a sequence with the id of each row")
    return as_ids("ids", ids)
