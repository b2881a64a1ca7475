"""Tables, columns and streams that are read through Arrow's C interface."""

import datetime as dt
import gc
import json
import subprocess
import sys
import textwrap
import tracemalloc
from decimal import Decimal
from pathlib import PurePosixPath
from uuid import UUID

import duckdb
import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pytest
from typed_tables import write_arrow

import tensorchain as tc
from tensorchain._inputs import as_array
from tensorchain.sklearn import DBSCAN, KMeans, NearestNeighbors

ROWS = np.random.default_rng(0).normal(size=(40, 6)).astype(np.float32)
ROWS[30:] = ROWS[:10]
NAMES = ["Acme Inc", "Globex", None, "ACME inc.", "Initech"]


def fixed_lists(rows):
    return pa.FixedSizeListArray.from_arrays(rows.ravel(), rows.shape[1])


def stream(**columns):
    """It can be read only once."""
    return pa.table(columns).to_reader(max_chunksize=3)


def by_column(rows):
    return {f"x{at}": rows[:, at] for at in range(rows.shape[1])}


def test_a_contiguous_column_is_not_copied_and_outlives_its_owner():
    column = fixed_lists(ROWS)
    for holder in column, column[5:], pa.chunked_array([column]), pa.table({"v": column}):
        assert np.shares_memory(as_array("X", holder), ROWS)

    array = as_array("X", pl.Series(ROWS.tolist(), dtype=pl.List(pl.Float32)))
    gc.collect()
    np.testing.assert_array_equal(array, ROWS)


@pytest.mark.parametrize("hold", [pl.Series, fixed_lists, lambda rows: pl.DataFrame({"v": rows})])
def test_dedupe_makes_no_object_for_a_row(hold):
    rows = np.random.default_rng(0).normal(size=(3_000, 64)).astype(np.float32)
    column = hold(rows)
    tracemalloc.start()
    assert tc.dedupe(column, 0.99).keep.all()
    _, peak = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert peak < rows.nbytes / 10


def test_the_reader_needs_no_pyarrow():
    program = """
        import sys
        sys.modules["pyarrow"] = None
        import duckdb, polars as pl, tensorchain as tc
        print(tc.dedupe(pl.Series([[1.0, 0.0], [2.0, 0.0]]), 0.9).removed)
        print(tc.dedupe(duckdb.sql("select [i, 0]::float[2] from range(1, 4) t(i)"), 0.9).removed)
    """
    printed = subprocess.check_output([sys.executable, "-c", textwrap.dedent(program)], text=True)
    assert printed.splitlines() == ["[1]", "[1 2]"]


def test_a_stream_is_read_once_for_each_use():
    expected = tc.search(ROWS, ROWS, k=3)
    same = stream(v=fixed_lists(ROWS))
    np.testing.assert_equal(tc.search(same, same, k=3), expected)

    # Columns are matched by name.
    reordered = stream(**dict(reversed(by_column(ROWS).items())))
    np.testing.assert_equal(tc.search(stream(**by_column(ROWS)), reordered, k=3), expected)

    index = tc.Index(6)
    index.add(stream(**by_column(ROWS)), ids=stream(id=np.arange(40)))
    np.testing.assert_equal(index.search(stream(**dict(reversed(by_column(ROWS).items()))), k=3), expected)

    weights = np.arange(40.0)
    found = tc.kmeans(stream(v=fixed_lists(ROWS)), 3, weights=stream(w=weights))
    np.testing.assert_equal(found.centers, tc.kmeans(ROWS, 3, weights=weights).centers)


def test_streams_of_texts_and_keys_equal_lists():
    keys = [1, 1, 2, 1, 2]
    expected = tc.dedupe(NAMES, 0.6, block=keys).removed
    found = tc.dedupe(stream(name=NAMES), 0.6, block=stream(key=keys)).removed
    assert found.tolist() == expected.tolist() == [3]

    names = duckdb.sql("select unnest(['Acme Inc', 'Globex']) as name")
    assert tc.match(names, stream(name=pa.array(["globex"]).dictionary_encode())).left_text == ["Globex"]


def test_a_query_may_give_lists_of_decimals():
    query = duckdb.sql("select * from (values ([1.0, 0.0]), ([0.0, 1.0]), ([2.0, 0.0]))")
    assert tc.dedupe(query, 0.95).removed.tolist() == [2]


def unions():
    choices, children = pa.array([0, 1], pa.int8()), [pa.array([7, 0]), pa.array(["", "x"])]
    return pa.UnionArray.from_sparse(choices, children)


SPELLINGS = [
    (pa.array([0.1, 2], pa.float32()), ["0.1", "2"]),
    (pa.array([1, 2], pa.timestamp("ns", "UTC")), ["1970-01-01 00:00:00.000000001", "1970-01-01 00:00:00.000000002"]),
    (pa.array([1, 60 * 10**9], pa.time64("ns")), ["00:00:00.000000001", "00:01:00"]),
    (pa.array([0, 86_400_000], pa.date64()), ["1970-01-01", "1970-01-02"]),
    (pa.array([(1, 2, 0), (0, 1, 10**9)], pa.month_day_nano_interval()), ["P1M2DT0S", "24:00:01"]),
    (pa.array([Decimal(10**38 + 1), Decimal(2)], pa.decimal256(39)), [str(10**38 + 1), "2"]),
    (pa.array([UUID(int=1).bytes, UUID(int=2).bytes], pa.uuid()), [str(UUID(int=1)), str(UUID(int=2))]),
    (pa.RunEndEncodedArray.from_arrays([2], ["run"]), ["run", "run"]),
    (pa.array(["a", "b"], pa.string_view()), ["a", "b"]),
    (pa.array([b"a", b"\xff"], pa.large_binary()), ["a", "ff"]),
    (pa.array([["a"], ["b", None]], pa.list_view(pa.string())), ['["a"]', '["b"]']),
    (pa.array([[("k", 1)], [("k", 2)]], pa.map_(pa.string(), pa.int8())), ['{"k":1}', '{"k":2}']),
    (pa.array(['"a"', "2.0"], pa.json_()), ["a", "2"]),
    (unions(), ["7", "x"]),
]


@pytest.mark.parametrize(("column", "texts"), SPELLINGS, ids=[str(column.type) for column, _ in SPELLINGS])
def test_a_type_has_one_spelling_in_a_file_a_table_and_a_stream(tmp_path, column, texts):
    table = pa.table({"value": column})
    write_arrow(table, tmp_path / "a.arrow")
    assert tc.read(tmp_path / "a.arrow", text="value") == texts

    for held in column, table, table.to_reader():
        assert tc.match(held, held, threshold=1, k=1).left_text == texts


def test_a_query_may_give_intervals_and_huge_integers():
    query = duckdb.sql(f"select interval 1 month, {2**127 - 1}::hugeint")
    assert tc.match(query, query).left_text == [f"P1M0DT0S | {2**127 - 1}"]


@pytest.mark.parametrize(
    "column",
    [
        pa.array(ROWS.tolist(), pa.list_view(pa.float32())),
        pa.RunEndEncodedArray.from_arrays(np.arange(1, len(ROWS) + 1), fixed_lists(ROWS)),
        pa.FixedShapeTensorArray.from_numpy_ndarray(ROWS),
        pa.array([json.dumps(row) for row in ROWS.tolist()]),
    ],
    ids=["views", "runs", "tensors", "strings"],
)
def test_any_layout_of_vectors_is_read(column):
    np.testing.assert_array_equal(as_array("X", stream(v=column)), ROWS)


def test_a_reader_that_is_passed_twice_is_read_once():
    names = stream(name=["Acme", "Globex", "ACME"])
    assert tc.dedupe(names, 0.9, block=names, labels=names).keep.all()
    with pytest.raises(ValueError, match="data: got a reader that has no rows left"):
        tc.dedupe(names, 0.9)


def test_the_objects_of_polars_are_not_their_addresses():
    column = pl.Series([PurePosixPath("a/b"), PurePosixPath("a/b")], dtype=pl.Object)
    assert tc.match(column).left_text == tc.match(column.to_frame()).left_text == ["a/b"]


@pytest.mark.filterwarnings("ignore:.*rows with a missing text")
def test_columns_of_texts_are_matched_by_name():
    table = pl.DataFrame({"name": ["Acme Tools"], "city": [None]})
    assert tc.match(table, table["city", "name"]).score.tolist() == [1]


def test_ids_do_not_hide_the_duplicates_of_texts():
    with pytest.raises(TypeError, match="the column 'id' has another id in each row"):
        tc.dedupe(pd.DataFrame({"id": ["a1", "b2"], "name": "Acme"}), 0.9)


@pytest.mark.parametrize(
    "hold",
    [
        lambda rows: duckdb.from_arrow(pa.table(by_column(rows))),
        lambda rows: stream(v=fixed_lists(rows)),
        lambda rows: pl.Series(rows.tolist()),
        lambda rows: pd.Series(list(rows)),
        lambda rows: pd.DataFrame({"v": list(rows)}),
        lambda rows: stream(id=rows[:, 0], **by_column(rows[:, 1:])),
    ],
)
def test_the_estimators_read_tables_and_keep_every_column(hold):
    for estimator in KMeans(3, random_state=0), DBSCAN(2, min_samples=2):
        expected = estimator.fit(ROWS).labels_.tolist()
        assert estimator.fit(hold(ROWS)).labels_.tolist() == expected
    assert NearestNeighbors().fit(hold(ROWS)).n_features_in_ == ROWS.shape[1]


@pytest.mark.parametrize("hold", [pa.array, pl.Series, lambda rows: stream(v=rows)])
@pytest.mark.parametrize(
    ("last", "message"),
    [
        (None, "row 4, column `v?`\\[0\\]: the value is missing"),
        ([1.0], "row 4, column `v?`: 1 numbers, but the rows before it have 2"),
        ([1.0, None], "row 4, column `v?`\\[1\\]: the value is missing"),
    ],
)
def test_a_bad_row_is_named(hold, last, message):
    with pytest.raises(ValueError, match=f"^data: {message}"):
        tc.dedupe(hold([[1.0, 2.0]] * 4 + [last]), 0.9)


def test_a_missing_number_or_a_date_in_a_stream_is_named():
    with pytest.raises(ValueError, match=r"row 4, column `b`: the value is missing; .* leave the column out$"):
        tc.distances(stream(a=[1] * 5, b=[1, 2, 3, 4, None]))
    with pytest.warns(UserWarning, match=r"X: columns left out: day \(dates\); pass only the columns to compare"):
        tc.distances(stream(a=[1], day=[dt.date(2020, 1, 2)]))


@pytest.mark.parametrize("hold", [pa.table, pl.DataFrame, pd.DataFrame, lambda columns: stream(**columns)])
def test_the_vectors_of_a_table_are_chosen_as_in_a_file(hold):
    others = {"id": np.arange(len(ROWS)), "text": ["a"] * len(ROWS)}
    assert tc.dedupe(hold({**others, "embedding": ROWS.tolist()}), 0.999).removed.tolist() == list(range(30, 40))

    with pytest.raises(TypeError, match="X: several columns could be the vectors: a, b; pass only the columns"):
        tc.distances(hold({"a": ROWS.tolist(), "b": ROWS.tolist()}))


def test_lists_of_ids_still_count_as_sets_if_asked():
    assert tc.dedupe(stream(tags=[[1, 2], [3], [2, 1]]), 1, terms="sets").removed.tolist() == [2]


def test_what_has_no_rows_of_numbers_says_what_to_pass():
    with pytest.raises(TypeError, match=r"X: got LazyFrame, .* pass the result of its \.collect\(\)"):
        tc.distances(pl.DataFrame({"v": ROWS}).lazy())
    with pytest.raises(TypeError, match=r"row 0: got a record with the fields \['v'\], .* pass the column"):
        tc.distances([{"v": [1.0, 2.0]}])


def test_a_stream_that_fails_gives_its_reason():
    def batches():
        yield pa.record_batch({"x": [1.0]})
        raise OSError("the disk is gone")

    reader = pa.RecordBatchReader.from_batches(pa.schema({"x": pa.float64()}), batches())
    with pytest.raises(ValueError, match=r"X: cannot read the Arrow stream: .*the disk is gone"):
        tc.distances(reader)
