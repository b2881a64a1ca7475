"""Quantisation to int8 and back."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from . import _native
from ._engine import engine
from ._inputs import Matrix, as_dense, choice, from_dlpack

_MODES = ("symmetric", "minmax")


class Int8Rows(NamedTuple):
    """Codes, and a scale and offset for each row."""

    codes: NDArray[np.int8]
    scales: NDArray[np.float32]
    offsets: NDArray[np.float32]
    mode: str


def quantize_int8(X: Matrix, mode: str = "symmetric", *, threads: int | None = None, device: str = "cpu") -> Int8Rows:
    """Rounds dense rows to one byte for each value. The error is at most half a scale, plus float32 rounding.

    In the mode ``symmetric`` a value is ``code * scale``. In ``minmax`` it is ``offset + (code + 128) * scale``.

    >>> import tensorchain as tc
    >>> quantized = tc.quantize_int8([[254, -100, 2.5]])
    >>> quantized.codes.tolist(), quantized.scales.tolist()
    ([[127, -50, 1]], [2.0])
    """
    rows, symmetric = as_dense("X", X), choice("mode", mode, _MODES) == "symmetric"
    codes = np.empty((rows.rows, rows.dim), np.int8)
    scales, offsets = _native.quantize_int8(engine(threads, device), rows, symmetric, codes.reshape(-1))
    return Int8Rows(codes, scales, offsets, mode)


def dequantize_int8(quantized: Int8Rows, *, threads: int | None = None, device: str = "cpu") -> NDArray[np.float32]:
    """The rows that the result of `quantize_int8` stands for.

    >>> import tensorchain as tc
    >>> tc.dequantize_int8(tc.quantize_int8([[254, -100, 2.5]])).tolist()
    [[254.0, -100.0, 2.0]]
    """
    if not isinstance(quantized, Int8Rows):
        raise TypeError(f"quantized: got {type(quantized).__name__}, expected Int8Rows as quantize_int8 returns")
    symmetric = choice("mode", quantized.mode, _MODES) == "symmetric"
    codes = np.ascontiguousarray(from_dlpack("codes", quantized.codes))
    if codes.dtype != np.int8 or codes.ndim != 2:
        raise TypeError(f"codes: got {codes.dtype} of shape {codes.shape}, expected a matrix of int8")
    scales = np.array(from_dlpack("scales", quantized.scales), np.float32)
    offsets = np.array(from_dlpack("offsets", quantized.offsets), np.float32)
    if not scales.shape == offsets.shape == (len(codes),):
        raise ValueError(f"scales and offsets: got shapes {scales.shape} and {offsets.shape}, expected ({len(codes)},)")
    out = np.empty(codes.shape, np.float32)
    _native.dequantize_int8(
        engine(threads, device), codes.reshape(-1), codes.shape[1], scales, offsets, symmetric, out.reshape(-1)
    )
    return out
