"""Indexes that releases 0.1.1 and 0.1.2 saved and pickled."""

import json
import pickle
import tarfile
from pathlib import Path

import numpy as np
import pytest

import tensorchain as tc

FIXTURES = Path(__file__).parents[3] / "tests/fixtures"


@pytest.fixture(scope="module", params=["861618f", "3cb09fd"])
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
