"""Unmodified clients on a cluster."""

import asyncio
import datetime
import shutil
from pathlib import Path

import asyncpg
import numpy as np
import pandas as pd
import pgvector.asyncpg
import psycopg
import pytest
import sqlalchemy
from conftest import Cluster, run
from psycopg import errors

JDBC = Path("/usr/share/java/postgresql.jar")
EAST, NORTH = np.eye(4, dtype=np.float32)[:2]


@pytest.fixture(params=["system", "reference"])
def psql(request: pytest.FixtureRequest, cluster: Cluster) -> list[str]:
    folder = request.config.getoption("--reference") if request.param == "reference" else None
    return [shutil.which("psql", path=folder) or pytest.skip("no psql"), "-XAq", "-vON_ERROR_STOP=1", cluster.url()]


@pytest.mark.parametrize(
    ("command", "lines"),
    [
        (r"\dt", ["public|blocks|table|app", "public|kv|table|app", "(4 rows)"]),
        (r"\dt+ v*", ["public|vectors|table|app|permanent|||", "(1 row)"]),
        (r"\d", ["public|history|table|app"]),
        (r"\d kv", ["key|text||not null|", "height|bigint|||", '    "kv_pkey" PRIMARY KEY, lsm (key)']),
        (r"\d+ public.vectors", ["embedding|vector||not null||plain|||"]),
        (r"\d blocks", ["time|timestamp with time zone||not null|"]),
        (r"\dn", ["public|app"]),
        (r"\l", ["(1 row)"]),
        (r"\dx", ["(1 row)"]),
        (r"\df", ["(0 rows)"]),
    ],
)
def test_psql_describes(psql: list[str], command: str, lines: list[str]) -> None:
    assert set(lines) <= set(run(*psql, "-c", command).splitlines())


def test_psql_runs_a_script(db: psycopg.Connection, psql: list[str], tmp_path: Path) -> None:
    table = 'key,value\na,"one, two"\nb,"three\nfour"\n'
    (tmp_path / "in.csv").write_text(table)
    script = r"""
        \copy kv FROM in.csv CSV HEADER
        \copy kv TO out.csv CSV HEADER
        BEGIN CHAIN TRANSACTION \gset began_
        UPDATE kv SET value = 'five' WHERE key = 'a';
        COMMIT CHAIN \gset
        SELECT value FROM kv WHERE height = :height;
    """
    assert run(*psql, "-t", input=script, cwd=tmp_path) == "five\n"
    assert (tmp_path / "out.csv").read_text() == table


def test_tokens_are_passwords_with_their_roles(cluster: Cluster) -> None:
    with pytest.raises(psycopg.OperationalError, match="FATAL"):
        psycopg.connect(cluster.url(), password="not a token")
    with psycopg.connect(cluster.url("read"), sslnegotiation="direct", max_protocol_version="latest") as reader:
        assert reader.pgconn.ssl_in_use
        assert reader.execute("SELECT value FROM kv WHERE key = 'absent'").fetchall() == []
        with pytest.raises(errors.InsufficientPrivilege):
            reader.execute("INSERT INTO kv VALUES ('absent', 'b')")
            reader.commit()


@pytest.mark.parametrize("binary", [False, True])
def test_psycopg_searches_vectors(db: psycopg.Connection, binary: bool) -> None:
    cursor = db.cursor(binary=binary)
    cursor.executemany("INSERT INTO vectors VALUES (%s, %s)", [("east", EAST), ("north", NORTH)])
    # psycopg prepares a statement after five runs.
    for _ in range(7):
        query = "SELECT key, embedding, embedding <=> %(to)s FROM vectors ORDER BY embedding <=> %(to)s LIMIT %(k)s"
        [(key, embedding, distance)] = cursor.execute(query, {"to": NORTH, "k": 1}).fetchall()
        assert (key, embedding.to_list(), distance) == ("north", NORTH.tolist(), 0)
    [(time,)] = cursor.execute("SELECT time FROM blocks ORDER BY height DESC LIMIT 1").fetchall()
    assert abs(datetime.datetime.now(datetime.UTC) - time) < datetime.timedelta(minutes=10)


def test_psycopg_has_savepoints_and_conflicts(cluster: Cluster, db: psycopg.Connection) -> None:
    with db.transaction():
        db.execute("INSERT INTO kv VALUES ('a', '1')")
        with pytest.raises(errors.UniqueViolation), db.transaction():
            db.execute("INSERT INTO kv VALUES ('b', '1')")
            db.execute("INSERT INTO kv VALUES ('a', '2')")
    with psycopg.connect(cluster.url(node=2)) as other:
        other.execute("UPDATE kv SET value = 'late' WHERE key = 'a'")
        db.execute("UPDATE kv SET value = 'early' WHERE key = 'a'")
        with pytest.raises(errors.SerializationFailure):
            other.commit()
    assert db.execute("SELECT key, value FROM kv").fetchall() == [("a", "early")]


def test_psycopg_copies_in_batches(db: psycopg.Connection) -> None:
    notices: list[str] = []
    db.add_notice_handler(lambda notice: notices.append(notice.message_primary or ""))
    rows = np.random.default_rng(1).normal(size=(2500, 4)).astype(np.float32)
    with db.cursor().copy("COPY vectors (key, embedding) FROM STDIN WITH (FORMAT BINARY)") as copy:
        copy.set_types(["text", "vector"])
        for index, row in enumerate(rows):
            copy.write_row([f"{index:04}", row])
    assert "2500 rows in 3 transactions" in notices[0]
    with db.cursor().copy("COPY vectors TO STDOUT (FORMAT BINARY)") as copy:
        copy.set_types(["text", "vector"])
        np.testing.assert_allclose([vector.to_list() for _, vector in copy.rows()], rows, atol=1e-3)


def test_psycopg_cancels(db: psycopg.Connection) -> None:
    with pytest.raises(errors.QueryCanceled), db.cursor().copy("COPY kv FROM STDIN") as copy:
        db.cancel_safe()
        copy.write_row(["a", "b"])
    assert db.execute("SELECT count(*) FROM kv").fetchall() == [(0,)]


def test_asyncpg(cluster: Cluster, db: psycopg.Connection) -> None:
    async def main() -> None:
        async with asyncpg.create_pool(cluster.url(), min_size=1, max_size=1) as pool:
            await pool.executemany("INSERT INTO vectors VALUES ($1, $2)", [("east", "[1,0,0,0]")])
            async with pool.acquire() as connection:
                await pgvector.asyncpg.register_vector(connection)
                await connection.copy_records_to_table(
                    "vectors", records=[("north", NORTH)], columns=["key", "embedding"]
                )
                nearest = await connection.fetch("SELECT * FROM vectors ORDER BY embedding <-> $1 LIMIT $2", NORTH, 2)
                assert [row["embedding"].to_list() for row in nearest] == [NORTH.tolist(), EAST.tolist()]
                async with connection.transaction():
                    rows = connection.cursor(
                        "SELECT key FROM vectors WHERE key = ANY($1)", ["east", "north"], prefetch=1
                    )
                    assert [row["key"] async for row in rows] == ["east", "north"]
            assert await pool.fetchval("CHAIN HEIGHT") == nearest[0]["height"]

    asyncio.run(main())


def test_pandas(cluster: Cluster, db: psycopg.Connection) -> None:
    db.execute("INSERT INTO kv VALUES ('a', '1'), ('b', '2')")
    engine = sqlalchemy.create_engine(cluster.url().replace("postgresql:", "postgresql+psycopg:"))
    frame = pd.read_sql("SELECT * FROM kv WHERE key > %(after)s", engine, params={"after": "a"})
    assert (frame["value"].tolist(), frame["height"].dtype) == (["2"], np.int64)
    assert sqlalchemy.inspect(engine).get_table_names() == ["blocks", "history", "kv", "vectors"]
    engine.dispose()


@pytest.mark.skipif(not (JDBC.exists() and shutil.which("javac")), reason="no JDK, or no JDBC driver")
def test_jdbc(cluster: Cluster, db: psycopg.Connection) -> None:
    url = f"jdbc:postgresql://{cluster.addresses[1]}/chain?sslmode=verify-full&sslrootcert={cluster.ca}"
    output = run("java", "-cp", JDBC, Path(__file__).with_name("Jdbc.java"), url, cluster.tokens["write"])
    assert output.splitlines() == [
        *["v2 [2,1,0,0] vector"] * 7,
        "v0 v1 v2",
        "blocks history kv vectors",
        "text text int8",
        "0A000 true",
    ]
