"""While a read token sends the worst statements, three nodes stay under 1 GiB, keep their leader and commit writes."""

import http.client
import json
import os
import re
import select
import ssl
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

import psycopg
from conftest import TIMEOUT_S, Cluster
from psycopg import pq

SECONDS = 30
LIMIT_MIB = 1024
NESTED = "ARRAY[" * 21 + "'\"'" + "]::text" * 21
SORTED = "SELECT value || value || value || value FROM kv ORDER BY value, key DESC"
WORST = [
    f"SELECT 'a' IN ({','.join([NESTED] * 400)})",
    f"SELECT count(*) FROM kv WHERE value LIKE '%{'a' * 2000}b'",
    f"SELECT {' || '.join(['value'] * 15)} FROM kv ORDER BY 1 DESC",
    f"SELECT {','.join(['value'] * 15)} FROM kv",
    "BEGIN;" + "".join(f"DECLARE c{n} CURSOR WITH HOLD FOR {SORTED} LIMIT 5;" for n in range(60)),
    "BEGIN; DELETE FROM kv RETURNING value, value",
    f"SELECT 1 IN ({','.join(['1'] * 120_000)})",
    f"SELECT {','.join(['(SELECT 1)'] * 40_000)}",
    f"SELECT '{{{','.join(['1'] * 1_900_000)}}}'::text[]",
    "SELECT * FROM history ORDER BY value DESC",
    "SELECT 1 FROM pg_type a, pg_type b, pg_type c, pg_type d, pg_type e",
    f"SELECT {','.join(['*'] * 200)} FROM blocks LIMIT 0;" * 5_000,
]


def request(cluster: Cluster, node: int, path: str, body: dict[str, Any] | None = None) -> bytes:
    """Returns the start of the response."""
    context = ssl.create_default_context(cafile=cluster.ca)
    headers = {"Authorization": f"Bearer {cluster.tokens['read']}", "Content-Type": "application/json"}
    with closing(http.client.HTTPSConnection(cluster.http[node], context=context, timeout=TIMEOUT_S)) as connection:
        connection.request("POST" if body else "GET", path, json.dumps(body) if body else None, headers)
        return connection.getresponse().read(1 << 16)


def terms(cluster: Cluster) -> list[tuple[str, int]]:
    statuses = [json.loads(request(cluster, node, "/status")) for node in range(3)]
    return [(status["role"], status["term"]) for status in statuses]


def priorities(pid: int) -> set[tuple[bool, int]]:
    """Of each thread, whether it is SQL's, and its nice value above this process's."""
    found = set()
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with suppress(OSError):  # It has ended.
            name, fields = (thread / "stat").read_text().rsplit(")", 1)
            found.add((name.endswith("(sql"), int(fields.split()[16]) - os.nice(0)))
    return found


def start(go: threading.Event) -> float:
    """Waits until every client has its thread, and returns when to stop."""
    go.wait(TIMEOUT_S)
    return time.monotonic() + SECONDS


def over_postgres(connection: psycopg.Connection, sql: str, go: threading.Event) -> str:
    """Uses libpq directly, because the driver's cursor would keep every row. Returns the last error's code."""
    state, libpq, until = "00000", connection.pgconn, start(go)
    with closing(connection):
        while (left := until - time.monotonic()) > 0:
            if libpq.transaction_status != pq.TransactionStatus.ACTIVE:
                if state != "00000" and "DECLARE" in sql:
                    time.sleep(left)  # What its cursors hold stays held.
                is_idle = libpq.transaction_status == pq.TransactionStatus.IDLE
                libpq.send_query(sql.encode() if is_idle else b"ROLLBACK")
                libpq.set_single_row_mode()
            select.select([libpq.socket], [libpq.socket] if libpq.flush() else [], [], left)
            libpq.consume_input()
            while not libpq.is_busy() and (result := libpq.get_result()) is not None:
                state = (result.error_field(pq.DiagnosticField.SQLSTATE) or state.encode()).decode()
    return state


def over_http(cluster: Cluster, node: int, body: dict[str, Any], go: threading.Event) -> str:
    until = start(go)
    while time.monotonic() < until:
        context = ssl.create_default_context(cafile=cluster.ca)
        headers = {"Authorization": f"Bearer {cluster.tokens['read']}", "Content-Type": "application/json"}
        with closing(http.client.HTTPSConnection(cluster.http[node], context=context, timeout=5)) as connection:
            try:
                connection.request("POST", "/v1/sql", json.dumps(body), headers)
                connection.getresponse().read(1 << 16)
            except (OSError, http.client.HTTPException):
                pass  # Leaving early is part of the load.
    return "http"


def test_a_read_token_cannot_stop_the_cluster(cluster: Cluster, db: psycopg.Connection) -> None:
    for key in range(24):
        db.execute("INSERT INTO kv VALUES (%s, %s)", [f"{key:02}", "a" * (20_000 if key < 8 else 900_000)])
    before = terms(cluster)
    [leader] = [node for node, (role, _) in enumerate(before) if role == "leader"]
    bodies: list[dict[str, Any]] = [{"sql": sql, "stream": n % 2 == 0} for n, sql in enumerate(WORST)]
    bodies.append({"sql": WORST[1] + " AND $1 <> ''", "params": [[0] * 1_000_000]})
    clients = [
        (psycopg.connect(cluster.url("read", node), autocommit=True, options="-c statement_timeout=10s"), sql)
        for node in [0, 1, 2, *[leader] * 4]
        for sql in WORST
    ]
    go = threading.Event()
    with ThreadPoolExecutor(200) as pool:
        load = [pool.submit(over_postgres, connection, sql, go) for connection, sql in clients]
        load += [pool.submit(over_http, cluster, leader, body, go) for body in bodies * 2]
        until = time.monotonic() + SECONDS
        waits: list[float] = []
        go.set()
        while (began := time.monotonic()) < until:
            db.execute("INSERT INTO kv VALUES (%s, '')", [f"write:{len(waits)}"])
            waits.append(time.monotonic() - began)
        states = Counter(client.result() for client in load)
    # The most that a node ever had in memory is what a limit would have been held against.
    statuses = [Path(f"/proc/{pid}/status").read_text() for pid in cluster.pids]
    peaks = [int(re.findall(r"VmHWM:\s*(\d+)", status)[0]) >> 10 for status in statuses]
    print(f"{len(load)} clients: {dict(states)}; {len(waits)} writes, slowest {max(waits):.1f} s; peaks {peaks} MiB")
    assert terms(cluster) == before
    assert [priorities(pid) for pid in cluster.pids] == [{(False, 0), (True, min(10, 19 - os.nice(0)))}] * 3
    assert max(peaks) < LIMIT_MIB
    assert len(waits) >= 10
    assert db.execute("SELECT count(*) FROM kv WHERE key LIKE 'write:%'").fetchall() == [(len(waits),)]
    assert set(states) <= {"http", "00000", "0A000", "42601", "53200", "54000", "54001", "57014"}
