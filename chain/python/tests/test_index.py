"""Index, dense and sparse."""

import pickle
from concurrent.futures import ThreadPoolExecutor

import numpy as np
import pytest

import tensorchain as tc

ROWS = np.random.default_rng(0).normal(size=(40, 6)).astype(np.float32)


@pytest.fixture(params=[False, True], ids=["dense", "sparse"])
def index(request):
    index = tc.Index(6, sparse=request.param)
    index.add(ROWS[:30])
    index.add(ROWS[30:])
    return index


@pytest.mark.parametrize("metric", ["cosine", "dot", "l2"])
def test_it_answers_as_search_does(index, metric):
    np.testing.assert_array_equal(index.search(ROWS, 5, metric), tc.search(ROWS, ROWS, 5, metric))
    for got, expected in zip(
        index.range_search(ROWS, 0.9, metric), tc.range_search(ROWS, ROWS, 0.9, metric), strict=True
    ):
        np.testing.assert_array_equal(got, expected)


def test_every_layout_of_the_queries_gives_one_answer(index):
    unaligned = np.frombuffer(b"x" + ROWS.tobytes(), np.float32, offset=1).reshape(ROWS.shape)
    expected = index.search(ROWS.tolist(), 50)
    for queries in (ROWS, np.asfortranarray(ROWS), ROWS.repeat(2, axis=0)[::2], ROWS.astype(">f4"), unaligned):
        np.testing.assert_array_equal(index.search(queries, 50), expected)
        np.testing.assert_array_equal(index.search(queries[3], 50)[0], expected[0][3:4])
    assert [part.shape for part in index.search(ROWS[:0], 7)] == [(0, 7)] * 2
    for queries, message in [(ROWS[None], "two dimensions"), (ROWS.ravel(), "240 columns")]:
        with pytest.raises(ValueError, match=message):
            index.search(queries)
    with pytest.raises(ValueError, match="missing value"):
        index.search(np.ma.masked_less(ROWS, 0))


def test_a_filter_applies_before_ranking(index):
    allowed = np.array([3, 17, 35])
    ids, _ = index.search(ROWS, 4, only={35, 3, 17, 99})
    np.testing.assert_array_equal(ids[:, :3], allowed[tc.search(ROWS[allowed], ROWS, 3)[0]])
    assert (ids[:, 3] == -1).all()
    assert index.search(ROWS[0], 1, only=[])[0].tolist() == [[-1]]


def test_changes(index):
    assert index.remove([0, 39, 77]) == 2
    assert index.add(ROWS[0]).tolist() == [40]
    index.upsert(ROWS[[39, 5]], [1, 2**63 - 1])
    assert index.search(ROWS[[0, 39]], 1)[0].tolist() == [[40], [1]]
    assert (len(index), 0 in index, 40 in index, -1 in index) == (40, False, True, False)
    stored = index.get([1, 40])
    np.testing.assert_array_equal(stored.toarray() if index.sparse else stored, ROWS[[39, 0]])
    with pytest.raises(KeyError):
        index.get(0)
    with pytest.raises(ValueError, match="no ids are left"):
        index.add(ROWS[0])


@pytest.mark.parametrize(
    ("rows", "ids", "error", "message"),
    [
        (ROWS[:2], [50, 3], ValueError, "id 3 is already in the index"),
        (ROWS[:2], [50, 50], ValueError, "id 50 is given more than once"),
        (ROWS[:2], [50, -1], ValueError, "ids: row 1: got -1"),
        (ROWS[:2], [50], ValueError, "ids: got 1, expected 2"),
        (ROWS[:2], [50.0, 51.0], TypeError, "ids: got dtype float64"),
        (ROWS[:2, :3], None, ValueError, "rows: got 3 columns, expected 6"),
        (ROWS[:2] * [[1], [np.nan]], None, ValueError, "rows: row 1, column 0: got NaN"),
    ],
)
def test_a_refused_change_changes_nothing(index, rows, ids, error, message):
    with pytest.raises(error, match=message):
        index.add(rows, ids)
    assert index.ids().tolist() == list(range(40))


@pytest.mark.parametrize("removed", [[7], range(40)], ids=["some", "empty"])
def test_save_open_and_pickle(index, tmp_path, removed):
    index.remove(removed)
    index.save(tmp_path / "index")
    for copy in tc.Index.open(tmp_path / "index"), pickle.loads(pickle.dumps(index)):
        assert repr(copy) == repr(index)
        np.testing.assert_array_equal(copy.search(ROWS), index.search(ROWS))
        assert copy.add(ROWS[0])[0] not in index


def test_bad_files(index, tmp_path):
    with pytest.raises(FileNotFoundError, match="absent"):
        tc.Index.open(tmp_path / "absent")
    path = tmp_path / "index"
    index.save(path)
    path.write_bytes(path.read_bytes()[:-9])
    with pytest.raises(ValueError, match="truncated"):
        tc.Index.open(path)


def test_threads_share_it(index):
    def add_and_find(row):
        (added,) = index.add(-row)
        return index.search(-row, 1)[0][0, 0] == added

    with ThreadPoolExecutor(4) as pool:
        assert all(pool.map(add_and_find, ROWS))
    assert index.ids().tolist() == list(range(80))


@pytest.mark.parametrize(("metric", "threshold"), [("cosine", 1 / 3), ("dot", 1e-5), ("l2", 500_000)])
@pytest.mark.parametrize("only", [None, dict.fromkeys(range(0, 100, 2)).keys()])
def test_any_threshold_agrees_with_range_search(metric, threshold, only):
    rows, ids = np.random.default_rng(0).integers(-1, 2, (20, 3)), np.arange(20) * 3 + 7
    index = tc.Index(3)
    index.add(rows[::-1], ids[::-1])
    allowed = np.array([only is None or id in only for id in ids])
    offsets, found, scores = tc.range_search(rows[allowed], rows, threshold, metric)
    assert len(found) > 20
    got = index.range_search(rows, threshold, metric, only=only)
    np.testing.assert_equal(got, (offsets, ids[allowed][found], scores))


def test_a_set_of_ids_is_refused() -> None:
    index = tc.Index(1)
    for write in index.add, index.upsert:
        with pytest.raises(ValueError, match="no order"):
            write([[5], [6], [7]], ids={0, 1, 2})
    assert len(index) == 0
