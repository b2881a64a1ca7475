"""Runs a command beside the two nodes that the package's tests share, since tests under Wine cannot start any."""

import os
import subprocess
import sys
from contextlib import ExitStack
from tempfile import TemporaryDirectory

from nodes import node


def main() -> int:
    """Without TENSORCHAIN_BIN there are no nodes, and their tests say SKIPPED."""
    environment = {name: value for name, value in os.environ.items() if name not in ("TENSORCHAIN_BIN", "PYTHONPATH")}
    with ExitStack() as stack:
        for shards in (1, 2) if "TENSORCHAIN_BIN" in os.environ else ():
            directory = stack.enter_context(TemporaryDirectory())
            environment[f"TEST_NODE_WITH_{shards}_SHARDS"] = stack.enter_context(node(directory, shards))
        return subprocess.call(sys.argv[1:], env=environment)


if __name__ == "__main__":
    sys.exit(main())
