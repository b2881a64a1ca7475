"""Indexes that the releases since 0.1.1 saved and pickled."""

import json
import pickle
import tarfile
from pathlib import Path

import numpy as np
import pandas as pd
import pytest

import tensorchain as tc

FIXTURES = Path(__file__).parents[3] / "tests/fixtures"
RELEASES = ["861618f", "3cb09fd", "575e584"]
since_0_1_3 = pytest.mark.parametrize("stored", RELEASES[2:], indirect=True)


@pytest.fixture(scope="module", params=RELEASES)
def stored(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The files at the top of a release's archive."""
    directory = tmp_path_factory.mktemp(request.param)
    with tarfile.open(FIXTURES / f"stored-{request.param}.tar.gz") as archive:
        for member in archive:
            if member.name.count("/") == 1 and (file := archive.extractfile(member)):
                (directory / Path(member.name).name).write_bytes(file.read())
    return directory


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
    ids, _ = index.search(np.load(stored / "queries.npy"), 5, "l2", recall=0.8)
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
