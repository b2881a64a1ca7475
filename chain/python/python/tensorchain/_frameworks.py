"""What the vector stores for LangChain and LlamaIndex share."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, Literal

from ._ledger import Ledger, connect

if TYPE_CHECKING:
    from ._documents import Collection, When

Place = Ledger | str | os.PathLike[str]
Metric = Literal["cosine", "dot", "l2"]


class Target:
    """A collection that the first write creates, since only a vector tells its dimension."""

    def __init__(self, place: Place, name: str, metric: Metric | None, at: When | None) -> None:
        is_url = isinstance(place, str) and place.startswith(("http://", "https://"))
        self.ledger = place if isinstance(place, Ledger) else connect(str(place)) if is_url else Ledger(place)
        self.name, self.at = name, at
        self._metric = metric
        self._found: Collection | None = None

    def existing(self) -> Collection | None:
        if self._found is None:
            found = self.ledger.collection(self.name, at=self.at)
            if found is not None and self._metric not in (None, found.metric):
                raise ValueError(f"metric: got {self._metric}, but the collection {self.name} has {found.metric}")
            self._found = found
        return self._found

    def for_writing(self, dim: int) -> Collection:
        found = self.for_deleting()
        return found or self.ledger.create_collection(self.name, dim, self._metric or "cosine")

    def for_deleting(self) -> Collection | None:
        if self.at is not None:
            raise ValueError("a store of an earlier state is read-only")
        return self.existing()

    def similarity(self, score: float) -> float:
        """Higher is nearer, for every metric."""
        found = self.existing()
        return 1 / (1 + score) if found is not None and found.metric == "l2" else score
