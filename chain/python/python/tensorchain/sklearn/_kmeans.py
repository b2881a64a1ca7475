"""k-means as an estimator."""

from __future__ import annotations

import warnings
from typing import TYPE_CHECKING, Any

import numpy as np
from sklearn.base import BaseEstimator, ClassNamePrefixFeaturesOutMixin, ClusterMixin, TransformerMixin
from sklearn.exceptions import ConvergenceWarning
from sklearn.utils import check_random_state
from sklearn.utils.validation import check_array, check_is_fitted, validate_data

from .. import _native
from .._engine import engine
from .._inputs import Matrix, as_dense, as_rows, from_dlpack, integer
from .._kmeans import kmeans
from .._pairs import distances
from .._search import Neighbors, search

if TYPE_CHECKING:
    from numpy.typing import ArrayLike, NDArray
    from typing_extensions import Self

_FLOATS = [np.float64, np.float32]


class KMeans(ClassNamePrefixFeaturesOutMixin, TransformerMixin, ClusterMixin, BaseEstimator):
    """Lloyd's k-means on dense or sparse rows, like `sklearn.cluster.KMeans`.

    A `random_state` gives the same clusters on every machine, though not those that scikit-learn finds with it.

    Args:
        init: ``k-means++``, ``sampled``, ``random`` or an array of `n_clusters` centroids.
        n_init: Runs, of which the best is kept. ``auto`` is 10 for ``random`` and otherwise 1.
        threads: As in `tensorchain.search`.
        device: As in `tensorchain.search`.

    Attributes:
        cluster_centers_: `n_clusters` × features.
        labels_: The nearest centroid of each fitted row.
        inertia_: The weighted sum of their squared distances.
        n_iter_: The iterations of the best run.

    >>> model = KMeans(2, init=[[0], [9]]).fit([[0], [2], [10], [12]])
    >>> model.cluster_centers_.tolist(), model.inertia_, model.predict([[7]]).tolist()
    ([[1.0], [11.0]], 4.0, [1])
    """

    def __init__(
        self,
        n_clusters: int = 8,
        *,
        init: str | ArrayLike = "k-means++",
        n_init: int | str = "auto",
        max_iter: int = 300,
        tol: float = 1e-4,
        random_state: int | np.random.RandomState | None = None,
        threads: int | None = None,
        device: str = "cpu",
    ) -> None:
        self.n_clusters = n_clusters
        self.init = init
        self.n_init = n_init
        self.max_iter = max_iter
        self.tol = tol
        self.random_state = random_state
        self.threads = threads
        self.device = device

    def fit(self, X: Matrix, y: object = None, sample_weight: ArrayLike | None = None) -> Self:
        """Clusters the rows of `X`. `y` is ignored."""
        k = integer("n_clusters", self.n_clusters, 1)
        X = validate_data(self, from_dlpack("X", X), accept_sparse="csr", dtype=_FLOATS)
        if X.shape[0] < k:
            raise ValueError(f"n_samples={X.shape[0]} should be >= n_clusters={k}.")
        runs = 10 if isinstance(self.init, str) and self.init == "random" else 1
        result = kmeans(
            X,
            k,
            weights=None if sample_weight is None else _weights(sample_weight, X.shape[0]),
            init=self.init,
            n_init=runs if self.n_init == "auto" else integer("n_init", self.n_init, 1),
            max_iter=self.max_iter,
            tol=self.tol,
            seed=check_random_state(self.random_state).randint(2**31),
            threads=self.threads,
            device=self.device,
        )
        if len(result.centers) < k:
            message = f"found {len(result.centers)} distinct clusters, fewer than n_clusters={k}: X has duplicate rows"
            warnings.warn(message, ConvergenceWarning, stacklevel=2)
        # Repeated centroids get no rows, because ties go to the first.
        self.cluster_centers_ = np.resize(result.centers, (k, X.shape[1])).astype(X.dtype)
        self.labels_ = result.labels.astype(np.int32)
        self.inertia_ = result.inertia
        self.n_iter_ = result.iterations
        self._n_features_out = k
        return self

    def predict(self, X: Matrix) -> NDArray[np.int32]:
        """Returns the nearest centroid of each row."""
        if str(self.device).startswith("gpu"):  # only the general search runs there
            return self._nearest(X)[0][:, 0].astype(np.int32)
        rows, centers = as_rows("X", self._rows(X)), as_dense("cluster_centers_", self.cluster_centers_)
        return _native.kmeans_labels(engine(self.threads, self.device), rows, centers).view(np.int32)

    def transform(self, X: Matrix) -> NDArray[Any]:
        """Returns the distance of each row from each centroid."""
        X = self._rows(X)
        found = distances(X, self.cluster_centers_, threads=self.threads, device=self.device)
        return found.astype(X.dtype, copy=False)

    def score(self, X: Matrix, y: object = None, sample_weight: ArrayLike | None = None) -> float:
        """Returns minus the inertia of `X`, so that greater is better."""
        squares = self._nearest(X)[1][:, 0] ** 2
        return -float(np.sum(squares if sample_weight is None else squares * _weights(sample_weight, len(squares))))

    def _rows(self, X: Matrix) -> Matrix:
        check_is_fitted(self)
        return validate_data(self, from_dlpack("X", X), accept_sparse="csr", dtype=_FLOATS, reset=False)

    def _nearest(self, X: Matrix) -> Neighbors:
        X = self._rows(X)
        return search(self.cluster_centers_, X, 1, "l2", threads=self.threads, device=self.device)

    def __sklearn_tags__(self) -> Any:
        tags = super().__sklearn_tags__()
        tags.input_tags.sparse = True
        tags.transformer_tags.preserves_dtype = ["float64", "float32"]
        return tags


def _weights(sample_weight: Any, rows: int) -> NDArray[np.float64]:
    sample_weight = from_dlpack("sample_weight", sample_weight)
    if np.isscalar(sample_weight):
        sample_weight = np.full(rows, sample_weight)
    weights: NDArray[np.float64] = check_array(
        sample_weight, ensure_2d=False, dtype=np.float64, ensure_non_negative=True, input_name="sample_weight"
    )
    if weights.shape != (rows,):
        raise ValueError(f"sample_weight: got shape {weights.shape}, expected ({rows},)")
    if not weights.any():
        raise ValueError("sample_weight: got only zero weights, expected at least one non-zero")
    return weights
