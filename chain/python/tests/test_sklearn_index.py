"""The neighbour estimators keep an index where it pays, and it changes no answer."""

import copy
import multiprocessing
import pickle
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import numpy as np
import pytest
import scipy.sparse
from sklearn.base import clone

import tensorchain as tc
from tensorchain.sklearn import NearestNeighbors

FIXTURES = Path(__file__).parents[3] / "tests/fixtures"
POINTS = np.random.default_rng(0).random((2000, 2), np.float32)
QUERIES = POINTS[:7] + np.float32(0.01)


def index_of(model):
    return model._searcher.index


def indexed_model():
    model = NearestNeighbors().fit(POINTS)
    model.kneighbors(QUERIES)
    assert index_of(model) is not None
    return model


def assert_answers(model, rows=POINTS, metric="l2"):
    ids, scores = tc.search(rows, QUERIES, 5, metric)
    np.testing.assert_equal(model.kneighbors(QUERIES), (scores if metric == "l2" else np.maximum(1 - scores, 0), ids))


def test_neither_fit_nor_one_large_call_copies_the_rows():
    model = NearestNeighbors().fit(POINTS)
    assert np.shares_memory(model._rows, POINTS)
    for _ in range(3):
        model.kneighbors()
        model.radius_neighbors(radius=0.01)
    model.kneighbors(POINTS[:1000] + 1)
    assert index_of(model) is None


@pytest.mark.parametrize(
    ("rows", "calls"),
    [(POINTS, 1), (scipy.sparse.csr_array(np.tile(POINTS, 20)), 1), (np.tile(POINTS, 20), 9)],
    ids=["tree", "sparse", "wide"],
)
def test_small_calls_build_one_index(rows, calls):
    model = NearestNeighbors().fit(rows)
    for _ in range(calls):
        assert index_of(model) is None
        model.kneighbors(rows[:3])

    index = index_of(model)
    model.radius_neighbors(rows[:3], 0.1)
    assert len(index) == 2000
    assert index_of(model) is index


@pytest.mark.parametrize("metric", ["euclidean", "cosine", "jaccard"])
@pytest.mark.parametrize("columns", [3, 40])
@pytest.mark.parametrize("row_layout", [np.asarray, scipy.sparse.csr_array])
@pytest.mark.parametrize("query_layout", [np.asarray, scipy.sparse.csr_array])
def test_the_index_changes_no_bit(metric, columns, row_layout, query_layout):
    rng = np.random.default_rng(1)
    values = rng.normal(size=(500, columns)) * (rng.random((500, columns)) < 0.6)
    values[::50] = 0
    rows = row_layout(np.vstack([values, values[:100]]))
    queries = query_layout(np.vstack([values[:10], values[:10] * 1.1]))

    ids, scores = tc.search(rows, queries, 5, metric)
    offsets, *within = tc.range_search(rows, queries, 0.5, metric)
    to_distances = np.asarray if metric == "euclidean" else lambda scores: np.maximum(1 - scores, 0)

    model = NearestNeighbors(metric=metric, radius=0.5).fit(rows)
    for _ in range(12):
        np.testing.assert_equal(model.kneighbors(queries), (to_distances(scores), ids))
        graph = model.radius_neighbors_graph(queries, mode="distance")
        np.testing.assert_equal(
            (graph.indptr, graph.indices, graph.data), (offsets, within[0], to_distances(within[1]))
        )

    # Sparse queries make the search sparse, which a dense index cannot do.
    is_mixed = row_layout is np.asarray and query_layout is not np.asarray and metric != "jaccard"
    assert (index_of(model) is None) == is_mixed


def test_copies_and_pickles_leave_the_index_behind():
    model = indexed_model()
    assert pickle.dumps(model) == pickle.dumps(NearestNeighbors().fit(POINTS))
    for other in pickle.loads(pickle.dumps(model)), copy.deepcopy(model), copy.copy(model), clone(model).fit(POINTS):
        assert index_of(other) is None
        assert_answers(other)
        assert index_of(other) is not None
    assert index_of(model) is not None


def test_a_new_metric_or_new_rows_take_effect_with_the_next_fit():
    model = indexed_model().set_params(metric="cosine", threads=1)
    assert_answers(model)
    assert_answers(model.fit(POINTS), metric="cosine")
    assert_answers(indexed_model().fit(POINTS[::-1]), rows=POINTS[::-1])


def test_rows_are_searched_in_place_if_memory_is_short(monkeypatch):
    attempts = []

    def refuse(index, rows):
        attempts.append(rows)
        raise MemoryError

    monkeypatch.setattr(tc.Index, "add", refuse)
    model = NearestNeighbors().fit(POINTS)
    assert_answers(model)
    assert_answers(model)
    assert len(attempts) == 1


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
@pytest.mark.skipif("fork" not in multiprocessing.get_all_start_methods(), reason="SKIPPED: this system cannot fork")
def test_other_threads_and_forked_children_do_not_wait_for_the_index(monkeypatch):
    building = threading.Event()
    may_finish = threading.Event()
    add = tc.Index.add

    def slow_add(index, rows):
        building.set()
        assert may_finish.wait(60)
        return add(index, rows)

    def assert_answers_in_child():
        child = multiprocessing.get_context("fork").Process(target=assert_answers, args=(model,), daemon=True)
        child.start()
        child.join(60)
        assert child.exitcode == 0

    monkeypatch.setattr(tc.Index, "add", slow_add)
    model = NearestNeighbors().fit(POINTS)
    with ThreadPoolExecutor(1) as pool:
        builder = pool.submit(assert_answers, model)
        assert building.wait(60)
        assert_answers(model)
        assert_answers_in_child()
        may_finish.set()
        builder.result()

    assert index_of(model) is not None
    assert_answers_in_child()


def test_models_that_a_release_pickled_give_their_recorded_answers():
    """The fixture has three models that were fitted to `rows`, each with its answer for ``rows[:2] + 1``."""
    rows = np.arange(60.0).reshape(20, 3) ** 2 % 17
    recorded = pickle.loads((FIXTURES / "neighbors-575e584.pickle").read_bytes())
    assert [model.effective_metric_ for model, _ in recorded] == ["euclidean", "cosine", "jaccard"]

    for model, expected in recorded:
        assert "n_jobs" not in vars(model)
        for estimator in model, clone(model).fit(rows):
            np.testing.assert_equal(estimator.kneighbors(rows[:2] + 1), expected)
        assert index_of(model) is not None
