"""An index whose rows change after training, and the filters of its searches."""

import pickle
import threading

import numpy as np
import pytest

import tensorchain as tc

DIM = 24
METHODS = ["lists", "graph"]


def topics(count, seed):
    rng = np.random.default_rng(seed)
    centres = np.random.default_rng(0).standard_normal((20, DIM))
    return (centres[rng.integers(0, 20, count)] + rng.standard_normal((count, DIM)) / 2).astype(np.float32)


def trained(method, rows=2000, **options):
    index = tc.Index(DIM)
    index.add(topics(rows, 1))
    index.train("l2", method=method, max_k=10, **{"queries": topics(100, 2), **options})
    return index


def is_stale(index):
    return index.search(topics(1, 3), 1, "l2", recall=0.9).stale


def saved(index, path):
    index.save(path)
    return path.read_bytes()


@pytest.mark.parametrize("method", METHODS)
def test_a_refreshed_index_finds_new_rows_and_no_removed_ones(method):
    index = trained(method)
    new = topics(400, 4)
    ids = index.add(new)
    index.remove(range(200))
    assert is_stale(index)

    fractions = []
    index.refresh(progress=fractions.append)
    found = index.search(new, 5, "l2", recall=0.9)
    assert (found.stale, found.exact) == (False, False)
    assert np.mean(found[0][:, 0] == ids) > 0.97
    assert found[0].min() >= 200
    assert fractions == sorted(fractions)
    assert fractions[-1] == 1


def test_the_change_that_reaches_the_count_refreshes_also_after_a_pickle(tmp_path):
    first = trained("graph", refresh_every=600)
    first.add(topics(599, 4))
    assert is_stale(first)

    second = pickle.loads(pickle.dumps(first))
    for index in (first, second):
        index.remove([7])
        assert not is_stale(index)
    assert saved(first, tmp_path / "first") == saved(second, tmp_path / "second")


@pytest.mark.parametrize("method", METHODS)
def test_a_change_during_training_neither_waits_nor_is_lost(method):
    index = trained(method, rows=6000)
    far = np.full((1, DIM), 50, np.float32)
    added = []

    def add_once(fraction):
        # The first and the last report come before and after the work.
        if 0 < fraction < 1 and not added:
            added.extend(index.add(far))
            index.remove([0])

    index.train("l2", method=method, threads=1, device="scalar", progress=add_once)
    assert added == [6000]
    assert index.search(far, 1, "l2", recall=0.9)[0].tolist() == [[6000]]
    assert 0 not in index.search(topics(6000, 1)[0], 5, "l2", recall=0.9)[0]


def test_threads_that_change_an_index_and_refresh_it_lose_no_row():
    index = trained("graph", refresh_every=100)
    parts = {first: topics(200, first) for first in (10_000, 20_000)}

    def add(first):
        for start in range(0, 200, 20):
            index.add(parts[first][start : start + 20], range(first + start, first + start + 20))

    threads = [threading.Thread(target=add, args=(first,)) for first in parts]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()

    assert len(index) == 2400
    for first, rows in parts.items():
        found = index.search(rows, 1, "l2", recall=0.95)[0][:, 0]
        assert np.mean(found == np.arange(first, first + 200)) > 0.95


def test_only_a_trained_dense_index_can_be_refreshed():
    with pytest.raises(ValueError, match="a refresh .* needs a trained index"):
        tc.Index(2).refresh()
    with pytest.raises(ValueError, match="sparse index"):
        tc.Index(2, sparse=True).refresh()
    with pytest.raises(ValueError, match="refresh_every: got 0"):
        trained("lists", refresh_every=0)


def test_training_warns_of_a_graph_that_searches_will_not_use():
    rng = np.random.default_rng(5)
    index = tc.Index(2)
    index.add((np.repeat([[0, 0], [1000, 1000]], 2500, axis=0) + rng.random((5000, 2))).astype(np.float32))
    with pytest.warns(UserWarning, match="will be exact; in so few dimensions"):
        index.train("l2", method="graph", max_k=10)


@pytest.mark.parametrize("sparse", [False, True])
def test_all_filters_agree_while_the_index_changes(sparse):
    index = tc.Index(DIM, sparse=sparse)
    index.add(topics(300, 1))
    queries = topics(5, 2)
    odd, thirds = range(1, 1000, 2), set(range(0, 1000, 3))
    kept = [tc.IdFilter(odd, exclude=thirds), tc.IdFilter(exclude=set(range(1000)) - (set(odd) - thirds))]
    kept.append(pickle.loads(pickle.dumps(kept[0])))

    for seed in range(3):
        allowed = [id for id in index.ids() if id % 2 and id % 3]
        assert all((id in filter) == (id in allowed) for filter in kept for id in index.ids())
        others = np.setdiff1d(index.ids(), allowed)
        expected = index.search(queries, 8, only=allowed), index.range_search(queries, 0.5, only=allowed)

        for options in [{"exclude": others}, {"only": odd, "exclude": thirds}, *({"filter": each} for each in kept)]:
            found = index.search(queries, 8, **options), index.range_search(queries, 0.5, **options)
            np.testing.assert_equal(found, expected)
        index.remove(expected[0][0][:, 0])
        index.add(topics(150, seed))


def test_a_filter_of_the_wrong_kind_is_refused():
    index = tc.Index(1)
    with pytest.raises(TypeError, match="filter: got list, expected an IdFilter"):
        index.search([1], filter=[1])
    with pytest.raises(ValueError, match="cannot be combined"):
        index.search([1], exclude=[1], filter=tc.IdFilter([2]))
    with pytest.raises(ValueError, match="exclude: row 0: got -1"):
        index.search([1], exclude=[-1])


def test_a_graph_by_dot_product_follows_its_rows_and_survives_a_pickle():
    lengths = np.random.default_rng(5).uniform(1, 3, (6000, 1)).astype(np.float32)
    rows = topics(6000, 1) * lengths
    queries = topics(500, 3)
    index = tc.Index(DIM)
    index.add(rows[:5000])
    index.train("dot", method="graph", max_k=10, queries=topics(500, 2), refresh_every=1000)
    index.add(rows[5000:])

    found = pickle.loads(pickle.dumps(index)).search(queries, 10, "dot", recall=0.95)
    exact = tc.search(rows, queries, 10, "dot")
    assert (index.training.metric, found.exact, found.stale) == ("dot", False, False)
    assert np.mean(found[1] >= exact[1][:, -1:]) >= found.recall - 0.01
    with pytest.raises(ValueError, match="choose the method `graph`"):
        index.train("dot")
