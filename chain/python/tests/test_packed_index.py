"""An index of packed bits, against `search` of the same rows."""

import pickle

import numpy as np
import pytest

import tensorchain as tc

WIDTH = 21
METRICS = ["jaccard", "hamming"]


def fingerprints(count, seed):
    return np.packbits(np.random.default_rng(seed).random((count, 8 * WIDTH)) < 0.1, axis=1)


def index_of(rows):
    index = tc.Index(WIDTH, packed=True)
    index.add(rows)
    return index


def assert_equal(found, expected):
    for own, other in zip(found, expected, strict=True):
        np.testing.assert_array_equal(own, other)


@pytest.mark.parametrize(("metric", "threshold"), [("jaccard", 0.2), ("hamming", 20)])
def test_a_changed_index_answers_as_a_search_of_its_rows(metric, threshold):
    rows = fingerprints(1500, 1)
    queries = fingerprints(7, 2)
    index = index_of(rows[:1000])
    index.search(queries, 1, metric)
    index.add(rows[1000:1400])
    rows[:100] = rows[1400:]
    index.upsert(rows[1400:], range(100))
    assert index.remove(range(1300, 1400)) == 100

    rows = rows[:1300]
    np.testing.assert_array_equal(index.get(index.ids()), rows)
    assert_equal(index.search(queries, 5, metric), tc.search(rows, queries, 5, metric, packed=True))
    assert_equal(index.search(queries[0], 1400, metric), tc.search(rows, queries[0], 1400, metric, packed=True))
    expected = tc.range_search(rows, queries, threshold, metric, packed=True)
    assert len(expected[1]) > 0
    assert_equal(index.range_search(queries, threshold, metric), expected)
    assert index.prepared_bytes > rows.nbytes / 2


@pytest.mark.parametrize("metric", METRICS)
def test_each_kind_of_filter_applies_before_ranking(metric):
    rows = fingerprints(900, 1)
    index = index_of(rows)
    expected = tc.search(rows[:300], rows[295:305], 4, metric, packed=True)
    for option in ({"only": range(300)}, {"exclude": range(300, 900)}, {"filter": tc.IdFilter(range(300))}):
        assert_equal(index.search(rows[295:305], 4, metric, **option), expected)


@pytest.mark.parametrize("metric", METRICS)
def test_signed_bytes_are_the_bits_of_binary_embeddings(metric):
    rows = fingerprints(50, 1)
    signed = (rows.astype(np.int16) - 128).astype(np.int8)
    expected = tc.search(signed, signed, 3, metric, packed=True)
    assert_equal(index_of(signed).search(signed, 3, metric), expected)
    assert_equal(index_of(signed).search(rows, 3, metric), expected)


def test_files_and_pickles_keep_the_rows_and_their_kind(tmp_path):
    rows = fingerprints(10, 1)
    index = index_of(rows)
    index.remove([9])
    index.save(tmp_path / "bits.index")
    unpickled = pickle.loads(pickle.dumps(index))
    for copy in (tc.Index.open(tmp_path / "bits.index"), unpickled):
        assert (copy.packed, copy.sparse, copy.dim) == (True, False, WIDTH)
        np.testing.assert_array_equal(copy.get(copy.ids()), rows[:9])
    assert unpickled.add(rows[0]).tolist() == [10]
    assert repr(index) == "<tensorchain.Index of 9 packed rows, 21 bytes each>"


def test_a_misuse_is_named():
    rows = fingerprints(10, 1)
    index = index_of(rows)
    for call, error, message in [
        (lambda: tc.Index(8, sparse=True, packed=True), ValueError, "either sparse or packed"),
        (lambda: tc.Index(8 * WIDTH, packed=True).add(rows), ValueError, "counts bytes, not bits"),
        (lambda: index.add(rows.astype(np.float32)), TypeError, "expected uint8"),
        (lambda: index.search(rows.astype(np.float32), 1, "hamming"), TypeError, "expected uint8"),
        (lambda: index.search(rows), ValueError, "expected 'hamming' or 'jaccard'"),
        (lambda: index.search(rows, 1, "jaccard", recall=0.9), ValueError, "always exact"),
        (index.train, ValueError, "cannot be prepared or trained"),
        (lambda: index.train("jaccard"), ValueError, "cannot be prepared or trained"),
        (lambda: index.get([10]), KeyError, "10"),
    ]:
        with pytest.raises(error, match=message):
            call()
    assert len(index) == 10
