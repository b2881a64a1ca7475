"""Rows of bits, packed or Boolean, against NumPy and against the same sets as sparse rows."""

import tracemalloc

import numpy as np
import pandas as pd
import pytest
import scipy.sparse as sp
from numpy.testing import assert_array_equal, assert_equal

import tensorchain as tc

BITS = np.random.default_rng(0).random((60, 13)) < 0.3
BITS[[3, 20, 41]], BITS[[9, 10, 50]] = False, BITS[8]
PACKED = np.packbits(BITS, axis=1)
HAMMING = (BITS[:, None] != BITS).sum(axis=2)


def stored(matrix):
    return matrix.indptr, matrix.indices, matrix.data


@pytest.mark.parametrize(
    ("rows", "packed"),
    [
        (PACKED, True),
        (np.asfortranarray(PACKED), True),
        (BITS, False),
        (BITS * 1.0, False),
        (pd.DataFrame(BITS), False),
    ],
)
def test_hamming_counts_the_bits_that_differ(rows, packed):
    options = {"metric": "hamming", "packed": packed}
    order, ranked = HAMMING.argsort(kind="stable"), np.sort(HAMMING)
    assert_equal(tc.search(rows, rows, 7, **options), (order[:, :7], ranked[:, :7]))
    assert_equal(tc.search(rows, k=2, **options)[0][[9, 50]], [[8, 10], [8, 9]])
    assert_equal(tc.range_search(rows, rows, 2, **options)[1:], (order[ranked <= 2], ranked[ranked <= 2]))
    assert_array_equal(tc.distances(rows, **options), HAMMING)
    assert_array_equal(tc.top_n(rows, rows, 2, **options).data, ranked[:, :2].ravel())
    for other, near in [(None, np.triu(HAMMING <= 2, 1)), (rows, HAMMING <= 2)]:
        found = tc.pairs(rows, other, threshold=2, **options).tocoo()
        assert_equal((found.row, found.col, found.data), (*near.nonzero(), HAMMING[near]))
    assert_array_equal(tc.dedupe(rows, 0, **options).keep, order[:, 0] == np.arange(60))
    chained = tc.dedupe(rows, 2, chains=True, **options)
    assert_array_equal(chained.score, HAMMING[chained.removed, chained.kept])
    assert chained.score.max() > 2


@pytest.mark.parametrize(
    "call",
    [
        lambda rows, **options: tc.search(rows, k=70, **options),
        lambda rows, **options: tc.range_search(rows, rows[:9], 0.4, **options),
        lambda rows, **options: tc.range_search(rows, rows[:9], -1, **options),
        lambda rows, **options: tc.search(rows[:0], rows, **options),
        lambda rows, **options: tc.search(rows, rows[:0], **options),
        lambda rows, **options: tc.distances(rows, **options),
        lambda rows, **options: stored(tc.top_n(rows, rows, 5, **options)),
        lambda rows, **options: stored(tc.pairs(rows, threshold=0.5, **options)),
        lambda rows, **options: stored(tc.pairs(rows, threshold=0, **options)),
        lambda rows, **options: tc.dedupe(rows, 0.5, chains=True, block=np.arange(60) % 2, **options),
    ],
)
def test_jaccard_is_that_of_sparse_rows(call):
    expected = call(sp.csr_array(BITS), metric="jaccard")
    assert_equal(call(BITS, metric="jaccard"), expected)
    assert_equal(call(PACKED, metric="jaccard", packed=True), expected)


def test_bytes_are_numbers_unless_they_are_called_packed():
    rows = np.uint8([[0b11], [0b01]])
    assert [tc.distances(rows, None, "jaccard", packed=packed)[0, 1] for packed in (False, True)] == [1, 0.5]
    assert_equal(tc.search(rows, rows[1], 3, "hamming", packed=True), ([[1, 0, -1]], [[0, 1, np.inf]]))


def test_bytes_that_look_packed_get_a_warning():
    rows = np.uint8([[0x81], [0x01]])
    with pytest.warns(UserWarning, match="pass packed=True"):
        assert tc.search(rows, rows[0], 2, "jaccard")[1].tolist() == [[1, 1]]
    assert tc.search(rows, b"\x81", 2, "jaccard", packed=True)[1].tolist() == [[1, 0.5]]


def test_a_packed_corpus_is_not_copied():
    rows = np.zeros((4_000, 256), np.uint8)
    rows[77], rows.flags.writeable = 1, False
    tracemalloc.start()
    ids, _ = tc.search(rows, rows[77], 1, "hamming", packed=True)
    _, peak = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert ids.tolist() == [[77]] and peak < rows.nbytes / 10


@pytest.mark.parametrize(
    ("corpus", "queries", "metric", "packed", "message"),
    [
        (PACKED, PACKED, "cosine", True, "expected 'hamming' or 'jaccard' with packed=True"),
        (PACKED, PACKED.view(np.int8), "hamming", True, "queries: got dtype int8, expected uint8"),
        (BITS, BITS, "jaccard", True, "corpus: got dtype bool, expected uint8"),
        (PACKED, PACKED[:, :1], "jaccard", True, "queries: got a width of 1 bytes, expected 2 as in corpus"),
        (BITS, BITS[:, :12], "jaccard", False, "queries: got 12 columns, expected 13 as in corpus"),
        ([[0, 1], [7, 0]], None, "hamming", False, "row 1, column 0: got 7, .* pass packed=True"),
        ([[0, np.nan]], None, "hamming", False, "row 0, column 1: got nan"),
        (sp.csr_array(BITS), None, "hamming", False, "got a sparse matrix"),
    ],
)
def test_errors_name_their_cause(corpus, queries, metric, packed, message):
    with pytest.raises((TypeError, ValueError), match=message):
        tc.search(corpus, queries, 1, metric, packed=packed)
