//! Expressions and parameters.

use tensor_sql::{Type, Value};

use super::Client;

#[tokio::test]
async fn expressions_have_postgresqls_values() {
    let script = r"
        SELECT 1 + 2 * 3, -7 / 2, -7 % 2, 1.5 * 2, 2147483648 - 1, - - 1 => 7|-3|-1|3|2147483647|1
        SELECT 2147483647 + 1 => 22003
        SELECT 1 / 0 => 22012
        SELECT 'a' || 1 || true, 'a' || NULL, E'a\\b', $$it's$$ => a1true|NULL|a\b|it's
        SELECT NULL AND false, NULL AND true, NULL OR true, NOT NULL, NULL = NULL, NULL IS NULL => f|NULL|t|NULL|NULL|t
        SELECT 1 IN (1, NULL), 2 IN (1, NULL), 2 NOT IN (1, 3), NULL IN (1), 1 IN (1.0) => t|NULL|t|NULL|t
        SELECT 2 = ANY('{1,2}'), 'a' <> ALL(ARRAY['b']), NULL = ANY('{}') => t|t|f
        SELECT 2 BETWEEN 2 AND 3, 4 NOT BETWEEN 2 AND 3, 'B' < 'a' => t|t|t
        SELECT 'a_c' LIKE 'a\_%', 'abc' LIKE 'a\_%', 'A%' ILIKE 'a/%' ESCAPE '/', 'a' NOT LIKE '_' => t|f|t|f
        SELECT '12'::int + 1, 2.6::int, CAST(1 AS text), 'yes'::boolean, '\x6869'::bytea => 13|3|1|t|\x6869
        SELECT 'x'::int => 22P02
        SELECT length('héllo'), upper('a'), lower('B'), coalesce(NULL, 2, 3) => 5|A|b|2
        SELECT '[3,4]'::vector <-> '[0,0]', '[1,2]' <#> '[3,4]', '[1,0]' <=> '[0,2]', '[0,0]' <=> '[1,0]' => 5|-11|1|NaN
        SELECT 0.5 > '[1,0]' <=> '[1,0]', 1 - ('[1,0]' <=> '[2,0]'), inner_product('[1,2]', '[3,4]') => t|1|11
        SELECT ARRAY[1, 2.5]::vector(2), vector_dims('[1,2,3]'), l2_distance('[0]', '[2]') => [1,2.5]|3|2
        SELECT '[1,2]'::vector(3) => 22000
        SELECT '[1,2]' <-> '[1]' => 22000
        SELECT timestamptz '2026-01-01 01:00:00+01' = '2026-01-01' => t
        SELECT 1 WHERE false =>";
    Client::new().check(script).await;
}

#[tokio::test]
async fn numbers_keep_their_digits_or_are_refused() {
    let script = "
        SELECT 'id:' || 12345678901234567890, 'id:' || 12345678901234567891 => id:12345678901234567890|id:12345678901234567891
        SELECT 19.90::text, (-1.50e1)::text, 1e3::text, 15e-3::text, 0.1::real::text, (-0.1::real)::text => 19.90|-15.0|1000|0.015|0.1|-0.1
        SELECT (0.1::real + 0.2::real)::text, 0.1::real = '0.1', coalesce(0.1::real, 0)::text => 0.3|t|0.1
        SELECT 2.5::int, (-2.5)::int, (1.25 * 2)::int, 2.5::float8::int, 9007199254740993.0::bigint => 3|-3|3|2|9007199254740993
        SELECT 12345678901234567890 = 12345678901234567891 => f
        SELECT 12345678901234567891 => 22003
        SELECT 12345678901234567891::float8 > 1, 0.5::float8 > 0.123456789012345678901, -9223372036854775808 => t|t|-9223372036854775808
        SELECT ARRAY[0.123456789012345678901, 1]::vector, ARRAY[0.5]::float8[], 1.5 = ANY(ARRAY[1.5]) => [0.12345679,1]|{0.5}|t
        SELECT ARRAY[0.1::real]::text => 0A000
        SELECT (1.50::float8 * 2)::text, (1.50 * 2)::float8::text => 3|3
        SELECT 1e40::real => 22003";
    Client::new().check(script).await;
}

#[tokio::test]
async fn decimals_are_compared_and_computed_exactly() {
    let script = "
        INSERT INTO kv VALUES ('a', '9007199254740993'), ('b', '9007199254740992'), ('c', '-10') => INSERT 0 3
        SELECT 9007199254740993 = 9007199254740992.0, '9007199254740993' > 9007199254740992.0, 0.1 + 0.2 = 0.3 => f|t|t
        SELECT key FROM kv WHERE value::bigint IN (9007199254740992, 1.5) => b
        SELECT key FROM kv WHERE value::bigint = ANY(ARRAY[9007199254740993, 1.5, NULL]) => a
        SELECT 9007199254740992.0 = ANY(ARRAY[9007199254740993]), 1.50 = ANY('{1.5}'), ARRAY[1.0] = ARRAY[1] => f|t|t
        SELECT (value::bigint * 1.0)::bigint, coalesce(value::bigint, 0.5)::text FROM kv LIMIT 1 => 9007199254740993|9007199254740993
        SELECT x::text FROM (SELECT value::bigint * 1.0 AS x FROM kv ORDER BY x) s => -10.0 9007199254740992.0 9007199254740993.0
        SELECT value::bigint * 1.0 FROM kv => 22003
        SELECT -1.55 < -1.5, -10.0 < -9, -0.0 = 0, 0.05 < 0.5, 1e3 = 1000, 1.5 < 'NaN', 1.5 > '-inf' => t|t|t|t|t|t|t
        SELECT (1.50 * 2)::text, (-2.0 / 3)::text, (10 / 4.0)::text, (-7.5 % 2)::text => 3.00|-0.66666666666666666667|2.5000000000000000|-1.5
        SELECT 0.1 + 0.2, 1.0 / 3, 1.0 / 3 * 3 = 1, (1.005 * 100)::int, 0.1::float8 + 0.2 => 0.3|0.3333333333333333|f|101|0.30000000000000004
        SELECT ARRAY[2.5, 9007199254740993]::bigint[], ARRAY[1.50, NULL]::text => {3,9007199254740993}|{1.50,NULL}
        SELECT 1.0 / 0 => 22012
        SELECT 1.5 = 'x' => 22P02
        SELECT 1.5 = ANY(1.5) => 42804
        SELECT 1e1000 * 1e1000 * 2 > 0 => 22003";
    Client::new().check(script).await;
}

#[tokio::test]
async fn words_and_operators_are_read_as_postgresql_reads_them() {
    let script = r"
        INSERT INTO kv VALUES ('a', '1'), ('b', '2') => INSERT 0 2
        SELECT 'ΟΔΟΣΑ' ILIKE 'ΟΔΟΣ%', 'İ' ILIKE '_' => t|t
        SELECT 'a,b' = ANY('{a\,b}'), 'NULL' = ANY('{\NULL}'), 'a ' = ANY('{ a\  }') => t|t|t
        SELECT value ISNULL, NULL isnull, value NOTNULL, 1 AS isnull FROM kv LIMIT 1 => f|t|t|1
        SELECT key FROM kv ORDER BY (1) DESC => b a
        SELECT -value::int AS value FROM kv ORDER BY (value) => -2 -1
        SELECT key FROM kv ORDER BY 'key' => 42601
        SELECT '12-11-10'::timestamptz => 22007
        SELECT length('a')>-1, 1<>-1, 1>=-1, 1<=+1, 1=-1, 1<-1, 2*-1 => t|t|t|t|f|f|-2
        SELECT '[1]'::vector <+> '[2]' => 0A000";
    Client::new().check(script).await;
}

#[test]
fn parameters_get_their_types_from_their_use() {
    use Type::{Bytea, Float8, Int2, Int8, Text, TextArray, Timestamptz, Vector};
    let session = Client::new().session;
    for (sql, declared, types) in [
        ("SELECT * FROM kv WHERE key = $1 AND height > $2 LIMIT $3", &[][..], &[Text, Int8, Int8][..]),
        ("SELECT * FROM kv AS OF HEIGHT $2 WHERE key = ANY($1)", &[], &[TextArray, Int8]),
        (
            "SELECT * FROM vectors WHERE embedding <=> $1 < $2 LIMIT $3",
            &[None, None, Some(Int2)],
            &[Vector, Float8, Int2],
        ),
        ("SELECT $1::vector, $3", &[Some(Text)], &[Text, Text, Text]),
        ("SELECT * FROM blocks WHERE $1 IS NULL OR time > $1", &[], &[Timestamptz]),
        ("INSERT INTO vectors (embedding, key) VALUES ($1, $2)", &[], &[Vector, Text]),
        ("UPDATE kv SET value = $1::bytea", &[], &[Bytea]),
        ("SET delta = $1", &[], &[Vector]),
    ] {
        assert_eq!(session.prepare(sql, declared).unwrap().parameters(), types, "{sql}");
    }
}

#[test]
fn columns_have_postgresqls_names_and_types() {
    let sql =
        r#"SELECT v.KEY, height::text, 1, embedding <=> $1 AS "D", length(key) n, v.* FROM public.vectors v"#;
    let prepared = Client::new().session.prepare(sql, &[]).unwrap();
    let columns: Vec<_> =
        prepared.columns().unwrap().iter().map(|column| format!("{} {}", column.name, column.ty)).collect();
    assert_eq!(
        columns.join(", "),
        "key text, height text, ?column? integer, D double precision, n integer, key text, embedding vector, height bigint"
    );
}

#[tokio::test]
async fn parameters_are_data() {
    let (mut client, text) = (Client::new(), "'); DELETE FROM kv; -- $2");
    assert_eq!(client.ask("INSERT INTO kv VALUES ($1, $1)", &[text.into()]).await, "INSERT 0 1");
    assert_eq!(
        client.ask("SELECT value FROM kv WHERE key = $1 LIMIT $2", &[text.into(), "1".into()]).await,
        text
    );
    assert_eq!(client.ask("SELECT key FROM kv WHERE key = $1", &["' OR true --".into()]).await, "");
    assert_eq!(client.ask("SELECT key FROM kv LIMIT $1", &["1; SELECT 2".into()]).await, "22P02");
    assert_eq!(client.ask("SELECT key FROM kv LIMIT $1", &[Value::Bool(true)]).await, "42804");
    assert_eq!(client.ask("SELECT $1", &[]).await, "08P01");
}
