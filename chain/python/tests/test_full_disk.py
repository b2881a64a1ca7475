"""An embedded ledger on a full disk, which is a small tmpfs or simulated by strace."""

import errno
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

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


DISK_BYTES = 32 << 20


@pytest.fixture
def disk(tmp_path: Path) -> Iterator[Path]:
    """A small file system, which exists until its holder's input is closed."""
    if not shutil.which("unshare"):
        pytest.skip("SKIPPED: no file system can be mounted here")
    script = f'mount -t tmpfs -o size={DISK_BYTES} none "$0" && echo mounted && cat'
    command = ["unshare", "--user", "--map-root-user", "--mount", "sh", "-c", script, str(tmp_path)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout is not None
        if not holder.stdout.readline():
            pytest.skip("SKIPPED: no file system can be mounted here")
        yield Path(f"/proc/{holder.pid}/root{tmp_path}")


def fill(disk: Path) -> Path:
    """Takes every free byte, and returns the file that has them."""
    ballast = disk / "ballast"
    with pytest.raises(OSError, match="No space left"):
        ballast.write_bytes(bytes(DISK_BYTES))
    return ballast


def test_reads_need_no_room_and_writes_resume_without_reopening(disk: Path) -> None:
    with tc.Ledger(disk / "data") as ledger:
        ledger.put("key", "value")
        notes = ledger.create_collection("notes", dim=2)
        # Enough blocks for the first search to save its index.
        for number in range(600):
            notes.put(str(number), [1, number])

        ballast = fill(disk)
        with pytest.raises(OSError, match="no space left") as refusal:
            ledger.put("large", bytes(100_000))
        assert ledger.keys("k") == ["key"]
        assert len(ledger.history("key")) == 1
        assert notes.count() == 600
        assert notes.search([1, 0])[0].id == "0"
        assert refusal.value.errno == errno.ENOSPC

        ballast.unlink()
        ledger.put("later", "value")
        assert ledger.keys("l") == ["later"]


def test_close_names_the_cause_and_the_directory_still_opens_for_reading(disk: Path) -> None:
    ledger = tc.Ledger(disk / "data")
    ledger.put("key", "value")

    fill(disk)
    with pytest.raises(OSError, match="the index: No space left on device") as refusal:
        ledger.close()
    assert refusal.value.errno == errno.ENOSPC

    with tc.Ledger(disk / "data") as ledger:
        assert ledger.keys() == ["key"]
