"""Classification and regression by the nearest neighbours."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

import numpy as np
import sklearn.neighbors
from scipy.sparse import csr_array
from sklearn.utils.multiclass import check_classification_targets
from sklearn.utils.validation import check_consistent_length, column_or_1d, validate_data

from .._inputs import Matrix, choice
from ._neighbors_base import KNeighborsQueries

if TYPE_CHECKING:
    from numpy.typing import ArrayLike, NDArray
    from typing_extensions import Self


class _Predictor(KNeighborsQueries):
    """What both estimators share: their parameters, their targets, and the weights of neighbours."""

    def __init__(
        self,
        n_neighbors: int = 5,
        *,
        weights: str | Callable[[NDArray[np.float64]], ArrayLike] | None = "uniform",
        algorithm: str = "auto",
        leaf_size: int = 30,
        p: float | None = 2,
        metric: str = "minkowski",
        metric_params: dict[str, Any] | None = None,
        n_jobs: int | None = None,
        recall: float | None = None,
        seed: int = 0,
        threads: int | None = None,
        device: str = "auto",
    ) -> None:
        self.n_neighbors = n_neighbors
        self.weights = weights
        self.algorithm = algorithm
        self.leaf_size = leaf_size
        self.p = p
        self.metric = metric
        self.metric_params = metric_params
        self.n_jobs = n_jobs
        self.recall = recall
        self.seed = seed
        self.threads = threads
        self.device = device

    def fit(self, X: Matrix, y: ArrayLike) -> Self:  # type: ignore[override]
        """Keeps the rows and their targets, which may have several columns. It searches nothing."""
        targets = validate_data(self, y=y, multi_output=True)
        super().fit(X)
        check_consistent_length(self._rows, targets)
        self._keep_targets(targets)
        return self

    def _keep_targets(self, targets: NDArray[Any]) -> None:
        self._y = targets

    def _check_parameters(self) -> None:
        if self.weights is not None and not callable(self.weights):
            choice("weights", self.weights, ("uniform", "distance"))
        super()._check_parameters()

    def _weighted_neighbors(self, X: Matrix) -> tuple[NDArray[np.int64], NDArray[np.float64]]:
        distances, ids = self.kneighbors(X)
        if callable(self.weights):
            return ids, np.asarray(self.weights(distances), np.float64)
        if self.weights != "distance":
            return ids, np.ones(ids.shape)

        # Rows that equal the query outweigh all others.
        is_equal = distances == 0
        weights = is_equal.astype(np.float64)
        return ids, np.divide(1, distances, out=weights, where=~is_equal.any(axis=1, keepdims=True))


class KNeighborsClassifier(_Predictor, sklearn.neighbors.KNeighborsClassifier):
    """Labels each query by a vote of its nearest rows, like `sklearn.neighbors.KNeighborsClassifier`.

    Of equally near rows the lower ones vote, and of classes with equal votes the first one wins.

    Args:
        n_neighbors: The rows that vote.
        weights: ``uniform``, ``distance`` for the inverse distance, or a function from distances to weights.
        recall: As in `tensorchain.search`. It makes `predict` faster for many queries among many rows. The result of
            `kneighbors` then has the measured recall.

    The other arguments are those of `NearestNeighbors`.

    >>> KNeighborsClassifier(1).fit([[0, 0], [3, 4]], ["near", "far"]).predict([[1, 1], [3, 5]]).tolist()
    ['near', 'far']
    """

    def predict(self, X: Matrix) -> NDArray[Any]:
        """Returns the class of each query. Without `X`, each fitted row gets the vote of its nearest other rows."""
        votes = self._votes(X)
        if not self.outputs_2d_:
            return np.take(self.classes_, _winners(votes[0]))
        return np.column_stack([classes[_winners(own)] for classes, own in zip(self.classes_, votes, strict=True)])

    def predict_proba(self, X: Matrix) -> Any:
        """Returns each class's share of the vote, in the order of `classes_`. With several outputs, a list of these."""
        shares = [votes.toarray() for votes in self._votes(X)]
        for of_output in shares:
            of_output /= of_output.sum(axis=1, keepdims=True)
        return shares if self.outputs_2d_ else shares[0]

    def _keep_targets(self, targets: NDArray[Any]) -> None:
        check_classification_targets(targets)
        self.outputs_2d_: bool = targets.ndim == 2 and targets.shape[1] > 1
        if self.outputs_2d_:
            classes, labels = zip(*(np.unique(output, return_inverse=True) for output in targets.T), strict=True)
            self.classes_: Any = list(classes)
            self._y = np.column_stack(labels)
        else:
            self.classes_, self._y = np.unique(column_or_1d(targets, warn=True), return_inverse=True)

    def _votes(self, X: Matrix) -> list[Any]:
        """For each output, a sparse matrix of queries by classes. A dense one could be too large for many classes."""
        ids, weights = self._weighted_neighbors(X)
        if not weights.any(axis=1).all():
            raise ValueError("weights: got only zeros for the neighbours of a query, so none of them votes")

        all_votes = []
        outputs = zip(self._y.T, self.classes_, strict=True) if self.outputs_2d_ else [(self._y, self.classes_)]
        for labels, classes in outputs:
            offsets = np.arange(0, ids.size + 1, ids.shape[1])
            votes = csr_array((weights.flatten(), labels[ids].ravel(), offsets), shape=(len(ids), len(classes)))
            votes.sum_duplicates()
            all_votes.append(votes)
        return all_votes


class KNeighborsRegressor(_Predictor, sklearn.neighbors.KNeighborsRegressor):
    """Predicts the mean target of each query's nearest rows, like `sklearn.neighbors.KNeighborsRegressor`.

    The arguments are those of `KNeighborsClassifier`.

    >>> KNeighborsRegressor(2).fit([[0], [1], [9]], [10, 20, 90]).predict([[0.2]]).tolist()
    [15.0]
    """

    def predict(self, X: Matrix) -> NDArray[Any]:
        """Returns the targets of each query. Without `X`, each fitted row gets those of its nearest other rows."""
        if self.weights in (None, "uniform"):
            ids = self.kneighbors(X, return_distance=False)
            return np.asarray(self._y[ids].mean(axis=1))

        ids, weights = self._weighted_neighbors(X)
        if self._y.ndim == 2:
            weights = weights[:, :, np.newaxis]
        return np.asarray((self._y[ids] * weights).sum(axis=1) / weights.sum(axis=1))


def _winners(votes: Any) -> NDArray[np.intp]:
    """The first of the classes with the most votes, for each query."""
    starts = votes.indptr[:-1]
    most = np.repeat(np.maximum.reduceat(votes.data, starts), np.diff(votes.indptr))
    return np.minimum.reduceat(np.where(votes.data == most, votes.indices, votes.shape[1]), starts)
