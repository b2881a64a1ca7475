"""Under a limit on the address space, the programs start once, however they are called."""

import subprocess
import sys
from pathlib import Path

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
