"""Checks and packs rows of bits."""

from __future__ import annotations

from typing import Any

import numpy as np
from numpy.typing import NDArray

from ._inputs import METRICS, Matrix, Rows, as_numbers, check_metric, comparable, is_sparse, read_sides

_MAX_BITS = 2**25


def check_any_metric(metric: Any, packed: bool) -> str:
    """The metric of a function that also takes rows of bits."""
    if packed and metric not in ("hamming", "jaccard"):
        raise ValueError(f"metric: got {metric!r}, expected 'hamming' or 'jaccard' with packed=True")
    return check_metric(metric, (*METRICS, "hamming"))


def as_bits(name: str, data: Matrix, metric: str, packed: bool, *, vector: bool = False) -> tuple[Rows, NDArray[Any]]:
    """The packed rows, and the matrix that was given."""
    if is_sparse(data):
        raise TypeError(f"{name}: got a sparse matrix, expected dense rows of bits; convert it with .toarray()")
    if packed and isinstance(data, bytes):
        data = np.frombuffer(data, np.uint8)
    array = as_numbers(name, data, vector=vector)
    if packed and array.dtype not in (np.uint8, np.int8):
        raise TypeError(
            f"{name}: got dtype {array.dtype}, expected uint8 with packed=True, as numpy.packbits gives it, or int8"
        )
    if not packed and array.dtype != bool:
        ones = array == 1
        if (others := array != ones).any():
            row, column = divmod(int(others.argmax()), array.shape[1])
            raise ValueError(
                f"{name}: row {row}, column {column}: got {array[row, column]}, expected a Boolean, 0 or 1 for the "
                "metric 'hamming'; for bytes of eight bits each, pass packed=True"
            )
        array = ones

    bits = np.ascontiguousarray(array if packed else np.packbits(array, axis=1)).view(np.uint8)
    # Signed binary embeddings are bytes minus 128. That flips one bit in every row, which no Hamming distance notices.
    if array.dtype == np.int8 and metric != "hamming":
        bits = bits ^ np.uint8(128)
    return Rows(name, len(bits), bits.shape[1], bits, packed=True), array


def comparable_bits(
    first: tuple[str, Matrix], second: tuple[str, Matrix] | None, metric: str, packed: bool, *, vector: bool = False
) -> tuple[Rows, Rows]:
    """Two named arguments, or one twice, as packed rows of one width."""
    first, second = read_sides(first, second)
    left, left_array = as_bits(*first, metric, packed)
    if second is None:
        return left, left

    right, right_array = as_bits(*second, metric, packed, vector=vector)
    if right_array.dtype != left_array.dtype:
        raise TypeError(f"{right.name}: got dtype {right_array.dtype}, expected {left_array.dtype} as in {left.name}")

    got = right_array.shape[1]
    expected = left_array.shape[1]
    if got != expected:
        width = f"a width of {got} bytes" if packed else f"{got} columns"
        raise ValueError(f"{right.name}: got {width}, expected {expected} as in {left.name}")
    return left, right


def searchable(
    first: tuple[str, Matrix], second: tuple[str, Matrix] | None, metric: str, packed: bool, *, vector: bool = False
) -> tuple[Rows, Rows]:
    """The two sides of a search, as bits where the metric allows: packing costs far less than a sparse copy."""
    are_sets = metric == "jaccard" and _is_boolean(first[1]) and (second is None or _is_boolean(second[1]))
    if packed or metric == "hamming" or are_sets:
        return comparable_bits(first, second, metric, packed, vector=vector)
    return comparable(first, second, metric, vector=vector)


def _is_boolean(data: Matrix) -> bool:
    return type(data) is np.ndarray and data.dtype == bool and data.ndim > 0 and data.shape[-1] <= _MAX_BITS
