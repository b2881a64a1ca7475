"""Unmodified clients on a cluster."""

import asyncio
import datetime
import decimal
import importlib.metadata
import os
import shutil
import uuid
from pathlib import Path

import adbc_driver_postgresql.dbapi
import asyncpg
import duckdb
import numpy as np
import pandas as pd
import pgvector.asyncpg
import pgvector.sqlalchemy
import psycopg
import pytest
import sqlalchemy
from conftest import Cluster, run
from psycopg import errors
from sqlalchemy import orm

JDBC = Path("/usr/share/java/postgresql.jar")
EAST, NORTH = np.eye(4, dtype=np.float32)[:2]


@pytest.fixture(params=["system", "reference"])
def psql(request: pytest.FixtureRequest, cluster: Cluster) -> list[str]:
    folder = request.config.getoption("--reference") if request.param == "reference" else None
    return [shutil.which("psql", path=folder) or pytest.skip("no psql"), "-XAq", "-vON_ERROR_STOP=1", cluster.url()]


@pytest.mark.parametrize(
    ("command", "lines"),
    [
        (r"\dt", ["public|blocks|table|app", "public|kv|table|app", "(5 rows)"]),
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
    tables = sqlalchemy.inspect(engine).get_table_names()  # its query has no ORDER BY
    assert sorted(tables) == ["blocks", "documents", "history", "kv", "vectors"]
    engine.dispose()


def test_psycopg_has_ordinary_settings_types_and_cursors(cluster: Cluster, db: psycopg.Connection) -> None:
    options = "-c lock_timeout=1s -c idle_in_transaction_session_timeout=60s -c enable_seqscan=off"
    values = [uuid.UUID(int=7), datetime.date(2026, 1, 31), decimal.Decimal("12345678901234567890.10")]
    with psycopg.connect(cluster.url(), options=options, target_session_attrs="read-write") as connection:
        connection.cursor().executemany("INSERT INTO kv VALUES (%s, %s)", list(enumerate(values)))
        with connection.cursor("named") as cursor:
            cursor.itersize = 2
            assert list(cursor.execute("SELECT value FROM kv WHERE key < %s", ["9"])) == [(str(v),) for v in values]


def test_sqlalchemy(cluster: Cluster, db: psycopg.Connection) -> None:
    db.execute("INSERT INTO kv VALUES ('a', '1'), ('b', '2'), ('c', '3')")
    engine = sqlalchemy.create_engine(cluster.url().replace("postgresql:", "postgresql+psycopg:"))
    schema = sqlalchemy.MetaData()
    schema.reflect(engine)
    kv = schema.tables["kv"]
    assert [(c.name, str(c.type), c.nullable, c.primary_key) for c in kv.columns] == [
        ("key", "TEXT", False, True),
        ("value", "TEXT", False, False),
        ("height", "BIGINT", True, False),
    ]
    assert isinstance(schema.tables["vectors"].c.embedding.type, pgvector.sqlalchemy.VECTOR)
    with orm.Session(engine) as session:
        assert session.query(kv).filter(kv.c.key > "a").count() == 2
        assert [row.key for row in session.query(kv).yield_per(2)] == ["a", "b", "c"]
        mapped = type("Row", (), {})
        orm.registry().map_imperatively(mapped, kv)
        session.add(mapped(key="d", value="4"))
        session.commit()
    engine.dispose()
    assert db.execute("SELECT value FROM kv WHERE key = 'd'").fetchall() == [("4",)]


def test_a_revoked_token_loses_its_cursor(
    request: pytest.FixtureRequest, cluster: Cluster, db: psycopg.Connection
) -> None:
    db.execute("INSERT INTO kv VALUES ('a', '1'), ('b', '2')")
    token = [request.config.getoption("--program"), "token"]
    node = [f"--endpoint=https://{cluster.http[1]}", f"--ca-file={cluster.ca}"]
    env = os.environ | {"TENSORCHAIN_ADMIN_TOKEN": cluster.tokens["admin"]}
    secret = run(*token, "create", "brief", "--role=read", *node, env=env).strip()
    with psycopg.connect(cluster.url(), password=secret, autocommit=True) as reader:
        reader.execute("DECLARE held CURSOR WITH HOLD FOR SELECT key FROM kv ORDER BY value")
        assert reader.execute("FETCH 1 held").fetchall() == [("a",)]
        run(*token, "revoke", "brief", *node, env=env)
        db.execute("SELECT count(*) FROM kv")  # The node has caught up after this.
        with pytest.raises(errors.InvalidPassword):
            reader.execute("FETCH 1 held")


def test_duckdb(cluster: Cluster, db: psycopg.Connection) -> None:
    db.execute("INSERT INTO kv VALUES ('a', '1'), ('b', '2')")
    files = importlib.metadata.files("duckdb-extension-postgres-scanner") or []
    [extension] = [file.locate() for file in files if file.suffix == ".duckdb_extension"]
    with duckdb.connect(config={"autoinstall_known_extensions": False}) as duck:
        duck.load_extension(str(extension))
        duck.execute(f"ATTACH '{cluster.url('read')}' AS chain (TYPE postgres, READ_ONLY)")
        rows = "postgres_query('chain', 'SELECT key, value::bigint AS n FROM kv')"
        assert duck.sql(f"SELECT max(key), sum(n) FROM {rows}").fetchall() == [("b", 3)]


def test_adbc(cluster: Cluster, db: psycopg.Connection) -> None:
    db.execute("INSERT INTO kv VALUES ('a', '1')")
    with adbc_driver_postgresql.dbapi.connect(cluster.url()) as connection, connection.cursor() as cursor:
        cursor.execute("SELECT key, value::bigint AS n FROM kv")
        assert cursor.fetch_arrow_table().to_pylist() == [{"key": "a", "n": 1}]


def test_node_postgres(request: pytest.FixtureRequest, cluster: Cluster, db: psycopg.Connection) -> None:
    modules = request.config.getoption("--node-modules")
    if modules is None or not (modules / "pg").exists():
        pytest.skip("no node-postgres")
    version = run("node", "--print", "process.versions.node")
    assert int(version.split(".")[0]) >= 26, f"Node.js 26 is required, but this is {version}"
    script = Path(__file__).with_name("node.cjs")
    output = run("node", script, cluster.url(), env=os.environ | {"NODE_PATH": str(modules)})
    assert output.splitlines() == ["true", "north [0,1,0,0]", "east", "north", "23505"]


def test_rust_postgres(request: pytest.FixtureRequest, cluster: Cluster, db: psycopg.Connection) -> None:
    client = request.config.getoption("--rust-client")
    if client is None or not client.exists():
        pytest.skip("no Rust client")
    output = run(client, f"postgresql://app:{cluster.tokens['write']}@{cluster.addresses[1]}/chain")
    assert output.splitlines() == ["north [0.0, 1.0, 0.0, 0.0]", "east", "north"]


@pytest.mark.skipif(not (JDBC.exists() and shutil.which("javac")), reason="no JDK, or no JDBC driver")
def test_jdbc(cluster: Cluster, db: psycopg.Connection) -> None:
    url = f"jdbc:postgresql://{cluster.addresses[1]}/chain?sslmode=verify-full&sslrootcert={cluster.ca}"
    output = run("java", "-cp", JDBC, Path(__file__).with_name("Jdbc.java"), url, cluster.tokens["write"])
    assert output.splitlines() == [
        *["v2 [2,1,0,0] vector"] * 7,
        "v0 v1 v2",
        "blocks documents history kv vectors",
        "text text int8",
        "0A000 true",
    ]
