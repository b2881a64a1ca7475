"""Nearest neighbours as estimators."""

from __future__ import annotations

from decimal import Decimal
from typing import TYPE_CHECKING, Any

import numpy as np
from scipy.sparse import csr_matrix, issparse
from sklearn.base import BaseEstimator, ClassNamePrefixFeaturesOutMixin, TransformerMixin
from sklearn.utils.validation import check_is_fitted, validate_data

from .._inputs import Matrix, as_array, choice, decimal_text, from_dlpack, integer
from .._recall import recall_target
from .._search import range_search, search

if TYPE_CHECKING:
    from numpy.typing import NDArray
    from typing_extensions import Self

_METRICS = {"euclidean": "l2", "l2": "l2", "cosine": "cosine", "jaccard": "jaccard"}
_MODES = ("connectivity", "distance")


class _KNeighbors(BaseEstimator):
    n_neighbors: int
    metric: str
    threads: int | None
    device: str

    def fit(self, X: Matrix, y: object = None) -> Self:
        """Keeps the rows to search, without a copy if they are C-ordered float32. `y` is ignored."""
        integer("n_neighbors", self.n_neighbors, 1)
        self._metric = _METRICS[choice("metric", self.metric, tuple(_METRICS))]
        self._rows = self._validated(X, reset=True)
        self.n_samples_fit_: int = self._rows.shape[0]
        return self

    def kneighbors(self, X: Matrix = None, n_neighbors: int | None = None, return_distance: bool = True) -> Any:
        """Returns ``(distances, indices)``, nearest first. Without `X`, each fitted row's nearest other rows."""
        queries = self._queries(X)
        k = integer("n_neighbors", self.n_neighbors if n_neighbors is None else n_neighbors, 1)
        own = X is None
        self._check_enough_rows(k, excludes_self=own)
        ids, scores = search(
            self._rows, None if own else queries, k, self._metric, threads=self.threads, device=self.device
        )
        return (self._distances(scores), ids) if return_distance else ids

    def kneighbors_graph(self, X: Matrix = None, n_neighbors: int | None = None, mode: str = "connectivity") -> Any:
        """Returns the result of `kneighbors` as a CSR matrix of ones, or of distances with ``mode="distance"``."""
        choice("mode", mode, _MODES)
        distances, ids = self.kneighbors(X, n_neighbors)
        return self._graph(np.arange(0, ids.size + 1, ids.shape[1]), ids.ravel(), distances.ravel(), mode)

    def _check_enough_rows(self, k: int, *, excludes_self: bool) -> None:
        if k + excludes_self > self.n_samples_fit_:
            raise ValueError(
                f"Expected n_neighbors {'<' if excludes_self else '<='} n_samples_fit, "
                f"but n_neighbors = {k}, n_samples_fit = {self.n_samples_fit_}"
            )

    def _queries(self, X: Matrix) -> Matrix:
        check_is_fitted(self)
        if X is None:
            return self._rows
        return self._validated(X, reset=False)

    def _validated(self, X: Matrix, reset: bool) -> Matrix:
        """The rows are rounded here and not by scikit-learn, which would not warn."""
        X = from_dlpack("X", X)
        rows = validate_data(self, X, accept_sparse="csr", dtype=(np.float64, np.float32), reset=reset)
        return rows.astype(np.float32, copy=False) if issparse(rows) else as_array("X", rows)

    def _distances(self, scores: NDArray[np.float64]) -> NDArray[np.float64]:
        return scores if self._metric == "l2" else np.maximum(1 - scores, 0)

    def _graph(self, offsets: NDArray[Any], ids: NDArray[Any], distances: NDArray[Any], mode: str) -> Any:
        values = distances if mode == "distance" else np.ones(len(ids))
        return csr_matrix((values, ids, offsets), shape=(len(offsets) - 1, self.n_samples_fit_))

    def __sklearn_tags__(self) -> Any:
        tags = super().__sklearn_tags__()
        tags.input_tags.sparse = True
        return tags


class NearestNeighbors(_KNeighbors):
    """Exact neighbours of dense or sparse rows, like `sklearn.neighbors.NearestNeighbors`. Ties go to the lower row.

    Args:
        n_neighbors: The default of `kneighbors`.
        radius: The default of `radius_neighbors`.
        metric: ``euclidean`` (or ``l2``), ``cosine`` or ``jaccard``. The last two are 1 minus the similarity.
        threads: As in `tensorchain.search`.
        device: As in `tensorchain.search`.

    >>> distances, indices = NearestNeighbors(n_neighbors=1).fit([[0, 0], [3, 4], [3, 5]]).kneighbors()
    >>> distances.tolist(), indices.tolist()
    ([[5.0], [1.0], [1.0]], [[1], [2], [1]])
    """

    def __init__(
        self,
        *,
        n_neighbors: int = 5,
        radius: float = 1.0,
        metric: str = "euclidean",
        threads: int | None = None,
        device: str = "cpu",
    ) -> None:
        self.n_neighbors = n_neighbors
        self.radius = radius
        self.metric = metric
        self.threads = threads
        self.device = device

    def radius_neighbors(
        self, X: Matrix = None, radius: float | None = None, return_distance: bool = True, sort_results: bool = True
    ) -> Any:
        """Returns ``(distances, indices)`` of the rows within `radius`, one array for each query, always sorted."""
        offsets, ids, distances = self._within(X, radius)
        return (_split(distances, offsets), _split(ids, offsets)) if return_distance else _split(ids, offsets)

    def radius_neighbors_graph(
        self, X: Matrix = None, radius: float | None = None, mode: str = "connectivity", sort_results: bool = True
    ) -> Any:
        """Returns the result of `radius_neighbors` as a CSR matrix, like `kneighbors_graph`."""
        choice("mode", mode, _MODES)
        return self._graph(*self._within(X, radius), mode)

    def _within(self, X: Matrix, radius: float | None) -> tuple[NDArray[Any], NDArray[Any], NDArray[Any]]:
        queries = self._queries(X)
        # In decimal, 1 - 0.7 is exactly 0.3.
        limit = Decimal(decimal_text("radius", self.radius if radius is None else radius))
        if limit < 0:
            raise ValueError(f"radius: got {limit}, expected at least 0")
        least = 0 if self._metric == "jaccard" else -1
        threshold: Any = limit if self._metric == "l2" else max(1 - limit, least)
        offsets, ids, scores = range_search(
            self._rows, queries, threshold, self._metric, threads=self.threads, device=self.device
        )
        if X is None:
            others = ids != np.repeat(np.arange(self.n_samples_fit_), np.diff(offsets))
            offsets, ids, scores = np.append(0, others.cumsum())[offsets], ids[others], scores[others]
        return offsets, ids, self._distances(scores)


class KNeighborsTransformer(ClassNamePrefixFeaturesOutMixin, TransformerMixin, _KNeighbors):
    """Turns rows into the graph of their neighbours, for estimators with ``metric="precomputed"``.

    As in scikit-learn, each row is its own neighbour, so ``mode="distance"`` stores `n_neighbors` + 1 entries for it.
    `recall` and `seed` are those of `tensorchain.search`, and apply to `fit_transform`. Every other method is exact.
    The other arguments are those of `NearestNeighbors`.

    Attributes:
        recall_: After `fit_transform` with `recall`, the measured recall of the other rows; 1 if the graph is exact.
        exact_: Whether that graph is exact.
        exact_reason_: Why it is, or None.

    >>> KNeighborsTransformer(n_neighbors=1).fit_transform([[0, 0], [3, 4], [3, 5]]).toarray().tolist()
    [[0.0, 5.0, 0.0], [0.0, 0.0, 1.0], [0.0, 1.0, 0.0]]
    """

    # For estimators that were pickled before these parameters existed.
    recall: float | None = None
    seed: int = 0

    def __init__(
        self,
        *,
        mode: str = "distance",
        n_neighbors: int = 5,
        metric: str = "euclidean",
        recall: float | None = None,
        seed: int = 0,
        threads: int | None = None,
        device: str = "cpu",
    ) -> None:
        self.mode = mode
        self.n_neighbors = n_neighbors
        self.metric = metric
        self.recall = recall
        self.seed = seed
        self.threads = threads
        self.device = device

    def fit(self, X: Matrix, y: object = None) -> Self:
        """Keeps the rows to search. `y` is ignored."""
        choice("mode", self.mode, _MODES)
        recall_target(self.recall, self.seed)
        super().fit(X)
        self._n_features_out = self.n_samples_fit_
        for outdated in ("recall_", "exact_", "exact_reason_"):
            self.__dict__.pop(outdated, None)
        return self

    def fit_transform(self, X: Matrix, y: object = None, **fit_params: Any) -> Any:
        """Returns the graph of the rows of `X`. With `recall`, each row comes first in its own list, at distance 0."""
        if self.recall is None:
            return super().fit_transform(X, y, **fit_params)

        self.fit(X, y, **fit_params)
        entries = self.n_neighbors + (self.mode == "distance")
        self._check_enough_rows(entries, excludes_self=False)

        others = entries - 1
        found = search(
            self._rows,
            k=max(others, 1),
            metric=self._metric,
            recall=self.recall,
            seed=self.seed,
            threads=self.threads,
            device=self.device,
        )
        self.recall_ = found.recall
        self.exact_ = found.exact
        self.exact_reason_ = found.exact_reason

        rows = self.n_samples_fit_
        ids = np.column_stack([np.arange(rows), found[0][:, :others]])
        distances = np.column_stack([np.zeros(rows), self._distances(found[1][:, :others])])
        return self._graph(np.arange(0, ids.size + 1, entries), ids.ravel(), distances.ravel(), self.mode)

    def transform(self, X: Matrix) -> Any:
        """Returns a CSR matrix with one row for each row of `X` and one column for each fitted row."""
        return self.kneighbors_graph(X, self.n_neighbors + (self.mode == "distance"), self.mode)


def _split(values: NDArray[Any], offsets: NDArray[Any]) -> NDArray[np.object_]:
    return np.fromiter(np.split(values, offsets[1:-1]), object)
