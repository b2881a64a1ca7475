"""Results and indexes on a volume that cannot sync, fails or is full."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import numpy as np
import pytest
from nodes import TOOLS

import tensorchain as tc

DEDUPE = "dedupe rows.npy --threshold 1 --out out/clean.npy"
BUILD = "index build rows.npy --out out/rows.index"
ROWS = np.eye(4, dtype=np.float32)


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    np.save("rows.npy", ROWS)
    os.mkdir("out")


def run_under(wrapper: list[str], *command: str) -> subprocess.CompletedProcess[str]:
    if not shutil.which(wrapper[0]) or subprocess.call([*wrapper, "true"]):
        pytest.skip(f"SKIPPED: {wrapper[0]} does not work here")
    return subprocess.run([*wrapper, *command], capture_output=True, text=True, check=False)


def failing_syncs(error: str) -> list[str]:
    calls = "fsync,fdatasync"
    return ["strace", "-fqq", "--seccomp-bpf", "-o", os.devnull, f"--trace={calls}", f"--inject={calls}:error={error}"]


def small_disk(size: int) -> list[str]:
    """Lists what the command has left on the disk."""
    script = f'mount -t tmpfs -o size={size} none out && "$@"; code=$?; ls -A out; exit $code'
    return ["unshare", "--user", "--map-root-user", "--mount", "sh", "-c", script, "-"]


@pytest.mark.parametrize("error", ["EOPNOTSUPP", "EINVAL"])
def test_a_volume_without_syncs_gets_results_and_indexes(error: str) -> None:
    for line in DEDUPE, BUILD:
        done = run_under(failing_syncs(error), *TOOLS, *line.split())
        assert done.returncode == 0, done.stderr

    assert np.array_equal(np.load("out/clean.npy"), ROWS)
    assert np.array_equal(tc.Index.open("out/rows.index").get([0, 1, 2, 3]), ROWS)


@pytest.mark.parametrize("line", [DEDUPE, BUILD])
def test_a_failed_sync_is_an_error_that_names_the_result(line: str) -> None:
    done = run_under(failing_syncs("EIO"), *TOOLS, *line.split())
    assert done.returncode != 0
    assert f"{line.split()[-1]}: " in done.stderr
    assert "Input/output error" in done.stderr
    assert os.listdir("out") == []


def test_a_ledger_refuses_a_volume_without_syncs() -> None:
    done = run_under(failing_syncs("EOPNOTSUPP"), sys.executable, "-c", "import tensorchain; tensorchain.Ledger('out')")
    assert done.returncode != 0
    assert "not supported" in done.stderr


@pytest.mark.parametrize("shape", [(100, 64), (20_000, 64)], ids=["index", "converted rows"])
def test_a_full_disk_is_an_error_that_names_the_index(shape: tuple[int, int]) -> None:
    np.save("rows.npy", np.random.default_rng(0).integers(100, size=shape, dtype=np.uint8))
    done = run_under(small_disk(4096), *TOOLS, *BUILD.split())
    assert done.returncode != 0
    assert done.stderr.endswith("cannot save out/rows.index: No space left on device (os error 28)\n")
    assert done.stdout == ""


def test_an_index_is_built_on_a_disk_without_room_for_its_codes() -> None:
    np.save("rows.npy", np.random.default_rng(0).integers(100, size=(4, 4), dtype=np.uint8))
    done = run_under(small_disk(4096), *TOOLS, *BUILD.split())
    assert done.returncode == 0
    assert "saved without its second file" in done.stderr
