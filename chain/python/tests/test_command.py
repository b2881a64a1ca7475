"""The command `tensor-tools` behaves inside Python as the program does."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import numpy as np
import pytest
from nodes import TOOLS, unix

import tensorchain as tc


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("größe.csv").write_text("name\nAcme Limited\nACME limited\nZenith\n")


@pytest.fixture(autouse=True)
def without_test_variables(monkeypatch):
    """The command warns of a variable with its prefix that it does not know."""
    for name in [name for name in os.environ if name.startswith("TENSORCHAIN_")]:
        monkeypatch.delenv(name)


def run(line: str, *wrapper: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([*wrapper, *TOOLS, *line.split()], capture_output=True, encoding="utf-8", check=False)


DEDUPE = "dedupe größe.csv --text name --threshold 0.8 --out"


def test_it_writes_to_stdout_and_does_not_import_numpy(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYTHONPROFILEIMPORTTIME", "1")
    done = run(f"{DEDUPE} -")
    assert (done.returncode, done.stdout) == (0, "name\nAcme Limited\nZenith\n")
    assert "tensorchain_tools" in done.stderr and "numpy" not in done.stderr


def test_it_has_the_name_and_the_exit_codes_of_the_program() -> None:
    assert run("--version").stdout == f"tensor-tools {tc.__version__}\n"
    wrong, missing = run("dedupe"), run("convert missing.csv --out rows.npy")
    assert wrong.returncode == 2 and "Usage: tensor-tools dedupe" in wrong.stderr
    assert missing.returncode == 1 and missing.stderr.startswith("tensor-tools: missing.csv")


def test_an_input_is_not_overwritten_under_another_name() -> None:
    os.link("größe.csv", "link.csv")
    done = run(f"{DEDUPE} link.csv")
    assert done.returncode == 2 and "would overwrite" in done.stderr


def test_an_index_is_replaced_while_another_process_has_it_mapped() -> None:
    rows = np.random.default_rng(0).random((600, 8), np.float32)
    opened = []
    for part in rows[:200], rows[200:]:
        np.save("rows.npy", part)
        done = run("index build rows.npy --out rows.index")
        assert done.returncode == 0, done.stderr
        opened.append(tc.Index.open("rows.index"))
    assert np.array_equal(np.vstack([index.get(index.ids()) for index in opened]), rows)
    opened.clear()
    assert sorted(os.listdir()) == ["größe.csv", "rows.index", "rows.index.codes", "rows.npy"]


@unix
def test_ctrl_c_removes_the_unfinished_output() -> None:
    command = [*TOOLS, "dedupe", "-", "--text", "name", "--threshold", "0.8", "--out", "clean.csv"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stderr=subprocess.PIPE, bufsize=0) as process:
        # This is more than a pipe holds, so the command is reading when the call returns.
        process.stdin.write(b"name\n" * 400_000)
        assert len(os.listdir()) == 2
        process.send_signal(signal.SIGINT)
        assert (process.wait(60), process.stderr.read()) == (130, b"")
    assert os.listdir() == ["größe.csv"]


@pytest.mark.skipif(sys.platform != "linux", reason="SKIPPED: needs Linux's limit on the address space")
def test_threads_share_one_arena_under_a_memory_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("MALLOC_ARENA_MAX", raising=False)
    script = "import atexit, ctypes, tensorchain_tools as t; atexit.register(ctypes.CDLL(None).malloc_stats); t.main()"
    limited = ["sh", "-c", 'ulimit -v 1000000 && exec "$@"', "-"]
    command = [*limited, sys.executable, "-c", script, *f"{DEDUPE} - --threads 2".split()]
    done = subprocess.run(command, capture_output=True, encoding="utf-8", check=False)
    assert (done.returncode, done.stdout) == (0, "name\nAcme Limited\nZenith\n")
    assert done.stderr.count("Arena ") == 1
