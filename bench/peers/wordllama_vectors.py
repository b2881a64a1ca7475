"""Embeds texts with WordLlama's static token vectors (MIT), which its package contains."""

import importlib.metadata
from pathlib import Path

import numpy as np


def mean_token_vectors(lines: list[str]) -> np.ndarray:
    """One row of 256 columns for each line."""
    from safetensors.numpy import load_file
    from tokenizers import Tokenizer

    package = Path(str(importlib.metadata.distribution("wordllama").locate_file("wordllama")))
    tokenizer = Tokenizer.from_file(str(package / "tokenizers/l2_supercat_tokenizer_config.json")).compile()
    table = load_file(package / "weights/l2_supercat_256.safetensors")["embedding.weight"].astype(np.float32)

    rows = np.empty((len(lines), table.shape[1]), np.float32)
    for row, line in zip(rows, lines, strict=True):
        row[:] = table[tokenizer.encode(line, add_special_tokens=False).ids].mean(axis=0)
    return rows
