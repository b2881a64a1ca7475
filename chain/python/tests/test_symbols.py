"""A symbol is a word, and punctuation is none."""

import pytest

import tensorchain as tc

pytestmark = pytest.mark.filterwarnings("error")


@pytest.mark.parametrize(
    "texts",
    [
        ["What is 12 + 7?", "What is 12 * 7?", "What is 12 - 7?", "What is 12 / 7?"],
        ["What is 12+7?", "What is 12*7?", "What is 12-7?"],
        ["that was 😀", "that was 😡"],
        ["age <18", "age >18"],
        ["age <18", "age <=18"],
        ["age ≤18", "age ≥18"],
        ["age 18+", "age 18"],
        ["x != 1", "x = 1"],
        ["fee $100", "fee €100"],
        ["fee 100 ₹", "fee 100 £"],
        ["fee -€5", "fee €5"],
        ["fee 5%", "fee 5"],
        ["grade \N{EN DASH}40", "grade 40"],
        ["balance 1000-", "balance 1000"],
        ["balance (100)", "balance 100"],
        ["rating A-", "rating A"],
        ["BBB\N{MINUS SIGN} stable", "BBB stable"],
    ],
)
@pytest.mark.parametrize("reading", [{"terms": "trigrams"}, {"terms": "words"}, {"shingles": 5}])
def test_texts_with_other_symbols_differ(texts: list[str], reading: dict) -> None:
    assert tc.dedupe(texts, 1, **reading).keep.all()


@pytest.mark.parametrize(
    "texts",
    [
        ["Smith-Jones", "Smith Jones"],
        ["Smith- Jones", "Smith - Jones"],
        ["COVID-19", "covid 19"],
        ["+49 30 1234", "49 30 1234"],
        ["100 €", "€100"],
        ["age >=18", "age ≥ 18"],
        ["rating A-", "Rating A\N{EN DASH}"],
        ["Oslo | Rome", "Rome | Oslo"],
    ],
)
def test_texts_with_other_punctuation_are_equal(texts: list[str]) -> None:
    assert tc.dedupe(texts, 1).removed.tolist() == [1]
