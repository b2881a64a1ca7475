"""The vector stores for LangChain and LlamaIndex."""

import uuid

import pytest
from langchain_tests.integration_tests import VectorStoreIntegrationTests
from llama_index.core import Document, MockEmbedding, StorageContext, VectorStoreIndex
from llama_index.core.schema import TextNode
from llama_index.core.vector_stores import MetadataFilter, MetadataFilters, VectorStoreQuery
from nodes import everywhere

from tensorchain import langchain, llama_index


class TestLangChainStandard(VectorStoreIntegrationTests):
    @pytest.fixture(params=["directory", "url", "sharded_url"])
    def vectorstore(self, request):
        ledger = request.getfixturevalue(request.param)
        return langchain.TensorChainVectorStore(self.get_embeddings(), ledger, uuid.uuid4().hex)


def test_langchain_filters_and_reads_an_earlier_state(tmp_path):
    model, years = VectorStoreIntegrationTests.get_embeddings(), [{"year": 2020}, {"year": 2024}]
    store = langchain.TensorChainVectorStore.from_texts(["old", "new"], model, years, ledger=tmp_path)
    retriever = store.as_retriever(search_kwargs={"k": 1, "filter": {"year": {"$gt": 2021}}})
    assert [found.page_content for found in retriever.invoke("old")] == ["new"]
    assert len(store.max_marginal_relevance_search("old", 2)) == 2
    earlier = langchain.TensorChainVectorStore(model, store.ledger, at=store.ledger.height)
    store.delete(filter={})
    assert retriever.invoke("old") == []
    [(found, relevance)] = earlier.similarity_search_with_relevance_scores("old", 1)
    assert (found.metadata, relevance) == (years[0], pytest.approx(1))
    with pytest.raises(ValueError, match="read-only"):
        earlier.add_texts(["late"])


@everywhere
def test_llama_index_inserts_retrieves_and_deletes(ledger):
    name = uuid.uuid4().hex
    store = llama_index.TensorChainVectorStore(ledger, name)
    documents = [Document(id_=str(year), text=f"in {year}", metadata={"year": year}) for year in (2020, 2024)]
    context, model = StorageContext.from_defaults(vector_store=store), MockEmbedding(embed_dim=3)
    index = VectorStoreIndex.from_documents(documents, context, embed_model=model)
    recent = index.as_retriever(filters=MetadataFilters(filters=[MetadataFilter(key="year", operator=">", value=2021)]))
    assert [(found.text, found.metadata) for found in recent.retrieve("when")] == [("in 2024", {"year": 2024})]
    earlier = llama_index.TensorChainVectorStore(ledger, name, at=ledger.collection(name).state())
    index.delete_ref_doc("2024")
    assert recent.retrieve("when") == []
    assert len(VectorStoreIndex.from_vector_store(earlier, model).as_retriever().retrieve("when")) == 2


@pytest.mark.parametrize(
    ("operator", "value", "ids"),
    [
        ("any", ["x", "z"], "ab"),
        ("all", ["x", "y"], "b"),
        ("contains", "y", "b"),
        ("nin", ["y"], "acd"),
        ("is_empty", None, "cd"),
    ],
)
def test_llama_index_operators(ledger, operator, value, ids):
    store = llama_index.TensorChainVectorStore(ledger, uuid.uuid4().hex)
    tags = {"a": {"tags": ["x"]}, "b": {"tags": ["x", "y"]}, "c": {"tags": []}, "d": {}}
    store.add([TextNode(id_=id, embedding=[1.0], metadata=metadata) for id, metadata in tags.items()])
    filters = MetadataFilters(filters=[MetadataFilter(key="tags", operator=operator, value=value)])
    assert store.query(VectorStoreQuery([1.0], 10, filters=filters)).ids == list(ids)
