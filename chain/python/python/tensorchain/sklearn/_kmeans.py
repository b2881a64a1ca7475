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
from .._inputs import Int8Rows, Matrix, as_dense, as_rows, from_dlpack, integer, is_sparse
from .._kmeans import kmeans
from .._pairs import distances
from .._search import Neighbors, search

if TYPE_CHECKING:
    from numpy.typing import ArrayLike, NDArray
    from typing_extensions import Self

# scikit-learn converts any other type to the first.
_FLOATS: list[type] = [np.float64, np.float32]
_NARROW: list[type] = [np.float16, np.int8, np.uint8]


class KMeans(ClassNamePrefixFeaturesOutMixin, TransformerMixin, ClusterMixin, BaseEstimator):
    """k-means on dense, sparse or quantised rows, like `sklearn.cluster.KMeans`.

    A `random_state` gives the same clusters on every machine, though not those that scikit-learn finds with it.

    Args:
        init: ``k-means++``, ``sampled``, ``random`` or an array of `n_clusters` centroids.
        n_init: Runs, of which the best is kept. ``auto`` is 10 for ``random`` and otherwise 1.
        method: ``lloyd``, or ``local``, which is much faster for many clusters; see `tensorchain.kmeans`.
        full_round: As in `tensorchain.kmeans`.
        exact_labels: If false, some `labels_` of the local method are not the nearest. `predict` stays exact.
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

    # For estimators that were pickled before these parameters existed.
    method: str = "lloyd"
    full_round: bool = True
    exact_labels: bool = True

    def __init__(
        self,
        n_clusters: int = 8,
        *,
        init: str | ArrayLike = "k-means++",
        n_init: int | str = "auto",
        max_iter: int = 300,
        tol: float = 1e-4,
        random_state: int | np.random.RandomState | None = None,
        method: str = "lloyd",
        full_round: bool = True,
        exact_labels: bool = True,
        threads: int | None = None,
        device: str = "cpu",
    ) -> None:
        self.n_clusters = n_clusters
        self.init = init
        self.n_init = n_init
        self.max_iter = max_iter
        self.tol = tol
        self.random_state = random_state
        self.method = method
        self.full_round = full_round
        self.exact_labels = exact_labels
        self.threads = threads
        self.device = device

    def fit(self, X: Matrix, y: object = None, sample_weight: ArrayLike | None = None) -> Self:
        """Clusters the rows of `X`. `y` is ignored."""
        k = integer("n_clusters", self.n_clusters, 1)
        X = self._validate(X, reset=True)
        rows, dim = np.shape(X.codes) if isinstance(X, Int8Rows) else X.shape
        if rows < k:
            raise ValueError(f"n_samples={rows} should be >= n_clusters={k}.")

        runs = 10 if isinstance(self.init, str) and self.init == "random" else 1
        result = kmeans(
            X,
            k,
            weights=None if sample_weight is None else _weights(sample_weight, rows),
            method=self.method,
            init=self.init,
            n_init=runs if self.n_init == "auto" else integer("n_init", self.n_init, 1),
            max_iter=self.max_iter,
            tol=self.tol,
            full_round=self.full_round,
            exact_labels=self.exact_labels,
            seed=check_random_state(self.random_state).randint(2**31),
            threads=self.threads,
            device=self.device,
        )
        if len(result.centers) < k:
            message = f"found {len(result.centers)} distinct clusters, fewer than n_clusters={k}: X has duplicate rows"
            warnings.warn(message, ConvergenceWarning, stacklevel=2)

        # Repeated centroids get no rows, because ties go to the first.
        self.cluster_centers_ = np.resize(result.centers, (k, dim)).astype(_result_dtype(X))
        self.labels_ = result.labels.astype(np.int32)
        self.inertia_ = result.inertia
        self.n_iter_ = result.iterations
        self._n_features_out = k
        return self

    def predict(self, X: Matrix) -> NDArray[np.int32]:
        """Returns the nearest centroid of each row."""
        if str(self.device).startswith("gpu"):  # only the general search runs there
            return self._nearest(X)[0][:, 0].astype(np.int32)
        rows = as_rows("X", self._rows(X), narrow=True)
        centers = as_dense("cluster_centers_", self.cluster_centers_)
        return _native.kmeans_labels(engine(self.threads, self.device), rows, centers, "l2").view(np.int32)

    def transform(self, X: Matrix) -> NDArray[Any]:
        """Returns the distance of each row from each centroid."""
        X = self._rows(X)
        found = distances(X, self.cluster_centers_, threads=self.threads, device=self.device)
        return found.astype(_result_dtype(X), copy=False)

    def score(self, X: Matrix, y: object = None, sample_weight: ArrayLike | None = None) -> float:
        """Returns minus the inertia of `X`, so that greater is better."""
        squares = self._nearest(X)[1][:, 0] ** 2
        return -float(np.sum(squares if sample_weight is None else squares * _weights(sample_weight, len(squares))))

    def _rows(self, X: Matrix) -> Matrix:
        check_is_fitted(self)
        return self._validate(X, reset=False)

    def _validate(self, X: Matrix, *, reset: bool) -> Matrix:
        if isinstance(X, Int8Rows):
            self._validate(X.codes, reset=reset)
            return X
        # Repeated entries of a sparse matrix must not be added up in a narrow type.
        dtypes = _FLOATS if is_sparse(X) else _FLOATS + _NARROW
        return validate_data(self, from_dlpack("X", X), accept_sparse="csr", dtype=dtypes, reset=reset)

    def _nearest(self, X: Matrix) -> Neighbors:
        X = self._rows(X)
        return search(self.cluster_centers_, X, 1, "l2", threads=self.threads, device=self.device)

    def __sklearn_tags__(self) -> Any:
        tags = super().__sklearn_tags__()
        tags.input_tags.sparse = True
        tags.transformer_tags.preserves_dtype = ["float64", "float32"]
        return tags


def _result_dtype(X: Matrix) -> type[np.floating[Any]]:
    """As in scikit-learn, only float32 gives float32. Quantised rows stand for float32."""
    return np.float32 if isinstance(X, Int8Rows) or X.dtype == np.float32 else np.float64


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
