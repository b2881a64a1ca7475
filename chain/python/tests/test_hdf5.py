"""An HDF5 file gives the values that h5py reads, or an error that names the cause."""

import subprocess
import sys
from pathlib import Path
from typing import Any

import h5py
import numpy as np
import pytest
import scipy.sparse
from hdf5_files import generate
from nodes import TOOLS
from tables import run

import tensorchain as tc

pytestmark = pytest.mark.filterwarnings("error")

ROWS = np.array([[1, 0, 2, 0], [0, 0, 3, 0], [4, 5, 0, 6]], dtype="f4")


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "a.h5"


def encoded(file: h5py.File, name: str, encoding: str, **members: Any) -> h5py.Group:
    group = file.create_group(name)
    group.attrs["encoding-type"] = encoding
    for member, values in members.items():
        group.create_dataset(member, data=values, compression="lzf", maxshape=(None,))
    return group


def sparse(file: h5py.File, name: str, layout: str = "csr") -> h5py.Group:
    matrix = scipy.sparse.csr_array(ROWS).asformat(layout)
    group = encoded(file, name, f"{layout}_matrix", data=matrix.data, indices=matrix.indices, indptr=matrix.indptr)
    group.attrs["shape"] = ROWS.shape
    return group


@pytest.mark.parametrize("seeds", [range(400), pytest.param(range(400, 4_000), marks=pytest.mark.slow)])
def test_generated_files_give_the_values_of_h5py(path: Path, seeds: range) -> None:
    for seed in seeds:
        generate(seed, path)
        with h5py.File(path) as file:
            expected = file["rows"].astype("f8")[...].astype("f4")
        np.testing.assert_array_equal(tc.read(path).squeeze(), expected.squeeze(), f"seed {seed}", strict=True)


@pytest.mark.parametrize("layout", [{}, {"compression": "lzf", "chunks": (700, 64)}])
def test_an_array_of_several_slices(path: Path, layout: dict[str, Any]) -> None:
    rows = np.arange(200_000, dtype="f4").reshape(-1, 100) % 1_001
    with h5py.File(path, "w") as file:
        file.create_dataset("rows", data=rows, **layout)
    np.testing.assert_array_equal(tc.read(path), rows)


@pytest.mark.parametrize("dtype", ["S4", h5py.string_dtype()])
@pytest.mark.parametrize("filters", [{}, {"compression": "gzip", "shuffle": True}])
def test_ids_from_a_resizable_array(path: Path, dtype: Any, filters: dict[str, Any]) -> None:
    ids = ["a", "", "äb"]
    with h5py.File(path, "w", libver="latest") as file:
        file["rows"] = ROWS
        data = np.array([[text.encode()] for text in ids], dtype)
        file.create_dataset("ids", data=data, chunks=(2, 2), maxshape=(9, 5), **filters)
    assert tc.read(path, id_column="/ids")[1] == ids


@pytest.mark.parametrize(
    ("name", "cause"),
    [
        ("complex", "no plain numbers"),
        ("cube", "not that of a matrix"),
        ("blosc", "filter id 32001.*hdf5plugin"),
        ("broken", "invalid LZF data.*damaged"),
        ("external", "stored in other files"),
        ("link", 'link to the file "other.h5" is not followed'),
        ("shapeless", "no attribute `shape`"),
    ],
)
def test_a_refusal_names_its_cause(path: Path, name: str, cause: str) -> None:
    with h5py.File(path, "w") as file:
        file["complex"] = ROWS * 1j
        file.create_dataset("cube", data=np.ones((2, 2, 2)), chunks=True)
        for filtered, compression in [("blosc", 32001), ("broken", "lzf")]:
            dataset = file.create_dataset(
                filtered, (2, 4), "f4", chunks=(1, 4), compression=compression, allow_unknown_filter=True
            )
            dataset.id.write_direct_chunk((1, 0), b"\xff" * 8)
        file.create_dataset("external", data=ROWS, external=path.with_suffix(".bin"))
        file["link"] = h5py.ExternalLink("other.h5", "rows")
        del sparse(file, "shapeless").attrs["shape"]
    with pytest.raises(ValueError, match=cause):
        tc.read(path, column=name)


def test_a_virtual_dataset_does_not_hide_a_named_array(path: Path) -> None:
    with h5py.File(path, "w") as file:
        file["rows"] = ROWS
        layout = h5py.VirtualLayout(ROWS.shape, "f4")
        layout[:] = h5py.VirtualSource(file["rows"])
        file.create_virtual_dataset("view", layout)
    with pytest.raises(ValueError, match="virtual dataset"):
        tc.read(path, column="view")
    with pytest.warns(UserWarning, match="other arrays cannot be read"):
        np.testing.assert_array_equal(tc.read(path, column="rows"), ROWS)


def test_paths_among_many_groups_and_links(path: Path) -> None:
    with h5py.File(path, "w") as file:
        for group in range(1_100):
            file.create_group(str(group))
        file["7/rows"] = ROWS
        file["7/loop"] = file["/"]
        file["alias"] = h5py.SoftLink("/7")
    for column in [None, "7/rows", "/7/rows", "alias/rows"]:
        np.testing.assert_array_equal(tc.read(path, column=column), ROWS)


@pytest.mark.parametrize("layout", ["csr", "csc"])
def test_anndata_gives_its_sparse_matrix(tmp_path: Path, layout: str) -> None:
    path = tmp_path / "cells.h5ad"
    with h5py.File(path, "w") as file:
        sparse(file, "X", layout)
        file["obsm/X_umap"] = ROWS[:, :2]
        encoded(file, "obs/kind", "categorical", codes=[1, -1, 0], categories=["B", "T"])
        encoded(file, "obs/name", "nullable-string-array", values=["a", "b", "c"], mask=[False, False, True])

    with pytest.warns(UserWarning, match="`X` is read, and not obsm/X_umap"):
        np.testing.assert_array_equal(tc.read(path).toarray(), ROWS)
    np.testing.assert_array_equal(tc.read(path, column="obsm/X_umap"), ROWS[:, :2])
    assert tc.read(path, column="X", id_column="obs/kind")[1] == ["T", "", "B"]
    assert tc.read(path, column="/X", id_column="obs/name")[1] == ["a", "b", ""]


def test_a_sparse_copy_claims_no_arrays_that_it_lacks(path: Path) -> None:
    with h5py.File(path, "w") as file:
        sparse(file, "X")
        file["names"] = ["a", "b", "c"]
    warnings = run(path.parent, "dedupe a.h5 --threshold 1 --id-column names --out kept.npz")["warnings"]
    np.testing.assert_array_equal(scipy.sparse.load_npz(path.with_name("kept.npz")).toarray(), ROWS)
    (about_arrays,) = [warning for warning in warnings if warning.startswith("array")]
    assert "`names` is not copied" in about_arrays


def test_the_only_dense_matrix_is_read_beside_others_with_a_warning(path: Path) -> None:
    with h5py.File(path, "w") as file:
        file["rows"] = ROWS
        file["spectra"] = ROWS * 1j
        sparse(file, "graph")
    with pytest.warns(UserWarning, match="`rows` is read, and not spectra, graph"):
        np.testing.assert_array_equal(tc.read(path), ROWS)


@pytest.fixture
def euclidean(path: Path) -> Path:
    with h5py.File(path, "w") as file:
        file["train"] = ROWS
        file.attrs["distance"] = "euclidean"
    return path


@pytest.mark.parametrize("command", ["search a.h5 a.h5 -k 1", "index build a.h5 --out a.index"])
def test_the_files_metric_is_the_default(euclidean: Path, command: str) -> None:
    found = run(euclidean.parent, command)
    assert (found["metric"], found["warnings"]) == ("l2", [])
    (warning,) = run(euclidean.parent, f"{command} --metric cosine")["warnings"]
    assert "`euclidean`, which is --metric l2" in warning


@pytest.mark.parametrize("command", ["search a.h5 a.h5", "pairs a.h5", "dedupe a.h5 --out kept.npy"])
def test_a_threshold_needs_a_metric_if_the_files_is_not_cosine(euclidean: Path, command: str) -> None:
    arguments = [*TOOLS, *command.split(), "--threshold", "0.99"]
    done = subprocess.run(arguments, cwd=euclidean.parent, check=False, capture_output=True, text=True)
    assert done.returncode == 2
    assert "--metric l2 or --metric cosine" in done.stderr


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="SKIPPED: needs Linux's limit on allocated memory")
@pytest.mark.parametrize("chunks", [None, (300_000, 8)])
def test_an_index_is_built_from_an_array_larger_than_memory(path: Path, chunks: tuple[int, int] | None) -> None:
    rows = np.random.default_rng(0).standard_normal((300_000, 128), dtype="f4")
    with h5py.File(path, "w") as file:
        file.create_dataset("rows", data=rows, chunks=chunks)
    wanted = [0, 170_000, 299_999]
    np.save(path.with_name("queries.npy"), rows[wanted])

    limited = ["sh", "-c", f'ulimit -d {rows.nbytes // 1_024} && exec "$@"', "-"]
    build = "index build a.h5 --out a.index --lists 2 --queries queries.npy --threads 2 --device simd"
    subprocess.run([*limited, *TOOLS, *build.split()], cwd=path.parent, check=True)

    run(path.parent, "search a.index queries.npy -k 1 --out found.csv")
    assert list(np.genfromtxt(path.with_name("found.csv"), delimiter=",", names=True)["row"]) == wanted
