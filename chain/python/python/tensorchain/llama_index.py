"""A vector store for LlamaIndex. It needs the extra `llama-index`."""

from __future__ import annotations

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

from ._frameworks import Metric, Place, Target

if TYPE_CHECKING:
    from collections.abc import Sequence

    from ._documents import Document, When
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
    "contains": "$eq",
}


class TensorChainVectorStore(BasePydanticVectorStore):
    """Exact search in a collection, now or as of an earlier state.

    Args:
        ledger: A `Ledger`, a data directory, or the URL of a node.
        collection: The collection's name.
        metric: That of a new collection; cosine by default.
        at: Read this earlier state, and refuse writes. `query` takes it too.
    """

    stores_text: bool = True
    _target: Target = PrivateAttr()

    def __init__(
        self, ledger: Place, collection: str = "llama_index", *, metric: Metric | None = None, at: When | None = None
    ) -> None:
        super().__init__(stores_text=True)
        self._target = Target(ledger, collection, metric, at)

    @classmethod
    def class_name(cls) -> str:
        return "TensorChainVectorStore"

    @property
    def client(self) -> Ledger:
        """For proofs, and for other stores on the same directory."""
        return self._target.ledger

    def add(self, nodes: Sequence[BaseNode], **kwargs: Any) -> list[str]:
        ids, vectors = [node.node_id for node in nodes], [node.get_embedding() for node in nodes]
        if nodes:
            texts = [node.get_content(MetadataMode.NONE) for node in nodes]
            metadata = [node_to_metadata_dict(node, remove_text=True) for node in nodes]
            self._target.for_writing(len(vectors[0])).put_many(ids, vectors, texts, metadata)
        return ids

    def delete(self, ref_doc_id: str, **delete_kwargs: Any) -> None:
        self._delete({"ref_doc_id": ref_doc_id})

    def delete_nodes(
        self, node_ids: list[str] | None = None, filters: MetadataFilters | None = None, **delete_kwargs: Any
    ) -> None:
        if node_ids is not None or filters is not None and filters.filters:
            self._delete(_selection(node_ids, filters))

    def clear(self) -> None:
        self._delete({})

    def get_nodes(self, node_ids: list[str] | None = None, filters: MetadataFilters | None = None) -> list[BaseNode]:
        if (collection := self._target.existing()) is None:
            return []
        selection = _selection(node_ids, filters)
        return [_node(found) for found in collection.list(selection, at=self._target.at, with_vectors=True)]

    def query(self, query: VectorStoreQuery, *, at: When | None = None, **kwargs: Any) -> VectorStoreQueryResult:
        if query.mode != VectorStoreQueryMode.DEFAULT or query.query_embedding is None:
            raise ValueError(f"only a search by an embedding is supported, got the mode {query.mode.value}")
        # A retriever sends an empty list for no restriction.
        selection = _selection(query.node_ids or None, query.filters)
        if query.doc_ids:
            selection["ref_doc_id"] = {"$in": query.doc_ids}
        target, found = self._target, []
        if collection := target.existing() if at is None else target.ledger.collection(target.name, at=at):
            at = target.at if at is None else at
            found = collection.search(query.query_embedding, query.similarity_top_k, filter=selection, at=at)
        similarities = [target.similarity(document.score or 0.0) for document in found]
        return VectorStoreQueryResult([_node(document) for document in found], similarities, [d.id for d in found])

    def _delete(self, selection: dict[str, Any]) -> None:
        if (collection := self._target.for_deleting()) is not None:
            collection.delete(filter=selection)


def _selection(ids: list[str] | None, filters: MetadataFilters | None) -> dict[str, Any]:
    return ({} if ids is None else {"$id": {"$in": ids}}) | ({} if filters is None else _filter(filters))


def _filter(filters: MetadataFilters) -> dict[str, Any]:
    parts = [
        _filter(part) if isinstance(part, MetadataFilters) else _condition(part.key, part.operator.value, part.value)
        for part in filters.filters
    ]
    condition = "and" if filters.condition is None or not parts else filters.condition.value
    return {"$not": {"$or": parts}} if condition == "not" else {f"${condition}": parts}


def _condition(key: str, operator: str, value: Any) -> dict[str, Any]:
    if key.startswith("$"):
        raise ValueError(f"a filter cannot name the field {key!r}")
    if operator == "all":
        return {"$and": [{key: {"$eq": item}} for item in value]}
    if operator == "is_empty":
        # Every scalar but null and "" is in one of these.
        filled = [{"$gt": ""}, {"$gte": 0}, {"$lt": 0}, {"$in": [True, False]}]
        return {key: {"$not": {"$or": filled}}}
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
