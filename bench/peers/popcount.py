"""The usual method for fingerprints, compiled by Numba: count the shared bits of the rows whose size allows a match."""

from collections.abc import Callable
from typing import Any

import numpy as np
from numba import njit, types
from numba.extending import intrinsic

Scan = Callable[..., np.ndarray]


def popcount_instruction(context: Any, word: Any) -> Any:
    return types.int64(types.uint64), lambda context, builder, signature, arguments: builder.ctpop(arguments[0])


popcount = intrinsic(popcount_instruction)


def scans(words: int) -> tuple[Scan, Scan]:
    """A search and a join, compiled for rows of so many words. The rows must be sorted by size."""

    @njit(inline="always")
    def shared_bits(left: np.ndarray, i: int, right: np.ndarray, j: int) -> int:
        count = 0
        for word in range(words):
            count += popcount(left[np.uintp(i), word] & right[np.uintp(j), word])
        return count

    @njit(nogil=True)
    def top(rows: np.ndarray, sizes: np.ndarray, queries: np.ndarray, k: int) -> np.ndarray:
        ids = np.full((len(queries), k), -1)
        for query in range(len(queries)):
            size, scores, cutoff = shared_bits(queries, query, queries, query), np.zeros(k), 0.0
            middle = int(np.searchsorted(sizes, size))
            for start, end, step in (middle, len(rows), 1), (middle - 1, -1, -1):
                for row in range(start, end, step):
                    if min(size, sizes[row]) <= cutoff * max(size, sizes[row]):
                        break
                    shared = shared_bits(queries, query, rows, row)
                    union = size + sizes[row] - shared
                    if shared > cutoff * union:
                        worst = scores.argmin()
                        scores[worst], ids[query, worst] = shared / union, row
                        cutoff = scores.min()
        return ids

    @njit(nogil=True)
    def pairs(rows: np.ndarray, sizes: np.ndarray, start: int, end: int, threshold: float) -> np.ndarray:
        found, count = np.empty(((end - start) * end, 2), np.int32), 0
        for right in range(start, end):
            for left in range(np.searchsorted(sizes, int(threshold * sizes[right])), right):
                shared = shared_bits(rows, left, rows, right)
                if shared > (threshold - 1e-9) * (sizes[left] + sizes[right] - shared):
                    found[count, 0], found[count, 1] = left, right
                    count += 1
        return found[:count].copy()

    return top, pairs
