"""A vector store for LlamaIndex. It needs the extra `llama-index`."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

from llama_index.core.bridge.pydantic import PrivateAttr
from llama_index.core.schema import BaseNode, MetadataMode, TextNode
from llama_index.core.vector_stores.types import (
    BasePydanticVectorStore,
    MetadataFilters,
    VectorStoreQuery,
    VectorStoreQueryMode,
    VectorStoreQueryResult,
)
from llama_index.core.vector_stores.utils import metadata_dict_to_node, node_to_metadata_dict

from ._documents import IDS, parts
from ._frameworks import Metric, Place, Target, similarity

if TYPE_CHECKING:
    from collections.abc import Sequence

    from ._documents import Collection, Document, When
    from ._ledger import Ledger

__all__ = ["TensorChainVectorStore"]

OPERATORS = {
    "==": "$eq",
    "!=": "$ne",
    ">": "$gt",
    ">=": "$gte",
    "<": "$lt",
    "<=": "$lte",
    "in": "$in",
    "nin": "$nin",
    "any": "$in",
    "contains": "$contains",
}


class TensorChainVectorStore(BasePydanticVectorStore):
    """Exact search in a collection, now or as of an earlier state. Async calls run in a thread.

    Args:
        ledger: A `Ledger`, a data directory, the URL of a node, or a list of URLs to fail over between.
        collection: The collection's name.
        metric: That of a new collection; cosine by default.
        at: Read this earlier state, and refuse writes. `query` takes it too.
        token: The bearer token for a node.
    """

    stores_text: bool = True
    _target: Target = PrivateAttr()

    def __init__(
        self,
        ledger: Place,
        collection: str = "llama_index",
        *,
        metric: Metric | None = None,
        at: When | None = None,
        token: str | None = None,
    ) -> None:
        super().__init__(stores_text=True)
        self._target = Target(ledger, collection, metric, at, token)

    @classmethod
    def class_name(cls) -> str:
        return "TensorChainVectorStore"

    @property
    def client(self) -> Ledger:
        """For proofs, and for other stores on the same directory."""
        return self._target.ledger

    def close(self) -> None:
        """Releases the directory or the connections, unless the store was given a `Ledger`."""
        self._target.close()

    def add(self, nodes: Sequence[BaseNode], **kwargs: Any) -> list[str]:
        ids, vectors = [node.node_id for node in nodes], [node.get_embedding() for node in nodes]
        if nodes:
            texts = [node.get_content(MetadataMode.NONE) for node in nodes]
            metadata = [node_to_metadata_dict(node, remove_text=True) for node in nodes]
            self._target.write(len(vectors[0]), lambda found: found.put_many(ids, vectors, texts, metadata))
        return ids

    def delete(self, ref_doc_id: str, **delete_kwargs: Any) -> None:
        self._target.delete(lambda found: found.delete(filter={"ref_doc_id": ref_doc_id}))

    def delete_nodes(
        self, node_ids: list[str] | None = None, filters: MetadataFilters | None = None, **delete_kwargs: Any
    ) -> None:
        if node_ids is not None or filters is not None and filters.filters:
            self._target.delete(lambda found: [found.delete(filter=part) for part in _selections(node_ids, filters)])

    def clear(self) -> None:
        self._target.delete(lambda found: found.delete(filter={}))

    def get_nodes(self, node_ids: list[str] | None = None, filters: MetadataFilters | None = None) -> list[BaseNode]:
        def read(collection: Collection, at: When | None) -> list[BaseNode]:
            selections = _selections(node_ids, filters)
            at = collection.state() if at is None and len(selections) > 1 else at
            return [_node(found) for part in selections for found in collection.list(part, at=at, with_vectors=True)]

        return self._target.read(read)

    def query(self, query: VectorStoreQuery, *, at: When | None = None, **kwargs: Any) -> VectorStoreQueryResult:
        if query.mode != VectorStoreQueryMode.DEFAULT or query.query_embedding is None:
            raise ValueError(f"only a search by an embedding is supported, got the mode {query.mode.value}")
        vector, k = query.query_embedding, query.similarity_top_k

        def search(collection: Collection, at: When | None) -> list[tuple[float, Document]]:
            # A retriever sends an empty list for no restriction.
            selections = _selections(query.node_ids or None, query.filters)
            selections = _restricted(selections, "ref_doc_id", query.doc_ids or None)
            at = collection.state() if at is None and len(selections) > 1 else at
            nearest = {
                found.id: found for part in selections for found in collection.search(vector, k, filter=part, at=at)
            }
            scored = [(similarity(collection.metric, found.score), found) for found in nearest.values()]
            return scored if len(selections) == 1 else sorted(scored, key=lambda pair: (-pair[0], pair[1].id))[:k]

        scored = self._target.read(search, at)
        nodes, ids = [_node(found) for _, found in scored], [found.id for _, found in scored]
        return VectorStoreQueryResult(nodes, [score for score, _ in scored], ids)

    async def async_add(self, nodes: Sequence[BaseNode], **kwargs: Any) -> list[str]:
        return await asyncio.to_thread(self.add, nodes, **kwargs)

    async def adelete(self, ref_doc_id: str, **delete_kwargs: Any) -> None:
        await asyncio.to_thread(self.delete, ref_doc_id, **delete_kwargs)

    async def adelete_nodes(
        self, node_ids: list[str] | None = None, filters: MetadataFilters | None = None, **delete_kwargs: Any
    ) -> None:
        await asyncio.to_thread(self.delete_nodes, node_ids, filters, **delete_kwargs)

    async def aclear(self) -> None:
        await asyncio.to_thread(self.clear)

    async def aget_nodes(
        self, node_ids: list[str] | None = None, filters: MetadataFilters | None = None
    ) -> list[BaseNode]:
        return await asyncio.to_thread(self.get_nodes, node_ids, filters)

    async def aquery(self, query: VectorStoreQuery, **kwargs: Any) -> VectorStoreQueryResult:
        return await asyncio.to_thread(self.query, query, **kwargs)


def _selections(ids: list[str] | None, filters: MetadataFilters | None) -> list[dict[str, Any]]:
    """Filters that together select these nodes, in the order of their ids."""
    return _restricted([{} if filters is None else _filter(filters)], "$id", ids)


def _restricted(selections: list[dict[str, Any]], field: str, values: list[str] | None) -> list[dict[str, Any]]:
    """One filter can list only so many values."""
    if values is None:
        return selections
    return [selection | {field: {"$in": part}} for part in parts(sorted(set(values)), IDS) for selection in selections]


def _filter(filters: MetadataFilters) -> dict[str, Any]:
    inner = [
        _filter(part) if isinstance(part, MetadataFilters) else _condition(part.key, part.operator.value, part.value)
        for part in filters.filters
    ]
    condition = "and" if filters.condition is None or not inner else filters.condition.value
    return {"$not": {"$or": inner}} if condition == "not" else {f"${condition}": inner}


def _condition(key: str, operator: str, value: Any) -> dict[str, Any]:
    if key.startswith("$"):
        raise ValueError(f"a filter cannot name the field {key!r}")
    if operator == "all":
        return {"$and": [{key: {"$eq": item}} for item in value]}
    if operator == "is_empty":
        return {key: {"$empty": True}}
    if operator not in OPERATORS:
        raise ValueError(f"the filter operator {operator} is not supported")
    return {key: {OPERATORS[operator]: value}}


def _node(found: Document) -> BaseNode:
    """A document that was written in another way becomes a plain text."""
    if "_node_content" in found.metadata:
        node = metadata_dict_to_node(found.metadata, found.text)
    else:
        node = TextNode(id_=found.id, text=found.text, metadata=found.metadata)
    node.embedding = None if found.vector is None else found.vector.tolist()
    return node
