"""The CRDT store beside a cluster's ledger."""

from __future__ import annotations

import uuid
from typing import TYPE_CHECKING, Any, Literal, NamedTuple

import numpy as np

from ._inputs import integer, unmasked
from ._requests import request
from ._transaction import as_key, as_vector

if TYPE_CHECKING:
    from collections.abc import Sequence

    from numpy.typing import ArrayLike, NDArray

    from . import _native


class Pattern(NamedTuple):
    """A pattern's winning version. `conflicts` has the concurrent versions that conflict with it, until `resolve`."""

    vector: NDArray[np.float32]
    confidence: float
    version: str
    citations: list[str]
    conflicts: list[Pattern]


class CrdtStore:
    """Counters, registers, logs and patterns that any node serves without a quorum. See `Ledger.crdt`.

    A write is durable on one node and reaches the others later; no block holds it. The first write sets a key's type.
    A write that is repeated at the same node with its `idempotency_key` counts once, and then returns False.
    """

    def __init__(self, store: _native.Store, ledger: object) -> None:
        # The store closes when its ledger is collected.
        self._store, self._ledger = store, ledger

    def add(self, key: str, amount: int = 1, *, idempotency_key: str | None = None) -> bool:
        """Adds to a counter, which starts at zero."""
        amount = integer("amount", amount, -(2**63), 2**63 - 1)
        return self._write(key, idempotency_key, type="counter", add=amount)

    def set(self, key: str, value: object, *, idempotency_key: str | None = None) -> bool:
        """Sets a register to any value that JSON can hold. The last writer wins."""
        return self._write(key, idempotency_key, type="register", value=value)

    def append(self, key: str, value: object, *, idempotency_key: str | None = None) -> bool:
        """Appends to a log any value that JSON can hold. Entries have the same order on every node."""
        return self._write(key, idempotency_key, type="log", append=value)

    def put_pattern(
        self,
        key: str,
        vector: ArrayLike,
        *,
        confidence: float = 1.0,
        citations: Sequence[str] = (),
        idempotency_key: str | None = None,
    ) -> bool:
        """Writes a vector of any dimension, rounded. Of concurrent versions, the highest confidence wins."""
        fields = {"vector": _any_vector(vector), "confidence": confidence, "citations": citations}
        return self._write(key, idempotency_key, type="pattern", **fields)

    def get(self, key: str) -> Any:
        """Returns a counter's int, a register's value, a log's list or a `Pattern`; None if the node has no value."""
        found = request(self._store, "crdt_get", as_key(key))
        if found is None:
            return None
        return _pattern(found["value"]) if found["type"] == "pattern" else found["value"]

    def delete(self, key: str) -> bool:
        """Deletes the updates of a key that the node has received, and returns whether there were any."""
        return bool(request(self._store, "crdt_delete", as_key(key))["applied"])

    def keys(self, prefix: str = "") -> list[str]:
        """Returns the keys that start with `prefix`, ascending."""
        keys: dict[str, None] = {}
        after = None
        while True:
            page = request(self._store, "crdt_list", [prefix, after])
            keys.update((entry["key"], None) for entry in page["keys"])
            if (after := page.get("next")) is None:
                return list(keys)

    def nearest(
        self, vector: ArrayLike, k: int = 10, *, metric: Literal["cosine", "dot", "l2"] = "cosine"
    ) -> list[tuple[str, float]]:
        """Returns the key and score of exactly the `k` nearest patterns of the vector's dimension."""
        query = {"vector": _any_vector(vector), "k": integer("k", k, 1, 10_000), "metric": metric}
        return [(near["key"], near["score"]) for near in request(self._store, "crdt_nearest", query)["results"]]

    def resolve(self, key: str, keep: str | None = None) -> None:
        """Ends a pattern's conflict in favour of the version `keep`, or of the winner."""
        request(self._store, "crdt_resolve", [as_key(key), keep])

    def _write(self, key: str, idempotency_key: str | None, /, **write: object) -> bool:
        # Without an idempotency key, the client could not retry after a lost response.
        once = uuid.uuid4().hex if idempotency_key is None else idempotency_key
        return bool(request(self._store, "crdt_write", [as_key(key), write, once])["applied"])


def _any_vector(vector: ArrayLike) -> NDArray[np.float32]:
    return as_vector(vector, unmasked("vector", vector).size)


def _pattern(found: dict[str, Any]) -> Pattern:
    conflicts = [_pattern(other) for other in found.get("conflicts", [])]
    vector = np.array(found["vector"], np.float32)
    return Pattern(vector, found["confidence"], found["version"], found.get("citations", []), conflicts)
