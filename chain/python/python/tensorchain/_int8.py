"""Quantisation to int8 and back."""

from __future__ import annotations

import numpy as np
from numpy.typing import NDArray

from . import _native
from ._engine import engine
from ._frames import column_names, components
from ._inputs import INT8_MODES, Int8Rows, Matrix, as_dense, choice, codes_and_scales, for_storage


def quantize_int8(X: Matrix, mode: str = "symmetric", *, threads: int | None = None, device: str = "auto") -> Int8Rows:
    """Rounds dense rows to one byte for each value. The error is at most half a scale, plus float32 rounding.

    In the mode ``symmetric`` a value is ``code * scale``. In ``minmax`` it is ``offset + (code + 128) * scale``.
    `search`, `pairs`, `kmeans` and the others take the result as the rows that it stands for.

    >>> import tensorchain as tc
    >>> quantized = tc.quantize_int8([[254, -100, 2.5]])
    >>> quantized.codes.tolist(), quantized.scales.tolist()
    ([[127, -50, 1]], [2.0])
    """
    X = components("X", X)
    rows = for_storage(as_dense("X", X, wide=True), column_names(X))
    symmetric = choice("mode", mode, INT8_MODES) == "symmetric"
    codes = np.empty((rows.rows, rows.dim), np.int8)
    scales, offsets = _native.quantize_int8(engine(threads, device), rows, symmetric, codes.reshape(-1))
    return Int8Rows(codes, scales, offsets, mode)


def dequantize_int8(quantized: Int8Rows, *, threads: int | None = None, device: str = "auto") -> NDArray[np.float32]:
    """The rows that the result of `quantize_int8` stands for.

    >>> import tensorchain as tc
    >>> tc.dequantize_int8(tc.quantize_int8([[254, -100, 2.5]])).tolist()
    [[254.0, -100.0, 2.0]]
    """
    if not isinstance(quantized, Int8Rows):
        raise TypeError(f"quantized: got {type(quantized).__name__}, expected Int8Rows as quantize_int8 returns")

    codes, (scales, offsets, symmetric) = codes_and_scales(quantized)
    out = np.empty(codes.shape, np.float32)
    _native.dequantize_int8(
        engine(threads, device), codes.reshape(-1), codes.shape[1], scales, offsets, symmetric, out.reshape(-1)
    )
    return out
