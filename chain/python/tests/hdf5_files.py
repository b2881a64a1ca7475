"""Writes HDF5 files with seeded layouts, filters and types, through h5py's low-level interface."""

import random
from pathlib import Path
from typing import Any

import h5py
import numpy as np
from h5py import h5d, h5p, h5s, h5t, h5z

Shape = tuple[int, ...]


def custom_float(size: int, exponent: int, mantissa: int, offset: int = 0) -> Any:
    """A float of `size` bytes. The other arguments count bits."""
    stored = h5t.IEEE_F64LE.copy()
    stored.set_fields(offset + mantissa + exponent, offset + mantissa, exponent, offset, mantissa)
    stored.set_offset(offset)
    stored.set_precision(1 + exponent + mantissa)
    stored.set_size(size)
    stored.set_ebias(2 ** (exponent - 1) - 1)
    return stored


def padded_integer(base: Any, precision: int, offset: int) -> Any:
    stored = base.copy()
    stored.set_precision(precision)
    stored.set_offset(offset)
    return stored


STANDARD_TYPES = ["f2", "f4", "f8", "i1", "i2", "i4", "i8", "u1", "u2", "u4", "u8"]
TYPES = {name: h5t.py_create(name) for name in STANDARD_TYPES} | {
    "bfloat16": custom_float(2, exponent=8, mantissa=7),
    "float20": custom_float(4, exponent=6, mantissa=13, offset=7),
    "float_with_subnormals": custom_float(2, exponent=4, mantissa=11),
    "int12": padded_integer(h5t.STD_I16LE, precision=12, offset=0),
    "int17": padded_integer(h5t.STD_I32LE, precision=17, offset=4),
    "uint10": padded_integer(h5t.STD_U16LE, precision=10, offset=3),
}


def _shape(rng: random.Random) -> Shape:
    # Thousands of chunks give an index several levels or pages.
    rows = 600 if rng.random() < 0.03 else rng.randint(1, 30)
    columns = rng.randint(1, 12)
    if rng.random() < 0.7:
        return (rows, columns)
    return rng.choice([(rows,), (1, rows, columns), (rows, 1, columns), (rows, columns, 1)])


def _max_shape(rng: random.Random, shape: Shape) -> Shape:
    return tuple(rng.choice([length, length, length + rng.randint(1, 9), h5s.UNLIMITED]) for length in shape)


def _add_filters(rng: random.Random, properties: Any, type_name: str) -> None:
    packs_bits = rng.random() < 0.3
    if packs_bits and type_name not in STANDARD_TYPES:
        properties.set_filter(h5z.FILTER_NBIT, h5z.FLAG_OPTIONAL)
    elif packs_bits and type_name in ("f4", "f8"):
        properties.set_scaleoffset(h5z.SO_FLOAT_DSCALE, 2)
    elif packs_bits and type_name != "f2":
        properties.set_scaleoffset(h5z.SO_INT, 0)

    if rng.random() < 0.4:
        properties.set_shuffle()

    compression = rng.choice(["gzip", "lzf", "szip", None])
    suits_szip = type_name in STANDARD_TYPES and not packs_bits and np.prod(properties.get_chunk()) >= 8
    if compression == "gzip":
        properties.set_deflate(rng.randint(0, 9))
    elif compression == "lzf":
        properties.set_filter(h5z.FILTER_LZF, h5z.FLAG_OPTIONAL)
    elif compression == "szip" and suits_szip and "szip" in h5py.filters.encode:
        properties.set_szip(rng.choice([h5z.SZIP_EC_OPTION_MASK, h5z.SZIP_NN_OPTION_MASK]), 8)

    if rng.random() < 0.3:
        properties.set_fletcher32()


def _create(rng: random.Random, file: h5py.File) -> h5py.Dataset:
    type_name = rng.choice(list(TYPES))
    stored = TYPES[type_name].copy()
    stored.set_order(rng.choice([h5t.ORDER_LE, h5t.ORDER_BE]))
    if rng.random() < 0.1:
        stored.commit(file.id, b"shared_type")

    shape = _shape(rng)
    max_shape = shape
    properties = h5p.create(h5p.DATASET_CREATE)
    if rng.random() < 0.8:
        max_shape = _max_shape(rng, shape)
        is_one_chunk = rng.random() < 0.2
        properties.set_chunk(shape if is_one_chunk else tuple(rng.randint(1, min(limit, 8)) for limit in max_shape))
        if rng.random() < 0.7:
            _add_filters(rng, properties, type_name)
    else:
        properties.set_layout(rng.choice([h5d.COMPACT, h5d.CONTIGUOUS]))
    if rng.random() < 0.3:
        properties.set_alloc_time(h5d.ALLOC_TIME_EARLY)
    if rng.random() < 0.3:
        properties.set_fill_value(np.array(7.0))

    return h5py.Dataset(h5d.create(file.id, b"rows", stored, h5s.create_simple(shape, max_shape), properties))


def generate(seed: int, path: Path) -> None:
    """Writes the array `rows`. It may be written only in part, and resized afterwards."""
    rng = random.Random(seed)
    options = {
        "libver": rng.choice(["earliest", "v108", "v110", "latest", "latest"]),
        "userblock_size": rng.choice([None, None, 512]),
        "track_order": rng.random() < 0.3,
    }
    with h5py.File(path, "w", **options) as file:
        dataset = _create(rng, file)
        # Few distinct values make the chunks compressible.
        pool = [0.003, *(rng.uniform(-100, 100) for _ in range(rng.choice([2, 100])))]
        values = np.random.default_rng(seed).choice(pool, dataset.shape)
        first_row = rng.choice([0, 0, rng.randint(0, len(values))])
        dataset[first_row:] = values[first_row:]

        # When HDF5 2.0 shrinks a chunk that SZIP could not compress, it can store a wrong filter mask.
        is_resizable = dataset.chunks and dataset.ndim <= 2 and dataset.compression != "szip"
        if is_resizable and rng.random() < 0.3:
            dataset.resize([rng.randint(1, limit or 40) for limit in dataset.maxshape])
        if rng.random() < 0.1:
            # Only netCDF gives this attribute a meaning.
            dataset.attrs["_FillValue"] = -9.0
