"""Every kind of input gives the same answer, and bad input names its place."""

import tracemalloc

import numpy as np
import pandas as pd
import polars as pl
import pytest
import scipy.sparse as sp

import tensorchain as tc

ROWS = np.random.default_rng(0).integers(0, 5, (30, 4)).astype(np.float32)
DTYPES = ["f2", "f8", ">f4", "g", "i1", "u1", "i4", "u8", "O"]
FORMS = {
    **{dtype: lambda rows, dtype=dtype: rows.astype(dtype) for dtype in DTYPES},
    **{
        form: lambda rows, form=form: sp.csr_array(rows).asformat(form)
        for form in ["bsr", "coo", "csc", "dia", "dok", "lil"]
    },
    "csr_matrix": lambda rows: sp.csr_matrix(rows.astype(int)),
    "fortran": np.asfortranarray,
    "strided": lambda rows: rows.repeat(2, axis=1)[:, ::2],
    "reversed": lambda rows: rows[::-1].copy()[::-1],
    "unaligned": lambda rows: np.frombuffer(b"\0" + rows.tobytes(), np.float32, offset=1).reshape(rows.shape),
    "masked": np.ma.array,
    "lists": np.ndarray.tolist,
    "list of arrays": list,
    "pandas": pd.DataFrame,
    "pandas nullable": lambda rows: pd.DataFrame(rows).astype("Int64"),
    "pandas lists": lambda rows: pd.Series(rows.tolist(), index=range(5, 5 + len(rows))),
    "pandas frame of lists": lambda rows: pd.DataFrame({"v": list(rows)}),
    "polars": pl.DataFrame,
    "polars lists": lambda rows: pl.Series(rows.tolist()),
    "polars arrays": pl.Series,
    "polars frame of lists": lambda rows: pl.DataFrame({"v": rows.tolist()}),
    "polars frame of arrays": lambda rows: pl.DataFrame({"v": rows}),
}


@pytest.mark.parametrize("form", FORMS.values(), ids=FORMS)
def test_forms_agree(form):
    expected = tc.search(ROWS, ROWS, 5)
    np.testing.assert_array_equal(tc.search(form(ROWS), ROWS, 5), expected)
    np.testing.assert_array_equal(tc.search(ROWS, form(ROWS), 5), expected)


def test_a_read_only_memory_map_is_not_copied(tmp_path):
    np.save(tmp_path / "rows.npy", np.random.default_rng(0).random((2000, 64), np.float32))
    mapped = np.load(tmp_path / "rows.npy", mmap_mode="r")
    tracemalloc.start()
    ids, _ = tc.search(mapped, mapped[7], 1)
    peak = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    assert ids.tolist() == [[7]] and peak < mapped.nbytes / 10


def test_unsorted_repeated_and_zero_entries_are_read_but_not_changed():
    matrix = sp.csr_array((np.float32([1, 3, 0, 3]), [2, 0, 1, 2], [0, 4]), shape=(1, 3))
    assert tc.distances(matrix, [[0, 0, 0]]).tolist() == [[5]]
    assert (matrix.data.tolist(), matrix.indices.tolist()) == ([1, 3, 0, 3], [2, 0, 1, 2])


@pytest.mark.parametrize(
    ("corpus", "error", "message"),
    [
        ([[1, 2], [3, np.nan]], ValueError, "row 1, column 1: got NaN"),
        (np.float16([[1, 2], [np.inf, 0]]), ValueError, "row 1, column 0: got infinity"),
        (sp.csr_array([[0, 0], [0, 0], [0, np.nan]]), ValueError, "row 2, column 1: got NaN"),
        ([[1, 2], [1e300, 0]], ValueError, r"row 1, column 0: got 1e\+300, expected .* float32"),
        (sp.csr_array([[0, 0], [0, 1e300]]), ValueError, r"row 1, column 1: got 1e\+300"),
        ([[1, 2], [0, 10**400]], ValueError, "row 1, column 1: got a huge integer"),
        (np.ma.array([[1, 2]], mask=[[0, 1]]), ValueError, "row 0, column 1: got NaN or a missing value"),
        ([[1, 2], [3, None]], ValueError, "row 1, column 1: got None"),
        ([[1, 2], [3]], ValueError, "row 1: got 1 values, expected 2"),
        ([[1, 2], [3, [4]]], TypeError, r"row 1, column 1: got \[4\]"),
        (pl.Series([[1, 2], None]), ValueError, "row 1, column .*: the value is missing"),
        (pl.DataFrame({"v": [None, [1, 2]]}), ValueError, "row 0, column `v`.*: the value is missing"),
        (pl.Series([[1, 2], [None, 1]]), ValueError, r"row 1, column .*\[0\]: the value is missing"),
        (pd.DataFrame({"a": ["1"], "b": ["2"]}), TypeError, "no column holds numbers or vectors"),
        ([["1", "2"]], TypeError, "got dtype <U1"),
        ([[1j, 2]], TypeError, "got dtype complex128"),
        (sp.csr_array([[1j, 2]]), TypeError, "got dtype complex128"),
        (None, TypeError, "got NoneType"),
        ([1, 2], ValueError, r"got shape \(2,\)"),
        (np.ones((1, 1, 2)), ValueError, r"got shape \(1, 1, 2\)"),
        (np.ones((3, 0)), ValueError, r"got shape \(3, 0\)"),
        (sp.csr_array(([1], [7], [0, 1]), shape=(1, 2)), ValueError, "index 7 .* out of bounds"),
    ],
)
def test_bad_rows(corpus, error, message):
    with pytest.raises(error, match=f"^corpus: {message}"):
        tc.search(corpus, [[1, 0]])


@pytest.mark.parametrize(
    ("arguments", "error", "message"),
    [
        ({"queries": [[1, 2]]}, ValueError, "queries: got 2 columns, expected 4 as in corpus"),
        ({"k": 0}, ValueError, "k: got 0"),
        ({"k": 2.0}, TypeError, "k: got 2.0"),
        ({"k": 2**32 - 1}, MemoryError, "do not fit in memory"),
        ({"metric": "manhattan"}, ValueError, "metric: got 'manhattan', expected one of 'cosine'"),
        ({"threads": -1}, ValueError, "threads: got -1"),
        ({"device": "cuda"}, ValueError, "device: got 'cuda'"),
        ({"device": "gpu:99"}, RuntimeError, "device gpu:99: "),
    ],
)
def test_bad_arguments(arguments, error, message):
    with pytest.raises(error, match=message):
        tc.search(**{"corpus": ROWS, "queries": ROWS, **arguments})


@pytest.mark.parametrize(("threshold", "error"), [(np.nan, ValueError), ("0.5", TypeError), (None, TypeError)])
def test_bad_thresholds(threshold, error):
    with pytest.raises(error, match="threshold: got"):
        tc.pairs(ROWS, threshold=threshold)


def test_masked_weights_are_refused():
    with pytest.raises(ValueError, match="weights: row 1: got nan"):
        tc.kmeans([[0], [1]], 1, weights=np.ma.masked_equal([1, 2], 2))
