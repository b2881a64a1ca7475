"""Indexes that commit 861618f saved and pickled."""

import json
import pickle
import tarfile
from pathlib import Path

import numpy as np
import pytest

import tensorchain as tc

ARCHIVE = Path(__file__).parents[3] / "tests/fixtures/stored-861618f.tar.gz"


def stored(name: str, directory: Path) -> Path:
    with tarfile.open(ARCHIVE) as archive:
        member = archive.extractfile(f"stored-861618f/{name}")
        assert member is not None
        (directory / name).write_bytes(member.read())
    return directory / name


@pytest.mark.parametrize("kind", ["dense", "sparse"])
def test_they_give_the_recorded_neighbors(kind: str, tmp_path: Path) -> None:
    expected = json.loads(stored("expected.json", tmp_path).read_text())["index_ids"][kind]
    queries = np.load(stored("rows.npy", tmp_path))[:3]
    if kind == "sparse":
        queries = np.where(queries > 0.5, queries, np.float32(0))
    saved = tc.Index.open(stored(f"{kind}.index", tmp_path))
    for index in saved, pickle.loads(stored(f"{kind}.pickle", tmp_path).read_bytes()):
        assert (index.sparse, len(index)) == (kind == "sparse", 299)
        assert index.search(queries, 5)[0].tolist() == expected
