"""Python and the commands run the same tasks, so they give the same answers."""

import subprocess

import numpy as np
import pandas as pd
import pyarrow.csv
import pytest
import scipy.sparse
from nodes import TOOLS

import tensorchain as tc

# Enough queries for a search to set the copies of sparse rows aside.
ROWS = 300

# Each kind of rows with a metric, and a threshold that some pairs of distinct rows reach.
COMPARISONS = [
    ("dense", "cosine", 0.45),
    ("dense", "l2", 5.5),
    ("sparse", "cosine", 0.5),
    ("sparse", "jaccard", 0.4),
    ("bits", "hamming", 8),
    ("bits", "jaccard", 0.6),
]
each_comparison = pytest.mark.parametrize(("kind", "metric", "threshold"), COMPARISONS)
with_and_without_copies = pytest.mark.parametrize("copies", [False, True], ids=["distinct", "copies"])


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def saved_rows(kind, copies):
    """The rows, and the command's arguments for a file of them. With copies, a third of them equal the first."""
    generator = np.random.default_rng(7)
    chosen = np.arange(ROWS)
    if copies:
        chosen[::3] = 0

    if kind == "sparse":
        rows = scipy.sparse.csr_array(generator.random((ROWS, 40), np.float32) * (generator.random((ROWS, 40)) < 0.25))
        scipy.sparse.save_npz("rows.npz", rows[chosen])
        return rows[chosen], "rows.npz"
    if kind == "bits":
        rows = generator.integers(0, 256, (ROWS, 4), np.uint8)
        np.save("rows.npy", rows[chosen])
        return rows[chosen], "rows.npy --packed"
    rows = generator.standard_normal((ROWS, 32), np.float32)
    np.save("rows.npy", rows[chosen])
    return rows[chosen], "rows.npy"


def saved_names():
    """A table of similar names in three regions, which is also in names.csv."""
    generator = np.random.default_rng(3)
    words = ["north", "river", "mill", "steel", "bakery", "motors", "garden", "supply"]
    names = [" ".join(generator.choice(words, 3)) for _ in range(ROWS)]
    table = pd.DataFrame({"name": names, "region": generator.choice(["east", "south", "west"], ROWS)})
    table.to_csv("names.csv", index=False)
    return table


def command(line):
    """Runs the command, and returns the table that it wrote to found.csv."""
    done = subprocess.run([*TOOLS, *line.split()], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return pyarrow.csv.read_csv("found.csv").to_pandas()


def assert_columns_equal(table, **expected):
    assert len(table) > 0
    for name, values in expected.items():
        np.testing.assert_array_equal(table[name], values, err_msg=name)


@each_comparison
@with_and_without_copies
def test_search(kind, metric, threshold, copies):
    rows, file = saved_rows(kind, copies)
    ids, scores = tc.search(rows, k=4, metric=metric, packed=kind == "bits")
    found = command(f"search {file} -k 4 --metric {metric} --out found.csv")
    assert_columns_equal(found, query=np.arange(ROWS).repeat(4), row=ids.ravel())
    np.testing.assert_array_equal(found.iloc[:, -1].astype(scores.dtype), scores.ravel())


@pytest.mark.parametrize("kind", ["dense", "sparse"])
def test_a_row_among_copies_finds_the_first_of_the_others(kind):
    rows, _ = saved_rows(kind, copies=True)
    ids, _ = tc.search(rows, k=3)
    assert ids[[0, 3, 9, 297]].tolist() == [[3, 6, 9], [0, 6, 9], [0, 3, 6], [0, 3, 6]]


@each_comparison
@with_and_without_copies
def test_pairs(kind, metric, threshold, copies):
    rows, file = saved_rows(kind, copies)
    pairs = tc.pairs(rows, threshold=threshold, metric=metric, packed=kind == "bits").tocoo()
    found = command(f"pairs {file} --threshold {threshold} --metric {metric} --out found.csv")
    assert_columns_equal(found, left=pairs.row, right=pairs.col)
    np.testing.assert_array_equal(found.iloc[:, -1].astype(pairs.dtype), pairs.data)


@each_comparison
@pytest.mark.parametrize("chains", [False, True], ids=["first-kept", "chains"])
def test_duplicates(kind, metric, threshold, chains):
    rows, file = saved_rows(kind, copies=True)
    result = tc.dedupe(rows, threshold, metric=metric, packed=kind == "bits", chains=chains)
    options = f"--threshold {threshold} --metric {metric} {'--chains' if chains else ''}"
    found = command(f"dedupe {file} {options} --out kept.{file.split()[0][-3:]} --removed found.csv")
    assert_columns_equal(found, row=result.removed, kept=result.kept)


def test_duplicates_of_texts_in_blocks_with_their_nearest_kept_rows():
    table = saved_names()
    result = tc.dedupe(table["name"], 0.7, block=table["region"], nearest=True)
    options = "--text name --block region --threshold 0.7 --removed-nearest"
    found = command(f"dedupe names.csv {options} --out kept.csv --removed found.csv")
    assert_columns_equal(found, row=result.removed, nearest=result.kept, nearest_score=result.score)


def test_pairs_of_texts_in_blocks():
    table = saved_names()
    matches = tc.match(table["name"], threshold=0.7, block=table["region"])
    found = command("pairs names.csv --text name --block region --threshold 0.7 --out found.csv")
    expected = pd.DataFrame({"left": matches.left, "right": matches.right, "score": matches.score})
    assert_columns_equal(found.sort_values(["left", "right"]), **expected.sort_values(["left", "right"]))


@pytest.mark.parametrize(
    ("kind", "metric", "method"),
    [("dense", "l2", "lloyd"), ("dense", "cosine", "lloyd"), ("dense", "l2", "local"), ("sparse", "cosine", "lloyd")],
)
def test_kmeans(kind, metric, method):
    rows, file = saved_rows(kind, copies=True)
    result = tc.kmeans(rows, 20, metric=metric, method=method, seed=5, tol=0)
    found = command(f"kmeans {file} -k 20 --metric {metric} --method {method} --seed 5 --out found.csv")
    assert_columns_equal(found, cluster=result.labels)


@pytest.mark.parametrize("device", ["cpu", "simd"])
def test_both_take_either_name_of_the_processor(device):
    rows, file = saved_rows("dense", copies=False)
    ids, _ = tc.search(rows, k=1, device=device)
    assert tc.last_run().backend == "simd"
    assert_columns_equal(command(f"search {file} -k 1 --device {device} --out found.csv"), row=ids.ravel())
