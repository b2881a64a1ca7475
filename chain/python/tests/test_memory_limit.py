"""Under a limit on its address space, a call finishes or raises, and never ends the interpreter."""

import os
import re
import subprocess
import sys

import pytest

SCRIPT = """
import resource, sys
import numpy as np
import tensorchain as tc

dim, dtype, metric = int(sys.argv[1]), sys.argv[2], sys.argv[3]
rows = np.random.default_rng(0).standard_normal((4_000_000 // dim, dim), np.float32).astype(dtype)
rows[5] = 0  # by the cosine, it takes no part
fit = lambda rows: tc.kmeans(rows, 40, metric=metric, max_iter=2, threads=2)
fit(rows[: len(rows) // 20])  # starts the threads
used = int(open("/proc/self/statm").read().split()[0]) * resource.getpagesize()
for mib in range(6, 200, 3):
    resource.setrlimit(resource.RLIMIT_AS, (used + (mib << 20), resource.RLIM_INFINITY))
    try:
        found = fit(rows)
        break
    except MemoryError:
        print("refused")
resource.setrlimit(resource.RLIMIT_AS, (resource.RLIM_INFINITY,) * 2)
print("same" if np.array_equal(found.labels, fit(rows).labels) else "different")
"""


@pytest.mark.skipif(sys.platform != "linux", reason="SKIPPED: needs Linux's limit on the address space")
@pytest.mark.parametrize("case", ["200 float32 cosine", "8 float32 cosine", "8 float32 l2", "200 float16 l2"])
def test_kmeans_is_refused_until_it_fits(case):
    # glibc would otherwise serve these sizes from address space that it has already reserved.
    environment = {**os.environ, "MALLOC_ARENA_MAX": "1", "MALLOC_MMAP_THRESHOLD_": "131072"}
    command = [sys.executable, "-c", SCRIPT, *case.split()]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    outcomes = done.stdout.split()
    assert (outcomes[0], outcomes[-1]) == ("refused", "same")


REFUSAL_SCRIPT = """
import re, resource
import numpy as np
import tensorchain as tc

def mapped():
    return int(open("/proc/self/statm").read().split()[0]) * resource.getpagesize()

def fit_within(mib):
    resource.setrlimit(resource.RLIMIT_AS, (mapped() + (mib << 20), resource.RLIM_INFINITY))
    try:
        tc.kmeans(rows, 200, init="random", max_iter=1, threads=1)
    except MemoryError as error:
        return str(error)
    return "fits"

rows = np.tile(np.random.default_rng(0).standard_normal((1_000, 64), np.float32), (500, 1))
tc.kmeans(rows[:1_000], 4, max_iter=1, threads=1)
refusals = [fit_within(mib) for mib in (10, 30, 55)]
need = int(re.search("needs ([0-9]+) MiB", refusals[0])[1])
print(*refusals, fit_within(need + 8), sep="\\n")
"""


@pytest.mark.skipif(sys.platform != "linux", reason="SKIPPED: needs Linux's limit on the address space")
def test_a_refusal_at_any_step_names_the_whole_need_and_what_is_available():
    environment = {**os.environ, "MALLOC_ARENA_MAX": "1", "MALLOC_MMAP_THRESHOLD_": "131072"}
    output = subprocess.check_output([sys.executable, "-c", REFUSAL_SCRIPT], env=environment, text=True)
    amounts = re.findall(r"not enough memory for k-means: it needs (\d+) MiB, and (\d+) MiB are available", output)
    assert len(amounts) == 3, output
    assert len({need for need, _ in amounts}) == 1, output
    assert all(int(available) < int(need) for need, available in amounts), output
    assert output.splitlines()[-1] == "fits"


GROWING_SCRIPT = """
import resource, sys
import numpy as np
import tensorchain as tc

rows = np.random.default_rng(0).random((6_000, 8), np.float32)
queries = np.vstack([-rows[:2_000], rows])  # only the last ones find anything
index = tc.Index(8)
index.add(rows)
call = eval("lambda: " + sys.argv[1])
tc.search(rows, rows[:100], 1, threads=1)
used = int(open("/proc/self/statm").read().split()[0]) * resource.getpagesize()
for mib in (60, 130, 250):
    resource.setrlimit(resource.RLIMIT_AS, (used + (mib << 20), resource.RLIM_INFINITY))
    try:
        call()
    except MemoryError:
        print("refused")
"""


@pytest.mark.skipif(sys.platform != "linux", reason="SKIPPED: needs Linux's limit on the address space")
@pytest.mark.parametrize(
    "call",
    [
        "index.range_search(queries, 0.1, threads=1)",
        "tc.range_search(rows, queries, 0.1, threads=1)",
        "tc.pairs(queries, rows, threshold=0.1, threads=1)",
    ],
)
def test_a_result_that_outgrows_memory_late_is_refused(call):
    environment = {**os.environ, "MALLOC_ARENA_MAX": "1"}
    command = [sys.executable, "-c", GROWING_SCRIPT, call]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout.split()) == (0, ["refused"] * 3), done.stderr
