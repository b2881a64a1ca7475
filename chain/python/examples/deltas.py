"""Commits pairs of concurrent transactions whose deltas are sentence embeddings, and prints the verdicts.

    pip install ./chain/python huggingface_hub onnxruntime "tokenizers>=1"
    python deltas.py

The model is downloaded on first use.
"""

import numpy as np
from huggingface_hub import hf_hub_download
from numpy.typing import NDArray
from onnxruntime import InferenceSession
from tokenizers import Tokenizer

import tensorchain as tc

MODEL = "Xenova/all-MiniLM-L6-v2"
Vector = NDArray[np.float32]


class MiniLM:
    """The mean of a text's token vectors, at unit length."""

    def __init__(self) -> None:
        self.model = InferenceSession(hf_hub_download(MODEL, "onnx/model.onnx"))
        self.tokenizer = Tokenizer.from_file(hf_hub_download(MODEL, "tokenizer.json")).compile()

    def __call__(self, text: str) -> Vector:
        ids = np.array([self.tokenizer.encode(text, padding=None).ids])
        inputs = {"input_ids": ids, "attention_mask": np.ones_like(ids), "token_type_ids": np.zeros_like(ids)}
        mean: Vector = self.model.run(None, inputs)[0][0].mean(axis=0)
        return mean / np.float32(np.linalg.norm(mean))


def verdict(ledger: tc.Ledger, first: Vector, second: Vector) -> str:
    """Both transactions begin before either commits, and they write different keys."""
    ann, bob = ledger.transaction(), ledger.transaction()
    ann.put("task/ann", "...")
    ann.set_delta(first)
    bob.put("task/bob", "...")
    bob.set_delta(second)
    ann.commit()
    try:
        bob.commit()
    except tc.ConflictError:
        return "refused"
    return "committed"


def main() -> None:
    embed = MiniLM()
    request = embed("Refund order 1042, the parcel arrived damaged")
    record = '{{"type": "user", "name": "{}", "plan": "premium", "country": "Germany", "newsletter": true}}'
    is_open, is_closed = embed("The ticket is open"), embed("The ticket is closed")
    pairs = {
        "a near copy": (request, embed("Refund order 1042: the parcel has arrived damaged.")),
        "a change and its undoing": (is_closed - is_open, is_open - is_closed),
        "unrelated requests": (request, embed("Add a dark theme to the settings page")),
        "one request in other words": (request, embed("Give the customer their money back for broken delivery 1042")),
        "a contradiction": (embed("Install the printer driver"), embed("Remove the printer driver")),
        "another order, same words": (request, embed("Refund order 1043, the parcel arrived damaged")),
        "records of two users": (embed(record.format("Anna")), embed(record.format("Maria"))),
    }
    with tc.Ledger(None, dim=len(request), preset="dense") as ledger:
        for name, (first, second) in pairs.items():
            cosine = first @ second / (np.linalg.norm(first) * np.linalg.norm(second))
            print(f"{name:28}{cosine:5.2f}  {verdict(ledger, first, second)}")


if __name__ == "__main__":
    main()
