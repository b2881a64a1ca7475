"""What the neighbour estimators share: fitting, and the queries by count and by radius."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import numpy as np
from scipy.sparse import csr_matrix, issparse
from sklearn.base import BaseEstimator
from sklearn.metrics import DistanceMetric
from sklearn.neighbors import BallTree, KDTree, sort_graph_by_row_values
from sklearn.utils.validation import check_is_fitted, validate_data

from .._inputs import Matrix, as_rows, choice, integer
from .._recall import Target, recall_target
from ._parameters import ALGORITHMS, check_radius, resolve_metric, resolve_threads
from ._searchers import PrecomputedSearcher, RowSearcher, concatenate_lists, split_lists
from ._tables import for_validation

if TYPE_CHECKING:
    from numpy.typing import ArrayLike, NDArray
    from typing_extensions import Self

    from .._search import Lists

MODES = ("connectivity", "distance")
_FLOATS = (np.float64, np.float32)


class NeighborsBase(BaseEstimator):
    metric: str
    threads: int | None
    device: str

    # For estimators that were pickled before these parameters existed.
    algorithm: str = "auto"
    leaf_size: int = 30
    p: float | None = 2
    metric_params: dict[str, Any] | None = None
    n_jobs: int | None = None

    # scikit-learn's estimators read these from a fitted model that they are given in place of rows.
    _fit_method = "brute"
    _tree = None

    def fit(self, X: Matrix, y: object = None) -> Self:
        """Keeps the rows to search, often without a copy. Fit again after changing them.

        `X` may also be a fitted neighbour estimator, a `KDTree` or a `BallTree`, whose rows are taken. `y` is ignored.
        """
        self._check_parameters()
        metric = resolve_metric(self.metric, self.p, self.metric_params)
        rows = self._validated(_rows_of(X), metric, reset=True)

        self._searcher = _new_searcher(rows, metric)
        self._metric = metric
        self._rows = rows
        self.n_samples_fit_: int = rows.shape[0]
        return self

    @property
    def effective_metric_(self) -> str:
        """The metric of the last `fit`, with ``euclidean`` for each of its names."""
        check_is_fitted(self)
        return "euclidean" if self._metric == "l2" else self._metric

    @property
    def effective_metric_params_(self) -> dict[str, Any]:
        """Empty, because none of the metrics has parameters."""
        check_is_fitted(self)
        return {}

    @property
    def _fit_X(self) -> Matrix:
        """scikit-learn's name for the fitted rows."""
        return self._rows

    def _check_parameters(self) -> None:
        choice("algorithm", self.algorithm, ALGORITHMS)
        integer("leaf_size", self.leaf_size, 1)
        self._threads()

    def _threads(self) -> int | None:
        return resolve_threads(self.threads, self.n_jobs)

    def _queries(self, X: Matrix) -> Matrix:
        check_is_fitted(self)
        if X is None:
            return self._rows
        if self._is_plain(X):
            return _kept_rows(X, self._metric)
        return self._validated(X, self._metric, reset=False)

    def _is_plain(self, X: Matrix) -> bool:
        """Whether scikit-learn's checks would pass these queries as they are. They take as long as a tree search."""
        return (
            type(X) is np.ndarray
            and X.dtype in _FLOATS
            and X.shape[1:] == (self.n_features_in_,)
            and len(X) > 0
            and self._metric != "precomputed"
            and not hasattr(self, "feature_names_in_")
            and bool(np.isfinite(X).all())
        )

    def _validated(self, X: Matrix, metric: str, reset: bool) -> Matrix:
        X = for_validation(X)
        rows = validate_data(self, X, accept_sparse="csr", dtype=_FLOATS, reset=reset)
        if metric == "precomputed":
            return sort_graph_by_row_values(rows, copy=True) if issparse(rows) else rows
        return _kept_rows(rows, metric)

    def _graph(self, offsets: NDArray[Any], ids: NDArray[Any], distances: NDArray[Any], mode: str) -> Any:
        values = distances if mode == "distance" else np.ones(len(ids))
        return csr_matrix((values, ids, offsets), shape=(len(offsets) - 1, self.n_samples_fit_))

    def __getstate__(self) -> dict[str, Any]:
        return {name: value for name, value in super().__getstate__().items() if name != "_searcher"}

    def __setstate__(self, state: dict[str, Any]) -> None:
        super().__setstate__(state)
        if "_rows" in state:
            self._searcher = _new_searcher(self._rows, self._metric)

    def __sklearn_tags__(self) -> Any:
        tags = super().__sklearn_tags__()
        tags.input_tags.sparse = True
        # Cross-validation splits a matrix of distances by its columns too.
        tags.input_tags.pairwise = self.metric == "precomputed"
        tags.input_tags.positive_only = tags.input_tags.pairwise
        return tags


class KNeighborsQueries(NeighborsBase):
    n_neighbors: int

    # For estimators that were pickled before these parameters existed.
    recall: float | None = None
    seed: int = 0

    def kneighbors(self, X: Matrix = None, n_neighbors: int | None = None, return_distance: bool = True) -> Any:
        """Returns ``(distances, indices)``, nearest first. Without `X`, each fitted row's nearest other rows.

        If the estimator's `recall` applies, that pair has the attributes `recall`, `exact` and `exact_reason`.
        """
        queries = self._queries(X)
        k = integer("n_neighbors", self.n_neighbors if n_neighbors is None else n_neighbors, 1)
        own = X is None
        self._check_enough_rows(k, excludes_self=own)

        target = self._query_target()
        found = self._searcher.nearest(None if own else queries, k, target, self._threads(), self.device)
        return found if return_distance else found[1]

    def kneighbors_graph(self, X: Matrix = None, n_neighbors: int | None = None, mode: str = "connectivity") -> Any:
        """Returns the result of `kneighbors` as a CSR matrix of ones, or of distances with ``mode="distance"``."""
        choice("mode", mode, MODES)
        distances, ids = self.kneighbors(X, n_neighbors)
        return self._graph(np.arange(0, ids.size + 1, ids.shape[1]), ids.ravel(), distances.ravel(), mode)

    def _check_parameters(self) -> None:
        # None leaves the number to each call.
        if self.n_neighbors is not None:
            integer("n_neighbors", self.n_neighbors, 1)
        if recall_target(self.recall, self.seed) and self.metric == "precomputed":
            raise ValueError(f"recall: got {self.recall}, expected None for precomputed distances")
        super()._check_parameters()

    def _query_target(self) -> Target | None:
        return recall_target(self.recall, self.seed)

    def _check_enough_rows(self, k: int, *, excludes_self: bool) -> None:
        if k + excludes_self > self.n_samples_fit_:
            raise ValueError(
                f"Expected n_neighbors {'<' if excludes_self else '<='} n_samples_fit, "
                f"but n_neighbors = {k}, n_samples_fit = {self.n_samples_fit_}"
            )


class RadiusQueries(NeighborsBase):
    radius: float

    def radius_neighbors(
        self, X: Matrix = None, radius: ArrayLike | None = None, return_distance: bool = True, sort_results: bool = True
    ) -> Any:
        """Returns ``(distances, indices)`` of the rows within `radius`, one array for each query, always sorted.

        `radius` is a number, which may be infinite, or an array with one for each query.
        """
        offsets, ids, distances = self._within(X, radius)
        indices = split_lists(ids, offsets)
        return (split_lists(distances, offsets), indices) if return_distance else indices

    def radius_neighbors_graph(
        self, X: Matrix = None, radius: ArrayLike | None = None, mode: str = "connectivity", sort_results: bool = True
    ) -> Any:
        """Returns the result of `radius_neighbors` as a CSR matrix of ones, or of distances with ``mode="distance"``."""
        choice("mode", mode, MODES)
        return self._graph(*self._within(X, radius), mode)

    def _within(self, X: Matrix, radius: ArrayLike | None) -> Lists:
        queries = self._queries(X)
        radius = self.radius if radius is None else radius
        if np.ndim(radius) == 0:
            offsets, ids, distances = self._searcher.within(queries, check_radius(radius), self._threads(), self.device)
        else:
            offsets, ids, distances = self._within_each(queries, np.asarray(radius))

        if X is not None:
            return offsets, ids, distances
        others = ids != np.repeat(np.arange(self.n_samples_fit_), np.diff(offsets))
        return np.append(0, others.cumsum())[offsets], ids[others], distances[others]

    def _within_each(self, queries: Matrix, radii: NDArray[Any]) -> Lists:
        """Searches once for each distinct radius. Filtering by rounded distances would not be exact."""
        count = queries.shape[0]
        if radii.shape != (count,):
            raise ValueError(f"radius: got shape {radii.shape}, expected a number, or ({count},) for one per query")

        order = np.argsort(radii)
        distinct, starts = np.unique(radii[order], return_index=True)
        limits = [check_radius(radius) for radius in distinct]
        threads = self._threads()

        all_ids = np.empty(count, object)
        all_distances = np.empty(count, object)
        for limit, members in zip(limits, np.split(order, starts[1:]), strict=True):
            offsets, ids, distances = self._searcher.within(queries[members], limit, threads, self.device)
            all_ids[members] = split_lists(ids, offsets)
            all_distances[members] = split_lists(distances, offsets)
        return concatenate_lists(all_ids, all_distances)


def _kept_rows(X: Matrix, metric: str) -> Matrix:
    """The rows as float32, or as float64 if their distances may depend on that."""
    if issparse(X) and (metric != "l2" or X.dtype == np.float32):
        return X.astype(np.float32, copy=False)
    rows = as_rows("X", X, wide=metric == "l2")
    if rows.is_sparse:
        return X.astype(np.float32)
    return rows.values if rows.given is None else rows.given


def _new_searcher(rows: Matrix, metric: str) -> RowSearcher | PrecomputedSearcher:
    return PrecomputedSearcher(rows) if metric == "precomputed" else RowSearcher(rows, metric)


def _rows_of(X: Any) -> Matrix:
    """The rows of a fitted estimator or a tree. Anything else is returned as it is."""
    if isinstance(X, (KDTree, BallTree)):
        # scikit-learn would search by the tree's metric, so one that we lack is refused. Only the state names it.
        resolve_metric(next(part for part in X.__getstate__() if isinstance(part, DistanceMetric)))
        return np.asarray(X.data)
    if isinstance(X, BaseEstimator) and (hasattr(X, "kneighbors") or hasattr(X, "radius_neighbors")):
        check_is_fitted(X)
        return X._fit_X
    return X
