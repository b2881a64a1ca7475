"""Code that was written for scikit-learn's estimators runs on ours."""

import inspect
import warnings

import imblearn.over_sampling as over
import imblearn.under_sampling as under
import joblib
import numpy as np
import pandas as pd
import pytest
import scipy.sparse
import sklearn.cluster
import sklearn.neighbors
from sklearn.datasets import make_classification
from sklearn.exceptions import ConvergenceWarning, NotFittedError
from sklearn.metrics import DistanceMetric, pairwise_distances
from sklearn.pipeline import make_pipeline

import tensorchain as tc
from tensorchain.sklearn import KMeans, KNeighborsTransformer, NearestNeighbors, RadiusNeighborsTransformer

ROWS = np.random.default_rng(0).normal(size=(80, 5)).astype(np.float32).astype(np.float64)
NEIGHBOR_CLASSES = [NearestNeighbors, KNeighborsTransformer, RadiusNeighborsTransformer]
layouts = pytest.mark.parametrize("layout", [np.asarray, scipy.sparse.csr_array])


def as_lists(arrays):
    return [array.tolist() for array in arrays]


@pytest.mark.parametrize("ours", [KMeans, *NEIGHBOR_CLASSES])
def test_every_parameter_of_the_original_is_accepted(ours):
    theirs = getattr(sklearn.cluster if ours is KMeans else sklearn.neighbors, ours.__name__)
    defaults = theirs().get_params()
    ours(**defaults).fit(ROWS)
    assert {name for name, value in defaults.items() if ours().get_params()[name] != value} <= {"metric"}

    for name, method in inspect.getmembers(theirs, inspect.isfunction):
        if not name.startswith("_"):
            expected = list(inspect.signature(method).parameters)
            assert list(inspect.signature(getattr(ours, name)).parameters)[: len(expected)] == expected


@pytest.mark.parametrize(
    "options",
    [
        {"algorithm": "ball_tree", "leaf_size": 2, "n_jobs": -1},
        {"metric": "minkowski"},
        {"metric": "l2", "p": 1},
        {"metric": "p", "p": 2.0, "metric_params": {"w": None}},
        {"p": None, "metric_params": {"p": 2}},
        {"metric": DistanceMetric.get_metric("euclidean")},
    ],
)
def test_hints_and_other_names_of_a_metric_change_nothing(options):
    model = NearestNeighbors(**options).fit(ROWS)
    np.testing.assert_equal(model.kneighbors(), NearestNeighbors().fit(ROWS).kneighbors())
    assert (model.effective_metric_, model.effective_metric_params_) == ("euclidean", {})


@pytest.mark.parametrize("estimator", NEIGHBOR_CLASSES)
@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"metric": "manhattan"}, "metric: got 'manhattan', expected one of 'euclidean'"),
        ({"metric": np.dot}, "metric: got <"),
        ({"metric": DistanceMetric.get_metric("chebyshev")}, "metric: got <.*Chebyshev"),
        ({"p": 1}, "p: got 1, expected 2"),
        ({"metric": "minkowski", "p": None, "metric_params": {"p": 3}}, "p: got 3"),
        ({"metric_params": {"w": np.ones(5)}}, r"metric_params: got \['w'\]"),
        ({"algorithm": "hnsw"}, "algorithm: got 'hnsw'"),
        ({"n_jobs": 0}, "n_jobs: got 0"),
    ],
)
def test_what_we_cannot_compute_is_refused(estimator, options, message):
    with pytest.raises(ValueError, match=message):
        estimator(**options).fit(ROWS)


@pytest.mark.parametrize(
    ("queries", "message"),
    [(ROWS[0], "2D array"), (ROWS[:0], "0 sample"), (ROWS[:, :4], "expecting 5 features"), (ROWS * np.nan, "NaN")],
)
def test_bad_queries_get_scikit_learns_errors(queries, message):
    with pytest.raises(ValueError, match=message):
        NearestNeighbors().fit(ROWS).kneighbors(queries)


def test_queries_without_the_fitted_column_names_get_a_warning():
    with pytest.warns(UserWarning, match="does not have valid feature names"):
        NearestNeighbors().fit(pd.DataFrame(ROWS, columns=list("abcde"))).kneighbors(ROWS)


def test_p_in_the_metrics_parameters_wins_with_a_warning():
    with pytest.warns(SyntaxWarning, match="overrides p") as caught:
        NearestNeighbors(p=1, metric_params={"p": 2}).fit(ROWS)
    assert caught[0].filename == __file__


def test_n_jobs_counts_as_in_joblib_and_threads_wins(monkeypatch):
    def threads_used(**options):
        NearestNeighbors(**options).fit(ROWS).kneighbors()
        return tc.last_run().threads

    monkeypatch.setattr(joblib, "cpu_count", lambda: 5)
    assert [threads_used(n_jobs=jobs) for jobs in (3, -1, -2, -9)] == [3, 5, 4, 1]
    assert threads_used(n_jobs=3, threads=2) == 2

    tc.search(ROWS)
    default = tc.last_run().threads
    assert threads_used() == default


@layouts
@pytest.mark.parametrize("metric", ["euclidean", "cosine", "jaccard"])
def test_an_infinite_radius_finds_every_row(layout, metric):
    model = NearestNeighbors(metric=metric, radius=np.inf).fit(layout(ROWS * 1e37))
    for got, expected in zip(model.radius_neighbors(), model.kneighbors(n_neighbors=79), strict=True):
        assert as_lists(got) == expected.tolist()


@layouts
@pytest.mark.parametrize("queries", [None, ROWS + 0.5], ids=["fitted rows", "other rows"])
def test_each_query_can_have_its_own_radius(layout, queries):
    radii = np.resize([2, 0, np.inf, 1.5, 2], 80)
    got = NearestNeighbors().fit(layout(ROWS)).radius_neighbors(queries, radii)
    expected = sklearn.neighbors.NearestNeighbors().fit(ROWS).radius_neighbors(queries, radii, sort_results=True)
    assert as_lists(got[1]) == as_lists(expected[1])
    np.testing.assert_allclose(np.concatenate(got[0]), np.concatenate(expected[0]), atol=1e-6)


@pytest.mark.parametrize("radius", [[1, 2], [1, 2, -1], [1, np.nan, 2], -np.inf])
def test_bad_radii_are_named(radius):
    with pytest.raises(ValueError, match=r"^radius: got"):
        NearestNeighbors().fit(ROWS).radius_neighbors(ROWS[:3], radius)


def test_a_fitted_model_or_a_tree_stands_for_its_rows():
    ours = NearestNeighbors().fit(ROWS)
    theirs = sklearn.neighbors.NearestNeighbors().fit(ROWS)
    for fitted in ours, theirs, sklearn.neighbors.KDTree(ROWS), sklearn.neighbors.BallTree(ROWS):
        np.testing.assert_equal(NearestNeighbors().fit(fitted).kneighbors(), ours.kneighbors())
    assert np.array_equal(theirs.fit(ours).kneighbors()[1], ours.kneighbors()[1])

    with pytest.raises(NotFittedError):
        NearestNeighbors().fit(NearestNeighbors())
    with pytest.raises(ValueError, match="metric: got <.*Manhattan"):
        NearestNeighbors().fit(sklearn.neighbors.BallTree(ROWS, metric="manhattan"))


@pytest.mark.parametrize("is_graph", [False, True])
def test_precomputed_distances_give_the_neighbors_of_their_rows(is_graph):
    direct = NearestNeighbors(radius=1.5).fit(ROWS)

    def distances(rows):
        return direct.radius_neighbors_graph(rows, 4, "distance") if is_graph else pairwise_distances(rows, ROWS)

    model = NearestNeighbors(radius=1.5, metric="precomputed").fit(distances(ROWS))
    for queries, given in (None, None), (ROWS[:9] / 2, distances(ROWS[:9] / 2)):
        np.testing.assert_allclose(model.kneighbors(given), direct.kneighbors(queries))
        assert as_lists(model.radius_neighbors(given)[1]) == as_lists(direct.radius_neighbors(queries)[1])

    with pytest.raises(ValueError, match="recall: got 0.9"):
        KNeighborsTransformer(metric="precomputed", recall=0.9).fit(distances(ROWS))


@layouts
@pytest.mark.parametrize(("metric", "eps"), [("cosine", 0.2), ("cosine", 0.004), ("euclidean", 0.12)])
@pytest.mark.parametrize("min_samples", [5, 25])
def test_dbscan_through_the_transformer_gives_its_own_labels(layout, metric, eps, min_samples):
    """Three clusters, each made of groups of 20 near copies."""
    rng = np.random.default_rng(0)
    rows = np.repeat(np.eye(8)[:3], 200, 0) + np.repeat(rng.normal(size=(30, 8)), 20, 0) * 0.05
    rows += rng.normal(size=rows.shape) * 0.001

    expected = sklearn.cluster.DBSCAN(eps, min_samples=min_samples, metric=metric).fit_predict(rows)
    graph = RadiusNeighborsTransformer(radius=eps, metric=metric)
    pipeline = make_pipeline(graph, sklearn.cluster.DBSCAN(eps, min_samples=min_samples, metric="precomputed"))
    assert pipeline.fit_predict(layout(rows)).tolist() == expected.tolist()
    assert expected.max() > 0


def test_dbscan_keeps_a_neighbor_at_exactly_the_radius():
    sets = np.arange(10) < [[7], [10]]
    graph = RadiusNeighborsTransformer(radius=0.3, metric="jaccard").fit_transform(sets)
    assert sklearn.cluster.DBSCAN(0.3, min_samples=2, metric="precomputed").fit_predict(graph).tolist() == [0, 0]


SAMPLERS = {
    "ADASYN": lambda nn: over.ADASYN(n_neighbors=nn, random_state=0),
    "BorderlineSMOTE": lambda nn: over.BorderlineSMOTE(k_neighbors=nn, m_neighbors=nn, random_state=0),
    "KMeansSMOTE": lambda nn: over.KMeansSMOTE(k_neighbors=nn, cluster_balance_threshold=0.1, random_state=0),
    "SMOTE": lambda nn: over.SMOTE(k_neighbors=nn, random_state=0),
    "SMOTEN": lambda nn: over.SMOTEN(k_neighbors=nn, random_state=0),
    "SMOTENC": lambda nn: over.SMOTENC([0], k_neighbors=nn, random_state=0),
    "SVMSMOTE": lambda nn: over.SVMSMOTE(k_neighbors=nn, m_neighbors=nn, random_state=0),
    "AllKNN": lambda nn: under.AllKNN(n_neighbors=nn),
    "EditedNearestNeighbours": lambda nn: under.EditedNearestNeighbours(n_neighbors=nn, n_jobs=-1),
    "RepeatedEditedNearestNeighbours": lambda nn: under.RepeatedEditedNearestNeighbours(n_neighbors=nn),
    "NearMiss": lambda nn: under.NearMiss(n_neighbors=nn),
    "NearMiss-2": lambda nn: under.NearMiss(version=2, n_neighbors=nn),
    "NearMiss-3": lambda nn: under.NearMiss(version=3, n_neighbors=nn, n_neighbors_ver3=nn),
    "NeighbourhoodCleaningRule": lambda nn: under.NeighbourhoodCleaningRule(n_neighbors=nn),
}


@pytest.mark.parametrize("name", SAMPLERS)
def test_imbalanced_learn_resamples_as_with_scikit_learns_neighbors(name):
    rows, classes = make_classification(300, 6, weights=[0.75], flip_y=0.1, random_state=0)
    rows = rows.astype(np.float32).astype(np.float64)
    rows[:, 0] = rows[:, 0] > 0

    got, expected = (
        SAMPLERS[name](neighbors(n_neighbors=4)).fit_resample(rows, classes)
        for neighbors in (NearestNeighbors, sklearn.neighbors.NearestNeighbors)
    )
    np.testing.assert_equal(got, expected)
    assert len(got[0]) != len(rows)


def test_the_hints_of_kmeans_change_nothing():
    hinted = KMeans(4, random_state=0, algorithm="elkan", copy_x=False).fit(ROWS)
    np.testing.assert_equal(hinted.cluster_centers_, KMeans(4, random_state=0).fit(ROWS).cluster_centers_)
    with pytest.raises(ValueError, match="algorithm: got 'full'"):
        KMeans(algorithm="full").fit(ROWS)


@layouts
def test_a_function_gives_the_start_of_each_run_and_the_best_is_kept(layout):
    starts = []

    def init(X, n_clusters, random_state):
        starts.append(random_state.choice(X.shape[0], n_clusters, replace=False))
        return X[starts[-1]]

    model = KMeans(4, init=init, random_state=0).fit(layout(ROWS))
    inertias = [KMeans(4, init=ROWS[start]).fit(layout(ROWS)).inertia_ for start in starts]
    assert len(starts) == 10
    assert model.inertia_ == min(inertias) < max(inertias)


@pytest.mark.parametrize(
    ("options", "category", "message"),
    [
        ({"n_clusters": 2, "init": [[0], [1]], "n_init": 3}, RuntimeWarning, "only one init"),
        ({"n_clusters": 3, "init": [[0], [1], [1]]}, ConvergenceWarning, r"distinct clusters \(2\)"),
        ({"n_clusters": 1, "algorithm": "elkan"}, RuntimeWarning, "single cluster"),
    ],
)
def test_kmeans_warns_where_scikit_learn_does(options, category, message):
    with pytest.warns(category, match=message) as caught:
        KMeans(**options).fit([[0], [1], [1]])
    assert [warning.filename for warning in caught] == [__file__]


def test_kmeans_is_silent_unless_verbose(capsys):
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        KMeans(4, n_init=2, random_state=0).fit(ROWS)
    assert capsys.readouterr().out == ""

    model = KMeans(4, verbose=1, random_state=0).fit(ROWS)
    assert f"Iteration {model.n_iter_}, inertia {model.inertia_}.\nConverged" in capsys.readouterr().out
    KMeans(4, verbose=1, max_iter=1, random_state=0).fit(ROWS)
    assert "Converged" not in capsys.readouterr().out
