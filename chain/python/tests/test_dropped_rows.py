"""`dedupe` gives each text the score that suits it, and drops a row only if it says nothing of its own."""

import json
import random
import subprocess
from pathlib import Path

import pandas as pd
import pytest
from corpora import as_lines, chat, random_text
from nodes import TOOLS
from tables import run

import tensorchain as tc

PROMPT = chat("")["messages"][0]["content"]
# Small tables go to a join, and large ones to the search that streaming uses.
SIZES = [8, 300]


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def dropped_by_command(flags):
    return [(row["row"], row["kept"]) for row in run(".", f"dedupe a.jsonl {flags} --out b.jsonl")["results"]]


def pairs_of(found):
    return list(zip(found.removed.tolist(), found.kept.tolist(), strict=True))


def assert_drops(records, threshold, expected, streams=True):
    """In the command and in Python, in memory and streamed."""
    Path("a.jsonl").write_bytes(as_lines(records))
    columns = ",".join(records[0])
    assert pairs_of(tc.dedupe(pd.DataFrame(records), threshold)) == expected
    assert dropped_by_command(f"--text {columns} --threshold {threshold}") == expected
    if streams:
        assert pairs_of(tc.dedupe_files("a.jsonl", threshold, text=columns)) == expected


def essay(seed):
    """Essays have the same few words, and so nearly the same trigrams."""
    return " ".join(random.Random(seed).choices(["river", "stone", "under", "light", "seven", "paper"], k=120))


def test_long_texts_get_shingles_and_names_beside_them_trigrams():
    texts = [essay(0), "Acme Tools Incorporated", essay(1), "Incorporated Acme Tool", essay(0) + " fin"]
    assert_drops([{"body": text} for text in texts], 0.8, [(3, 1), (4, 0)], streams=False)
    assert tc.dedupe(texts, 0.8, terms="trigrams").removed.tolist() == [2, 3, 4]
    assert tc.dedupe(texts, 0.8, shingles=5).removed.tolist() == [4]
    for options in ({"chains": True}, {"nearest": True}):
        found = tc.dedupe(texts, 0.8, **options)
        assert pairs_of(found) == [(3, 1), (4, 0)]
        assert found.score.tolist() == pytest.approx(tc.dedupe(texts, 0.8).score.tolist())

    answer = run(".", "dedupe a.jsonl --text body --threshold 0.8 --out b.jsonl")
    assert (answer["metric"], answer["long_text_metric"], answer["inputs"][0]["long_texts"]) == ("cosine", "jaccard", 3)
    assert answer["warnings"] == []


def test_the_summary_names_the_shingles_of_long_texts():
    assert_drops([{"body": essay(seed)} for seed in (0, 1, 2, 1)], 0.8, [(3, 1)])
    answer = run(".", "dedupe a.jsonl --text body --threshold 0.8 --out b.jsonl")
    assert (answer["metric"], answer["inputs"][0]["element_type"]) == ("jaccard", "hashed shingles")


def test_a_copy_is_found_across_the_limit_of_length():
    short = random_text(0)[:299].rpartition(" ")[0]
    long = f"{short} and something more"
    assert pairs_of(tc.dedupe([short, long], 0.8)) == pairs_of(tc.dedupe([long, short], 0.8)) == [(1, 0)]

    # The long text needs its kept row to stay, although that has the trigrams of the first.
    backwards = " ".join(reversed(short.split()))
    assert pairs_of(tc.dedupe([backwards, short, long], 0.8)) == [(2, 1)]


@pytest.mark.parametrize("count", [3, 300])
def test_chats_with_one_prompt_stay_and_their_copies_do_not(count):
    chats = [chat(f"What is {number} + 7?") for number in range(count - 1)] + [chat("What is 0 * 7?")]
    longer = {"messages": [*chats[0]["messages"], {"role": "user", "content": "Thanks"}]}
    edited = json.loads(json.dumps(chats[1]).replace(PROMPT, f"Today: {PROMPT}"))
    assert_drops([*chats, longer, edited, chats[2]], 0.8, [(count + 1, 1), (count + 2, 2)])

    for flags in ("messages.content", "messages --chains", "messages --terms words")[: 3 if count == 3 else 1]:
        assert dropped_by_command(f"--text {flags} --threshold 0.8") == [(count + 1, 1), (count + 2, 2)]


@pytest.mark.parametrize("count", SIZES)
def test_texts_with_one_template_stay_and_their_copies_do_not(count):
    texts = [f"{PROMPT} {random_text(seed, 20)}" for seed in range(2, count + 2)]
    copies = [texts[5].replace(" ", " new ", 1), f"{texts[6]} as it was first told elsewhere", texts[7]]
    assert_drops([{"body": text} for text in texts + copies], 0.8, [(count + at, 5 + at) for at in range(3)])


def test_many_exact_copies_do_not_make_a_template():
    texts = [PROMPT] * 9 + [f"{PROMPT} {random_text(0, 20)}"]
    assert_drops([{"body": text} for text in texts], 0.8, [(row, 0) for row in range(1, 10)])


def test_a_long_column_does_not_make_different_names_duplicates():
    names = ["Spade", "Watering can", "SPADE"]
    assert_drops([{"name": name, "terms": PROMPT} for name in names], 0.8, [(2, 0)])


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ("Amoxicillin oral suspension 250 mg", "Amoxicillin oral suspension 500 mg"),
        ("Amoxicillin oral suspension 1.5 mg", "Amoxicillin oral suspension 5.1 mg"),
        ("Opening balance of the account: -100", "Opening balance of the account: 100"),
        ("Please work out what 12 + 7 is", "Please work out what 12 * 7 is"),
        ("Voucher for the garden centre, $100", "Voucher for the garden centre, €100"),
    ],
)
def test_short_texts_with_other_numbers_or_symbols_stay(first, second):
    names = [first, second, second.upper(), second, second]
    assert_drops([{"name": name} for name in names], 0.5, [(2, 1), (3, 1), (4, 1)], streams=False)
    assert len(tc.match([first, second], threshold=0.5).left) == 1


@pytest.mark.parametrize(
    ("first", "second"),
    [
        (["BOLOGNA", "12 OZ"], ["BOLOGNA", "16 OZ"]),
        (["Peaches, dehydrated, sulfured, uncooked", "dry"], ["Apricots, dehydrated, sulfured, uncooked", "dry"]),
    ],
)
def test_records_with_another_quantity_or_word_stay_and_misspelt_ones_do_not(first, second):
    misspelt = [f"{second[0]}s", second[1]]
    rows = [{"name": name, "pack": pack} for name, pack in (first, second, misspelt)]
    assert_drops(rows, 0.3, [(2, 1)], streams=False)
    assert len(tc.match(pd.DataFrame(rows), threshold=0.3).left) == 3


def test_a_missing_number_keeps_a_row_but_a_bare_one_in_a_later_column_does_not():
    rows = [
        ["Amoxicillin suspension 250", "12"],
        ["Amoxicillin suspension", "12"],
        ["Amoxicillin suspension 250", "13"],
    ]
    assert_drops([{"name": name, "shelf": shelf} for name, shelf in rows], 0.6, [(2, 0)], streams=False)


def test_rows_with_swapped_cells_stay():
    rows = [
        ["flight", "Oslo", "Rome"],
        ["flight", "ROME", "Oslo"],
        ["rent", "100", ""],
        ["rent", "", "100"],
        ["ferry", "Kiel harbour", "Riga harbour"],
        ["Ferry", "harbour, Kiel", "Riga harbour"],
        ["flight", "ROME", "Oslo"],
    ]
    with pytest.warns(UserWarning, match="data: "):
        assert_drops([dict(zip("abc", row, strict=True)) for row in rows], 1, [(5, 4), (6, 1)], streams=False)


@pytest.mark.parametrize("flags", ["--text name", "--text name --shingles 2", "--sets name"])
def test_a_threshold_of_zero_is_refused_before_anything_is_written(flags):
    Path("a.jsonl").write_bytes(as_lines([{"name": "Acme"}, {"name": "Globex"}]))
    command = [*TOOLS, "dedupe", "a.jsonl", *flags.split(), "--threshold", "0", "--out", "b.jsonl"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (done.returncode, Path("b.jsonl").exists()) == (2, False)
    assert "any two texts reach it" in done.stderr

    with pytest.raises(ValueError, match="threshold: got 0, which any two texts reach"):
        tc.dedupe(["Acme", "Globex"], 0)
