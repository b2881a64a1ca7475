"""Asks a question through LangChain, changes the documents, and gets and proves the first answer again.

    pip install './chain/python[langchain]' huggingface_hub onnxruntime "tokenizers>=1"
    python retrieval.py docs "How do I erase a value for good?"

The documents are the paragraphs of the Markdown files in a folder. The model is downloaded on first use.
"""

import argparse
import tempfile
from datetime import datetime, timezone
from pathlib import Path

import numpy as np
from huggingface_hub import hf_hub_download
from langchain_core.documents import Document
from langchain_core.embeddings import Embeddings
from onnxruntime import InferenceSession
from tokenizers import Tokenizer, Truncation

import tensorchain as tc
from tensorchain.langchain import TensorChainVectorStore

MODEL = "Xenova/all-MiniLM-L6-v2"


class MiniLM(Embeddings):
    """The mean of a text's token vectors."""

    def __init__(self) -> None:
        self.model = InferenceSession(hf_hub_download(MODEL, "onnx/model.onnx"))
        self.tokenizer = Tokenizer.from_file(hf_hub_download(MODEL, "tokenizer.json")).compile()

    def embed_query(self, text: str) -> list[float]:
        ids = np.array([self.tokenizer.encode(text, padding=None, truncation=Truncation(256)).ids])
        inputs = {"input_ids": ids, "attention_mask": np.ones_like(ids), "token_type_ids": np.zeros_like(ids)}
        return self.model.run(None, inputs)[0][0].mean(axis=0).tolist()

    def embed_documents(self, texts: list[str]) -> list[list[float]]:
        return [self.embed_query(text) for text in texts]


def paragraphs(folder: Path) -> list[Document]:
    return [
        Document(text, id=f"{page.stem}#{number}", metadata={"page": page.stem, "words": len(text.split())})
        for page in sorted(folder.rglob("*.md"))
        for number, text in enumerate(page.read_text(encoding="utf-8").split("\n\n"))
        if text[:1].isalpha()
    ]


def repeat_and_prove(ledger: tc.Ledger, documents: list[Document], question: str) -> None:
    store, long = TensorChainVectorStore(MiniLM(), ledger, "manual"), {"words": {"$gte": 20}}
    store.add_documents(documents)
    then = datetime.now(timezone.utc)
    first = store.similarity_search(question, filter=long)

    store.add_texts(["This paragraph has been withdrawn."], ids=[first[0].id])
    store.delete(filter={"page": first[1].metadata["page"]})
    assert not any(document in first[:2] for document in store.similarity_search(question, filter=long))
    assert store.similarity_search(question, filter=long, at=then) == first

    for document in first:
        proof, keys = ledger.collection("manual").prove(document.id, at=then), ledger.key_file()
        # This needs no ledger: only the proof, and keys that the reader trusts.
        proved, height = tc.verify_document(proof, "manual", document.id, keys)
        assert (proved.text, proved.metadata) == (document.page_content, document.metadata)
        print(f"{document.id}, proved at height {height}:\n{document.page_content}\n")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", type=Path)
    parser.add_argument("question")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory, tc.Ledger(directory) as ledger:
        repeat_and_prove(ledger, paragraphs(arguments.folder), arguments.question)


if __name__ == "__main__":
    main()
