"""DBSCAN as an estimator."""

from __future__ import annotations

from decimal import Decimal
from typing import TYPE_CHECKING, Any

import numpy as np
from sklearn.base import BaseEstimator, ClusterMixin
from sklearn.cluster import DBSCAN as OriginalDBSCAN
from sklearn.utils.validation import check_array, validate_data

from .. import _native
from .._engine import engine
from .._inputs import Matrix, choice, comparable, decimal_text, integer, threshold_text
from .._recall import Report, Target, recall_target
from ._parameters import ALGORITHMS, radius_as_threshold, resolve_metric, resolve_threads
from ._tables import for_validation

if TYPE_CHECKING:
    from numpy.typing import ArrayLike, NDArray
    from typing_extensions import Self


class DBSCAN(ClusterMixin, BaseEstimator):
    """Clusters dense or sparse rows by density, with the labels of `sklearn.cluster.DBSCAN`.

    The pairs within `eps` are not stored, so memory follows the number of rows.

    Args:
        eps: The greatest distance of two neighbours. By ``cosine`` or ``jaccard``, it is 1 minus their least score.
        min_samples: A core row has at least so many neighbours, itself included.
        metric: ``euclidean``, ``cosine``, ``jaccard`` or ``precomputed``.
        metric_params: As in `NearestNeighbors`, and so are `algorithm`, `leaf_size`, `p` and `n_jobs`.
        recall: As in `tensorchain.pairs`, and so is `seed`. A missed pair can split a cluster, or turn a core row into
            a border row or noise. The pairs that are found are then held in memory.
        threads: As in `tensorchain.search`.
        device: As in `tensorchain.search`.

    Attributes:
        labels_: The cluster of each row, or -1 for noise. Clusters are numbered by their first core rows, and a row
            that borders several belongs to the first.
        core_sample_indices_: The core rows, ascending.
        components_: A copy of those rows.
        recall_: With a `recall`, that of `tensorchain.pairs`. There are also `exact_` and `exact_reason_`.

    >>> model = DBSCAN(eps=1, min_samples=3).fit([[0], [1], [2], [9], [20], [21], [21]])
    >>> model.labels_.tolist(), model.core_sample_indices_.tolist()
    ([0, 0, 0, -1, 1, 1, 1], [1, 4, 5, 6])
    """

    def __init__(
        self,
        eps: float = 0.5,
        *,
        min_samples: int = 5,
        metric: str = "euclidean",
        metric_params: dict[str, Any] | None = None,
        algorithm: str = "auto",
        leaf_size: int = 30,
        p: float | None = None,
        n_jobs: int | None = None,
        recall: float | None = None,
        seed: int = 0,
        threads: int | None = None,
        device: str = "auto",
    ) -> None:
        self.eps = eps
        self.min_samples = min_samples
        self.metric = metric
        self.metric_params = metric_params
        self.algorithm = algorithm
        self.leaf_size = leaf_size
        self.p = p
        self.n_jobs = n_jobs
        self.recall = recall
        self.seed = seed
        self.threads = threads
        self.device = device

    def fit(self, X: Matrix, y: object = None, sample_weight: ArrayLike | None = None) -> Self:
        """Clusters the rows of `X`. `y` is ignored.

        With `sample_weight`, a core row needs a weight of `min_samples` among its neighbours. Weights may be negative.
        """
        eps = Decimal(decimal_text("eps", self.eps))
        if eps <= 0:
            raise ValueError(f"eps: got {self.eps}, expected a number above 0")
        min_samples = integer("min_samples", self.min_samples, 1)
        choice("algorithm", self.algorithm, ALGORITHMS)
        integer("leaf_size", self.leaf_size, 1)
        metric = resolve_metric(self.metric, self.p, self.metric_params)
        target = recall_target(self.recall, self.seed)
        if target and metric == "precomputed":
            raise ValueError(f"recall: got {self.recall}, expected None for precomputed distances")

        X = validate_data(self, for_validation(X), accept_sparse="csr")
        weights = None if sample_weight is None else _checked_weights(sample_weight, X.shape[0])
        report = None
        if metric == "precomputed":
            # Given distances leave nothing for a kernel to compute.
            original = OriginalDBSCAN(float(eps), min_samples=min_samples, metric="precomputed", n_jobs=self.n_jobs)
            original.fit(X, sample_weight=weights)
            labels, cores = original.labels_, original.core_sample_indices_
        else:
            labels, is_core, report = self._cluster(X, weights, metric, eps, min_samples, target)
            cores = np.flatnonzero(is_core)

        self.labels_: NDArray[np.intp] = labels.astype(np.intp, copy=False)
        self.core_sample_indices_: NDArray[np.intp] = cores
        self.components_: Matrix = X[cores] if len(cores) else np.empty((0, X.shape[1]))
        for outdated in ("recall_", "exact_", "exact_reason_"):
            self.__dict__.pop(outdated, None)
        if report is not None:
            self.recall_, self.exact_reason_ = report
            self.exact_ = self.exact_reason_ is not None
        return self

    def fit_predict(self, X: Matrix, y: object = None, sample_weight: ArrayLike | None = None) -> NDArray[np.intp]:
        """The `labels_` of `fit`."""
        return self.fit(X, sample_weight=sample_weight).labels_

    def _cluster(
        self,
        X: Matrix,
        weights: NDArray[np.float64] | None,
        metric: str,
        eps: Decimal,
        min_samples: int,
        target: Target | None,
    ) -> tuple[NDArray[np.int64], NDArray[np.bool_], Report | None]:
        pool = engine(resolve_threads(self.threads, self.n_jobs), self.device)
        if metric == "l2" and X.dtype in (np.int64, np.uint64):
            X = X.astype(np.float64)  # as scikit-learn does, also for the integers that this rounds
        rows, _ = comparable(("X", X), None, metric)
        threshold = threshold_text(radius_as_threshold(eps, metric), metric)
        settings = {"metric": metric, "threshold": threshold, "min_samples": min_samples, "target": target}
        return _native.dbscan(pool, rows, weights, settings)

    def __sklearn_tags__(self) -> Any:
        tags = super().__sklearn_tags__()
        tags.input_tags.sparse = True
        tags.input_tags.pairwise = self.metric == "precomputed"
        return tags


def _checked_weights(sample_weight: ArrayLike, rows: int) -> NDArray[np.float64]:
    """A single number is the weight of every row."""
    given = np.full(rows, sample_weight) if np.isscalar(sample_weight) else sample_weight
    weights: NDArray[np.float64] = check_array(
        given, ensure_2d=False, dtype=np.float64, order="C", input_name="sample_weight"
    )
    if weights.shape != (rows,):
        raise ValueError(f"sample_weight: got shape {weights.shape}, expected ({rows},), one for each row")
    if not weights.any():
        raise ValueError("sample_weight: all weights are zero, so no row can be a core row")
    return weights
