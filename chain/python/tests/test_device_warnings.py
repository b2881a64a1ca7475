"""What Python and the command say of a GPU that is software, that is lost, or that is far slower than the CPU."""

import json
import os
import shutil
import subprocess
import sys
import textwrap
from pathlib import Path

import numpy as np
import pytest
from nodes import TOOLS

PRELUDE = """
import json, os, warnings
import numpy as np, tensorchain as tc
rows = np.random.default_rng(1).standard_normal((900, 24), np.float32)
expected = tc.search(rows, rows, k=3)

def search(device, threads=None):
    np.testing.assert_array_equal(tc.search(rows, rows, k=3, device=device, threads=threads), expected)
    return tc.last_run().backend

def show(message, category, filename, *_):
    print(json.dumps([category.__name__, filename, str(message)]), flush=True)

warnings.simplefilter("always")
warnings.showwarning = show
"""
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("TENSORCHAIN_")}
ALLOWED = {"TENSORCHAIN_ALLOW_SOFTWARE_GPU": "1"}
SOFTWARE = "computes on the CPU"
SLOWDOWN = "the GPU is expected to take about"


def python(program, **environment):
    command = [sys.executable, "-c", PRELUDE + textwrap.dedent(program)]
    return subprocess.check_output(command, env=ENVIRONMENT | environment, text=True, timeout=300)


def warnings_of(program, **environment):
    """The messages, each of which must be a RuntimeWarning at the caller's line."""
    shown = [json.loads(line) for line in python(program, **environment).splitlines()]
    assert all(warning[:2] == ["RuntimeWarning", "<string>"] for warning in shown), shown
    return [message for _, _, message in shown]


def command(*arguments):
    return [*TOOLS, *map(str, arguments)]


@pytest.fixture(scope="module", autouse=True)
def only_lavapipe():
    adapters = [line for line in python("tc.show_config()").splitlines() if line.startswith("GPU adapter: ")]
    if len(adapters) == 1 and "gpu:0 llvmpipe" in adapters[0] and "software" in adapters[0]:
        return
    assert not (os.environ.get("REQUIRE_GPU") and sys.platform == "linux"), adapters
    pytest.skip(f"SKIPPED: needs Mesa's software adapter alone; found {adapters}")


@pytest.fixture
def losing_driver(tmp_path):
    if shutil.which("cc") is None:
        pytest.skip("SKIPPED: needs a C compiler")
    library = tmp_path / "driver.so"
    source = Path(__file__).with_name("losing_driver.c")
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, source, "-ldl"], check=True)
    manifest = {"file_format_version": "1.0.0", "ICD": {"library_path": str(library), "api_version": "1.3.0"}}
    (tmp_path / "driver.json").write_text(json.dumps(manifest))
    return {"VK_DRIVER_FILES": str(tmp_path / "driver.json")}


def test_show_config_loads_no_driver_and_says_why_there_is_no_adapter():
    program = """
        tc.show_config()
        assert "vulkan" not in open("/proc/self/maps").read()
    """
    printed = python(program)
    assert "GPU adapter: gpu:0" in printed and "No real GPU was found: " in printed
    assert "GPU adapter: none: no adapter" in python(program, VK_DRIVER_FILES="/nonexistent")


@pytest.mark.parametrize(("device", "environment", "count"), [("gpu", {}, 1), ("gpu:0", {}, 0), ("gpu", ALLOWED, 0)])
def test_a_software_adapter_is_reported_once_unless_it_is_wanted(device, environment, count, tmp_path):
    messages = warnings_of(f"assert search({device!r}) == search({device!r}, threads=3) == 'gpu'", **environment)
    assert [SOFTWARE in message and "llvmpipe" in message for message in messages] == [True] * count

    np.save(tmp_path / "rows.npy", np.random.default_rng(1).standard_normal((200, 24), np.float32))
    arguments = command("search", tmp_path / "rows.npy", "-k", 1, "--device", device)
    done = subprocess.run(arguments, env=ENVIRONMENT | environment, capture_output=True, text=True, check=True)
    assert done.stderr.count(SOFTWARE) == count, done.stderr


def test_a_lost_device_is_reported_once(losing_driver):
    program = """
        assert search("gpu:0") == "gpu"
        os.environ["LOSE_DEVICE"] = "1"
        assert search("gpu:0") == search("gpu:0") != "gpu"
    """
    [message] = warnings_of(program, **losing_driver)
    assert "device lost" in message
    assert message.endswith("the CPU computes from now on")


def test_auto_reports_a_device_that_fails_its_self_test(losing_driver):
    program = """
        while search("auto") and tc.last_run().fallback != "no GPU is available":
            pass
        search("auto")
    """
    [message] = warnings_of(program, LOSE_DEVICE="1", **losing_driver, **ALLOWED)
    assert "self-test failed: device lost" in message


def test_a_forced_device_that_would_take_many_times_as_long_is_reported_before_the_work(tmp_path):
    # A k-d tree finds these neighbours within a second, and lavapipe would scan for minutes.
    np.save(tmp_path / "rows.npy", np.random.default_rng(1).standard_normal((100_000, 4), np.float32))
    program = f"""
        warnings.simplefilter("error")
        try:
            tc.search(np.load({str(tmp_path / "rows.npy")!r}), k=3, metric="l2", device="gpu:0")
        except RuntimeWarning as warning:
            print(warning)
    """
    assert python(program).startswith(SLOWDOWN)

    arguments = command("search", tmp_path / "rows.npy", "-k", 3, "--metric", "l2", "--device", "gpu:0")
    with subprocess.Popen(arguments, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as process:
        warning = next((line for line in process.stderr if "WARN" in line), "")
        process.kill()
    assert SLOWDOWN in warning
