"""Collections of documents: a vector, a text and JSON metadata under one id."""

from __future__ import annotations

import base64
import builtins
import json
from collections.abc import Mapping
from datetime import date, datetime
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

from . import _native
from ._dlpack import from_dlpack
from ._frames import components
from ._inputs import Matrix, as_dense, integer
from ._requests import check_json, receipt, request
from ._transaction import Receipt, Transaction, as_vector, check_storable

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from numpy.typing import ArrayLike, NDArray

Filter = Mapping[str, Any]
When = int | str | date
"""A height; a time with its zone; the end of a date in UTC; or what `Collection.state` returned."""

# The limits of one request.
IDS = 1000
QUERIES = 256
RESULTS = 10_000


class Document(NamedTuple):
    """A document that was read.

    Attributes:
        vector: As it is stored, if it was asked for.
        score: In a search, the cosine, dot product or Euclidean distance.
        height: Of the block that wrote it; None if that is not known.
    """

    id: str
    text: str
    metadata: dict[str, Any]
    vector: NDArray[np.float32] | None = None
    score: float | None = None
    height: int | None = None
    shard: int | None = None


class Collection:
    """Documents whose vectors have one dimension. See `Ledger.create_collection`.

    Every read takes `at`, an earlier state, and most take a `filter` such as {"year": {"$gte": 2020}}.

    >>> from tensorchain import Ledger
    >>> notes = Ledger(None).create_collection("notes", 2)
    >>> _ = notes.put_many(["a", "b"], [[1, 0], [0, 1]], ["east", "north"], [{"year": 2020}, {"year": 2024}])
    >>> before = notes.state()
    >>> notes.delete(filter={"year": {"$gt": 2021}})
    1
    >>> [found.text for found in notes.search([0, 1], k=1)], [found.text for found in notes.search([0, 1], 1, at=before)]
    (['east'], ['north'])
    """

    def __init__(self, store: _native.Store, ledger: object, described: Mapping[str, Any]) -> None:
        # The ledger closes when it is collected.
        self._store, self._ledger = store, ledger
        self.name: str = described["name"]
        self.dim: int = described["dim"]
        self.metric: str = described["metric"]

    @property
    def prefix(self) -> str:
        """The start of its documents' keys, for rules and for `Ledger.history`."""
        return _key(self.name, "")

    def state(self) -> int | str:
        """Returns the present as a value for `at`: a height, or with shards a token."""
        at: int | str = self._ask("list_documents", {"filter": {"$id": {"$in": []}}})["at"]
        return at

    def put(
        self,
        id: str,
        vector: ArrayLike,
        text: str = "",
        metadata: Mapping[str, Any] | None = None,
        *,
        transaction: Transaction | None = None,
    ) -> Receipt | None:
        """Writes a document durably, or as part of a transaction. The vector is stored in 16-bit fixed point."""
        _check_contents(id, text, metadata)
        document = self._new(vector, text, metadata)
        if transaction is None:
            return receipt(self._ask("put_documents", [[_id(id), document]])[0])
        key = _key(self.name, _id(id))
        transaction.put(key, bytes.fromhex(request(self._store, "encode_document", [key, document])))
        return None

    def put_many(
        self,
        ids: Iterable[str],
        vectors: Matrix,
        texts: Iterable[str] | None = None,
        metadata: Iterable[Mapping[str, Any] | None] | None = None,
    ) -> builtins.list[Receipt]:
        """Checks all documents, then writes them in as many blocks as it takes. Only each block is atomic."""
        names = _ids(ids)
        vectors = components("vectors", vectors)
        matrix = as_dense("vectors", vectors, wide=True) if names else None
        columns: dict[str, Any] = {
            "vectors": [] if matrix is None else matrix.values,
            "texts": [""] * len(names) if texts is None else builtins.list(texts),
            "metadata": [None] * len(names) if metadata is None else builtins.list(metadata),
        }
        for name, column in columns.items():
            if len(column) != len(names):
                raise ValueError(f"{name}: got {len(column)}, expected {len(names)}, one for each id")
        check_rows(names, columns["texts"], columns["metadata"])
        documents = []
        for row, (id, *fields) in enumerate(zip(names, *columns.values(), strict=True)):
            try:
                documents.append([id, self._new(*fields)])
            except (TypeError, ValueError) as error:
                raise type(error)(f"row {row}: {error}") from None
        if matrix is not None:
            check_storable(vectors, matrix)
        return [receipt(done) for done in self._ask("put_documents", documents)]

    def update(self, id: str, *, text: str | None = None, metadata: Mapping[str, Any] | None = None) -> Receipt:
        """Changes a document's text or metadata atomically, and keeps its vector.

        The fields of `metadata` are merged into the document's, at every depth, and None removes a field.

        Raises:
            KeyError: There is no such document.
        """
        if text is None and metadata is None:
            raise TypeError("give a text, metadata or both")
        _check_contents(id, "" if text is None else text, metadata)
        done = self._ask("update_document", {"id": id, "text": text, "metadata": dict(metadata or {})})
        if done is None:
            raise KeyError(f"the collection {self.name} has no document {id!r}")
        return receipt(done)

    def get(self, id: str, *, at: When | None = None, transaction: Transaction | None = None) -> Document | None:
        """Returns a document with its vector, or None. In a transaction, the commit then depends on it."""
        if transaction is None:
            return next(iter(self.get_many([id], at=at, with_vectors=True)), None)
        if at is not None:
            raise ValueError("at: a transaction reads the state in which it began")
        key = _key(self.name, _id(id))
        document, state = _decoded(self.name, id, transaction.get(key)), transaction._state_of(key)
        if document is None or state is None:
            return document
        # A drop ends a document before it deletes its key, so the commit depends on the collection too.
        transaction.get(f"_collection:{self.name}")
        return document if request(self._store, "has_document", [self.name, id, state]) else None

    def get_many(
        self, ids: Iterable[str], *, at: When | None = None, with_vectors: bool = False
    ) -> builtins.list[Document]:
        """Returns those of these documents that exist, in this order, from one state."""
        names = _ids(ids)
        at = self.state() if at is None and len(names) > IDS else at
        found = {
            document.id: document
            for part in parts(names, IDS)
            for document in self.list({"$id": {"$in": part}}, at=at, with_vectors=with_vectors)
        }
        return [found[id] for id in names if id in found]

    def search(
        self,
        vector: ArrayLike,
        k: int = 10,
        *,
        filter: Filter | None = None,
        at: When | None = None,
        with_vectors: bool = False,
    ) -> builtins.list[Document]:
        """Returns exactly the `k` nearest of the documents that pass the filter. Ties go by id."""
        return self._search([_query(vector)], k, filter, at, with_vectors)[0]

    def search_many(
        self,
        vectors: Matrix,
        k: int = 10,
        *,
        filter: Filter | None = None,
        at: When | None = None,
        with_vectors: bool = False,
    ) -> builtins.list[builtins.list[Document]]:
        """Like `search` for each row of `vectors`, in one state, and faster."""
        queries = [_query(row) for row in as_dense("vectors", vectors).values]
        return self._search(queries, k, filter, at, with_vectors)

    def list(
        self, filter: Filter | None = None, *, at: When | None = None, with_vectors: bool = False
    ) -> Iterator[Document]:
        """Yields the documents that pass the filter, by id, from one state."""
        selection = {"filter": filter, "at": as_when(at), "with_vectors": with_vectors}
        while True:
            page = self._ask("list_documents", selection)
            yield from map(_document, page["documents"])
            if "next" not in page:
                return
            selection |= {"at": page["at"], "after": page["next"]}

    def count(self, filter: Filter | None = None, *, at: When | None = None) -> int:
        """Returns the number of documents that pass the filter."""
        return int(self._ask("count_documents", {"filter": filter, "at": as_when(at)})["count"])

    def delete(self, ids: Iterable[str] | None = None, *, filter: Filter | None = None) -> int:
        """Deletes the documents with these ids, or those that pass the filter, and returns their number.

        The filter {} passes all. Up to 500 are deleted atomically, and their history remains. In a transaction, delete
        the key `prefix + id`.
        """
        if (ids is None) == (filter is None):
            raise TypeError("give either ids or a filter")
        filters = [filter] if ids is None else [{"$id": {"$in": part}} for part in parts(_ids(ids), IDS)]
        return sum(int(self._ask("delete_documents", each)) for each in filters)

    def prove(self, id: str, *, at: When | None = None) -> str:
        """Returns a signed proof of a document or its absence, as text for `verify_document`."""
        key = _key(self.name, _id(id))
        return self._store.prove(key) if at is None else str(request(self._store, "prove_at", [key, as_when(at)]))

    def __repr__(self) -> str:
        return f"<Collection {self.name}, dim={self.dim}, metric={self.metric}>"

    def _ask(self, call: str, argument: object) -> Any:
        return request(self._store, call, [self.name, argument])

    def _new(self, vector: ArrayLike, text: str, metadata: Mapping[str, Any] | None) -> dict[str, object]:
        return {"vector": _encoded(vector, self.dim), "text": text, "metadata": dict(metadata or {})}

    def _search(
        self, queries: Sequence[str], k: int, filter: Filter | None, at: When | None, with_vectors: bool
    ) -> builtins.list[builtins.list[Document]]:
        k = integer("k", k, 1, RESULTS)
        search, results = {"k": k, "filter": filter, "at": as_when(at), "with_vectors": with_vectors}, []
        # The native module splits a request further if it has too many bytes for a node.
        for part in parts(queries, max(1, min(QUERIES, IDS // k))):
            found = self._ask("search_documents", {**search, "vectors": part})
            search["at"] = found["at"]
            results += [[_document(document) for document in documents] for documents in found["results"]]
        return results


def verify_document(proof: str, collection: str, id: str, trust: str | Iterable[str]) -> tuple[Document | None, int]:
    """Checks a proof from `Collection.prove` offline, as `verify_proof` does.

    Returns:
        The document, or None if it is absent, and the height of the state that is proved.
    """
    keys = trust if isinstance(trust, str) else "\n".join(trust)
    value, height = _native.verify_proof(proof, _key(collection, id), keys)
    return _decoded(collection, id, value), height


def check_rows(ids: Iterable[str], texts: Iterable[str], metadata: Iterable[Mapping[str, Any] | None]) -> None:
    """Raises an error that names the first row and field that JSON cannot hold."""
    for row, contents in enumerate(zip(ids, texts, metadata, strict=False)):
        try:
            _check_contents(*contents)
        except (TypeError, ValueError) as error:
            raise type(error)(f"row {row}: {error}") from None


def _check_contents(id: str, text: str, metadata: Mapping[str, Any] | None) -> None:
    if not isinstance(text, str):
        raise TypeError(f"text: got {type(text).__name__}, expected str")
    if not isinstance(metadata, Mapping | None):
        raise TypeError(f"metadata: got {type(metadata).__name__}, expected a dict")
    for name, string in ("id", _id(id)), ("text", text):
        if not string.isascii():
            check_json(name, string)
    if metadata:
        check_json("metadata", dict(metadata))


def as_when(at: When | None) -> int | str | None:
    if isinstance(at, datetime) and at.tzinfo is None:
        raise ValueError("at: the time has no zone; use datetime.now(timezone.utc), or astimezone()")
    if isinstance(at, date):
        return at.isoformat()
    return at if at is None or isinstance(at, str) else integer("at", at, 0, 2**64 - 1)


def _encoded(vector: ArrayLike, dim: int) -> str:
    return base64.b64encode(as_vector(vector, dim, "collection").astype("<f4").tobytes()).decode()


def _query(vector: ArrayLike) -> str:
    """The ledger checks its dimension, since another state may have another collection of this name."""
    vector = from_dlpack("vector", vector)
    return _encoded(vector, max(np.shape(vector), default=0))


def _key(collection: str, id: str) -> str:
    return f"_document:{collection}/{id}"


def _id(id: object) -> str:
    if not isinstance(id, str):
        raise TypeError(f"id: got {type(id).__name__}, expected str")
    return id


def _ids(ids: Iterable[str]) -> list[str]:
    if isinstance(ids, str):
        raise TypeError(f"ids: got {ids!r}, expected a list of strings")
    return [_id(id) for id in ids]


def parts(items: Sequence[str], size: int) -> list[Sequence[str]]:
    return [items[start : start + size] for start in range(0, len(items), size)]


def _document(found: Mapping[str, Any]) -> Document:
    vector = np.array(found["vector"], np.float32) if "vector" in found else None
    return Document(
        found["id"], found["text"], found["metadata"], vector, found.get("score"), found["height"], found.get("shard")
    )


def _decoded(collection: str, id: str, value: bytes | None) -> Document | None:
    found = None if value is None else _native.decode_document(_key(collection, id), value)
    return None if found is None else Document(id, found[0], json.loads(found[1]), np.array(found[2], np.float32))
