"""Documents on a directory, on one node and on two shards."""

import base64
import json
import operator
import random
import re
import subprocess
import uuid
from datetime import datetime, timezone

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from nodes import everywhere, node, run, unsharded

import tensorchain as tc

SCALARS = [
    None,
    True,
    False,
    -3,
    -0.5,
    0,
    1,
    1.0,
    2.5,
    2**53,
    2**53 + 1,
    1e300,
    "",
    "1",
    "a",
    "a\0",
    "ab",
    "é",
    "z" * 70,
]
FIELDS = ["a", "b", "c.d", "c.e"]
ORDERS = {"$gt": operator.gt, "$gte": operator.ge, "$lt": operator.lt, "$lte": operator.le}


def kind(value):
    return float if type(value) is int else type(value)


def values_at(value, path):
    """Those at a path, with each array before its elements."""
    if isinstance(value, list):
        return ([] if path else [value]) + [found for item in value for found in values_at(item, path)]
    if not path:
        return [value]
    return values_at(value[path[0]], path[1:]) if isinstance(value, dict) and path[0] in value else []


def holds(name, operand, values):
    if name in ("$ne", "$nin"):
        return not holds({"$ne": "$eq", "$nin": "$in"}[name], operand, values)
    if name == "$exists":
        return bool(values) == operand
    if name == "$empty":
        return all(value in (None, "", []) for value in values) == operand
    if name == "$contains":
        is_text = isinstance(operand, str) and not any(isinstance(value, (list, dict)) for value in values)
        return holds("$eq", operand, values) or is_text and any(kind(v) is str and operand in v for v in values)
    if name == "$in":
        return any(holds("$eq", item, values) for item in operand)
    return any(kind(value) is kind(operand) and ORDERS.get(name, operator.eq)(value, operand) for value in values)


def passes(filter, id, metadata):
    def entry(name, operand):
        if name in ("$and", "$or"):
            return {"$and": all, "$or": any}[name](passes(part, id, metadata) for part in operand)
        if name == "$not":
            return not passes(operand, id, metadata)
        values = [id] if name == "$id" else values_at(metadata, name.split("."))
        conditions = operand if isinstance(operand, dict) else {"$eq": operand}
        return all(holds(*condition, values) for condition in conditions.items())

    return all(entry(*item) for item in filter.items())


def random_metadata(rng):
    def value():
        return rng.choice(SCALARS) if rng.random() < 0.8 else rng.sample(SCALARS, rng.randrange(4))

    def some(names):
        return {name: value() for name in names if rng.random() < 0.7}

    return some("ab") | rng.choice([{}, {"c": value()}, {"c": some("de")}, {"c": [some("de"), some("de")]}])


def random_filter(rng, depth=0):
    shape = rng.randrange(8 if depth < 3 else 5)
    if shape == 0:
        return {rng.choice(FIELDS): rng.choice(SCALARS)}
    if shape == 1:
        return {"$id": {rng.choice([*ORDERS, "$ne", "$eq"]): f"d{rng.randrange(300)}"}}
    if shape < 5:
        ordered = [value for value in SCALARS if kind(value) in (float, str)]
        conditions = {name: rng.choice(ordered) for name in ORDERS}
        conditions |= {name: rng.choice(SCALARS) for name in ("$eq", "$ne", "$contains")}
        conditions |= {name: rng.sample(SCALARS, rng.randrange(6)) for name in ("$in", "$nin")}
        conditions |= {name: rng.random() < 0.5 for name in ("$exists", "$empty")}
        return {rng.choice([*FIELDS, "c"]): dict(rng.sample(list(conditions.items()), rng.choice([1, 1, 2])))}
    if shape == 5:
        return {"$not": random_filter(rng, depth + 1)}
    return {rng.choice(["$and", "$or"]): [random_filter(rng, depth + 1) for _ in range(rng.randrange(4))]}


def change(rng, collection, model):
    """Overwrites, adds and deletes. Small integers are stored exactly, and give many ties."""
    ids = [f"d{number}" for number in rng.sample(range(300), 120)]
    new = {id: ([rng.randint(-3, 3) for _ in range(6)], f"{id} {rng.random()}", random_metadata(rng)) for id in ids}
    collection.put_many(ids, *zip(*new.values()))
    model = model | new
    filter = {"$and": [random_filter(rng), {"$id": {"$gte": "d7"}}]}
    kept = {id: document for id, document in model.items() if not passes(filter, id, document[2])}
    assert collection.delete(filter=filter) == len(model) - len(kept), filter
    return kept


def check(rng, collection, model, at=None):
    for filter in [{}] + [random_filter(rng) for _ in range(25)]:
        ids = sorted(id for id, document in model.items() if passes(filter, id, document[2]))
        assert collection.count(filter, at=at) == len(ids), filter
        assert [found[:3] for found in collection.list(filter, at=at)] == [(id, *model[id][1:]) for id in ids], filter
        queries = [[rng.randint(-3, 3) for _ in range(6)] for _ in range(2)]
        for query, found in zip(queries, collection.search_many(queries, 7, filter=filter, at=at), strict=True):
            best = sorted((-int(np.dot(query, model[id][0])), id) for id in ids)[:7]
            assert [(-round(document.score), document.id) for document in found] == best, filter
            assert [document.text for document in found] == [model[id][1] for _, id in best]


@pytest.fixture
def name():
    return uuid.uuid4().hex


@everywhere
def test_random_filters_agree_with_plain_python_in_every_state(ledger, name):
    rng, collection, model, states = random.Random(1), ledger.create_collection(name, 6, "dot"), {}, []
    for _ in range(3):
        model = change(rng, collection, model)
        states.append((model, collection.state()))
        check(rng, collection, model)
    for model, at in states:
        check(rng, collection, model, at)


def test_random_filters_agree_through_restarts_and_pruning(tmp_path):
    rng, model, states = random.Random(2), {}, []
    for turn in range(4):
        with tc.Ledger(tmp_path) as ledger:
            collection = ledger.create_collection("notes", 6, "dot")
            model = change(rng, collection, model)
            states.append((model, collection.state()))
            for earlier, at in states[-2:]:
                check(rng, collection, earlier, at)
            if turn > 1:
                with pytest.raises(ValueError, match="pruned"):
                    collection.count(at=states[0][1])
        run("prune", "--before", str(states[-1][1]), "--data-dir", tmp_path)
    run("verify", "--full", tmp_path)


def test_random_filters_agree_on_pruned_shards(tmp_path):
    rng, model = random.Random(3), {}
    with node(tmp_path, 2) as url:
        collection = tc.connect(url).create_collection("notes", 6, "dot")
        for _ in range(3):
            model = change(rng, collection, model)
            check(rng, collection, model)
            run("prune", "--before", "2999-01-01", "--endpoint", url)
        check(rng, collection, model)


@everywhere
def test_a_dropped_collection_is_gone_and_its_name_is_free_for_another_model(ledger, name):
    old = ledger.create_collection(name, 2)
    old.put_many(map(str, range(1200)), np.ones((1200, 2)))
    then = old.state()
    assert ledger.collections()[name] == len(list(old.list())) == 1200
    with pytest.raises((ValueError, tc.ConflictError), match="dimension"):
        ledger.create_collection(name, 3)
    assert ledger.drop_collection(name) == 1200
    assert (ledger.collection(name), ledger.keys(old.prefix)) == (None, [])
    with pytest.raises(ValueError, match="no collection"):
        old.put("late", [1, 1])
    new = ledger.create_collection(name, 3, "l2")
    new.put("0", [3, 4, 0], "new")
    assert [(found.text, found.score) for found in new.search([0, 0, 0])] == [("new", 5)]
    assert ledger.collection(name, at=then).dim == 2
    assert [found.id for found in new.search([1, 1], 2, at=then)] == ["0", "1"]
    with pytest.raises((ValueError, tc.ConflictError), match="dimension"):
        old.put("late", [1, 1])


@everywhere
def test_documents_take_part_in_transactions(ledger, name):
    notes, ids = ledger.create_collection(name, 2), ["a/b ?#%", "ключ", "c", "d"]
    with ledger.transaction() as tx:
        for id in ids:
            notes.put(id, [1, 0], id, {"n": 1}, transaction=tx)
        assert (notes.get("c", transaction=tx).text, notes.count()) == ("c", 0)
    assert [found.text for found in notes.get_many(ids)] == ids
    with pytest.raises(tc.ConflictError), ledger.transaction() as tx:
        notes.get("c", transaction=tx)
        notes.put("c", [0, 1], "first")
        notes.put("d", [0, 1], "second", transaction=tx)
    assert [found.text for found in notes.get_many(["c", "d"])] == ["first", "d"]
    assert len(ledger.history(notes.prefix + "c")) == 2
    assert all(not near.key.startswith(notes.prefix) for near in ledger.nearest([1, 0, 0, 0]))


@everywhere
def test_an_earlier_document_is_proved_without_the_others(ledger, name, request):
    def keys(id):
        shard = notes.get(id).shard
        return (ledger if shard is None else tc.connect(request.getfixturevalue("sharded_url"), shard=shard)).key_file()

    def proved(id, at=None):
        return tc.verify_document(notes.prove(id, at=at), name, id, keys(id))[0]

    notes = ledger.create_collection(name, 2)
    notes.put_many(["a", "b"], [[1, 0], [0, 1]], ["then", "the secret"], [{"v": 1}, {}])
    then = notes.state()
    notes.put_many(["a", "c"], [[0, 1], [1, 1]], ["now", "new"])
    notes.delete(["b"])
    found, proof = proved("a", then), notes.prove("a", at=then)
    assert (found.text, found.metadata, found.vector.tolist()) == ("then", {"v": 1}, [1, 0])
    assert b"the secret" not in base64.b64decode(re.search("extra (.*)", proof)[1])
    assert (proved("c", then), proved("a").text) == (None, "now")
    with pytest.raises(ValueError):
        tc.verify_document(proof, name, "b", keys("a"))


@unsharded
def test_a_time_names_a_state(ledger, name):
    notes = ledger.create_collection(name, 2)
    notes.put("a", [1, 0], "then")
    then = ledger.history(notes.prefix + "a")[0].time
    while (datetime.now(timezone.utc) - then).total_seconds() < 0.002:
        pass
    notes.put("a", [1, 0], "now")
    assert [notes.search([1, 0], at=at)[0].text for at in (then, None)] == ["then", "now"]


def test_parquet_keeps_its_structs_and_its_times_compare_with_iso_8601(tmp_path):
    time, file = datetime(2020, 1, 2, 3, tzinfo=timezone.utc), tmp_path / "rows.parquet"
    fields = {"time": time, "one": {"a": 1}, "two": {"a": {"b": [1, 2]}, "c": "x"}}
    row = {"id": "a", "v": [1.0], "metadata": {"year": 2020}} | fields
    command = [
        "import",
        file,
        "--data-dir",
        tmp_path / "chain",
        "--collection",
        "c",
        "--key-column",
        "id",
        "--column",
        "v",
    ]
    for unfit in [pa.array([[{"a": 1}]]), pa.array([[("k", 1)]], pa.map_(pa.string(), pa.int64()))]:
        pq.write_table(pa.Table.from_pylist([row]).append_column("unfit", unfit), file)
        with pytest.raises(subprocess.CalledProcessError):
            run(*command)
    pq.write_table(pa.Table.from_pylist([row]), file)
    run(*command)
    with tc.Ledger(tmp_path / "chain") as ledger:
        [found] = ledger.collection("c").list({"time": {"$gte": "2020-01-02T00:00"}})
        assert found.metadata == fields | {"time": time.isoformat(), "year": 2020}


def nested(depth):
    return json.loads('{"a":' * depth + "1" + "}" * depth)


@everywhere
def test_what_is_beyond_a_limit_is_refused_and_nothing_is_written(ledger, name):
    notes = ledger.create_collection(name, 2)
    for metadata, cause in [
        (nested(17), "deep"),
        ({"a": list(range(5000))}, "values"),
        ({"a": "x" * 300_000}, "KiB"),
    ]:
        with pytest.raises(ValueError, match=cause):
            notes.put_many(["good", "bad"], [[1, 0], [1, 0]], metadata=[{}, metadata])
    for id, vector, metadata in [
        ("", [1, 0], {}),
        ("x" * 513, [1, 0], {}),
        ("a", [1], {}),
        ("a", [np.nan, 0], {}),
        ("a", [1, 0], {"a": np.nan}),
    ]:
        with pytest.raises(ValueError):
            notes.put(id, vector, "", metadata)
    with pytest.raises((ValueError, tc.ConflictError)):
        ledger.put(notes.prefix + "raw", "not a document")
    filters = [
        (nested(17), "deep"),
        ({"$or": [{"a": 1}] * 300}, "conditions"),
        ({"a": {"$in": [0] * 10_001}}, "values"),
        ({"a": {"$like": "x"}}, "unknown operator"),
    ]
    for filter, cause in filters:
        with pytest.raises(ValueError, match=cause):
            notes.search([1, 0], filter=filter)
    assert notes.count() == 0
