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
from .._dlpack import from_dlpack
from .._engine import engine
from .._inputs import Int8Rows, Matrix, as_dense, as_rows, choice, integer, is_sparse
from .._kmeans import KMeansResult, kmeans
from .._pairs import distances
from .._search import Neighbors, search
from ._tables import for_validation

if TYPE_CHECKING:
    from collections.abc import Callable

    from numpy.typing import ArrayLike, NDArray
    from typing_extensions import Self

# scikit-learn converts any other type to the first.
_FLOATS: list[type] = [np.float64, np.float32]
_NARROW: list[type] = [np.float16, np.int8, np.uint8]


class KMeans(ClassNamePrefixFeaturesOutMixin, TransformerMixin, ClusterMixin, BaseEstimator):
    """k-means on dense, sparse or quantised rows, like `sklearn.cluster.KMeans`.

    A `random_state` gives the same clusters on every machine, though not those that scikit-learn finds with it.

    Args:
        init: ``k-means++``, ``sampled``, ``random``, an array of `n_clusters` centroids, or a function
            ``init(X, n_clusters, random_state)`` that returns one.
        n_init: Runs, of which the best is kept. ``auto`` is 10 for ``random`` or a function, and otherwise 1.
        method: ``lloyd``, or ``local``, which is much faster for many clusters; see `tensorchain.kmeans`.
        full_round: As in `tensorchain.kmeans`.
        exact_labels: If false, some `labels_` of the local method are not the nearest. `predict` stays exact.
        threads: As in `tensorchain.search`.
        device: As in `tensorchain.search`.
        verbose: Prints how the best run ended.
        copy_x: Changes nothing, because `X` is never modified.
        algorithm: ``lloyd`` or ``elkan``. A hint, which changes nothing.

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
    verbose: int = 0
    copy_x: bool = True
    algorithm: str = "lloyd"

    def __init__(
        self,
        n_clusters: int = 8,
        *,
        init: str | ArrayLike | Callable[..., Matrix] = "k-means++",
        n_init: int | str = "auto",
        max_iter: int = 300,
        tol: float = 1e-4,
        random_state: int | np.random.RandomState | None = None,
        method: str = "lloyd",
        full_round: bool = True,
        exact_labels: bool = True,
        threads: int | None = None,
        device: str = "auto",
        verbose: int = 0,
        copy_x: bool = True,
        algorithm: str = "lloyd",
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
        self.verbose = verbose
        self.copy_x = copy_x
        self.algorithm = algorithm

    def fit(self, X: Matrix, y: object = None, sample_weight: ArrayLike | None = None) -> Self:
        """Clusters the rows of `X`. `y` is ignored."""
        k = integer("n_clusters", self.n_clusters, 1)
        choice("algorithm", self.algorithm, ("lloyd", "elkan"))
        X = self._validate(X, reset=True)
        rows, dim = np.shape(X.codes) if isinstance(X, Int8Rows) else X.shape
        if rows < k:
            raise ValueError(f"n_samples={rows} should be >= n_clusters={k}.")

        weights = None if sample_weight is None else _weights(sample_weight, rows)
        self._n_init = self._runs()
        if self.algorithm == "elkan" and k == 1:
            warnings.warn("algorithm='elkan' doesn't make sense for a single cluster", RuntimeWarning, stacklevel=2)

        result = self._best_run(X, k, weights)
        _warn_of_missing_clusters(result, k)
        if self.verbose:
            self._print_summary(result)

        # Repeated centroids get no rows, because ties go to the first.
        self.cluster_centers_ = np.resize(result.centers, (k, dim)).astype(_result_dtype(X))
        self.labels_ = result.labels.astype(np.int32)
        self.inertia_ = result.inertia
        self.n_iter_ = result.iterations
        self._n_features_out = k
        return self

    def fit_predict(self, X: Matrix, y: object = None, sample_weight: ArrayLike | None = None) -> NDArray[np.int32]:
        """Clusters the rows of `X`, and returns their labels."""
        return self.fit(X, sample_weight=sample_weight).labels_

    def fit_transform(self, X: Matrix, y: object = None, sample_weight: ArrayLike | None = None) -> NDArray[Any]:
        """Clusters the rows of `X`, and returns their distances from the centroids."""
        return self.fit(X, sample_weight=sample_weight).transform(X)

    def predict(self, X: Matrix) -> NDArray[np.int32]:
        """Returns the nearest centroid of each row."""
        check_is_fitted(self)
        # Only the general search runs on a GPU, or takes centroids that float32 does not hold.
        needs_float64 = (self.cluster_centers_.astype(np.float32) != self.cluster_centers_).any()
        if needs_float64 or str(self.device).startswith("gpu"):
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

    def _runs(self) -> int:
        is_named = isinstance(self.init, str)
        if self.n_init == "auto":
            return 10 if callable(self.init) or (is_named and self.init == "random") else 1

        runs = integer("n_init", self.n_init, 1)
        # The local method ignores `init`, so its runs differ.
        if runs == 1 or is_named or callable(self.init) or self.method == "local":
            return runs
        message = f"Explicit initial center position passed: performing only one init, although n_init={runs}"
        warnings.warn(message, RuntimeWarning, stacklevel=3)
        return 1

    def _best_run(self, X: Matrix, k: int, weights: NDArray[np.float64] | None) -> KMeansResult:
        random_state = check_random_state(self.random_state)

        def run(init: Matrix, n_init: int) -> KMeansResult:
            return kmeans(
                X,
                k,
                weights=weights,
                method=self.method,
                init=init,
                n_init=n_init,
                max_iter=self.max_iter,
                tol=self.tol,
                full_round=self.full_round,
                exact_labels=self.exact_labels,
                seed=random_state.randint(2**31),
                threads=self.threads,
                device=self.device,
            )

        if not callable(self.init):
            return run(self.init, self._n_init)

        starts = (self.init(X, k, random_state=random_state) for _ in range(self._n_init))
        results = (run(centers.toarray() if is_sparse(centers) else centers, 1) for centers in starts)
        return min(results, key=lambda result: result.inertia)

    def _print_summary(self, result: KMeansResult) -> None:
        """The runs happen in one native call, so only the last iteration of the best is known."""
        print(f"Initialization complete, and {self._n_init} run(s) finished. The best:")
        print(f"Iteration {result.iterations}, inertia {result.inertia}.")
        if result.converged:
            reason = f"the center shift is within tolerance {self.tol}" if self.tol else "strict convergence"
            print(f"Converged at iteration {result.iterations}: {reason}.")

    def _rows(self, X: Matrix) -> Matrix:
        check_is_fitted(self)
        return self._validate(X, reset=False)

    def _validate(self, X: Matrix, *, reset: bool) -> Matrix:
        if isinstance(X, Int8Rows):
            self._validate(X.codes, reset=reset)
            return X
        # Repeated entries of a sparse matrix must not be added up in a narrow type.
        dtypes = _FLOATS if is_sparse(X) else _FLOATS + _NARROW
        return validate_data(self, for_validation(X), accept_sparse="csr", dtype=dtypes, reset=reset)

    def _nearest(self, X: Matrix) -> Neighbors:
        X = self._rows(X)
        return search(self.cluster_centers_, X, 1, "l2", threads=self.threads, device=self.device)

    def __sklearn_tags__(self) -> Any:
        tags = super().__sklearn_tags__()
        tags.input_tags.sparse = True
        tags.transformer_tags.preserves_dtype = ["float64", "float32"]
        return tags


def _warn_of_missing_clusters(result: KMeansResult, k: int) -> None:
    used = np.count_nonzero(np.bincount(result.labels))
    if len(result.centers) < k:
        message = f"found {len(result.centers)} distinct clusters, fewer than n_clusters={k}: X has duplicate rows"
    elif used < k:
        message = f"Number of distinct clusters ({used}) found smaller than n_clusters ({k}): a centroid has no rows"
    else:
        return
    warnings.warn(message, ConvergenceWarning, stacklevel=3)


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
