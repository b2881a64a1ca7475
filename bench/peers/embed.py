"""Embeds each non-empty line of a text file and saves the vectors for `tensor-bench --data`.

    pip install numpy onnxruntime 'tokenizers>=1' huggingface_hub
    python bench/peers/embed.py sentences.txt embeddings.npy

The model is downloaded from Hugging Face. It must be a BERT-style encoder with an ONNX export and a `tokenizer.json`.
Each vector is the mean of the last hidden states of a line's tokens, scaled to unit length, as float32.
"""

import argparse
import sys
from pathlib import Path

import numpy as np

MODEL, WEIGHTS = "Xenova/all-MiniLM-L6-v2", "onnx/model.onnx"
BATCH = 32
MAX_TOKENS = 256
"""Longer lines are truncated."""


def embed(lines: list[str], model: str, weights: str) -> np.ndarray:
    """One unit vector for each line, in the order of the lines."""
    import onnxruntime
    from huggingface_hub import hf_hub_download
    from tokenizers import Padding, Tokenizer, Truncation

    tokenizer = Tokenizer.from_file(hf_hub_download(model, "tokenizer.json")).compile()
    session = onnxruntime.InferenceSession(hf_hub_download(model, weights), providers=["CPUExecutionProvider"])
    # Lines of similar length share a batch, so that little time goes into padding.
    order = np.argsort([len(line) for line in lines], kind="stable")
    batches = []
    for start in range(0, len(lines), BATCH):
        batch = [lines[at] for at in order[start : start + BATCH]]
        encoded = tokenizer.encode_batch(batch, padding=Padding(), truncation=Truncation(MAX_TOKENS))
        mask = np.array([line.attention_mask for line in encoded], np.int64)
        tensors = {
            "input_ids": np.array([line.ids for line in encoded], np.int64),
            "attention_mask": mask,
            "token_type_ids": np.zeros_like(mask),
        }
        states = session.run(None, {wanted.name: tensors[wanted.name] for wanted in session.get_inputs()})[0]
        sums = (states * mask[:, :, None]).sum(axis=1)
        batches.append((sums / np.linalg.norm(sums, axis=1, keepdims=True)).astype(np.float32))
        if sys.stderr.isatty():
            print(f"{start} of {len(lines)} lines", end="\r", file=sys.stderr)
    return np.concatenate(batches)[np.argsort(order)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("text", type=Path, help="UTF-8 text, one passage per line")
    parser.add_argument("out", type=Path, help="the .npy file to write")
    parser.add_argument("--model", default=MODEL, help="model name (default: %(default)s)")
    parser.add_argument("--weights", default=WEIGHTS, help="the model's ONNX file (default: %(default)s)")
    parser.add_argument("--prefix", default="", help='text to put before each line; E5 models expect "query: "')
    arguments = parser.parse_args()
    if arguments.out.suffix != ".npy" or not arguments.out.parent.is_dir():
        parser.error(f"{arguments.out} must be a .npy file in an existing directory")
    try:
        text = arguments.text.read_text(encoding="utf-8-sig")
    except (OSError, UnicodeDecodeError) as error:
        sys.exit(f"cannot read {arguments.text}: {error}")
    lines = [arguments.prefix + line.strip() for line in text.split("\n") if line.strip()]
    if not lines:
        sys.exit(f"{arguments.text} has no text")
    try:
        vectors = embed(lines, arguments.model, arguments.weights)
    except ImportError as error:
        sys.exit(f"{error}; run: pip install onnxruntime 'tokenizers>=1' huggingface_hub")
    except OSError as error:
        sys.exit(f"cannot load the model {arguments.model}: {error}")
    np.save(arguments.out, vectors)
    print(f"{arguments.out}: {vectors.shape[0]} x {vectors.shape[1]} float32")


if __name__ == "__main__":
    main()
