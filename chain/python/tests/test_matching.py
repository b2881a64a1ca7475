"""Texts, duplicates, and tables as analysts hold them."""

import datetime
from pathlib import Path

import dask.dataframe as dd
import numpy as np
import pandas as pd
import polars as pl
import pyarrow.parquet as pq
import pytest
from scipy.sparse import csr_array

import tensorchain as tc
import tensorchain.dask

FIXTURES = Path(__file__).parents[3] / "datasets/tests/fixtures"


def found_pairs(found):
    return list(zip(found.left.tolist(), found.right.tolist(), strict=True))


@pytest.mark.parametrize(
    "read",
    [
        lambda: pd.read_excel(FIXTURES / "firms.xlsx", header=2),
        lambda: pl.read_parquet(FIXTURES / "firms.parquet"),
        lambda: pq.read_table(FIXTURES / "firms.parquet"),
    ],
)
def test_a_table_of_names_is_deduplicated_by_country(read, tmp_path):
    table = read()
    found = tc.dedupe(table["name"], 0.8, block=table["country"], fold_accents=True, report=tmp_path / "report.html")
    assert (found.keep.tolist(), found.kept.tolist(), found.score.tolist()) == ([1, 1, 1, 0, 1], [0], [1.0])
    assert "row 3: MULLER AG" in (tmp_path / "report.html").read_text(encoding="utf-8")
    assert found_pairs(tc.match(table["name"], block=table["country"], fold_accents=True)) == [(0, 3)]


def test_blocks_change_no_score():
    generator = np.random.default_rng(1)
    left, right = (["".join(generator.choice(list("abc "), 8)) for _ in range(60)] for _ in range(2))
    keys, right_keys = generator.integers(3, size=(2, 60))
    whole = tc.match(left, right, threshold=0.3)
    blocked = tc.match(left, right, threshold=0.3, block=keys, right_block=right_keys.astype(float))
    same = keys[whole.left] == right_keys[whole.right]
    assert 0 < same.sum() < len(same)
    assert [part[same].tolist() for part in whole[:3]] == [part.tolist() for part in blocked[:3]]


def test_tables_of_keys_are_matched_by_name():
    keys = pd.DataFrame({"land": ["DE"], "town": ["Ulm"]})
    assert found_pairs(tc.match(["ab"], ["ab"], block=keys, right_block=keys[["town", "land"]])) == [(0, 0)]


def test_the_best_matches_leave_out_the_text_itself():
    found = tc.match(["Ann Lee", None, "Lee, Ann", "Ann Leeds", "Bob"], threshold=0.2, k=1)
    assert (found_pairs(found), found.right_text[0]) == ([(0, 2), (2, 0), (3, 0)], "Lee, Ann")
    assert found_pairs(tc.match([])) == found_pairs(tc.match([None, ""])) == []


def test_sets_have_their_jaccard_index():
    found = tc.match([[1, 2, 3], [], {2, 3, 4}, []], threshold=0.5, terms="sets")
    assert (found_pairs(found), found.score.tolist()) == ([(0, 2)], [0.5])


def test_vectors_are_dropped_by_kept_rows_or_by_chains():
    line = [[0], [1], [2], [9]]
    assert tc.dedupe(line, 1, metric="euclidean").removed.tolist() == [1]
    assert tc.dedupe(line, 1, metric="l2", chains=True).score.tolist() == [1, 2]
    assert tc.dedupe(pd.DataFrame({"id": ["a", "b"], "x": [5, 6]}), 1, metric="l2").removed.tolist() == [1]


@pytest.mark.parametrize(("metric", "threshold"), [("l2", 1.5), ("dot", 4), ("cosine", 0.00005), ("cosine", -0.1)])
@pytest.mark.parametrize("mode", ["first", "nearest", "chains"])
def test_sparse_rows_have_the_duplicates_of_dense_ones(metric: str, threshold: float, mode: str) -> None:
    generator = np.random.default_rng(2)
    rows = generator.integers(-2, 3, (400, 8)) * (generator.random((400, 8)) < 0.3)
    dense, sparse = (
        tc.dedupe(data, threshold, metric=metric, nearest=mode == "nearest", chains=mode == "chains")
        for data in (rows, csr_array(rows))
    )
    assert len(dense.removed) > 0
    assert sparse.removed.tolist() == dense.removed.tolist()
    assert sparse.kept.tolist() == dense.kept.tolist()
    # A search and a join can round tied cosines differently.
    np.testing.assert_array_max_ulp(sparse.score, dense.score, 1)


@pytest.mark.parametrize("threshold", [0.00005, 0.0001, 0.5])
@pytest.mark.parametrize("packed", [False, True])
def test_empty_sets_are_no_pair_and_no_duplicates(threshold: float, packed: bool) -> None:
    rows = np.array([[0], [1], [0], [1]], np.uint8)
    assert tc.pairs(rows, threshold=threshold, metric="jaccard", packed=packed).indices.tolist() == [3]
    assert tc.dedupe(rows, threshold, metric="jaccard", packed=packed).removed.tolist() == [3]


@pytest.mark.parametrize(("metric", "threshold"), [("l2", 0.1), ("dot", 0.9), ("cosine", 0.00001)])
def test_missing_texts_are_no_duplicates_by_any_metric(metric: str, threshold: float) -> None:
    assert tc.dedupe([None, "Acme", "", "ACME"], threshold, metric=metric).removed.tolist() == [3]


def test_texts_have_no_hamming_distance() -> None:
    with pytest.raises(ValueError, match="rows of bits, not texts"):
        tc.dedupe(["Acme"], 1, metric="hamming")


def test_search_without_queries_finds_other_rows():
    assert tc.search([[1], [1], [1], [5]], k=1, metric="l2")[0].tolist() == [[1], [0], [0], [0]]
    assert tc.search([[1], [2]], k=2, metric="l2")[0].tolist() == [[1, -1], [0, -1]]


@pytest.mark.parametrize("frame", [pd.DataFrame, pl.DataFrame])
def test_frames_are_matched_by_name(frame):
    first, second = frame({"lat": [60, -30], "lon": [10, 150]}), frame({"lon": [10, 150], "lat": [60, -30]})
    index = tc.Index(2)
    index.add(first)
    for search in (tc.search, tc.dask.search, lambda _, *arguments: index.search(*arguments)):
        assert search(first, second, 1, "l2")[1].tolist() == [[0], [0]]
    assert tc.distances(first, second).diagonal().tolist() == [0, 0]
    with pytest.raises(ValueError, match="pass their array to match them by position"):
        tc.search(first, frame({"x": [1], "y": [2]}))


def test_inputs_without_a_meaning_are_refused():
    with pytest.raises(ValueError, match="no order"):
        tc.Index(1).add([[3], [1]], ids={30, 10})
    with pytest.warns(UserWarning, match=r"left out: day \(dates\)"):
        tc.distances(pl.DataFrame({"x": [0.5], "day": [datetime.date(2020, 1, 1)]}))


def test_a_list_column_of_arrow_or_dask_holds_the_rows():
    path = FIXTURES / "firms.parquet"
    assert tc.search(pq.read_table(path, columns=["vector"]), [0, 1], 1)[0].tolist() == [[1]]
    table = dd.read_parquet(path).repartition(npartitions=2)
    for column in (table["vector"], table[["vector"]]):
        assert tc.dask.search(column, [-1, 0], 1)[0].tolist() == [[2]]


def test_read_takes_the_options_of_the_command_line(tmp_path):
    with pytest.warns(UserWarning, match="above the header"):
        assert tc.read(FIXTURES / "firms.xlsx", text="name", sheet="Sheet")[:2] == ["Müller A.G.", "Globex"]
    (tmp_path / "a.csv").write_text("x,y\n1,5\n,6\n3,7\n")
    with pytest.warns(UserWarning, match="1 of 3 rows"):
        rows, numbers = tc.read(tmp_path / "a.csv", skip_missing=True, standardize=True)
    assert (rows.tolist(), numbers.tolist()) == ([[-1, -1], [1, 1]], [0, 2])


def test_a_ledger_refuses_a_column_that_it_cannot_store():
    with tc.Ledger(None, dim=2) as ledger:
        with pytest.raises(ValueError, match="column `rate`"):
            ledger.put_vectors(["a", "b"], pd.DataFrame({"rate": [0.05, 3.5], "volume": [2e6, 2.1e6]}))
        ledger.put_vector("c", [[1, 2]])
        assert ledger.get_vector("c").tolist() == [1, 2]


def test_shingles_compare_the_order_of_words():
    texts = ["one two three four five", "five four three two one", "Óne, two: three four six", "", None, "Hi", "hi!"]
    found = tc.match(texts, threshold=0.1, shingles=3)
    assert (found.left.tolist(), found.right.tolist(), found.score.tolist()) == ([0, 5], [2, 6], [0.2, 1])
    found = tc.match(["two three four", ""], texts, threshold=0.1, k=1, shingles=3)
    assert (found.left.tolist(), found.right.tolist(), found.score.tolist()) == ([0], [0], [1 / 3])
    assert tc.match(texts, threshold=0.1, shingles=3, block=list("aabbbbb")).left.tolist() == [5]
    found = tc.dedupe(texts, 0.5, shingles=3, fold_accents=True)
    assert (found.removed.tolist(), found.kept.tolist(), found.score.tolist()) == ([2, 6], [0, 5], [0.5, 1])
    with pytest.raises(ValueError, match="shingles: got 0"):
        tc.dedupe(texts, 0.5, shingles=0)
    with pytest.raises(ValueError, match="leave out terms='sets'"):
        tc.match(texts, terms="sets", shingles=2)


def test_one_to_one_takes_the_best_pairs_first_and_ties_by_row():
    left, right = ["red fox cub", "red fox", "owl", "owl", "owl"], ["red fox", "cub", "owl", "owl"]
    found = tc.match(left, right, threshold=0.1, one_to_one=True)
    assert (found.left.tolist(), found.right.tolist()) == ([0, 1, 2, 3], [1, 0, 2, 3])


def test_a_weight_counts_as_repeating_its_column():
    table = pd.DataFrame({"name": ["Acme", "Acme", "Globex"], "city": ["Oslo", "Bergen", "Oslo"]})
    weighted = tc.match(table, threshold=0.01, weights=[2, 1])
    assert weighted.score.tolist() == tc.match(table[["name", "name", "city"]], threshold=0.01).score.tolist()
    for weights in ([1], [1, 0], [1, float("nan")]):
        with pytest.raises(ValueError, match="weights: got"):
            tc.dedupe(table, 0.5, weights=weights)


def test_missing_cells_and_errors_make_no_duplicates():
    table = pd.DataFrame({"name": [None, None, "#REF!", "#REF!", "Acme", "Acme"], "city": ["Oslo"] * 4 + [None] * 2})
    with pytest.warns(UserWarning, match="first: row"):
        assert tc.dedupe(table, 0.9).removed.tolist() == [5]
    with pytest.warns(UserWarning, match="match nothing"):
        assert tc.dedupe(["N/A", "N/A", "#BEZUG!", "#BEZUG!"], 0.9).keep.all()
    with pytest.warns(UserWarning, match="block: rows with an error"):
        assert tc.dedupe(["Acme"] * 2, 0.9, block=["#REF!"] * 2).keep.all()


def test_numbers_that_are_compared_as_words_get_a_warning():
    with pytest.warns(UserWarning, match=r"\['x', 'y'\]"):
        tc.dedupe(pd.DataFrame({"kind": ["a", "a"], "x": [1, 90], "y": [90, 1]}), 0.99)


def test_the_nearest_kept_row_is_named_on_request():
    kept = [tc.dedupe([[0], [5], [4]], 4, metric="l2", nearest=nearest).kept.tolist() for nearest in (False, True)]
    assert kept == [[0], [1]]


@pytest.mark.parametrize(
    ("columns", "options", "threshold"),
    [
        (["name"], {}, 0.7),
        (["name"], {"one_to_one": True}, 0.6),
        (["name", "town"], {}, 0.6),
        (["name", "town"], {"one_to_one": True}, 0.5),
        (["name"], {"shingles": 1}, 0.8),
    ],
)
def test_the_default_threshold_suits_the_call(columns: list[str], options: dict, threshold: float) -> None:
    letters = np.random.default_rng(0).choice(list("abcdefghijklmnopqrstuvwxyz"), size=(100, 10, 5))
    words = [list(map("".join, row)) for row in letters]
    left = pd.DataFrame({"name": map(" ".join, words), "town": "Oslo"})[columns]
    right = left.assign(name=[" ".join(row[: at % 10 + 1]) for at, row in enumerate(words)])
    scores = tc.match(left, right, **options).score
    assert threshold <= scores.min() < threshold + 0.1
