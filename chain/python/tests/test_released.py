"""Indexes and estimators that the releases since 0.1.1 saved and pickled."""

import json
import pickle
import tarfile
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pytest

import tensorchain as tc

FIXTURES = Path(__file__).parents[3] / "tests/fixtures"
RELEASES = ["861618f", "3cb09fd", "575e584", "a79bc92", "232a2d9"]
since_0_1_3 = pytest.mark.parametrize("stored", RELEASES[2:], indirect=True)
since_0_1_4 = pytest.mark.parametrize("stored", RELEASES[3:], indirect=True)
since_0_1_5 = pytest.mark.parametrize("stored", RELEASES[4:], indirect=True)


@pytest.fixture(scope="module", params=RELEASES)
def stored(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The files at the top of a release's archive."""
    directory = tmp_path_factory.mktemp(request.param)
    with tarfile.open(FIXTURES / f"stored-{request.param}.tar.gz") as archive:
        for member in archive:
            if member.name.count("/") == 1 and (file := archive.extractfile(member)):
                (directory / Path(member.name).name).write_bytes(file.read())
    return directory


def trained_queries(stored: Path) -> Any:
    """The queries for the trained indexes, whose rows are shorter since 0.1.5."""
    thin = stored / "thin-queries.npy"
    return np.load(thin if thin.exists() else stored / "queries.npy")


@pytest.mark.parametrize("kind", ["dense", "sparse"])
def test_they_give_the_recorded_neighbors(kind: str, stored: Path) -> None:
    expected = json.loads((stored / "expected.json").read_text())["index_ids"][kind]
    queries = np.load(stored / "rows.npy")[:3]
    if kind == "sparse":
        queries = np.where(queries > 0.5, queries, np.float32(0))
    saved = tc.Index.open(stored / f"{kind}.index")
    for index in saved, pickle.loads((stored / f"{kind}.pickle").read_bytes()):
        assert (index.sparse, len(index)) == (kind == "sparse", 299)
        assert index.search(queries, 5)[0].tolist() == expected


@since_0_1_3
def test_a_graph_that_changed_after_training_gives_the_recorded_neighbors(stored: Path) -> None:
    expected = json.loads((stored / "expected.json").read_text())["changed_graph_ids"]
    index = pickle.loads((stored / "changed-graph.pickle").read_bytes())
    ids, _ = index.search(trained_queries(stored), 5, "l2", recall=0.8)
    assert ids.tolist() == expected


@since_0_1_3
def test_a_sparse_index_remembers_the_names_of_its_columns(stored: Path) -> None:
    recorded = json.loads((stored / "expected.json").read_text())["index_ids"]["sparse"]
    rows = np.load(stored / "rows.npy")[:3]
    table = pd.DataFrame(np.where(rows > 0.5, rows, np.float32(0)), columns=list("abcdefgh"))

    # The answers were recorded for the same rows without the second, and with ids from 1000.
    index = tc.Index.open(stored / "named.index")
    index.remove([1])
    ids, _ = index.search(table[list("hgfedcba")], 5)
    assert (ids + 1000).tolist() == recorded


def check_approximate(index: tc.Index, queries: Any, metric: str, recorded: Any) -> None:
    """An unusual query gets more effort than its release gave it, and may then find more of its true neighbours."""
    found = index.search(queries, 5, metric, recall=0.8)[0].tolist()
    for now, then, true in zip(found, recorded, index.search(queries, 5, metric)[0].tolist(), strict=True):
        assert now == then or set(then) & set(true) <= set(now) & set(true)


def later_ids(stored: Path, name: str) -> Any:
    return json.loads((stored / "expected.json").read_text())["later_ids"][name]


@since_0_1_4
@pytest.mark.parametrize(
    ("name", "metric"), [("refreshed-graph", "l2"), ("dot-graph", "dot"), ("depleted-lists", "l2")]
)
def test_a_changed_index_gives_the_recorded_neighbors(name: str, metric: str, stored: Path) -> None:
    index = tc.Index.open(stored / f"{name}.index")
    check_approximate(index, trained_queries(stored), metric, later_ids(stored, name))


@since_0_1_5
@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("mapped", [False, True])
@pytest.mark.parametrize(
    ("name", "metric"),
    [
        ("refreshed-graph", "l2"),
        ("dot-graph", "dot"),
        ("centred-dot-graph", "dot"),
        ("depleted-lists", "l2"),
        ("int8-graph", "l2"),
        ("uint8-lists", "cosine"),
    ],
)
def test_a_trained_index_answers_alike_loaded_and_mapped(name: str, metric: str, mapped: bool, stored: Path) -> None:
    index = tc.Index.open(stored / f"{name}.index", mapped=mapped)
    check_approximate(index, trained_queries(stored), metric, later_ids(stored, name))


@since_0_1_5
@pytest.mark.parametrize("dtype", ["float16", "int8", "uint8"])
def test_an_index_of_narrow_rows_gives_the_recorded_answers(dtype: str, stored: Path) -> None:
    queries = np.load(stored / "rows.npy")[:3]
    for index in tc.Index.open(stored / f"{dtype}.index"), pickle.loads((stored / f"{dtype}.pickle").read_bytes()):
        ids, scores = index.search(queries, 5)
        answers = {"ids": ids.tolist(), "scores": scores.tolist(), "row 1007": index.get([1007])[0].tolist()}
        assert (index.dtype, len(index)) == (dtype, 299)
        assert answers == later_ids(stored, dtype)


@since_0_1_4
def test_an_index_of_bits_gives_the_recorded_neighbors(stored: Path) -> None:
    queries = np.packbits(np.load(stored / "queries.npy") > 0, axis=1)
    ids, _ = tc.Index.open(stored / "bits.index").search(queries, 5, "hamming")
    assert ids.tolist() == later_ids(stored, "bits")


@since_0_1_4
def test_fitted_estimators_and_a_text_index_give_the_recorded_answers(stored: Path) -> None:
    models = pickle.loads((stored / "models.pickle").read_bytes())
    rows = np.load(stored / "rows.npy")
    answers = {
        "kmeans": models["kmeans"].predict(rows[:20]).tolist(),
        "neighbours": models["neighbours"].kneighbors(rows[:5], return_distance=False).tolist(),
        "radius": models["radius"].transform(rows[:1]).indices.tolist(),
        "texts": models["texts"].match(["Springfeld"], threshold=0.3, k=1).right_text,
    }
    assert answers == later_ids(stored, "models")


@since_0_1_5
def test_fitted_predictors_give_the_recorded_answers(stored: Path) -> None:
    models = pickle.loads((stored / "predictors.pickle").read_bytes())
    rows = np.load(stored / "rows.npy")
    answers = {
        "classifier": models["classifier"].predict(rows[:20]).tolist(),
        "regressor": models["regressor"].predict(rows[:20]).tolist(),
        "dbscan": models["dbscan"].labels_.tolist(),
        "neighbours": models["neighbours"].kneighbors(rows[:5], return_distance=False).tolist(),
    }
    assert answers == later_ids(stored, "predictors")
