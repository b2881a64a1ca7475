"""`write FOLDER` makes the files of the README's examples. `check FILE` checks the deduplicated spreadsheet."""

import random
import string
import sys
from pathlib import Path

import numpy as np
import openpyxl

HEADER = ("id", "name")


def customers() -> list[tuple[int, str]]:
    """9,000 names, no two of which are similar."""
    rng = random.Random(0)
    return [(n, " ".join("".join(rng.choices(string.ascii_lowercase, k=9)) for _ in range(3))) for n in range(9_000)]


def write(folder: Path) -> None:
    """The spreadsheet repeats every ninth name in capitals and without its last letter."""
    book = openpyxl.Workbook()
    for row in [HEADER, *customers(), *((-1, name[:-1].upper()) for _, name in customers()[::9])]:
        book.active.append(row)
    book.save(folder / "customers.xlsx")
    rows = np.random.default_rng(0).standard_normal((2_000, 64), np.float32)
    rows[-10:] = rows[:10]
    np.save(folder / "embeddings.npy", rows)


def check(file: Path) -> None:
    """Exactly the repetitions are gone."""
    assert list(openpyxl.load_workbook(file).active.values) == [HEADER, *customers()]


if __name__ == "__main__":
    {"write": write, "check": check}[sys.argv[1]](Path(sys.argv[2]))
