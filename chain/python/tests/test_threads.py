"""Concurrent callers, and the default number of threads. Each script runs in an interpreter of its own."""

import os
import shutil
import subprocess
import sys

import pytest
from nodes import unix

from tensorchain import _native

linux = pytest.mark.skipif(sys.platform != "linux", reason="SKIPPED: counts threads in /proc")


def run(script, **variables):
    inherited = {name: value for name, value in os.environ.items() if not name.endswith("_THREADS")}
    command = [sys.executable, "-c", script]
    done = subprocess.run(command, env=inherited | variables, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout.split()


ENDLESS = """
import os, threading, time
import numpy as np, scipy.sparse, tensorchain as tc

rows = np.random.default_rng(0).random((20_000, 32), np.float32)
index = tc.Index(32)
index.add(rows)

def start_endless(threads):
    started = threading.Event()
    options = {"n_init": 10**6, "threads": threads, "progress": lambda fraction: fraction and started.set()}
    threading.Thread(target=tc.kmeans, args=(rows[:2_000], 100), kwargs=options, daemon=True).start()
    started.wait()

def search(threads):
    for queries in rows[:1], rows[:1_000]:
        assert index.search(queries, 1, threads=threads)[0][0] == 0
    assert tc.search(scipy.sparse.eye(9).tocsr(), np.eye(9), 1, threads=threads)[0][8] == 8
"""


@pytest.mark.parametrize("threads", [1, 2, None])
def test_calls_end_while_an_endless_one_runs(threads):
    script = f"start_endless({threads}); search({threads}); print('ended', flush=True); os._exit(0)"
    assert run(ENDLESS + script) == ["ended"]


ONE_CORE = "import os; os.sched_setaffinity(0, [min(os.sched_getaffinity(0))])"


@linux
def test_calls_end_while_all_kept_pools_are_busy():
    script = "for _ in range(3): start_endless(1)\nsearch(1); print('ended', flush=True); os._exit(0)"
    assert run(ONE_CORE + ENDLESS + script) == ["ended"]


FORK = """
start_endless(1)
if (child := os.fork()) == 0:
    # Enough sizes that the child also discards the pools that it inherited.
    for threads in range(1, 11):
        tc.search(rows[:99], rows[:99], threads=threads)
    search(1)
    os._exit(7)
print(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), flush=True)
os._exit(0)
"""


@unix
def test_a_child_that_was_forked_during_a_call_can_search():
    assert run(ENDLESS + FORK) == ["7"]


REQUESTS = """
def count():
    return len(os.listdir("/proc/self/task"))

before = count()
together = threading.Barrier(12)

def serve():
    together.wait()
    search(3)

for _ in range(3):
    requests = [threading.Thread(target=serve) for _ in range(together.parties)]
    for request in requests:
        request.start()
    for request in requests:
        request.join()

# Two kept pools and the shared one remain. The threads of the others end soon after their calls.
while count() > before + 3 * 3:
    time.sleep(0)
print("ended")
"""


@linux
def test_a_thread_for_each_request_leaves_few_pools():
    assert run(ONE_CORE + ENDLESS + REQUESTS) == ["ended"]


OPENED = """
import threading, tensorchain as tc

opened, real = [], tc._native.Engine
together = threading.Barrier(8)

def engine(*arguments):
    opened.append(arguments)
    # A long kernel releases the GIL, as opening a GPU does.
    tc._native.search(real(1, "scalar", 0), rows, rows, "l2", 1, None)
    return real(*arguments)

rows = tc._inputs.as_rows("rows", [[row] * 8 for row in range(500)])
tc._native.Engine = engine
callers = [threading.Thread(target=lambda: (together.wait(), tc.search([[1]], [[1]]))) for _ in range(8)]
for caller in callers:
    caller.start()
for caller in callers:
    caller.join()
print(len(opened))
"""


def test_callers_that_arrive_together_open_their_device_once():
    assert run(OPENED) == ["1"]


USED = """
import tensorchain as tc

def used(**options):
    tc.search([[1]], [[1]], **options)
    return tc.last_run().threads
"""


@pytest.mark.parametrize(
    ("variables", "expected", "source"),
    [
        ({"OMP_NUM_THREADS": "5"}, 5, "OMP_NUM_THREADS"),
        ({"OMP_NUM_THREADS": " 5,2"}, 5, "OMP_NUM_THREADS"),
        ({"OMP_NUM_THREADS": "5", "TENSORCHAIN_THREADS": "7"}, 7, "TENSORCHAIN_THREADS"),
        ({"OMP_NUM_THREADS": "5", "TENSORCHAIN_THREADS": "0"}, None, "TENSORCHAIN_THREADS"),
        ({"OMP_NUM_THREADS": "5", "TENSORCHAIN_THREADS": "many"}, 5, "OMP_NUM_THREADS"),
        *[({"OMP_NUM_THREADS": text}, None, None) for text in ("", "0", "-1", "1.5", "99999")],
    ],
)
def test_variables_set_the_default(variables, expected, source):
    words = run(USED + "print(used(), used(threads=3)); tc.show_config()", **variables)
    expected = expected or _native.cores()
    assert words[:2] == [str(expected), "3"]
    shown = " ".join(words[words.index("threads:") + 1 : words.index("GPU")])
    assert shown == (f"{expected} (set by {source})" if source else str(expected))


LIMITED = """
from threadpoolctl import threadpool_info, threadpool_limits

def listed():
    [ours] = [library for library in threadpool_info() if library["user_api"] == "tensorchain"]
    assert ours["version"] == tc.__version__
    return ours["num_threads"]

print(used(), listed())
with threadpool_limits(1):
    print(used(), listed(), used(threads=3))
print(used(), listed())
"""


@pytest.mark.parametrize(
    "start",
    [
        "import threadpoolctl",
        "import sys, tensorchain; assert 'threadpoolctl' not in sys.modules",
        "import importlib.util, tensorchain; assert importlib.util.find_spec('threadpoolctl')",
    ],
)
def test_threadpoolctl_lists_and_limits_us_whichever_is_imported_first(start):
    assert run(start + USED + LIMITED, OMP_NUM_THREADS="5") == ["5", "5", "1", "1", "3", "5", "5"]


def test_our_variable_wins_over_threadpoolctl():
    assert run(USED + LIMITED, TENSORCHAIN_THREADS="5") == ["5", "5", "5", "5", "3", "5", "5"]


@unix
def test_another_module_of_the_same_name_is_not_listed(tmp_path):
    other = shutil.copy(os.path.realpath(_native.__file__), tmp_path)
    assert run(f"import ctypes; ctypes.CDLL({other!r})" + USED + LIMITED)[2:4] == ["1", "1"]


ESTIMATORS = """
from tensorchain.sklearn import KMeans, NearestNeighbors
from threadpoolctl import threadpool_limits

rows = [[0], [1], [9]]
model = NearestNeighbors(n_neighbors=1).fit(rows)
with threadpool_limits(1):
    model.kneighbors(rows)
    print(tc.last_run().threads)
with threadpool_limits(2):
    KMeans(2).fit(rows)
    print(tc.last_run().threads)
"""


def test_threadpoolctl_limits_the_estimators():
    assert run(USED + ESTIMATORS, OMP_NUM_THREADS="5") == ["1", "2"]
