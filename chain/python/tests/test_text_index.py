"""`TextIndex`: its scores by their definition and beside those of `match`, and its pickles."""

import math
import pickle
import random
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from pathlib import Path

import numpy as np
import pandas as pd
import pytest

import tensorchain as tc

FIXTURES = Path(__file__).parents[3] / "tests" / "fixtures"
WORDS = ["red", "fox", "Müller", "muller", "oslo", "north", "street", "東京都", "1.5", "5.1", "acme", "inc"]


def phrases(count, words, seed):
    chance = random.Random(seed)
    return [", ".join(chance.choices(words, k=chance.randrange(5))) for _ in range(count)]


TEXTS = phrases(80, WORDS, 1)
QUERIES = phrases(30, [*WORDS, "foxes", "rome", "zebra"], 2)


def triples(found):
    return list(zip(found.left.tolist(), found.right.tolist(), found.score.tolist(), strict=True))


def firms():
    """The table in the fixture."""
    prices = [Decimal("1.50"), Decimal("2.00"), Decimal("1.50")]
    return pd.DataFrame({"name": ["Müller AG", "Globex", None], "price": prices})


@pytest.mark.parametrize(
    "options", [{}, {"terms": "words"}, {"terms": "sets"}, {"fold_accents": True, "split_numbers": True}]
)
def test_a_text_of_the_list_has_the_scores_of_match_within_the_list(options):
    found = tc.TextIndex(TEXTS, **options).match(TEXTS, threshold=0.3)
    expected = triples(tc.match(TEXTS, threshold=0.3, **options))
    assert [pair for pair in triples(found) if pair[0] < pair[1]] == expected != []
    assert found.left_text == [TEXTS[row] for row in found.left]
    assert found.right_text == [TEXTS[row] for row in found.right]


@pytest.mark.parametrize("k", [None, 2])
def test_sets_score_as_in_match_of_two_lists(k):
    found = tc.TextIndex(TEXTS, terms="sets").match(QUERIES, threshold=0.3, k=k)
    assert triples(found) == triples(tc.match(QUERIES, TEXTS, threshold=0.3, k=k, terms="sets")) != []


def cosine(a, b, counted):
    def row(text):
        frequencies = Counter(word for other in counted for word in set(other.split()))
        counts = Counter(text.split())
        return {word: counts[word] * (1 + math.log((1 + len(counted)) / (1 + frequencies[word]))) for word in counts}

    dot = sum(weight * row(b).get(word, 0) for word, weight in row(a).items())
    return dot / math.hypot(*row(a).values()) / math.hypot(*row(b).values())


def test_match_of_two_lists_differs_only_by_counting_the_queries():
    texts = ["red fox", "red hen", "fox fox cub"]
    query = "red fox of of rome"
    prepared = tc.TextIndex(texts, terms="words").match(query, threshold=0.01)
    direct = tc.match([query], texts, terms="words", threshold=0.01)

    assert prepared.score == pytest.approx([cosine(query, text, texts) for text in texts], rel=1e-6)
    assert direct.score == pytest.approx([cosine(query, text, [*texts, query]) for text in texts], rel=1e-6)


@pytest.mark.parametrize("terms", ["trigrams", "sets"])
def test_concurrent_lookups_give_the_results_of_one_batch(terms):
    index = tc.TextIndex(TEXTS, terms=terms)
    with ThreadPoolExecutor(4) as pool:
        alone = list(pool.map(lambda query: triples(index.match(query, threshold=0.2, k=3)), QUERIES))

    together = triples(index.match(QUERIES, threshold=0.2, k=3, threads=1))
    assert together == [(left, right, score) for left, pairs in enumerate(alone) for _, right, score in pairs] != []


def test_products_of_rows_are_the_scores():
    index = tc.TextIndex(TEXTS)
    found = index.match(QUERIES, threshold=0.0001)
    scores = np.zeros((len(QUERIES), len(index)))
    scores[found.left, found.right] = found.score
    np.testing.assert_allclose((index.rows(QUERIES) @ index.rows().T).toarray(), scores, atol=1e-6)


def test_the_vocabulary_names_the_columns():
    index = tc.TextIndex([["a", "b"], [], ["c"]], terms="sets")
    assert index.vocabulary() == ["a", "b", "c"]
    assert index.rows().toarray().tolist() == [[1, 1, 0], [0, 0, 0], [0, 0, 1]]
    assert index.rows([["x", "c", "y"], ["a"]]).toarray().tolist() == [[0, 0, 1], [1, 0, 0]]


@pytest.mark.parametrize("terms", ["trigrams", "sets"])
@pytest.mark.parametrize("texts", [[], [None, ""]])
def test_empty_lists_and_texts_match_nothing(texts, terms):
    index = tc.TextIndex(texts, terms=terms)
    assert triples(index.match(["", None, "fox"])) == triples(index.match([])) == []
    assert index.rows("fox").shape == (1, 0)


def test_errors_of_a_spreadsheet_match_nothing_on_either_side():
    with pytest.warns(UserWarning, match="texts: rows with an error"):
        index = tc.TextIndex(["#REF!", "ref"])
    with pytest.warns(UserWarning, match="queries: rows with an error"):
        assert triples(index.match(["#REF!", "ref"])) == [(1, 1, 1.0)]


def test_the_index_keeps_its_own_texts():
    texts = ["acme"]
    index = tc.TextIndex(texts)
    texts[0] = "globex"
    assert index.match("acme").right_text == ["acme"]


def test_a_pickle_keeps_the_options_and_the_names_and_types_of_columns():
    with pytest.warns(UserWarning, match="first text is missing"):
        index = tc.TextIndex(firms(), weights=[2, 1], fold_accents=True)
    queries = pd.DataFrame({"price": [1.5, 1.5], "name": ["MULLER AG", "Globe"]})
    expected = triples(index.match(queries, threshold=0.01))
    assert expected[0] == (0, 0, 1.0)

    for stored in pickle.dumps(index), (FIXTURES / "text-index-v1.pickle").read_bytes():
        assert triples(pickle.loads(stored).match(queries, threshold=0.01)) == expected


def test_a_later_format_is_refused():
    index = tc.TextIndex(TEXTS)
    with pytest.raises(ValueError, match="format version 3, expected 1 to 2"):
        index.__setstate__({**index.__getstate__(), "version": 3})


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda: tc.TextIndex("acme"), "texts: got 'acme', expected a list"),
        (lambda: tc.TextIndex(TEXTS, terms="letters"), "terms: got 'letters'"),
        (lambda: tc.TextIndex(TEXTS, weights=[0]), "weights: got the weight 0"),
        (lambda: tc.TextIndex(TEXTS, weights=["heavy"]), "weights"),
        (lambda: tc.TextIndex(firms()[:2], weights=[2, 1]).match("acme"), "one for each column of queries"),
        (lambda: tc.TextIndex(TEXTS).match("acme", k=0), "k: got 0"),
        (lambda: tc.TextIndex(TEXTS).match("acme", threshold=0), "threshold: got 0"),
    ],
)
def test_bad_arguments_are_named(call, message):
    with pytest.raises((TypeError, ValueError), match=message):
        call()


def test_a_percentage_as_the_threshold_is_refused():
    with pytest.raises(ValueError, match="at most 1"):
        tc.TextIndex(TEXTS).match(TEXTS, threshold=80)
