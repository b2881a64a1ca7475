from typing import final

import numpy as np
from numpy.typing import NDArray
from typing_extensions import Self

from ._inputs import Rows
from ._search import Lists

__version__: str

@final
class Engine:
    def __new__(cls, threads: int, device: str, gpu: int) -> Self: ...

def build_info() -> tuple[str, list[str], int, bool, bool]: ...
def last_run() -> tuple[str, str, int, float, str | None] | None: ...
def reserve(results: int) -> None: ...
def search(engine: Engine, corpus: Rows, queries: Rows, metric: str, k: int | None, threshold: str | None) -> Lists: ...
def conflicts(
    engine: Engine, rows: Rows, keys: list[list[int]] | None, thresholds: list[str]
) -> tuple[list[str], list[NDArray[np.int64]]]: ...
def quantize_int8(
    engine: Engine, rows: Rows, symmetric: bool, codes: NDArray[np.int8]
) -> tuple[NDArray[np.float32], NDArray[np.float32]]: ...
def dequantize_int8(
    engine: Engine,
    codes: NDArray[np.int8],
    dim: int,
    scales: NDArray[np.float32],
    offsets: NDArray[np.float32],
    symmetric: bool,
    out: NDArray[np.float32],
) -> None: ...
def read(
    path: str, column: str | None, columns: list[str], id_column: str | None
) -> tuple[
    tuple[int, int],
    NDArray[np.float32],
    tuple[NDArray[np.uintp], NDArray[np.uint32]] | None,
    list[str] | None,
    list[str],
]: ...
