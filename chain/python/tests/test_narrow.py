"""Narrow and quantised rows give the answers of the float32 rows that they stand for, without such a copy."""

import pickle
import subprocess
import sys
import tracemalloc
from collections.abc import Callable
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import scipy.sparse as sp
from nodes import TOOLS
from numpy.typing import NDArray

import tensorchain as tc

RANDOM = np.random.default_rng(0)
# Each row occurs twice, and the lengths differ so much that bare codes have other neighbours.
ROWS = np.tile(RANDOM.normal(size=(20, 20)) * RANDOM.uniform(1, 30, (20, 1)), (2, 1)).astype(np.float32)
PACKED = np.packbits(ROWS > 0, axis=1)
SIGNED = (PACKED.astype(int) - 128).astype(np.int8)
MODES = ["symmetric", "minmax"]
KINDS = ["uint8", "int8", "float16", *MODES]
CALLS: dict[str, Callable[[Any], Any]] = {
    "corpus": lambda rows: tc.search(rows, ROWS[0], 3, "l2"),
    "queries": lambda rows: tc.search(ROWS, rows, 3, "dot"),
    "own rows": lambda rows: tc.search(rows, k=3)[0],
    "sparse queries": lambda rows: tc.search(rows, sp.csr_array(ROWS[:2]), 3, "dot"),
    "range": lambda rows: tc.range_search(rows, ROWS[1], 90, "l2"),
    "pairs": lambda rows: tc.pairs(rows, threshold=60, metric="l2").toarray(),
    "distances": tc.distances,
    "dedupe": lambda rows: tc.dedupe(rows, threshold=60, metric="l2").keep,
    "kmeans": lambda rows: tc.kmeans(rows, 3).centers,
}


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def narrow_and_wide(kind: str) -> tuple[Any, NDArray[np.float32]]:
    if kind in MODES:
        quantized = tc.quantize_int8(ROWS, kind)
        return quantized, tc.dequantize_int8(quantized)
    narrow = (ROWS + 128 * (kind == "uint8")).astype(kind)
    return narrow, narrow.astype(np.float32)


def large(kind: str, rows: int) -> Any:
    """Random rows of 1,024 columns."""
    codes = np.random.default_rng(1).integers(127, size=(rows, 1_024), dtype=np.int8)
    if kind in MODES:
        offsets = np.full(rows, kind == "minmax", np.float32)
        return tc.Int8Rows(codes, np.ones(rows, np.float32), offsets, kind)
    return codes.astype(kind)


def save(rows: Any) -> str:
    if isinstance(rows, tc.Int8Rows):
        np.savez("narrow.npz", **rows._asdict())
        return "narrow.npz"
    np.save("narrow.npy", rows)
    return "narrow.npy"


def run(line: str, *wrapper: str, code: int = 0) -> subprocess.CompletedProcess[str]:
    done = subprocess.run([*wrapper, *TOOLS, *line.split()], capture_output=True, text=True, check=False)
    assert done.returncode == code, done.stderr
    return done


@pytest.mark.parametrize("call", CALLS)
@pytest.mark.parametrize("kind", KINDS)
def test_functions_see_the_values(kind: str, call: str) -> None:
    narrow, wide = narrow_and_wide(kind)
    np.testing.assert_equal(CALLS[call](narrow), CALLS[call](wide))


@pytest.mark.parametrize("mode", MODES)
def test_an_index_takes_quantised_rows(mode: str) -> None:
    narrow, wide = narrow_and_wide(mode)
    index = tc.Index(ROWS.shape[1])
    index.add(narrow)
    np.testing.assert_equal(index.search(narrow, 3), tc.search(wide, wide, 3))


@pytest.mark.parametrize("kind", KINDS)
def test_a_search_copies_no_array(kind: str) -> None:
    rows = large(kind, 500)
    tracemalloc.start()
    tc.search(rows, np.ones(1_024, np.float32), 3)
    _, peak = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert peak < 100_000


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"scales": np.ones(3)}, "got shapes"),
        ({"scales": -np.ones(len(ROWS))}, "corpus: .*negative"),
        ({"scales": np.full(len(ROWS), np.inf)}, "corpus: .*infinity"),
        ({"offsets": np.ones(len(ROWS))}, "corpus: .*an offset"),
    ],
)
@pytest.mark.parametrize("metric", ["l2", "jaccard"])
def test_bad_scales_are_refused(change: dict[str, Any], message: str, metric: str) -> None:
    with pytest.raises(ValueError, match=message):
        tc.search(tc.quantize_int8(ROWS)._replace(**change), ROWS, 1, metric)


def test_pickles_of_earlier_releases_find_their_class() -> None:
    assert pickle.loads(b"ctensorchain._int8\nInt8Rows\n.") is tc.Int8Rows


@pytest.mark.parametrize("metric", ["hamming", "jaccard"])
def test_signed_bytes_are_packed_bits_minus_128(metric: str) -> None:
    expected = tc.search(PACKED, PACKED, 5, metric, packed=True)
    np.testing.assert_equal(tc.search(SIGNED, SIGNED, 5, metric, packed=True), expected)


@pytest.mark.parametrize(
    "command",
    [
        "search {0} {0} --metric l2",
        "pairs {0} --metric dot --threshold 900",
        "dedupe {0} --metric l2 --threshold 60",
        "kmeans {0} -k 3",
    ],
)
@pytest.mark.parametrize("kind", KINDS)
def test_commands_see_the_values(kind: str, command: str) -> None:
    narrow, wide = narrow_and_wide(kind)
    np.save("wide.npy", wide)
    assert run(command.format(save(narrow)) + " --out -").stdout == run(command.format("wide.npy") + " --out -").stdout


def test_other_layouts_give_the_same_neighbours() -> None:
    narrow, wide = narrow_and_wide("uint8")
    np.save("wide.npy", wide)
    np.save("columns.npy", np.asfortranarray(narrow, np.float16))
    np.save("big-endian.npy", narrow.astype(">f2"))
    np.savez_compressed("compressed.npz", narrow)
    Path("rows.bvecs").write_bytes(b"".join(len(row).to_bytes(4, "little") + row.tobytes() for row in narrow))

    expected = run("search wide.npy --out -").stdout
    for name in ["columns.npy", "big-endian.npy", "compressed.npz", "rows.bvecs"]:
        assert run(f"search {name} --out -").stdout == expected, name


def test_the_output_of_quantize_has_the_neighbours_of_its_input() -> None:
    np.save("rows.npy", ROWS[:20])
    run("quantize rows.npy --out int8.npz")
    done = run("search int8.npz rows.npy --metric l2 -k 1 --out found.csv")
    assert "not applied" not in done.stderr
    assert np.loadtxt("found.csv", delimiter=",", skiprows=1)[:, 2].tolist() == list(range(20))

    assert "not applied" in run("search int8.npz --column codes").stderr
    run("dedupe int8.npz --threshold 0.99 --out clean.npz")
    with np.load("clean.npz") as clean:
        assert clean.files == ["vectors"]


@pytest.mark.parametrize("mode", MODES)
def test_offsets_of_zero_do_not_hide_the_mode(mode: str) -> None:
    quantized = tc.quantize_int8(ROWS.clip(0), mode)
    np.savez("int8.npz", codes=quantized.codes, scales=quantized.scales, offsets=quantized.offsets)
    run("convert int8.npz --out wide.npy")
    np.testing.assert_equal(np.load("wide.npy"), tc.dequantize_int8(quantized))


def test_a_mapped_archive_must_pass_its_checksum() -> None:
    path = Path(save(large("minmax", 16_384)))
    damaged = bytearray(path.read_bytes())
    damaged[len(damaged) // 2] ^= 1
    path.write_bytes(damaged)
    assert "checksum" in run(f"search {path} never-read.npy", code=1).stderr


@pytest.mark.skipif(sys.platform != "linux", reason="SKIPPED: only Linux reports its memory limits")
@pytest.mark.parametrize("kind", ["uint8", "float16", "minmax"])
def test_a_file_is_searched_where_its_float32_copy_would_not_fit(kind: str) -> None:
    name = save(large(kind, 24_000))
    np.save("query.npy", large("int8", 1) + 129.0 * (kind == "minmax"))
    limit = ["sh", "-c", 'ulimit -d 90000 && exec "$@"', "-"]
    done = run(f"search {name} query.npy --metric l2 -k 1 --threads 1 --out -", *limit)
    assert [float(cell) for cell in done.stdout.splitlines()[1].split(",")] == [0, 0, 0, 0]
