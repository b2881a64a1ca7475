"""What the vector stores for LangChain and LlamaIndex share."""

from __future__ import annotations

import contextlib
import os
import re
from typing import TYPE_CHECKING, Literal, TypeVar

from ._ledger import Ledger, connect
from ._native import NoCollectionError
from ._warn import warn

if TYPE_CHECKING:
    from collections.abc import Callable

    from ._documents import Collection, When

Place = Ledger | str | os.PathLike[str] | list[str]
Metric = Literal["cosine", "dot", "l2"]
T = TypeVar("T")

# How often a write starts again because its collection is dropped under it.
RETRIES = 8


class Target:
    """A collection that a write creates if it is missing, since only a vector tells its dimension.

    It is looked up for each call, because anyone may drop it, or create it again with another metric.
    """

    def __init__(self, place: Place, name: str, metric: Metric | None, at: When | None, token: str | None) -> None:
        self.ledger = _ledger(place, token)
        self._owns_ledger = self.ledger is not place
        self._name, self._metric, self._at = name, metric, at

    def close(self) -> None:
        if self._owns_ledger:
            self.ledger.close()

    def read(self, call: Callable[[Collection, When | None], list[T]], at: When | None = None) -> list[T]:
        """Calls with the collection and the state to read. A missing collection gives no results."""
        found = self._existing() if at is None else self.ledger.collection(self._name, at=at)
        try:
            return [] if found is None else call(found, self._at if at is None else at)
        except NoCollectionError:
            return []

    def write(self, dim: int, call: Callable[[Collection], object]) -> None:
        for retries_left in range(RETRIES, -1, -1):
            try:
                call(self.check_writable() or self.ledger.create_collection(self._name, dim, self._metric or "cosine"))
                return
            except NoCollectionError:
                if not retries_left:
                    raise

    def delete(self, call: Callable[[Collection], object]) -> None:
        with contextlib.suppress(NoCollectionError):
            if found := self.check_writable():
                call(found)

    def check_writable(self) -> Collection | None:
        if self._at is not None:
            raise ValueError("a store of an earlier state is read-only")
        return self._existing()

    def _existing(self) -> Collection | None:
        found = self.ledger.collection(self._name, at=self._at)
        if found is not None and self._metric not in (None, found.metric):
            raise ValueError(f"metric: got {self._metric}, but the collection {self._name} has {found.metric}")
        return found


def similarity(metric: str, score: float | None) -> float:
    """Higher is nearer, for every metric."""
    return 1 / (1 + (score or 0.0)) if metric == "l2" else score or 0.0


def _ledger(place: Place, token: str | None) -> Ledger:
    if isinstance(place, list) or (isinstance(place, str) and place.startswith(("http://", "https://"))):
        return connect(place, token=token)
    if token is not None:
        raise ValueError("token: needs the URL of a node, which starts with http:// or https://")
    if isinstance(place, str) and re.fullmatch(r"[^/]+:\d+/?|\w+://.*", place):
        warn(f"{place!r} is used as a local directory; the URL of a node starts with http:// or https://")
    return place if isinstance(place, Ledger) else Ledger(place)
