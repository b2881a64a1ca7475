"""The same statements on the same rows give what PostgreSQL with pgvector gives: columns, rows, tags and error codes."""

import itertools
from decimal import Decimal
from typing import Any

import numpy as np
import psycopg
import pytest
from pgvector import Vector

Pair = tuple[psycopg.Connection, psycopg.Connection]

TEXTS = ["", " ", "a", "A", "a%", "a_b", "ab", "b", "é", "日本", "it's", 'say "x", y', "tab\t", "line\n", "\\N", "\\."]
RANDOM = np.random.default_rng(1)
VECTORS = RANDOM.normal(size=(300, 4)).astype(np.float32)
QUERY = RANDOM.normal(size=4).astype(np.float32)
ROUNDING = 1e-3
"""A stored component has 16 bits."""


@pytest.fixture
def both(db: psycopg.Connection, postgres: psycopg.Connection) -> Pair:
    postgres.execute("""
        DROP TABLE IF EXISTS kv, vectors;
        CREATE TABLE kv (key text PRIMARY KEY, value text NOT NULL);
        CREATE TABLE vectors (key text PRIMARY KEY, embedding vector(4) NOT NULL)
    """)
    for server in (db, postgres):
        with server.cursor().copy("COPY kv FROM STDIN") as copy:
            for key, value in zip(TEXTS, reversed(TEXTS), strict=True):
                copy.write_row([f"k{key}", value])
        with server.cursor().copy("COPY vectors FROM STDIN") as copy:
            for index, vector in enumerate(VECTORS):
                copy.write_row([f"v{index % 10}/{index}", vector])
    return db, postgres


def outcome(server: psycopg.Connection, sql: str, parameters: list[Any], binary: bool) -> list[Any]:
    try:
        cursor = server.execute(sql, parameters or None, binary=binary)
    except psycopg.Error as error:
        return [error.sqlstate]
    found: list[Any] = [
        cursor.statusmessage,
        *(f"{column.name} {column.type_display}" for column in cursor.description or []),
    ]
    for row in cursor if cursor.description else []:
        for value in row:
            found += value.to_list() if isinstance(value, Vector) else [value]
    return [item.replace("vector(4)", "vector") if isinstance(item, str) else item for item in found]


def compare(both: Pair, statements: list[Any], binary: bool = False) -> None:
    """A statement is its text, or a tuple of the text and the parameters."""
    differences = []
    for statement in statements:
        sql, *parameters = statement if isinstance(statement, tuple) else [statement]
        ours, theirs = (outcome(server, sql, parameters, binary) for server in both)
        if ours != pytest.approx(theirs, abs=ROUNDING):
            differences.append(f"{sql}\n  ours:       {ours}\n  PostgreSQL: {theirs}")
    assert not differences, "\n".join(differences)


@pytest.mark.parametrize("binary", [False, True])
def test_reads(both: Pair, binary: bool) -> None:
    operators = ["=", "<>", "<", "<=", ">", ">=", "LIKE", "NOT LIKE"]
    statements = [
        *(
            (f"SELECT key, value FROM kv WHERE key {op} %s ORDER BY key", f"k{text}")
            for op in operators
            for text in TEXTS
        ),
        *((f"SELECT count(*) FROM kv WHERE value {op} %s", "a%") for op in operators),
        "SELECT key FROM kv ORDER BY key DESC LIMIT 3 OFFSET 2",
        "SELECT value AS v, key FROM kv ORDER BY v, 2",
        "SELECT key FROM kv WHERE key IN ('ka', 'kb', 'ka', 'absent', NULL) ORDER BY key",
        "SELECT key FROM kv WHERE key NOT IN ('ka', NULL)",
        "SELECT key FROM kv WHERE key BETWEEN 'ka' AND 'kb' AND NOT (value = 'a' OR value IS NULL) ORDER BY 1",
        r"SELECT kv.key FROM public.kv WHERE key LIKE 'ka\_%' LIMIT ALL",
        ("SELECT key FROM kv WHERE key = ANY(%s) ORDER BY key LIMIT %s", ["kb", "ké", "absent"], 5),
        ("SELECT key FROM kv WHERE key = %s", None),
        "SELECT key FROM kv LIMIT 0",
        "SELECT 1, 'a', true, NULL, 5000000000, 1.5::float8 AS a, 0.1::real AS b, '[1,2]'::vector AS c",
    ]
    compare(both, statements, binary)


@pytest.mark.parametrize("binary", [False, True])
def test_searches(both: Pair, binary: bool) -> None:
    statements = [
        (
            f"SELECT key, embedding, embedding {op} %s AS d FROM vectors {where} ORDER BY embedding {op} %s LIMIT 10",
            QUERY,
            QUERY,
        )
        for op in ["<=>", "<->", "<#>"]
        for where in ["", "WHERE key LIKE 'v3/%%'", "WHERE key LIKE '%%77'", "WHERE key IN ('v1/1', 'v2/2')"]
    ]
    others = [
        ("SELECT key, 1 - (embedding <=> %s) AS score FROM vectors ORDER BY score DESC LIMIT 3 OFFSET 1", QUERY),
        ("SELECT count(*) FROM vectors WHERE embedding <-> %s < 1.5", QUERY),
    ]
    compare(both, [*statements, *others], binary)


def test_writes_and_transactions(both: Pair) -> None:
    statements = [
        "INSERT INTO kv VALUES ('n1', '1'), ('n2', '2') RETURNING key, value",
        "INSERT INTO kv VALUES ('n3', '3'), ('n1', 'again')",
        "INSERT INTO kv VALUES ('n1', 'again'), ('n4', '4') ON CONFLICT DO NOTHING RETURNING key",
        "INSERT INTO kv VALUES ('n1', '+') ON CONFLICT (key) DO UPDATE SET value = kv.value || excluded.value",
        "INSERT INTO kv VALUES ('n1', 'x'), ('n1', 'y') ON CONFLICT (key) DO UPDATE SET value = excluded.value",
        ("UPDATE kv SET value = %s WHERE key LIKE 'ka%%'", "'; DELETE FROM kv; --"),
        "DELETE FROM kv WHERE key = 'n2' RETURNING value",
        "BEGIN",
        "DELETE FROM kv WHERE key < 'kb'",
        "SAVEPOINT s",
        "INSERT INTO kv VALUES ('n5', NULL)",
        "SELECT 1",
        "ROLLBACK TO s",
        "UPDATE vectors SET embedding = '[9,9,9,9]' WHERE key = 'v1/1'",
        "SELECT key FROM vectors ORDER BY embedding <-> '[8,8,8,8]' LIMIT 2",
        "COMMIT",
        "INSERT INTO kv VALUES ('n6', '6'); SELECT 1 / 0",
        "SELECT key, value FROM kv ORDER BY key",
    ]
    compare(both, statements)


def test_decimals_have_the_same_digits(both: Pair) -> None:
    numbers = ["0.0", "-0.05", "1.50", "3", "-7", "9999.9", "1e4", "1e-7", "9007199254740992.0", "9007199254740993"]
    statements: list[Any] = [
        ("SELECT (%s * 3)::text AS x, %s > 0.1", Decimal("0.10"), Decimal("0.1000000000000000001"))
    ]
    for a, b in itertools.product(numbers, repeat=2):
        statements += [f"SELECT (({a}) {op} ({b}))::text AS x" for op in ["+", "-", "*", "/", "%", "<", "="]]
    compare(both, statements)


def test_errors(both: Pair) -> None:
    statements = [
        "SELEC 1",
        "SELECT key FROM",
        "SELECT nope FROM kv",
        "SELECT key FROM nope",
        "SELECT key FROM kv WHERE key = 1",
        "SELECT key FROM kv LIMIT -1",
        "INSERT INTO vectors VALUES ('w', '[1,2]')",
        "INSERT INTO vectors VALUES ('w', '[1,2,3,NaN]')",
        "INSERT INTO vectors VALUES ('w', 'east')",
        "SELECT key FROM vectors ORDER BY embedding <=> '[1]' LIMIT 1",
        "SAVEPOINT outside",
    ]
    compare(both, statements)


@pytest.mark.parametrize("options", ["", "(FORMAT binary)", "CSV HEADER", "(FORMAT csv, DELIMITER ';', NULL 'a')"])
def test_copy_has_the_same_bytes(both: Pair, options: str) -> None:
    def dump(server: psycopg.Connection) -> bytes:
        with server.cursor().copy(f"COPY (SELECT key, value FROM kv ORDER BY key) TO STDOUT {options}") as copy:
            return b"".join(copy)

    db, postgres = both
    expected = dump(postgres)
    assert dump(db) == expected
    db.execute("DELETE FROM kv")
    with db.cursor().copy(f"COPY kv FROM STDIN {options}") as copy:
        copy.write(expected)
    assert dump(db) == expected
