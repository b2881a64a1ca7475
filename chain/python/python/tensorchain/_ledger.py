"""The ledger: a chain in this process, or a cluster, behind one class."""

from __future__ import annotations

import json
import os
import weakref
from datetime import datetime, timedelta, timezone
from typing import TYPE_CHECKING, Any, Literal, NamedTuple

import numpy as np

from . import _directories, _native
from ._crdt import CrdtStore
from ._documents import Collection, When, as_when
from ._frames import components
from ._inputs import Matrix, as_dense, choice, integer
from ._requests import Addition, Codebook, Rule, RuleCheck, Violation, receipt, request
from ._transaction import Receipt, Transaction, as_key, as_value, as_vector, check_storable

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from numpy.typing import ArrayLike, NDArray
    from typing_extensions import Self

# A block holds 1,000 operations and 1 MiB. A stored component takes at most 6 bytes.
BLOCK_OPERATIONS = 1000
BLOCK_BYTES = 1 << 20
COMPONENT_BYTES = 6


class NearKey(NamedTuple):
    """A result of `Ledger.nearest`. `height` is that of the block that wrote the vector."""

    key: str
    score: float
    height: int
    shard: int | None


class SimilarTransaction(NamedTuple):
    """A result of `Ledger.similar`: the keys that a transaction wrote, its cosine, and its place in the chain."""

    keys: list[str]
    score: float
    height: int
    position: int
    shard: int | None


class Change(NamedTuple):
    """An operation on a key. `value` is None for "delete" and for "embed", which writes a vector."""

    height: int
    time: datetime
    operation: str
    value: bytes | None

    @property
    def document(self) -> dict[str, Any] | None:
        """The "text" and the "metadata", if the value is a document."""
        parts = None if self.value is None else _native.decode_document("_document:any/id", self.value)
        return None if parts is None else {"text": parts[0], "metadata": json.loads(parts[1])}


class Proven(NamedTuple):
    """A key's value, or None if it is absent, after the block at `height`."""

    value: bytes | None
    height: int


class Ledger:
    """A key-value store in which every commit is part of a signed block. Threads may share it.

    Args:
        path: The data directory, which is created if needed and locked until `close`. None keeps the chain in memory.
            The ledgers of one process share a directory, except that a `with` block admits no new one.
        dim: The dimension of its vectors and deltas. A new chain defaults to 128; an existing one must match.
        preset: The conflict thresholds of a new chain. Choose "dense" if deltas come from an embedding model.

    >>> ledger = Ledger(None, dim=2)
    >>> ledger.put("greeting", "hello").height
    1
    >>> ledger.get("greeting"), ledger.get("greeting", at=0)
    (b'hello', None)
    """

    def __init__(
        self,
        path: str | os.PathLike[str] | None,
        *,
        dim: int | None = None,
        preset: Literal["sparse", "dense"] = "sparse",
    ) -> None:
        dense = choice("preset", preset, ("sparse", "dense")) == "dense"
        if dim is not None:
            dim = integer("dim", dim, 1, 65536)
        if path is not None:
            path = os.path.abspath(path)
            if os.path.isdir(os.path.join(path, "shards")):
                raise ValueError(f"{path} belongs to a sharded cluster: use tensorchain.connect")
        self._attach(_directories.open_store(path, dim, dense), path)
        if dim not in (None, self.dim):
            self.close()
            raise ValueError(f"dim: got {dim}, but the chain in {path} was created with {self.dim}")

    def _attach(self, store: _native.Store, location: object) -> None:
        self._store, self._location = store, location
        self._close = weakref.finalize(self, _directories.close, store)
        self._dim = store.dim()

    @property
    def dim(self) -> int:
        """The dimension of vectors and deltas."""
        return self._dim

    @property
    def height(self) -> int:
        """The height of the latest block."""
        return self._store.height()

    def get(self, key: str, *, at: int | None = None) -> bytes | None:
        """Returns the value of `key`, now or at a height, or None if it is absent."""
        return self._store.get(as_key(key), _height(at), None)

    def get_vector(self, key: str, *, at: int | None = None) -> NDArray[np.float32] | None:
        """Like `get`, for a key that holds a vector."""
        return self._store.get_vector(as_key(key), _height(at))

    def keys(self, prefix: str = "", *, at: int | None = None) -> list[str]:
        """Returns the keys that start with `prefix`, ascending."""
        return self._store.keys(prefix, _height(at))

    def put(self, key: str, value: bytes | str) -> Receipt:
        """Writes a value durably. A str is stored as UTF-8."""
        return self._write([(as_key(key), as_value(value))])

    def put_vector(self, key: str, vector: ArrayLike) -> Receipt:
        """Writes a vector. It is stored in 16-bit fixed point."""
        return self._write([(as_key(key), as_vector(vector, self.dim))])

    def put_vectors(self, keys: Iterable[str], vectors: Matrix) -> list[Receipt]:
        """Writes one row of `vectors` to each key, in blocks of up to 1,000. Only each block is atomic."""
        vectors = components("vectors", vectors)
        names = list(keys)
        matrix = as_dense("vectors", vectors, wide=True)
        rows = matrix.values
        if isinstance(keys, str):
            raise TypeError(f"keys: got {keys!r}, expected a list of strings")
        if len(rows) != len(names):
            raise ValueError(f"vectors: got {len(rows)} rows, expected {len(names)}, one for each key")
        writes = []
        for row, key in enumerate(names):
            try:
                writes.append((as_key(key), as_vector(rows[row], self.dim)))
            except (TypeError, ValueError) as error:
                raise type(error)(f"row {row}: {error}") from None
        check_storable(vectors, matrix)
        row_bytes = COMPONENT_BYTES * self.dim + max((len(key.encode()) for key in names), default=0) + 64
        step = min(BLOCK_OPERATIONS, max(1, BLOCK_BYTES // row_bytes - 1))
        blocks = [writes[start : start + step] for start in range(0, len(writes), step)]
        return [Receipt(*self._store.put_vectors(block)) for block in blocks]

    def add(self, key: str, vector: ArrayLike, *, begin: int | None = None, deduplicate: bool = False) -> Addition:
        """Adds a vector to the one that `key` holds. An absent key counts as zero.

        Args:
            begin: The height at which the vector was computed. It then merges with the key's later additions, or
                raises `ConflictError`. Without it, an addition never conflicts.
            deduplicate: Leave it out if an identical addition was accepted after `begin`.

        >>> ledger = Ledger(None, dim=2)
        >>> ledger.add("stock", [5, 0], begin=0).outcome, ledger.add("stock", [0, 1], begin=0).outcome
        ('applied', 'orthogonal')
        """
        if deduplicate and begin is None:
            raise ValueError("deduplicate: needs begin, because only later additions count as duplicates")
        add = {"vector": as_vector(vector, self.dim), "begin_height": _height(begin, "begin")}
        done = request(self._store, "add", [as_key(key), {**add, "deduplicate": bool(deduplicate)}])
        return Addition(receipt(done), *(done["merges"][0][field] for field in Addition._fields[1:]))

    def delete(self, key: str) -> Receipt:
        """Removes a key, if it exists. Its history remains."""
        return self._write([(as_key(key), None)])

    def transaction(self) -> Transaction:
        """Begins a transaction. As a context manager it commits at the end of the block, unless that raises.

        >>> ledger = Ledger(None)
        >>> with ledger.transaction() as tx:
        ...     tx.put("visits", str(int(tx.get("visits") or 0) + 1))
        >>> ledger.get("visits")
        b'1'
        """
        return Transaction(self._store, self.dim)

    def nearest(
        self,
        vector: ArrayLike,
        k: int = 10,
        *,
        metric: Literal["cosine", "dot", "l2", "euclidean"] = "cosine",
        prefix: str = "",
        at: int | None = None,
    ) -> list[NearKey]:
        """Returns exactly the `k` keys whose vectors are nearest, now or at a height. Ties go by key.

        >>> ledger = Ledger(None, dim=2)
        >>> _ = ledger.put_vectors(["east", "north"], [[1, 0], [0, 1]])
        >>> ledger.nearest([0, 3], k=1)
        [NearKey(key='north', score=1.0, height=1, shard=None)]
        """
        found = self._store.nearest(
            as_vector(vector, self.dim), _count(k), "l2" if metric == "euclidean" else metric, prefix, _height(at)
        )
        return [NearKey(*near) for near in found]

    def create_collection(self, name: str, dim: int, metric: Literal["cosine", "dot", "l2"] = "cosine") -> Collection:
        """Creates a collection of documents, or returns the one that has this name, dimension and metric."""
        new = {"dim": integer("dim", dim, 1, 65536), "metric": choice("metric", metric, ("cosine", "dot", "l2"))}
        return Collection(self._store, self, request(self._store, "create_collection", [name, new]))

    def collection(self, name: str, *, at: When | None = None) -> Collection | None:
        """Returns the collection that has this name, or had it in an earlier state. None if there is none."""
        found = request(self._store, "collection", [name, as_when(at)])
        return None if found is None else Collection(self._store, self, found)

    def collections(self, *, at: When | None = None) -> dict[str, int]:
        """Returns the name of each collection, with the number of its documents."""
        found = request(self._store, "collections", as_when(at))["collections"]
        return {collection["name"]: collection["documents"] for collection in found}

    def drop_collection(self, name: str) -> int:
        """Drops a collection, and returns the number of documents that it deleted. Their history remains."""
        return int(request(self._store, "drop_collection", name))

    def leftovers(self) -> dict[str, int]:
        """Returns the names whose drop was interrupted, each with the number of keys left. It reads all documents."""
        return dict(request(self._store, "leftovers"))

    def delete_leftovers(self, name: str) -> int:
        """Deletes the keys that an interrupted drop has left, and returns their number. A new collection is kept."""
        return int(request(self._store, "delete_leftovers", name))

    def similar(self, delta: ArrayLike, k: int = 10, *, prefix: str = "") -> list[SimilarTransaction]:
        """Returns the `k` transactions whose deltas, given by `set_delta`, have the highest cosine with `delta`."""
        found = self._store.similar(as_vector(delta, self.dim), _count(k), prefix)
        return [SimilarTransaction(*near) for near in found]

    def history(self, key: str) -> list[Change]:
        """Returns every operation on `key`, oldest first."""
        epoch = datetime.fromtimestamp(0, timezone.utc)
        return [
            Change(height, epoch + timedelta(milliseconds=ms), operation, value)
            for height, ms, operation, value in self._store.history(as_key(key))
        ]

    def rules(self) -> list[Rule]:
        """Returns the contract: the rules that every commit must satisfy, by name."""
        return [Rule(*(rule[field] for field in Rule._fields)) for rule in request(self._store, "contract")["rules"]]

    def put_rule(self, rule: Rule) -> Receipt:
        """Adds a rule, or replaces the one of its name. A later write that breaks it raises `ValueError`."""
        return receipt(request(self._store, "put_rule", _rule(rule)))

    def remove_rule(self, name: str) -> Receipt:
        """Removes a rule, which must exist."""
        return receipt(request(self._store, "remove_rule", name))

    def check_rules(self, *rules: Rule, limit: int = 20) -> RuleCheck:
        """Returns what these rules, or else the contract's, would have refused in the history. Changes nothing."""
        query = {"rules": [_rule(rule) for rule in rules], "limit": integer("limit", limit, 0, 1000)}
        check = request(self._store, "check_contract", query)
        found = [Violation(*map(finding.get, Violation._fields)) for finding in check["findings"]]
        return RuleCheck(check["transactions"], check["refused"], found)

    def train_codebook(
        self,
        k: int,
        *,
        prefix: str = "",
        kind: Literal["keys", "deltas", "blocks"] | None = None,
        metric: Literal["cosine", "l2"] = "cosine",
        seed: int | None = None,
    ) -> NDArray[np.float32]:
        """Returns at most `k` centroids of the history's vectors, for `install_codebook`. Changes nothing."""
        query = {"k": integer("k", k, 1, 65536), "prefix": prefix, "kind": kind, "metric": metric, "seed": seed}
        return np.array(request(self._store, "train_codebook", query)["codebook"]["centroids"], np.float32)

    def install_codebook(self, centroids: Matrix, *, metric: Literal["cosine", "l2"] = "cosine") -> int:
        """Makes these rows the codebook from the next block on, and returns its epoch."""
        codebook = {"centroids": as_dense("centroids", centroids).values, "metric": metric}
        return int(request(self._store, "install_codebook", codebook)["epoch"])

    def codebook(self, *, prefix: str = "", kind: Literal["keys", "deltas", "blocks"] | None = None) -> Codebook | None:
        """Returns the installed codebook and its use by the history's vectors, or None if there is none."""
        found = request(self._store, "codebook", [prefix, kind])
        if found is None:
            return None
        centroids = np.array([entry["centroid"] for entry in found["entries"]], np.float32)
        counts = [entry["vectors"] for entry in found["entries"]]
        return Codebook(found["epoch"], found["metric"], centroids, counts, found["mean_error"])

    @property
    def crdt(self) -> CrdtStore:
        """The CRDT store of a cluster. On a directory, its calls raise `ValueError`."""
        return CrdtStore(self._store, self)

    def prove(self, key: str, *, at: When | None = None) -> str:
        """Returns a signed proof of the value or absence of `key`, now or earlier, as text for `verify_proof`.

        The text is not ASCII, so write and read it with `encoding="utf-8"`.
        """
        if at is not None:
            return str(request(self._store, "prove_at", [as_key(key), as_when(at)]))
        return self._store.prove(as_key(key))

    def public_keys(self) -> list[str]:
        """Returns the keys that sign proofs: the directory's, or one for each voter."""
        return self._store.public_keys()[1]

    def key_file(self) -> str:
        """Returns the same keys as `tensorchain keys` does: with a line that says which shard they sign, if any."""
        layout, keys = self._store.public_keys()
        return "".join(f"{line}\n" for line in [layout, *keys] if line is not None)

    def close(self) -> None:
        """Releases the directory or the connections. This also happens on garbage collection and at exit."""
        self._close()

    def __enter__(self) -> Self:
        # Its caller relies on the directory being released at the end of the block.
        _directories.stop_sharing(self._store)
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"<Ledger {self._location or 'in memory'}, dim={self.dim}>"

    def _write(self, writes: Sequence[tuple[str, bytes | NDArray[np.float32] | None]]) -> Receipt:
        return Receipt(*self._store.commit(None, [], writes, [], None))


def connect(
    url: str | Sequence[str],
    *,
    token: str | None = None,
    ca_file: str | os.PathLike[str] | None = None,
    timeout: float = 15.0,
    shard: int | None = None,
) -> Ledger:
    """Returns the `Ledger` of a cluster.

    Args:
        url: A node, such as "https://db1:8080", or several to fail over between.
        token: A bearer token. It is sent only over TLS or to a loopback address.
        ca_file: PEM certificates to trust for `https://`.
        timeout: Seconds for one request, with its retries.
        shard: On a sharded cluster, the shard that heights and `public_keys` refer to. If it is given, `keys` and
            `nearest` see only that shard, and the keys of other shards are refused.

    Raises:
        ConnectionError: No node responds.
        PermissionError: The token is missing or wrong.
    """
    if not 0 < timeout <= 86400:
        raise ValueError(f"timeout: got {timeout}, expected more than 0 and at most 86400 seconds")
    if shard is not None:
        shard = integer("shard", shard, 0, 65535)
    if isinstance(token, str):
        token = _unix_text(token).rstrip("\n")
    urls = [url] if isinstance(url, str) else list(url)
    ledger = Ledger.__new__(Ledger)
    ledger._attach(_native.Store.connect(urls, token, ca_file, timedelta(seconds=timeout), shard), ", ".join(urls))
    return ledger


def verify_proof(proof: str, key: str, trust: str | Iterable[str]) -> Proven:
    """Checks a proof from `Ledger.prove` offline, and returns what it shows about `key`.

    `trust` holds the public keys, as a list or one per line. A majority of them must have signed.
    Prefer `Ledger.key_file`: with bare keys the result holds for that chain only, which may be the wrong shard.

    Raises:
        ValueError: The proof is altered, is about another key, or lacks the signatures.

    >>> ledger = Ledger(None)
    >>> _ = ledger.put("balance", "70")
    >>> verify_proof(ledger.prove("balance"), "balance", trust=ledger.key_file())
    Proven(value=b'70', height=1)
    """
    if not isinstance(proof, str):
        raise TypeError(f"proof: got {type(proof).__name__}, expected str")
    keys = trust if isinstance(trust, str) else "\n".join(trust)
    return Proven(*_native.verify_proof(_unix_text(proof), key, _unix_text(keys)))


def _unix_text(text: str) -> str:
    """Removes the byte order mark and the carriage returns that Windows programs add to a file."""
    return text.removeprefix("\ufeff").replace("\r\n", "\n")


def _height(at: int | None, name: str = "at") -> int | None:
    return None if at is None else integer(name, at, 0, 2**64 - 1)


def _rule(rule: Rule) -> dict[str, object]:
    if not isinstance(rule, Rule):
        raise TypeError(f"rule: got {type(rule).__name__}, expected Rule")
    return {**rule._asdict(), "shape": dict(rule.shape)}


def _count(k: int) -> int:
    return integer("k", k, 1, 10_000)
