"""Workbooks and archives on a full disk, or with a full temporary folder."""

import os
import shutil
import subprocess
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
import scipy.sparse
from nodes import TOOLS

NO_SPACE = 22
CAUSE = "No space left on device (os error 28)"


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("tables")
    (folder / "small").mkdir()
    rows = np.random.default_rng(0).random((1000, 4), np.float32)
    np.save(folder / "rows.npy", rows)
    # These fit in the buffers, so that the error comes when the workbook is closed.
    np.save(folder / "few.npy", rows[:30])
    np.savez(folder / "arrays.npz", vectors=rows[:2], other=rows.ravel())
    scipy.sparse.save_npz(folder / "sparse.npz", scipy.sparse.csr_array(rows))
    frame = pd.DataFrame(rows, columns=list("abcd"))
    frame.to_csv(folder / "rows.csv", index=False)
    frame.to_excel(folder / "rows.xlsx", index=False)
    return folder


def fail(folder: Path, command: str, code: int, temporary: str = ".") -> str:
    """The errors of a command for which the subfolder `small` holds 4 KiB. It must leave nothing there."""
    mount = "mount -t tmpfs -o size=4096 none small"
    shell = ["unshare", "--user", "--map-root-user", "--mount", "sh", "-c"]
    if not shutil.which("unshare") or subprocess.call([*shell, mount], cwd=folder):
        pytest.skip("SKIPPED: no file system can be mounted here")

    arguments = [*shell, f'{mount} && "$@"; echo $?; ls -A small', "sh", *TOOLS, *command.split(), "--quiet"]
    environment = os.environ | {"TMPDIR": temporary}
    done = subprocess.run(arguments, cwd=folder, env=environment, check=True, capture_output=True, text=True)
    assert done.stdout == f"{code}\n", done.stderr
    return done.stderr


WORKBOOK_WRITERS = [
    "convert rows.npy",
    "convert few.npy",
    "dedupe rows.csv --metric l2 --threshold 0",
    "search rows.npy -k 1",
]
ARCHIVE_WRITERS = ["convert rows.npy", "convert sparse.npz", "quantize rows.npy", "dedupe arrays.npz --threshold 1"]


@pytest.mark.parametrize(("name", "commands"), [("out.xlsx", WORKBOOK_WRITERS), ("out.npz", ARCHIVE_WRITERS)])
def test_a_full_disk_names_the_file_and_the_cause(folder: Path, name: str, commands: list[str]) -> None:
    for command in commands:
        assert fail(folder, f"{command} --out small/{name}", NO_SPACE) == f"tensor-tools: small/{name}: {CAUSE}\n"


def test_a_full_temporary_folder_is_named(folder: Path) -> None:
    reason = f"cannot write a temporary file in small: {CAUSE}; free some space, or set TMPDIR"
    for command in WORKBOOK_WRITERS:
        assert fail(folder, f"{command} --out out.xlsx", NO_SPACE, "small") == f"tensor-tools: out.xlsx: {reason}\n"
    assert fail(folder, "convert rows.xlsx", 1, "small") == f"tensor-tools: rows.xlsx: {reason}\n"
