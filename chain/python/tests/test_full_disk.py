"""An embedded ledger on a full disk, which strace simulates."""

import os
import shutil
import subprocess
import sys

import pytest

import tensorchain as tc

FILL_AND_RECOVER = """
import contextlib, sys
import tensorchain as tc

ledger = tc.Ledger(sys.argv[1])
try:
    for written in range(10):
        ledger.put(f"k{written}", "v")
except OSError as error:
    print(written, error)
with contextlib.suppress(OSError):
    ledger.close()
with tc.Ledger(sys.argv[1]) as ledger:
    ledger.put("recovered", "v")
"""


def test_the_error_says_how_to_recover_and_no_write_is_lost(tmp_path):
    strace = ["strace", "-f", "-qq", "-o", os.devnull]
    if not shutil.which("strace") or subprocess.call([*strace, "true"]):
        pytest.skip("SKIPPED: strace cannot trace here")
    tc.Ledger(tmp_path).close()
    fault = ["-P", tmp_path / "blocks.log", "-e", "inject=/write:error=ENOSPC:when=5"]
    output = subprocess.check_output([*strace, *fault, sys.executable, "-c", FILL_AND_RECOVER, tmp_path], text=True)
    written, message = output.split(" ", 1)
    with tc.Ledger(tmp_path) as ledger:
        assert int(written) > 0
        assert ledger.keys() == [*(f"k{i}" for i in range(int(written))), "recovered"]
    assert "no space left" in message
    assert "Free some space, call close() on every Ledger" in message
