"""k-means makes no float32 copy of narrow, normalised or selected rows."""

import subprocess
import sys

import pytest

SCRIPT = """
import re, sys
import numpy as np
import tensorchain as tc

def peak():
    return int(re.search(r"VmHWM:\\s*(\\d+)", open("/proc/self/status").read())[1]) << 10

def cluster(rows):
    tc.kmeans(rows, 2, metric=sys.argv[2], max_iter=1, threads=2, device="cpu")

# Tiling leaves no large temporary array in the peak.
rows = np.tile(np.random.default_rng(0).integers(0, 100, (100, 256)).astype(sys.argv[1]), (200, 1))
rows[5] = 0
cluster(rows[:100])
before = peak()
cluster(rows)
print((peak() - before) / rows.size)
"""


@pytest.mark.skipif(sys.platform != "linux", reason="SKIPPED: needs Linux's record of the peak memory")
@pytest.mark.parametrize("case", ["float32 cosine", "float16 cosine", "uint8 l2", "int8 l2"])
def test_training_takes_less_memory_than_a_float32_copy(case: str) -> None:
    command = [sys.executable, "-c", SCRIPT, *case.split()]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr

    bytes_per_value = float(done.stdout)
    assert bytes_per_value < 3
