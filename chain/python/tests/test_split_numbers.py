"""The option that ignores all punctuation between digits, and the warning that suggests it."""

import subprocess
from pathlib import Path

import pytest
from nodes import TOOLS

import tensorchain as tc

pytestmark = pytest.mark.filterwarnings("error")

SPELLINGS = [
    ("555.1234", "555-1234"),
    ("030/123456", "030 123456"),
    ("12/3 Mill Road", "12-3 MILL ROAD"),
    ("Flat 2, 14 Mill Road", "Flat 2 14 Mill Road"),
]


@pytest.mark.parametrize("terms", ["trigrams", "words"])
@pytest.mark.parametrize(("first", "second"), SPELLINGS)
def test_python_names_the_option_that_makes_them_equal(first: str, second: str, terms: str) -> None:
    with pytest.warns(UserWarning, match="split_numbers=True"):
        assert tc.dedupe([first, second], 1, terms=terms).keep.all()
    with pytest.warns(UserWarning, match="split_numbers=True"):
        assert tc.match([first], [second], threshold=1, terms=terms).score.tolist() == []

    assert tc.dedupe([first, second], 1, terms=terms, split_numbers=True).removed.tolist() == [1]
    assert tc.match([first], [second], terms=terms, split_numbers=True).score.tolist() == [1]


@pytest.mark.parametrize(
    ("line", "rows", "rows_if_split"),
    [("dedupe a.txt", 8, 4), ("pairs a.txt", 0, 4), ("search a.txt a.txt", 8, 16)],
)
def test_the_commands_name_the_flag(line: str, rows: int, rows_if_split: int, tmp_path: Path) -> None:
    (tmp_path / "a.txt").write_text("".join(f"{first}\n{second}\n" for first, second in SPELLINGS))
    for flags, expected in ([], rows), (["--split-numbers"], rows_if_split):
        command = [*TOOLS, *line.split(), "--text", "--threshold", "1", "--out", "out.jsonl", *flags]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True)
        assert len((tmp_path / "out.jsonl").read_text().splitlines()) == expected
        assert ("--split-numbers" in done.stderr) == (not flags)


def test_the_option_is_not_suggested_for_other_numbers_or_equal_scores() -> None:
    texts = ["1.5 mg", "5.1 mg", "-1.5 mg", "1/5 cup", "555-1234", "555 1234"]
    assert tc.dedupe(texts, 1).removed.tolist() == [5]


def test_the_option_is_refused_where_it_has_no_effect() -> None:
    for data, options in (["a"], {"shingles": 2}), (["a"], {"terms": "sets"}), ([[1.5]], {}):
        with pytest.raises(ValueError, match="split_numbers: "):
            tc.dedupe(data, 1, split_numbers=True, **options)
