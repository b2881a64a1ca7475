"""A vector store for LangChain. It needs the extra `langchain`."""

from __future__ import annotations

import asyncio
import uuid
from typing import TYPE_CHECKING, Any

import numpy as np
from langchain_core.documents import Document
from langchain_core.vectorstores import VectorStore
from langchain_core.vectorstores.utils import maximal_marginal_relevance

from ._documents import check_rows
from ._frameworks import Metric, Place, Target, similarity

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from langchain_core.embeddings import Embeddings
    from typing_extensions import Self

    from . import _documents
    from ._documents import Collection, Filter, When
    from ._ledger import Ledger

__all__ = ["TensorChainVectorStore"]


class TensorChainVectorStore(VectorStore):
    """Exact search in a collection, now or as of an earlier state.

    Searches take `filter`, as `Collection.search` does, and `at`. Async calls run in LangChain's executor.

    Args:
        embedding: The model. Its first vector gives a new collection its dimension.
        ledger: A `Ledger`, a data directory, the URL of a node, or a list of URLs to fail over between.
        collection: The collection's name.
        metric: That of a new collection; cosine by default.
        at: Read this earlier state, and refuse writes.
        token: The bearer token for a node.
    """

    def __init__(
        self,
        embedding: Embeddings,
        ledger: Place,
        collection: str = "langchain",
        *,
        metric: Metric | None = None,
        at: When | None = None,
        token: str | None = None,
    ) -> None:
        self._embedding = embedding
        self._target = Target(ledger, collection, metric, at, token)

    @property
    def embeddings(self) -> Embeddings:
        return self._embedding

    @property
    def ledger(self) -> Ledger:
        """For proofs, and for other stores on the same directory."""
        return self._target.ledger

    def close(self) -> None:
        """Releases the directory or the connections, unless the store was given a `Ledger`."""
        self._target.close()

    @classmethod
    def from_texts(
        cls,
        texts: list[str],
        embedding: Embeddings,
        metadatas: list[dict[str, Any]] | None = None,
        *,
        ids: list[str] | None = None,
        **kwargs: Any,
    ) -> Self:
        store = cls(embedding, **kwargs)
        store.add_texts(texts, metadatas, ids=ids)
        return store

    def add_texts(
        self,
        texts: Iterable[str],
        metadatas: list[dict[str, Any]] | None = None,
        *,
        ids: Sequence[str | None] | None = None,
        **kwargs: Any,
    ) -> list[str]:
        """Writes texts, in place of those with the same ids. One without an id gets a random one."""
        all_texts = list(texts)
        names = [id or str(uuid.uuid4()) for id in ([None] * len(all_texts) if ids is None else ids)]
        # Before the model runs, which may take long and cost money.
        metadata = list(metadatas or [{}] * len(all_texts))
        check_rows(names, all_texts, metadata)
        self._target.check_writable()
        if all_texts:
            vectors = self._embedding.embed_documents(all_texts)
            self._target.write(len(vectors[0]), lambda found: found.put_many(names, vectors, all_texts, metadata))
        return names

    def delete(self, ids: list[str] | None = None, *, filter: Filter | None = None, **kwargs: Any) -> bool:
        """Deletes by ids or by a filter. The filter {} deletes all."""
        self._target.delete(lambda found: found.delete(ids, filter=filter))
        return True

    def get_by_ids(self, ids: Sequence[str], /) -> list[Document]:
        return self._target.read(lambda collection, at: [_document(found) for found in collection.get_many(ids, at=at)])

    def similarity_search(self, query: str, k: int = 4, **kwargs: Any) -> list[Document]:
        return self.similarity_search_by_vector(self._embedding.embed_query(query), k, **kwargs)

    def similarity_search_by_vector(self, embedding: list[float], k: int = 4, **kwargs: Any) -> list[Document]:
        return [_document(found) for found in self._search(embedding, k, **kwargs)]

    def similarity_search_with_score(self, query: str, k: int = 4, **kwargs: Any) -> list[tuple[Document, float]]:
        """The score is the cosine, the dot product or the Euclidean distance."""
        nearest = self._search(self._embedding.embed_query(query), k, **kwargs)
        return [(_document(found), found.score or 0.0) for found in nearest]

    def max_marginal_relevance_search(
        self, query: str, k: int = 4, fetch_k: int = 20, lambda_mult: float = 0.5, **kwargs: Any
    ) -> list[Document]:
        vector = self._embedding.embed_query(query)
        return self.max_marginal_relevance_search_by_vector(vector, k, fetch_k, lambda_mult, **kwargs)

    def max_marginal_relevance_search_by_vector(
        self, embedding: list[float], k: int = 4, fetch_k: int = 20, lambda_mult: float = 0.5, **kwargs: Any
    ) -> list[Document]:
        nearest = self._search(embedding, fetch_k, with_vectors=True, **kwargs)
        vectors = [np.asarray(found.vector).tolist() for found in nearest]
        return [
            _document(nearest[at]) for at in maximal_marginal_relevance(np.array(embedding), vectors, lambda_mult, k)
        ]

    def _select_relevance_score_fn(self) -> Callable[[float], float]:
        metrics = self._target.read(lambda collection, _: [collection.metric]) or ["cosine"]
        return lambda score: _relevance(metrics[0], score)

    # These use the metric of the state that was searched, which `at` may name.
    def _similarity_search_with_relevance_scores(
        self, query: str, k: int = 4, **kwargs: Any
    ) -> list[tuple[Document, float]]:
        return self.similarity_search_with_score(query, k, as_relevance=True, **kwargs)

    async def _asimilarity_search_with_relevance_scores(
        self, query: str, k: int = 4, **kwargs: Any
    ) -> list[tuple[Document, float]]:
        return await asyncio.to_thread(self._similarity_search_with_relevance_scores, query, k, **kwargs)

    def _search(
        self,
        vector: list[float],
        k: int,
        *,
        filter: Filter | None = None,
        at: When | None = None,
        with_vectors: bool = False,
        as_relevance: bool = False,
    ) -> list[_documents.Document]:
        def search(collection: Collection, at: When | None) -> list[_documents.Document]:
            nearest = collection.search(vector, k, filter=filter, at=at, with_vectors=with_vectors)
            if as_relevance:
                return [found._replace(score=_relevance(collection.metric, found.score)) for found in nearest]
            return nearest

        return self._target.read(search, at)


def _relevance(metric: str, score: float | None) -> float:
    return min(1.0, max(0.0, similarity(metric, score)))


def _document(found: _documents.Document) -> Document:
    return Document(id=found.id, page_content=found.text, metadata=found.metadata)
