"""`write FOLDER` stores a ledger and indexes. `check FOLDER` reads and changes them, possibly on another platform."""

import sys
from pathlib import Path

import numpy as np
import tensorchain as tc

ROWS = np.random.RandomState(0).randint(-99, 100, (3_000, 32), np.int32).astype(np.float32)
KEYS = [f"größe/{n}" for n in range(len(ROWS))]
KINDS = ["dense", "sparse", "lists", "graph"]


def write(folder: Path) -> None:
    """The search makes the ledger build its vector index too."""
    with tc.Ledger(folder / "ledger", dim=32, preset="dense") as ledger:
        ledger.put("text", "first\r\n")
        ledger.put_vectors(KEYS, ROWS)
        ledger.put("text", "second\n")
        ledger.nearest(ROWS[0])
        (folder / "trust").write_text(ledger.key_file())
    for kind in KINDS:
        index = tc.Index(32, sparse=kind == "sparse")
        index.add(ROWS)
        if kind in ("lists", "graph"):
            index.train(method=kind, max_k=10)
        index.save(folder / kind)


def check(folder: Path) -> None:
    """Each index is also saved over the file that it has mapped."""
    expected = tc.search(ROWS, ROWS[:5], device="scalar")[0]
    with tc.Ledger(folder / "ledger") as ledger:
        assert {change.value for change in ledger.history("text")} == {b"first\r\n", b"second\n"}
        assert [near.key for near in ledger.nearest(ROWS[0])] == [KEYS[row] for row in expected[0]]
        ledger.put("text", "third")
    with tc.Ledger(folder / "ledger") as ledger:
        assert tc.verify_proof(ledger.prove("text"), "text", (folder / "trust").read_text()).value == b"third"
    for kind in KINDS:
        index = tc.Index.open(folder / kind)
        assert np.array_equal(index.search(ROWS[:5])[0], expected)
        if kind in ("lists", "graph"):
            assert index.search(ROWS[:5], recall=0.9)[0][:, 0].tolist() == [0, 1, 2, 3, 4]
        index.remove([0])
        index.save(folder / kind)
        for changed in index, tc.Index.open(folder / kind):
            assert np.array_equal(changed.search(ROWS[:1], 9)[0][0], expected[0, 1:])


if __name__ == "__main__":
    {"write": write, "check": check}[sys.argv[1]](Path(sys.argv[2]))
