"""An output never replaces a file of another kind."""

import numpy as np
import pytest
import scipy.sparse

import tensorchain as tc

ROWS = np.eye(8, dtype=np.float32)


def index_of(kind):
    if kind == "bits":
        index = tc.Index(1, packed=True)
        index.add(np.packbits(ROWS > 0, axis=1))
        return index
    index = tc.Index(8, sparse=kind == "sparse")
    index.add(scipy.sparse.csr_array(ROWS) if kind == "sparse" else ROWS)
    if kind == "trained":
        index.train()
    return index


@pytest.mark.parametrize("kind", ["dense", "trained", "sparse", "bits"])
def test_an_index_replaces_only_an_index(tmp_path, kind):
    index = index_of(kind)
    np.save(tmp_path / "rows.npy", ROWS)
    with pytest.raises(FileExistsError, match=r"rows\.npy: the file exists and is no index"):
        index.save(tmp_path / "rows.npy")
    np.testing.assert_array_equal(np.load(tmp_path / "rows.npy"), ROWS)

    (tmp_path / "saved").touch()
    for _ in range(2):
        index.save(tmp_path / "saved")
    assert len(tc.Index.open(tmp_path / "saved")) == 8


def test_a_report_replaces_only_a_page(tmp_path):
    data = tmp_path / "data.csv"
    data.write_text("a,b\n1,2\n")
    with pytest.raises(FileExistsError, match="is no HTML page"):
        tc.dedupe(ROWS, 0.9, report=data)
    assert data.read_text() == "a,b\n1,2\n"

    for _ in range(2):
        tc.dedupe(ROWS, 0.9, report=tmp_path / "report")
    assert (tmp_path / "report").read_text().startswith("<!doctype html>")
