"""The command `tensor-tools`, which also runs as `python -m tensorchain_tools`.

It is outside the package `tensorchain` because that imports NumPy, whose start-up time, threads and memory it does not
need.
"""

import sys
from importlib.machinery import PathFinder
from importlib.util import module_from_spec
from pathlib import Path
from typing import NoReturn


def main() -> NoReturn:
    """Runs the command line and ends the process."""
    package = Path(__file__).parents[1] / "tensorchain"
    spec = PathFinder.find_spec("tensorchain._native", [str(package)])
    if spec is None or spec.loader is None:
        sys.exit(f"tensor-tools: {package} has no native module for this Python; install tensorchain again")
    native = module_from_spec(spec)
    spec.loader.exec_module(native)
    sys.exit(native.run_command(["tensor-tools", *sys.argv[1:]]))
