"""The devices ``gpu`` and ``auto``: with a driver, without one, and after a fork."""

import os
import subprocess
import sys
import textwrap

import numpy as np
import pytest

import tensorchain as tc

ROWS = np.random.default_rng(1).standard_normal((900, 24), np.float32)
ROWS[1::2] = ROWS[::2] + 0.01 * ROWS[1::2]

PRELUDE = """
import gc, os, signal, warnings
import numpy as np, tensorchain as tc
rows = np.random.default_rng(1).standard_normal((900, 24), np.float32)
expected = tc.search(rows, rows, k=3, device="cpu")

def work_until_auto_has_decided():
    while True:
        np.testing.assert_array_equal(tc.search(rows, rows, k=3, device="auto"), expected)
        if tc.last_run().fallback != "no GPU has been looked for and measured yet":
            return tc.last_run().fallback
"""
pytestmark = pytest.mark.filterwarnings("ignore:.* computes on the CPU, and is far slower:RuntimeWarning")
linux = pytest.mark.skipif(sys.platform != "linux", reason="SKIPPED: needs fork, /proc and Vulkan")


@pytest.fixture(autouse=True)
def gpu():
    try:
        tc.search(ROWS[:1], ROWS[:1], k=1, device="gpu:0")
    except RuntimeError as error:
        if os.environ.get("REQUIRE_GPU") and sys.platform == "linux":
            raise
        pytest.skip(f"SKIPPED: {error}")


def run(program, **environment):
    command = [sys.executable, "-c", PRELUDE + textwrap.dedent(program)]
    return subprocess.check_output(command, env={**os.environ, **environment}, text=True, timeout=300)


@pytest.mark.parametrize(
    "call",
    [
        lambda device: tc.pairs(ROWS, threshold=0.6, device=device).toarray(),
        lambda device: tc.pairs(ROWS, ROWS[:70], threshold=5, metric="l2", device=device).toarray(),
        lambda device: tc.dedupe(ROWS, threshold=0.99, device=device),
        lambda device: tc.search(ROWS, k=5, device=device),
    ],
    ids=["pairs", "pairs-between", "dedupe", "all-neighbours"],
)
def test_every_device_gives_the_same_result(call):
    expected = call("cpu")
    for device, backend in ("gpu", "gpu"), ("auto", "simd"):
        np.testing.assert_equal(call(device), expected)
        assert tc.last_run().backend == backend


def test_an_index_is_trained_and_searched_on_a_gpu(tmp_path):
    found = {}
    for device in "cpu", "gpu":
        index = tc.Index(24)
        index.add(ROWS)
        index.train(device=device)
        index.save(tmp_path / device)
        found[device] = [index.search(ROWS, recall=0.6), index.search(ROWS[:2], device=device)]
    assert tc.last_run().backend == "gpu"
    np.testing.assert_equal(found["gpu"], found["cpu"])
    assert (tmp_path / "gpu").read_bytes() == (tmp_path / "cpu").read_bytes()


@linux
def test_without_a_driver_auto_uses_the_cpu_and_gpu_is_an_error():
    program = """
        tc.search(rows, rows, device="auto")
        assert "vulkan" not in open("/proc/self/maps").read()
        print(work_until_auto_has_decided(), flush=True)
        if os.fork() == 0:
            try:
                tc.search(rows, rows, device="gpu")
            except RuntimeError as error:
                print(error, flush=True)
            os._exit(0)
        os.wait()
    """
    printed = run(program, VK_DRIVER_FILES="/nonexistent", VK_ICD_FILENAMES="/nonexistent")
    assert printed.startswith("no GPU is available\ndevice gpu:0: no adapter")


@linux
def test_a_forked_child_leaves_the_device_to_its_parent():
    program = """
        index = tc.Index(24)
        index.add(rows)
        index.search(rows, k=3, device="gpu")
        assert work_until_auto_has_decided() != "no GPU is available"
        if os.fork() == 0:
            signal.alarm(120)
            print(work_until_auto_has_decided(), flush=True)
            with warnings.catch_warnings(record=True) as warned:
                np.testing.assert_array_equal(index.search(rows, k=3, device="gpu"), expected)
            assert "'spawn'" in str(warned[0].message) and tc.last_run().backend == "simd"
            assert tc.last_run().fallback == "no GPU is available"
            del index
            gc.collect()
            os._exit(0)
        assert os.wait()[1] == 0
        np.testing.assert_array_equal(index.search(rows, k=3, device="gpu"), expected)
        print(tc.last_run().backend)
    """
    assert run(program, TENSORCHAIN_ALLOW_SOFTWARE_GPU="1") == "no GPU is available\ngpu\n"


@linux
def test_a_short_call_without_options_leaves_the_gpu_to_forked_workers():
    program = """
        tc.search(rows[:9], rows[:9])
        print(tc.last_run().fallback is not None, flush=True)
        if os.fork() == 0:
            signal.alarm(120)
            np.testing.assert_array_equal(tc.search(rows, rows, k=3, device="gpu:0"), expected)
            print(tc.last_run().backend, flush=True)
            os._exit(0)
        assert os.wait()[1] == 0
    """
    assert run(program) == "True\ngpu\n"


def test_the_environment_limits_the_memory():
    program = """
        index = tc.Index(512)
        index.add(np.tile(rows[:, :16], (10, 32)))
        try:
            index.search(np.ones(512), device="gpu:0")
            print(tc.last_run().backend)
        except ValueError as error:
            print(error)
    """
    printed = [run(program, TENSORCHAIN_GPU_MEMORY_MIB=mib) for mib in ("64", "16", "1GB")]
    assert printed == ["gpu\n", "simd\n", 'TENSORCHAIN_GPU_MEMORY_MIB: got "1GB", expected 0, or 16 to 1048576\n']
