"""The GIL, Ctrl-C, fork and imports. Each script runs in an interpreter of its own."""

import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest
from nodes import unix

import tensorchain as tc


def run(script):
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout.split()


INTERRUPT = """
import os, signal, threading, time
import numpy as np, scipy.sparse, tensorchain as tc

signal.signal(signal.SIGINT, signal.default_int_handler)
rows = np.random.default_rng(0).random((40_000, 32), np.float32)
index = tc.Index(32)
index.add(rows)

def interrupt(start):
    # This thread can only get here while the kernel runs if the GIL is free.
    global sent
    while time.process_time() - time.thread_time() < start + 0.2:
        time.sleep(0)
    sent = time.process_time()
    signal.raise_signal(signal.SIGINT)

for call in (
    lambda: tc.search(rows, rows, device="scalar"),
    lambda: index.search(rows, device="scalar"),
    lambda: tc.pairs(rows, threshold=0.99, device="scalar"),
    lambda: tc.kmeans(rows, 1000, n_init=1000),
):
    thread = threading.Thread(target=interrupt, args=(time.process_time(),))
    try:
        thread.start()
        call()
    except KeyboardInterrupt:
        print((time.process_time() - sent) / os.cpu_count())
    thread.join()
assert index.search(rows[5], 1)[0] == 5
"""


def test_ctrl_c_stops_long_calls_within_a_second():
    # CPU time, so that a busy machine does not fail the test.
    delays = [float(seconds) for seconds in run(INTERRUPT)]
    assert len(delays) == 4 and max(delays) < 1


FORK = """
import multiprocessing
import numpy as np, tensorchain as tc

rows = np.random.default_rng(0).random((200, 8), np.float32)
index = tc.Index(8)
index.add(rows)

def search(threads):
    return tc.search(rows, rows, threads=threads)[0].tolist(), index.search(rows, threads=threads)[0].tolist()

expected = search(2)
with multiprocessing.get_context("fork").Pool(1) as pool:
    # Enough pools that the child also discards the one that it inherited.
    assert pool.map_async(search, range(2, 11)).get(60) == [expected] * 9
print(search(2) == expected)
"""


@unix
def test_a_forked_child_can_search():
    assert run(FORK) == ["True"]


ONLY_NUMPY = """
import sys
for name in "scipy", "pandas", "polars", "sklearn", "dask", "typing_extensions":
    sys.modules[name] = None
import tensorchain as tc

print(tc.search([[1, 0], [1, 1]], [2, 2], 1, "jaccard")[0].item())
try:
    tc.pairs([[1]], threshold=0.5)
except ImportError as error:
    print("pip install scipy" in str(error))
"""


def test_numpy_is_the_only_requirement():
    assert run(ONLY_NUMPY) == ["1", "True"]


@pytest.mark.parametrize("threads", [1, 3])
def test_last_run_belongs_to_its_thread(threads):
    tc.search([[1]], [[1]], threads=threads)
    assert tc.last_run().threads == threads
    with ThreadPoolExecutor(1) as pool:
        assert pool.submit(tc.last_run).result() is None
