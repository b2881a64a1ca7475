"""Nodes for the tests, and the marks that run a test on each kind of ledger."""

import contextlib
import os
import subprocess
import sys
from pathlib import Path

import pytest

PROGRAM = Path(os.environ.get("TENSORCHAIN_BIN", Path(__file__).parents[3] / "target/debug/tensorchain"))
TOOLS = [sys.executable, "-m", "tensorchain_tools"]
TOKEN = "a-token-for-the-tests"
ENVIRONMENT = {"TENSORCHAIN_ADMIN_TOKEN": TOKEN}


def program():
    if sys.platform == "win32":
        pytest.skip("SKIPPED: the program tensorchain needs Unix")
    if not PROGRAM.exists():
        pytest.skip(f"SKIPPED: no {PROGRAM}; run `cargo build` or set TENSORCHAIN_BIN")
    return PROGRAM


def run(*arguments, cwd=None):
    return subprocess.check_output([program(), *arguments], env=ENVIRONMENT, cwd=cwd, text=True)


@contextlib.contextmanager
def node(directory, shards, node_flags=(), client_flags=()):
    listen = ["--listen-peer", "127.0.0.1:0", "--listen-http", "127.0.0.1:0"]
    command = [program(), "node", "--data-dir", directory, *listen, *node_flags]
    with subprocess.Popen(command, env=ENVIRONMENT, stdout=subprocess.PIPE, text=True) as process:
        try:
            url = next(line.split()[1] for line in process.stdout if line.startswith("clients"))
            parameters = ["--dim", "4", "--preset", "dense", "--shards", str(shards)]
            run("cluster", "init", "--endpoint", url, *parameters, *client_flags)
            yield url
        finally:
            process.kill()


def shared_node(directory: Path, shards: int) -> contextlib.AbstractContextManager[str]:
    """A new node, or the one that tests/wheels/with_nodes.py has started for tests that cannot."""
    url = os.environ.get(f"TEST_NODE_WITH_{shards}_SHARDS")
    return contextlib.nullcontext(url) if url else node(directory, shards)


unix = pytest.mark.skipif(sys.platform == "win32", reason="SKIPPED: needs Unix's fork or signals")
unsharded = pytest.mark.parametrize("ledger", ["directory", "url"], indirect=True)
everywhere = pytest.mark.parametrize("ledger", ["directory", "url", "sharded_url"], indirect=True)
