"""A long column does not drown the first one, which names the row."""

import pickle
from pathlib import Path

import pandas as pd
import pytest
from tables import run

import tensorchain as tc

pytestmark = pytest.mark.filterwarnings("error")

DELIVERY = (
    "Orders leave our warehouse on the next working day. You may send back anything unused within a month, and we mend "
    "every fault at no cost for two years."
)
PRODUCTS = pd.DataFrame(
    {
        "name": ["Garden fork, oak handle", "Zinc watering can", "Garden fork with oak handle"],
        "description": [DELIVERY, DELIVERY, "Four steel tines for clay."],
    }
)


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    PRODUCTS.to_csv("a.csv", index=False)


def pairs_of(found: tc.Matches) -> list[tuple[int, int]]:
    return list(zip(found.left.tolist(), found.right.tolist(), strict=True))


def test_products_match_by_their_names() -> None:
    assert pairs_of(tc.match(PRODUCTS, weights=[1, 1])) == [(0, 1)]
    assert pairs_of(tc.match(PRODUCTS)) == [(0, 2)]
    assert tc.groups(PRODUCTS, 0.6).labels.tolist() == [0, 1, 0]


def test_the_command_states_its_weights_and_has_the_scores_of_python() -> None:
    command = "pairs a.csv --text name,description --threshold 0.6"
    answer = run(".", command)
    assert answer["warnings"] == []
    assert [pair["score"] for pair in answer["results"]] == tc.match(PRODUCTS).score.tolist()

    weights = ",".join(map(str, answer["inputs"][0]["text_weights"]))
    assert run(".", f"{command} --text-weights {weights}")["results"] == answer["results"]


def test_the_second_table_may_have_another_order_or_only_names() -> None:
    assert pairs_of(tc.match(PRODUCTS, PRODUCTS[["description", "name"]][1:2])) == [(1, 0)]
    assert pairs_of(tc.match(PRODUCTS, ["Zinc watering can"])) == [(1, 0)]

    Path("b.txt").write_text("Zinc watering can\n")
    [pair] = run(".", "pairs a.csv b.txt --text name,description --threshold 0.6")["results"]
    assert pair["left"] == 1


def test_an_index_keeps_its_weights() -> None:
    built = tc.TextIndex(PRODUCTS)
    for index in built, pickle.loads(pickle.dumps(built)):
        assert pairs_of(index.match(PRODUCTS[:1])) == [(0, 0), (0, 2)]
        assert pairs_of(index.match("Zinc watering can")) == [(0, 1)]
        assert pairs_of(index.match(PRODUCTS[1:2].assign(size="XL"))) == [(0, 1)]


def test_an_index_of_the_first_format_keeps_its_equal_weights() -> None:
    index = tc.TextIndex(PRODUCTS)
    options = {"terms": "trigrams", "fold_accents": False, "weights": None, "split_numbers": False}
    index.__setstate__({**index.__getstate__(), "version": 1, "options": options})
    assert pairs_of(index.match(PRODUCTS[:1])) == [(0, 0), (0, 1)]


@pytest.mark.parametrize(
    "table",
    [
        PRODUCTS[["description", "name"]],
        pd.DataFrame({"name": ["Ada", "Al"], "address": ["14 Orchard Way, Upper Slaughter, Gloucestershire"] * 2}),
    ],
)
def test_a_long_first_column_and_an_address_keep_their_weight(table: pd.DataFrame) -> None:
    assert tc.match(table).score.tolist() == tc.match(table, weights=[1, 1]).score.tolist() != []


@pytest.mark.parametrize("terms", [None, "trigrams", "words"])
@pytest.mark.parametrize("chains", [False, True])
def test_a_duplicate_needs_the_name_and_the_long_column(terms: str | None, chains: bool) -> None:
    table = pd.concat([PRODUCTS, PRODUCTS[1:2].assign(name="Watering can (zinc)")])
    assert tc.dedupe(table, 0.6, terms=terms, chains=chains).removed.tolist() == [3]

    table.to_csv("a.csv", index=False)
    flags = ("" if terms is None else f"--terms {terms}") + " --chains" * chains
    run(".", f"dedupe a.csv --text name,description --threshold 0.6 --out b.csv {flags}")
    assert pd.read_csv("b.csv").equals(PRODUCTS)
