"""Lets threadpoolctl list and limit our threads, without importing it for a program that does not."""

from __future__ import annotations

import importlib
import os
import sys
from collections.abc import Sequence
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any

from . import _native
from ._threads import default_threads, set_limit

_NAME = "threadpoolctl"


def install() -> None:
    """Registers with threadpoolctl now if it has been imported, and otherwise as soon as it is."""
    if sys.modules.get(_NAME) is None:
        sys.meta_path.insert(0, _Finder())
    else:
        # This waits if another thread is still importing it.
        _register(importlib.import_module(_NAME))


def _register(threadpoolctl: Any) -> None:
    # Versions before 3.2 know only their built-in libraries.
    if not hasattr(threadpoolctl, "register"):
        return
    library = os.path.realpath(_native.__file__)

    class Controller(threadpoolctl.LibController):  # type: ignore[misc]
        user_api = "tensorchain"
        internal_api = "tensorchain"
        filename_prefixes = (os.path.basename(library).lower(),)
        check_symbols = ("PyInit__native",)

        def set_additional_attributes(self) -> None:
            # Other packages have a module of the same name. threadpoolctl skips a library without the symbols.
            if os.path.normcase(self.filepath) != os.path.normcase(library):
                self.dynlib = None

        def get_num_threads(self) -> int:
            return default_threads(os.getpid()).threads

        def set_num_threads(self, num_threads: int) -> None:
            set_limit(int(num_threads))

        def get_version(self) -> str:
            return _native.__version__

    threadpoolctl.register(Controller)


class _Finder:
    """Finds threadpoolctl as the later finders do, and wraps its loader. It ignores all other modules."""

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        if name != _NAME or self not in sys.meta_path:
            return None

        for finder in sys.meta_path[sys.meta_path.index(self) + 1 :]:
            spec = finder.find_spec(name, path, target) if hasattr(finder, "find_spec") else None
            if spec is not None:
                if hasattr(spec.loader, "exec_module"):
                    spec.loader = _Loader(spec.loader)  # type: ignore[assignment]
                return spec
        return None


class _Loader:
    def __init__(self, loader: Any) -> None:
        self._loader = loader

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loader, name)

    def exec_module(self, module: Any) -> None:
        module.__loader__ = module.__spec__.loader = self._loader
        self._loader.exec_module(module)
        _register(module)
