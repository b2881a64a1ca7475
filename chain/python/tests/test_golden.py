"""Golden digests: every build of the package gives the same bytes, on every platform and at every CPU level."""

import hashlib
from collections.abc import Callable, Iterable

import numpy as np
import pytest
from numpy.typing import ArrayLike

import tensorchain as tc

# From a hash, so that they do not depend on NumPy's generators. The shape fills no tile or vector exactly.
BYTES = np.frombuffer(hashlib.shake_128(b"golden").digest(2_049 * 97), np.uint8).reshape(2_049, 97)
ROWS = (BYTES.astype(np.float32) - 128) / np.float32(37)
SPARSE = np.where(BYTES > 220, ROWS, np.float32(0))


def fields(result: object, names: str) -> list[ArrayLike]:
    return [getattr(result, name) for name in names.split()]


CASES: dict[str, Callable[[str], Iterable[ArrayLike]]] = {
    "cosine": lambda device: tc.search(ROWS, ROWS[:65], device=device),
    "dot": lambda device: tc.search(ROWS, ROWS[:1], metric="dot", device=device),
    "l2": lambda device: tc.search(ROWS, ROWS[:65], metric="l2", device=device),
    "jaccard": lambda device: tc.search(SPARSE, SPARSE[:65], metric="jaccard", device=device),
    "hamming": lambda device: tc.search(BYTES, BYTES[:65], metric="hamming", packed=True, device=device),
    "pairs": lambda device: fields(tc.pairs(ROWS[:513], threshold=0.3, device=device), "indptr indices data"),
    "distances": lambda device: [tc.distances(ROWS[:65], device=device)],
    "kmeans": lambda device: fields(tc.kmeans(ROWS, 17, max_iter=5, seed=0, device=device), "centers labels"),
    "int8": lambda device: fields(tc.quantize_int8(ROWS, device=device), "codes scales"),
    "conflicts": lambda device: fields(tc.conflicts(ROWS[:65, :5], device=device), "left right rules"),
}
DIGESTS = {
    "cosine": "db5c480c72d9a547",
    "dot": "7e988e06e82808fa",
    "l2": "a864305681e25f79",
    "jaccard": "c77c256588547afe",
    "hamming": "a190ff4d438720dc",
    "pairs": "23dadefffa5f318c",
    "distances": "9ffbd1e01e2103d2",
    "kmeans": "faf3c87778868d97",
    "int8": "8cdfac305ba5e073",
    "conflicts": "2bd982cdc739c62d",
}


def digest(arrays: Iterable[ArrayLike]) -> str:
    return hashlib.sha256(b"".join(np.asarray(array, "<f8").tobytes() for array in arrays)).hexdigest()[:16]


@pytest.mark.parametrize("device", ["scalar", "cpu"])
@pytest.mark.parametrize("case", CASES)
def test_the_result_has_the_recorded_digest(case: str, device: str) -> None:
    assert digest(CASES[case](device)) == DIGESTS[case]
