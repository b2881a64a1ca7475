//! Catalogue queries and settings.

use super::*;

#[tokio::test]
async fn catalogue_queries_are_evaluated_or_refused() {
    let server = Running::new(Options::default()).await;
    let mut client = server.client().await;
    for (sql, expected) in [
        (
            "SELECT c.relname, n.nspname FROM pg_catalog.pg_class c LEFT JOIN pg_namespace n ON n.oid = c.relnamespace \
             WHERE c.relname OPERATOR(pg_catalog.~) '^(k.*)$' COLLATE pg_catalog.default ORDER BY 1 DESC",
            "T D(kv_pkey|public) D(kv|public) C(SELECT 2)",
        ),
        (
            "SELECT column_name, udt_name FROM information_schema.columns WHERE table_name = 'vectors' LIMIT 2",
            "T D(key|text) D(embedding|vector) C(SELECT 2)",
        ),
        (
            "SELECT oid::regtype::text FROM pg_type t WHERE t.oid = to_regtype('vector')",
            "T D(vector) C(SELECT 1)",
        ),
        ("SELECT oid FROM pg_type WHERE oid = to_regtype('halfvec')", "T C(SELECT 0)"),
        ("SELECT current_user, current_schema()", "T D(anyone|public) C(SELECT 1)"),
        ("SELECT key AS version FROM kv WHERE key = 'pg_class'", "T C(SELECT 0)"),
        ("SELECT typname FROM pg_type WHERE oid = to_regtype('bit')", "T D(bit) C(SELECT 1)"),
        (
            "SELECT 1 FROM pg_constraint c JOIN pg_attribute a ON a.attnum = c.conkey[1] WHERE c.contype = 'n'",
            "T C(SELECT 0)",
        ),
        ("SELECT count(*) FROM pg_policy", "T D(0) C(SELECT 1)"),
        (
            "SELECT relkind, count(*), min(relname) FROM pg_class GROUP BY relkind ORDER BY 1",
            "T D(i|2|kv_pkey) D(r|5|blocks) C(SELECT 2)",
        ),
        ("SELECT sum(1) FROM pg_policy", "E(0A000)"),
        ("SELECT 10 > '9' AS version, 1 + 1 AS current_user", "T D(t|2) C(SELECT 1)"),
        ("SELECT 10 > '9', '10'::int > '9'::int, current_user", "T D(t|t|anyone) C(SELECT 1)"),
        ("SELECT typreceive FROM pg_type WHERE oid = 20", "T D(int8recv) C(SELECT 1)"),
        ("SELECT reltuples FROM pg_class", "E(0A000)"),
        ("SELECT 1 FROM pg_type a, pg_type b, pg_type c, pg_type d, pg_type e", "E(54001)"),
        (&format!("SELECT 1 FROM pg_type WHERE true{}", " AND true".repeat(1_500)), "E(54001)"),
    ] {
        assert_eq!(client.query(sql).await, format!("{expected} Z(I)"), "{sql}");
    }
}

#[tokio::test]
async fn settings_change_only_where_that_has_an_effect() {
    let server = Running::new(Options::default()).await;
    let mut client = server.client().await;
    for (sql, expected) in [
        ("SET statement_timeout = '2s'; SHOW statement_timeout", "C(SET) T D(2s) C(SHOW)"),
        ("SET LOCAL statement_timeout TO 1500; SHOW statement_timeout", "C(SET) T D(1500ms) C(SHOW)"),
        ("SHOW statement_timeout", "T D(2s) C(SHOW)"),
        ("SET statement_timeout = '1h'; SHOW statement_timeout", "N C(SET) T D(60s) C(SHOW)"),
        ("SET statement_timeout = 'soon'", "E(22023)"),
        ("SET application_name = app; RESET ALL; SHOW application_name", "C(SET) C(RESET) T D() C(SHOW)"),
        ("SET TIME ZONE 'Asia/Tokyo'; SHOW timezone", "N C(SET) T D(UTC) C(SHOW)"),
        (
            "SET lock_timeout = '1s'; SET enable_seqscan = off; SET work_mem = '1GB'",
            "N C(SET) N C(SET) N C(SET)",
        ),
        ("SHOW transaction_read_only", "T D(off) C(SHOW)"),
        ("BEGIN READ ONLY; SHOW transaction_read_only; END", "C(BEGIN) T D(on) C(SHOW) C(COMMIT)"),
        ("SET hnsw.ef_search = 100", "N C(SET)"),
        ("SET standard_conforming_strings = off", "E(0A000)"),
        ("SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL SERIALIZABLE", "E(0A000)"),
        ("CREATE EXTENSION IF NOT EXISTS vector", "N C(CREATE EXTENSION)"),
    ] {
        assert_eq!(client.query(sql).await, format!("{expected} Z(I)"), "{sql}");
    }
}

#[tokio::test]
async fn an_oid_parameter_and_column_have_that_type() {
    let server = Running::new(Options::default()).await;
    let prepare =
        parse("", "SELECT t.typelem FROM pg_catalog.pg_type t WHERE t.oid OPERATOR(pg_catalog.=) $1");
    let messages = [
        prepare,
        message(b'D', &[b"S\0"]),
        bind("", "", 1, &[&1_016_u32.to_be_bytes()]),
        execute("", 0),
        sync(),
    ];
    let expected = r"1 t(\x00\x01\x00\x00\x00\x1a) T 2 D(\x00\x00\x00\x14) C(SELECT 1) Z(I)";
    assert_eq!(server.client().await.exchange(&messages).await, expected);
}
