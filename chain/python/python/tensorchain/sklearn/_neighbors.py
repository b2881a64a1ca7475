"""Nearest neighbours as estimators."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import numpy as np
import sklearn.neighbors
from sklearn.base import ClassNamePrefixFeaturesOutMixin, TransformerMixin

from .._inputs import Matrix, choice, integer
from .._search import search
from ._neighbors_base import MODES, KNeighborsQueries, RadiusQueries
from ._parameters import check_radius
from ._searchers import to_distances

if TYPE_CHECKING:
    from typing_extensions import Self


class NearestNeighbors(KNeighborsQueries, RadiusQueries, sklearn.neighbors.NearestNeighbors):
    """The neighbours of dense or sparse rows, like `sklearn.neighbors.NearestNeighbors`. Ties go to the lower row.

    It derives from that class, because other libraries recognise a neighbour estimator by its type.

    Args:
        n_neighbors: The default of `kneighbors`.
        radius: The default of `radius_neighbors`.
        metric: ``euclidean`` (or ``l2``, or ``minkowski`` with ``p=2``), ``cosine``, ``jaccard`` or ``precomputed``.
            Cosine and Jaccard distances are 1 minus the similarity.
        threads: As in `tensorchain.search`.
        device: As in `tensorchain.search`.
        algorithm: A hint, which changes nothing.
        leaf_size: A hint, which changes nothing.
        p: The order of the Minkowski metric, which must be 2.
        metric_params: May hold `p`.
        n_jobs: The threads, unless `threads` is set. -1 is all cores, and -2 all but one. None is our default.
        recall: As in `tensorchain.search`, for `kneighbors` and its graph. Without it, and by radius, all is exact.
        seed: As in `tensorchain.search`.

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
        device: str = "auto",
        algorithm: str = "auto",
        leaf_size: int = 30,
        p: float | None = 2,
        metric_params: dict[str, Any] | None = None,
        n_jobs: int | None = None,
        recall: float | None = None,
        seed: int = 0,
    ) -> None:
        self.n_neighbors = n_neighbors
        self.radius = radius
        self.metric = metric
        self.recall = recall
        self.seed = seed
        self.threads = threads
        self.device = device
        self.algorithm = algorithm
        self.leaf_size = leaf_size
        self.p = p
        self.metric_params = metric_params
        self.n_jobs = n_jobs


class KNeighborsTransformer(ClassNamePrefixFeaturesOutMixin, TransformerMixin, KNeighborsQueries):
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

    def __init__(
        self,
        *,
        mode: str = "distance",
        n_neighbors: int = 5,
        metric: str = "euclidean",
        recall: float | None = None,
        seed: int = 0,
        threads: int | None = None,
        device: str = "auto",
        algorithm: str = "auto",
        leaf_size: int = 30,
        p: float | None = 2,
        metric_params: dict[str, Any] | None = None,
        n_jobs: int | None = None,
    ) -> None:
        self.mode = mode
        self.n_neighbors = n_neighbors
        self.metric = metric
        self.recall = recall
        self.seed = seed
        self.threads = threads
        self.device = device
        self.algorithm = algorithm
        self.leaf_size = leaf_size
        self.p = p
        self.metric_params = metric_params
        self.n_jobs = n_jobs

    def fit(self, X: Matrix, y: object = None) -> Self:
        """Keeps the rows to search. `y` is ignored."""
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
            threads=self._threads(),
            device=self.device,
        )
        self.recall_ = found.recall
        self.exact_ = found.exact
        self.exact_reason_ = found.exact_reason

        rows = self.n_samples_fit_
        ids = np.column_stack([np.arange(rows), found[0][:, :others]])
        distances = np.column_stack([np.zeros(rows), to_distances(found[1][:, :others], self._metric)])
        return self._graph(np.arange(0, ids.size + 1, entries), ids.ravel(), distances.ravel(), self.mode)

    def transform(self, X: Matrix) -> Any:
        """Returns a CSR matrix with one row for each row of `X` and one column for each fitted row."""
        return self.kneighbors_graph(X, self.n_neighbors + (self.mode == "distance"), self.mode)

    def _check_parameters(self) -> None:
        choice("mode", self.mode, MODES)
        integer("n_neighbors", self.n_neighbors, 1)
        super()._check_parameters()

    def _query_target(self) -> None:
        return None


class RadiusNeighborsTransformer(ClassNamePrefixFeaturesOutMixin, TransformerMixin, RadiusQueries):
    """Turns rows into the graph of all neighbours within `radius`, for estimators that take precomputed distances.

    Each row is its own neighbour, and a distance of 0 is stored. The arguments are those of `NearestNeighbors`.

    >>> RadiusNeighborsTransformer(radius=2).fit_transform([[0, 0], [3, 4], [3, 5]]).toarray().tolist()
    [[0.0, 0.0, 0.0], [0.0, 0.0, 1.0], [0.0, 1.0, 0.0]]
    """

    def __init__(
        self,
        *,
        mode: str = "distance",
        radius: float = 1.0,
        metric: str = "euclidean",
        threads: int | None = None,
        device: str = "auto",
        algorithm: str = "auto",
        leaf_size: int = 30,
        p: float | None = 2,
        metric_params: dict[str, Any] | None = None,
        n_jobs: int | None = None,
    ) -> None:
        self.mode = mode
        self.radius = radius
        self.metric = metric
        self.threads = threads
        self.device = device
        self.algorithm = algorithm
        self.leaf_size = leaf_size
        self.p = p
        self.metric_params = metric_params
        self.n_jobs = n_jobs

    def fit(self, X: Matrix, y: object = None) -> Self:
        """Keeps the rows to search. `y` is ignored."""
        super().fit(X)
        self._n_features_out = self.n_samples_fit_
        return self

    def transform(self, X: Matrix) -> Any:
        """Returns a CSR matrix with one row for each row of `X` and one column for each fitted row."""
        graph = self.radius_neighbors_graph(X, mode=self.mode)
        if self.mode == "distance":
            # 1 - 0.7 rounds to more than 0.3, and the next estimator would drop a neighbour at exactly that radius.
            np.minimum(graph.data, float(check_radius(self.radius)), out=graph.data)
        return graph

    def _check_parameters(self) -> None:
        choice("mode", self.mode, MODES)
        check_radius(self.radius)
        super()._check_parameters()
