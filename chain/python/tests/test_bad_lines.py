"""`--skip-bad-lines` leaves out the lines of JSON Lines that are no rows, whether the file streams or is loaded."""

import gzip
import subprocess
from pathlib import Path

import pytest
from corpora import FLAGS, RECORDS, as_lines, dedupe, read_folder
from tables import TOOLS, run

import tensorchain as tc

BAD_LINES = [b'{"body": "cut\n', b'{"body": "\xff"}\n', b"[1]\n", b"null\n"]
WARNING = "bad lines are left out (5 in all): line 2 of a.jsonl is not a valid JSON row; line 4 of a.jsonl is not UTF-8"
# Row 3 is a copy of row 1.
CLEAN = {"a.jsonl": as_lines(RECORDS[:3]), "b.jsonl.gz": as_lines(RECORDS[4:6])}


@pytest.fixture(autouse=True)
def corpus(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("corpus").mkdir()
    Path("corpus/a.jsonl").write_bytes(b"".join(as_lines([RECORDS[at]]) + bad for at, bad in enumerate(BAD_LINES)))
    Path("corpus/b.jsonl.gz").write_bytes(gzip.compress(as_lines(RECORDS[4:6]) + b'{"body": "the last'))


def test_a_bad_line_is_an_error_that_names_the_option() -> None:
    assert "--skip-bad-lines" in dedupe("corpus --out clean/", code=1).stderr
    with pytest.raises(ValueError, match="skip_bad_lines=True"):
        tc.dedupe_files("corpus", 0.8, text="body")


@pytest.mark.parametrize("mode", ["", "--memory 1MiB --threads 3", "--chains"])
def test_bad_lines_are_counted_and_get_no_number_and_no_copy(mode: str) -> None:
    command = f"dedupe corpus {FLAGS} {mode} --skip-bad-lines"
    answer = run(".", f"{command} --out clean/")
    [warning] = answer["warnings"]
    assert warning.startswith(WARNING)
    assert [(row["row"], row["kept"]) for row in answer["results"]] == [(3, 1)]
    assert read_folder("clean") == CLEAN

    run(".", f"{command} --out clean.jsonl")
    assert Path("clean.jsonl").read_bytes() == b"".join(CLEAN.values())


@pytest.mark.parametrize("mode", ["", "--memory 1MiB"])
def test_pairs_skips_bad_lines(mode: str) -> None:
    Path("test.jsonl").write_bytes(as_lines([RECORDS[3]]))
    flags = "--text body --shingles 5 --threshold 1 --skip-bad-lines --unmatched-left clean/"
    [warning] = run(".", f"pairs corpus test.jsonl {flags} {mode}")["warnings"]
    assert warning.startswith(WARNING)
    assert read_folder("clean") == CLEAN


def test_a_line_that_is_too_long_is_skipped() -> None:
    Path("long.jsonl").write_bytes(as_lines([RECORDS[0], {"body": "x" * (65 << 20)}, RECORDS[1]]))
    assert "line 2 is too long" in dedupe("long.jsonl --skip-bad-lines --out clean.jsonl").stderr
    assert Path("clean.jsonl").read_bytes() == as_lines(RECORDS[:2])


def test_python_skips_bad_lines_of_texts_and_of_vectors() -> None:
    with pytest.warns(UserWarning, match="5 in all"):
        tc.dedupe_files("corpus", 0.8, text="body", out="clean", skip_bad_lines=True)
    assert read_folder("clean") == CLEAN

    Path("vectors.jsonl").write_text("[1, 2]\n[3,\n[5, 6]\n")
    with pytest.warns(UserWarning, match="line 2 is not a valid JSON row"):
        assert tc.read("vectors.jsonl", skip_bad_lines=True).tolist() == [[1, 2], [5, 6]]


def test_a_cut_archive_is_still_an_error() -> None:
    shard = Path("corpus/b.jsonl.gz")
    shard.write_bytes(shard.read_bytes()[:-20])
    assert "truncated" in dedupe("corpus --skip-bad-lines --out clean/", code=1).stderr


@pytest.mark.parametrize("path", ["bad", "bad/a.jsonl"])
@pytest.mark.parametrize(
    "command",
    [
        "search {}",
        "search {} --text body",
        f"dedupe {{}} {FLAGS} --out clean.jsonl",
        f"dedupe {{}} {FLAGS} --memory 1MiB --out clean.jsonl",
    ],
)
def test_an_input_of_bad_lines_only_is_refused_with_their_defects(command: str, path: str) -> None:
    Path("bad").mkdir()
    Path("bad/a.jsonl").write_bytes(b"".join(BAD_LINES[:2]))
    arguments = [*TOOLS, *command.format(path).split(), "--skip-bad-lines"]
    done = subprocess.run(arguments, capture_output=True, encoding="utf-8", check=False)
    assert done.returncode == 1
    assert "the file has no rows; bad lines are left out (2 in all): line 1" in done.stderr
