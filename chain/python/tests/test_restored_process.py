"""What release 0.1.2 allowed a running program and 0.1.3 broke. `.ci/released` runs this file too."""

import os
import subprocess
import sys
from pathlib import Path

import numpy as np
import pytest
from nodes import program

import tensorchain as tc

LIMITED = ["sh", "-c", 'unset MALLOC_ARENA_MAX && ulimit -v 4000000 && exec "$@"', "-"]
SCRIPT = 'print("begun", flush=True); import tensorchain_tools; tensorchain_tools.main()'

linux = pytest.mark.skipif(sys.platform != "linux", reason="SKIPPED: needs Linux's limit on the address space")


@linux
@pytest.mark.parametrize("source", [["-c", SCRIPT], ["-"]], ids=["argument", "stdin"])
def test_a_script_runs_once_under_a_memory_limit(source: list[str]) -> None:
    output = subprocess.check_output([*LIMITED, sys.executable, *source, "--version"], input=SCRIPT, text=True)
    assert output == f"begun\ntensor-tools {tc.__version__}\n"


@linux
def test_the_program_starts_through_the_loader_under_a_memory_limit() -> None:
    loaders = [path for path in Path("/proc/self/maps").read_text().split() if "/ld-" in path]
    output = subprocess.check_output([*LIMITED, loaders[0], program(), "--version"], text=True)
    assert output.startswith(f"tensorchain {tc.__version__}")


@pytest.mark.slow
def test_a_large_index_answers_after_its_file_is_touched(tmp_path: Path) -> None:
    path = tmp_path / "a.index"
    rows = np.ones((2**16, 2**10), np.float32)
    rows[9_999, 0] = -1
    index = tc.Index(rows.shape[1])
    index.add(rows)
    index.save(path)

    index = tc.Index.open(path)
    os.utime(path, (1, 1))
    assert index.search(rows[9_999], 1, only=[7, 9_999])[0].ravel().tolist() == [9_999]
