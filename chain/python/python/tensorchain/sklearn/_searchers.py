"""Searches the rows that an estimator was fitted to. Distances come back as scikit-learn defines them."""

from __future__ import annotations

import math
import threading
from decimal import Decimal
from typing import Any, TypeAlias

import numpy as np
from numpy.typing import NDArray
from scipy.sparse import issparse
from sklearn.neighbors import NearestNeighbors

from .. import _native
from .._engine import engine
from .._index import Index
from .._inputs import Matrix, Rows
from .._recall import Target, attach_report
from .._search import Lists, range_search, search
from ._parameters import radius_as_threshold

Nearest: TypeAlias = tuple[NDArray[np.float64], NDArray[np.int64]]
"""Distances and ids, in scikit-learn's order."""
AnyIndex: TypeAlias = Index | _native.GivenIndex

# Up to this width a k-d tree is fast for any rows.
_TREE_COLUMNS = 4
# A call with so few queries is taken for the first of many.
_SMALL_CALL_QUERIES = 1000
_SMALL_CALL_SHARE = 0.1
# Copying and packing wider dense rows takes about as long as the index saves in this many calls.
_CALLS_TO_REPAY_PACKING = 8
# Larger rows may be memory-mapped, or leave no room for a copy.
_MAX_INDEXED_VALUES = 2**28


class NearestWithRecall(tuple[NDArray[np.float64], NDArray[np.int64]]):
    """The result of `kneighbors` with a recall. Its attributes are those of `tensorchain.ApproximateNeighbors`."""

    recall: float
    exact: bool
    exact_reason: str | None


class RowSearcher:
    """Searches rows in place, until an `Index` with a copy of them pays. The answers of both are identical."""

    def __init__(self, rows: Matrix, metric: str) -> None:
        self._rows = rows
        self._metric = metric
        self._is_sparse = issparse(rows) or metric == "jaccard"
        self._rounded, self._least_rounded_distance = _rounded(rows)
        self._may_index = rows.size <= _MAX_INDEXED_VALUES
        self._calls = 0
        self._building = threading.Lock()
        self.index: Index | None = None
        self.given_index: _native.GivenIndex | None = None

    def nearest(
        self, queries: Matrix | None, k: int, target: Target | None, threads: int | None, device: str
    ) -> Nearest:
        """The distances and ids of `k` rows for each query. Without queries, each row's nearest other rows."""
        if target is None:
            return self._exactly_nearest(queries, k, threads, device)

        # So few queries are exact in any case, and may then use the index.
        if queries is not None and queries.shape[0] <= _SMALL_CALL_QUERIES:
            result = NearestWithRecall(self._exactly_nearest(queries, k, threads, device))
            attach_report(result, (1.0, "there are few queries"))
            return result

        recall, seed = target
        found = search(self._rows, queries, k, self._metric, recall=recall, seed=seed, threads=threads, device=device)
        result = NearestWithRecall((to_distances(found[1], self._metric), found[0]))
        attach_report(result, (found.recall, found.exact_reason))
        return result

    def _exactly_nearest(self, queries: Matrix | None, k: int, threads: int | None, device: str) -> Nearest:
        rows, queries, index = self._prepared(queries, math.inf)
        if index is None:
            ids, scores = search(rows, queries, k, self._metric, threads=threads, device=device)
        elif isinstance(index, Index):
            ids, scores = index.search(queries, k, self._metric, threads=threads, device=device)
        else:
            _, ids, scores = index.search(engine(threads, device), _wide(queries), k, None)
            ids, scores = ids.reshape(-1, k), scores.reshape(-1, k)
        return to_distances(scores, self._metric), ids

    def within(self, queries: Matrix, radius: Decimal, threads: int | None, device: str) -> Lists:
        """The offsets, ids and distances of the rows within `radius` of each query, nearest first."""
        threshold = radius_as_threshold(radius, self._metric)
        rows, queries, index = self._prepared(queries, float(radius))
        found: Lists
        if index is None:
            found = range_search(rows, queries, threshold, self._metric, threads=threads, device=device)
        elif isinstance(index, Index):
            found = index.range_search(queries, threshold, self._metric, threads=threads, device=device)
        else:
            found = index.search(engine(threads, device), _wide(queries), None, str(threshold))
        offsets, ids, scores = found
        return offsets, ids, to_distances(scores, self._metric)

    def _prepared(self, queries: Matrix | None, radius: float) -> tuple[Matrix, Matrix | None, AnyIndex | None]:
        """The rows and the queries, rounded unless that matters, and the index if one suits this call."""
        # In place, a search of the rows among themselves can score each pair once.
        if queries is None or queries is self._rows:
            return self._rows, queries, None

        rounded, least_distance = _rounded(queries)
        least_distance += self._least_rounded_distance
        is_coarse = least_distance == math.inf
        if not is_coarse and radius >= least_distance:
            is_indexed = self._is_sparse or not issparse(queries)
            return self._rounded, rounded, self._index_for(queries, is_coarse=False) if is_indexed else None

        is_indexed = is_coarse and not self._is_sparse and not issparse(queries)
        return self._rows, queries, self._index_for(queries, is_coarse=True) if is_indexed else None

    def _index_for(self, queries: Matrix, *, is_coarse: bool) -> AnyIndex | None:
        """The index is built here once it pays."""
        if (self.given_index if is_coarse else self.index) is None and self._may_index:
            self._calls += 1
            if self._index_pays(queries.shape[0]):
                self._build_index(is_coarse=is_coarse)
        return self.given_index if is_coarse else self.index

    def _index_pays(self, queries: int) -> bool:
        rows, columns = self._rows.shape
        has_tree = self._metric == "l2" and columns <= _TREE_COLUMNS
        if not self._is_sparse and not has_tree:
            return self._calls > _CALLS_TO_REPAY_PACKING

        # With a tree or inverted lists, later calls read few of the rows.
        return self._calls > 1 or queries <= min(_SMALL_CALL_QUERIES, _SMALL_CALL_SHARE * rows)

    def _build_index(self, *, is_coarse: bool) -> None:
        # Other callers search in place meanwhile. If they waited, a forked child could wait for ever.
        if not self._building.acquire(blocking=False):
            return
        try:
            if is_coarse and self.given_index is None:
                self.given_index = _native.GivenIndex(_wide(self._rows))
            elif not is_coarse and self.index is None:
                index = Index(self._rows.shape[1], sparse=self._is_sparse)
                index.add(self._rounded)
                self.index = index
        except MemoryError:
            self._may_index = False
        finally:
            self._building.release()


class PrecomputedSearcher:
    """Picks neighbours from given distances. That leaves nothing for a kernel to compute, so scikit-learn does it."""

    def __init__(self, distances: Matrix) -> None:
        self._model = NearestNeighbors(metric="precomputed").fit(distances)

    def nearest(
        self, queries: Matrix | None, k: int, target: Target | None, threads: int | None, device: str
    ) -> Nearest:
        distances, ids = self._model.kneighbors(queries, k)
        return distances, ids

    def within(self, queries: Matrix, radius: Decimal, threads: int | None, device: str) -> Lists:
        distances, ids = self._model.radius_neighbors(queries, float(radius), sort_results=True)
        return concatenate_lists(ids, distances)


def _wide(rows: Matrix) -> Rows:
    """The estimator has checked the dense rows, and has left them in float64 only if that may matter."""
    given = np.ascontiguousarray(rows) if rows.dtype == np.float64 else None
    return Rows("X", len(rows), rows.shape[1], np.ascontiguousarray(rows, np.float32), given=given)


def _rounded(rows: Matrix) -> tuple[Matrix, float]:
    """The rows as float32, and the least radius for which those will do. It is infinite if they never do."""
    if rows.dtype != np.float64:
        return rows, 0.0
    wide = _wide(rows)
    return wide.values, _native.least_rounded_distance(wide)


def to_distances(scores: NDArray[np.float64], metric: str) -> NDArray[np.float64]:
    return scores if metric == "l2" else np.maximum(1 - scores, 0)


def concatenate_lists(ids: NDArray[np.object_], distances: NDArray[np.object_]) -> Lists:
    """Lays out one array for each query as the rows of a CSR matrix."""
    offsets = np.cumsum([0, *map(len, ids)])
    return offsets, np.concatenate(ids), np.concatenate(distances)


def split_lists(values: NDArray[Any], offsets: NDArray[Any]) -> NDArray[np.object_]:
    """One array for each query."""
    return np.fromiter(np.split(values, offsets[1:-1]), object)
