//! SQL on a node: `/v1/sql`, the Postgres listener and `tensorchain sql --endpoint`.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};

use serde_json::{Value, json};
use tensor_chain::CODEBOOK_KEY;
use tensor_client::Client;
use tensor_client::wire::SqlRequest;
use tensor_server::http::{HttpConfig, Security, SqlConfig, Token};

use crate::command_line::run;
use crate::raw::{Answer, connect};
use crate::sharded::{Api, SHARDS, Sharded, key_in};
use crate::solo::{Mood, Solo};
use crate::{Node, TOKEN, until};

/// A node that also serves the Postgres protocol.
fn start(max_connections: usize) -> Node {
    let listen = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    let mut sql = SqlConfig::default();
    (sql.listen, sql.max_connections) = (Some(listen), max_connections);
    let config = HttpConfig { listen, admin_token: Token::new(TOKEN), ..HttpConfig::default() };
    Node::serve_sql(Solo::new(), config, Security::default(), sql)
}

impl Api {
    fn sql_as(self, token: &str, body: &Value) -> Answer {
        self.ask("POST", "/v1/sql", &format!("authorization: Bearer {token}\r\n"), &body.to_string())
    }

    fn sql(self, sql: &str) -> Answer {
        self.post("/v1/sql", &json!({ "sql": sql }))
    }
}

impl Answer {
    /// The rows of the last statement.
    #[track_caller]
    fn rows(&self) -> Value {
        self.ok()["results"].as_array().unwrap().last().unwrap()["rows"].clone()
    }

    #[track_caller]
    fn fails(&self, status: u16, code: &str) {
        assert_eq!(self.code_of(status).as_deref(), Some(code), "{}", self.json());
    }
}

/// A vector of the default dimension that starts with these components.
fn vector(x: f32, y: f32) -> Vec<f32> {
    [x, y].into_iter().chain([0.0; 126]).collect()
}

#[test]
fn statements_and_routes_see_the_same_data_and_parameters_stay_data() {
    let node = Node::start();
    let (api, key) = (Api(node.address), "'); DELETE FROM kv; --");
    node.put("/v1/kv/a", b"1");
    let insert = json!({ "sql": "INSERT INTO kv (key, value) VALUES ($1, $2)", "params": [key, "é\n"] });
    let inserted = json!({ "results": [{ "columns": [], "rows": [], "tag": "INSERT 0 1" }] });
    assert_eq!(api.post("/v1/sql", &insert).ok(), inserted);
    assert_eq!(node.solo.the_chain().get(key).unwrap().unwrap(), "é\n".as_bytes());
    let all = api.sql("SELECT * FROM kv");
    assert_eq!(all.rows(), json!([[key, "é\n", 2], ["a", "1", 1]]));
    assert_eq!(all.ok()["results"][0]["columns"][2], json!({ "name": "height", "type": "bigint" }));

    let insert = "INSERT INTO vectors (key, embedding) VALUES ('x', $1), ('y', $2)";
    api.post("/v1/sql", &json!({ "sql": insert, "params": [vector(1.0, 0.0), vector(0.5, 1.0)] })).ok();
    let search = "SELECT key, embedding FROM vectors ORDER BY embedding <=> $1 LIMIT $2";
    let nearest = api.post("/v1/sql", &json!({ "sql": search, "params": [vector(0.0, 1.0), 1] }));
    assert_eq!(nearest.rows(), json!([["y", vector(0.5, 1.0)]]));
    let some = json!({ "sql": "SELECT value FROM kv WHERE key = ANY($1)", "params": [["a", "b,\"c"]] });
    assert_eq!(api.post("/v1/sql", &some).rows(), json!([["1"]]));
    assert_eq!(api.sql("CLUSTER NODES").rows()[0][3], "leader");
    assert_eq!(node.metric("sql_statements_total{protocol=\"http\",outcome=\"ok\"}"), 6);
}

#[test]
fn a_script_is_one_transaction_and_errors_have_a_code_and_a_status() {
    let node = Node::start();
    let (api, insert) = (Api(node.address), "INSERT INTO kv (key, value) VALUES ('a', '1')");
    let broken = api.sql(&format!("{insert}; SELEC 1"));
    broken.fails(400, "42601");
    assert_eq!(broken.json()["error"]["position"], insert.len() + 3);
    api.sql(&format!("{insert}; {insert}")).fails(409, "23505");
    api.sql(&format!("BEGIN; {insert}")).fails(400, "25001");
    api.sql("CREATE TABLE t (a int)").fails(400, "0A000");
    assert_eq!(node.solo.submissions(), 0);
    assert_eq!(api.post("/v1/sql", &json!({ "query": "CHAIN TIP" })).code(), "invalid_request");

    api.sql(&format!("{insert}; UPDATE kv SET value = '2'")).ok();
    assert_eq!(api.sql("CHAIN HEIGHT").rows(), json!([[1]]));
    node.solo.set_mood(Mood::Forgets);
    api.sql("DELETE FROM kv").fails(503, "40003");
    node.solo.set_mood(Mood::Leaderless);
    api.sql("SELECT * FROM kv").fails(503, "57P03");
}

#[test]
fn a_transaction_stays_open_for_its_own_token_and_holds_a_session() {
    let mut node = start(2);
    let api = Api(node.address);
    node.put("/v1/kv/a", b"1");
    let begin = || {
        let body = json!({ "sql": "BEGIN; UPDATE kv SET value = '2' WHERE key = 'a'", "keep_open": true });
        json!({ "sql": "COMMIT", "transaction": api.post("/v1/sql", &body).ok()["transaction"] })
    };
    let (first, second) = (begin(), begin());
    assert_eq!(node.metric("sql_sessions{protocol=\"http\"}"), 2);
    api.sql("CHAIN HEIGHT").fails(429, "busy");
    api.sql_as(TOKEN, &first).fails(400, "25P01");
    assert_eq!(node.get("/v1/kv/a").body, b"1");
    assert_eq!(api.post("/v1/sql", &first).ok().get("transaction"), None);
    api.post("/v1/sql", &first).fails(400, "25P01");
    api.post("/v1/sql", &second).fails(409, "40001");
    assert_eq!(node.get("/v1/kv/a").body, b"2");

    begin();
    node.stop();
    // An open transaction must not keep the service alive: a node waits for that.
    until(|| node.stop.is_closed());
}

#[test]
fn roles_and_reserved_keys_hold_for_statements() {
    let node = Node::start();
    let (api, sql) = (Api(node.address), |sql: &str| json!({ "sql": sql }));
    let [reader, writer] = ["read", "write"].map(|role| node.create_token(role, role));
    let insert = |key: &str| sql(&format!("INSERT INTO kv (key, value) VALUES ('{key}', '1')"));
    api.sql("CHAIN HEIGHT").fails(401, "unauthorized");
    api.sql_as(&reader, &insert("a")).fails(403, "42501");
    api.sql_as(&writer, &insert(CODEBOOK_KEY)).fails(403, "42501");
    assert_eq!(node.solo.submissions(), 0);
    api.sql_as(&writer, &insert("a")).ok();
    api.sql_as(&writer, &sql("ROLLBACK CHAIN TO 0")).fails(403, "42501");
    assert_eq!(api.sql_as(&reader, &sql("SELECT key FROM kv")).rows(), json!([["a"]]));
    api.sql_as(TOKEN, &sql("ROLLBACK CHAIN TO 0")).ok();
    assert_eq!(api.sql_as(&reader, &sql("SELECT key FROM kv")).rows(), json!([]));
}

#[test]
#[ignore = "slow tier"]
fn only_a_stream_has_no_limit_on_its_size() {
    let node = Node::start();
    node.put("/v1/kv/a", &vec![b'x'; 100_000]);
    node.put("/v1/kv/b", &vec![b'y'; 100_000]);
    let sql = format!("SELECT {} FROM kv", ["value"; 45].join(", "));
    Api(node.address).sql(&sql).fails(400, "54000");
    let client = Client::new([node.url()]).unwrap();
    let response = node.runtime.block_on(client.sql(&SqlRequest::new(sql))).unwrap();
    assert_eq!((response.error, response.results[0].tag.as_str()), (None, "SELECT 2"));
    assert!(response.results[0].rows[1][44] == "y".repeat(100_000));
}

#[test]
fn the_command_keeps_a_transaction_on_a_cluster_and_connects_by_statement() {
    let (node, dir) = (Node::start(), tempfile::tempdir().unwrap());
    let script = "BEGIN; INSERT INTO kv (key, value) VALUES ('a', '1'), ('b', '2'); DELETE FROM kv WHERE key = 'a'; COMMIT";
    let (code, stdout, stderr) = run(dir.path(), &["sql", "--endpoint", &node.url(), "-c", script]);
    assert_eq!((code, stdout.as_str()), (0, "BEGIN\nINSERT 0 2\nDELETE 1\nCOMMIT\n"), "{stderr}");

    let connect = format!("CLUSTER CONNECT '{}'; SELECT key, height FROM kv", node.address);
    let (code, stdout, stderr) =
        run(dir.path(), &["sql", "-c", &connect, "-c", "CLUSTER DISCONNECT; CHAIN TIP"]);
    assert_eq!(stdout, "CONNECT\nkey | height\n----+-------\nb   | 1\n(1 row)\nDISCONNECT\n");
    assert!(code == 1 && stderr.contains("no chain in"), "{code}: {stderr}");
    let (code, _, stderr) =
        run(dir.path(), &["sql", "--endpoint", &node.url(), "-c", "BEGIN; DELETE FROM kv"]);
    assert!(code == 1 && stderr.contains("rolled back"), "{code}: {stderr}");
    assert_eq!(node.solo.submissions(), 1);
    until(|| node.metric("sql_sessions{protocol=\"http\"}") == 0);
}

/// A client of the Postgres protocol's simple queries.
struct Postgres(TcpStream);

impl Postgres {
    /// The connection, or the SQLSTATE that refused it.
    fn login(node: &Node, user: &str, password: &str) -> Result<Self, String> {
        let mut client = Self(connect(node.postgres.unwrap()));
        client.send(b"", format!("\0\x03\0\0user\0{user}\0\0").as_bytes());
        client.until_ready(password).map(|_| client)
    }

    /// The first value of each row, or the SQLSTATE.
    fn query(&mut self, sql: &str) -> Result<Vec<String>, String> {
        self.send(b"Q", format!("{sql}\0").as_bytes());
        self.until_ready("")
    }

    fn send(&mut self, tag: &[u8], body: &[u8]) {
        self.0.write_all(&[tag, &(body.len() as u32 + 4).to_be_bytes(), body].concat()).unwrap();
    }

    fn until_ready(&mut self, password: &str) -> Result<Vec<String>, String> {
        let (mut result, mut head) = (Ok(Vec::new()), [0; 5]);
        while head[0] != b'Z' && self.0.read_exact(&mut head).is_ok() {
            let mut body = vec![0; u32::from_be_bytes(head[1..].try_into().unwrap()) as usize - 4];
            self.0.read_exact(&mut body).unwrap();
            let text = String::from_utf8_lossy(&body);
            match (head[0], &mut result) {
                (b'R', _) if body == [0, 0, 0, 3] => self.send(b"p", format!("{password}\0").as_bytes()),
                (b'D', Ok(values)) => values.push(text[6..].to_owned()),
                (b'E', _) => {
                    result =
                        Err(text.split('\0').find_map(|field| field.strip_prefix('C')).unwrap().to_owned())
                }
                _ => {}
            }
        }
        assert!(head[0] == b'Z' || result.is_err(), "the connection ended without an error");
        result
    }
}

#[test]
fn postgres_passwords_are_tokens_and_a_revocation_reaches_open_connections() {
    let mut node = start(10);
    let refused = |code: &str| Err(code.to_owned());
    let mut anonymous = Postgres::login(&node, "anybody", "").unwrap();
    anonymous.query("INSERT INTO kv (key, value) VALUES ('a', '1')").unwrap();
    assert_eq!(anonymous.query("ROLLBACK CHAIN TO 0"), refused("42501"));
    assert_eq!(node.metric("sql_sessions{protocol=\"postgres\"}"), 1);
    until(|| node.metric("sql_statements_total{protocol=\"postgres\",outcome=\"error\"}") == 1);
    assert_eq!(Postgres::login(&node, "admin", "wrong").err().as_deref(), Some("28P01"));
    let mut admin = Postgres::login(&node, "admin", TOKEN).unwrap();
    admin.query("ROLLBACK CHAIN TO 1").unwrap();

    let secret = node.create_token("reader", "read");
    assert_eq!(anonymous.query("SELECT value FROM kv"), refused("28P01"));
    assert_eq!(Postgres::login(&node, "anybody", "wrong").err().as_deref(), Some("28P01"));
    let mut reader = Postgres::login(&node, "anybody", &secret).unwrap();
    assert_eq!(reader.query("SELECT value FROM kv").unwrap(), ["1"]);
    assert_eq!(reader.query("DELETE FROM kv"), refused("42501"));
    assert_eq!(node.as_admin("POST", "/v1/admin/tokens/revoke", &json!({ "name": "reader" })).status, 204);
    assert_eq!(reader.query("SELECT value FROM kv WHERE key = 'a'"), refused("28P01"));

    node.stop();
    until(|| node.stop.is_closed());
}

#[test]
fn statements_span_the_shards_from_a_node_that_hosts_only_one() {
    let cluster = Sharded::start();
    let api = cluster.learner;
    let keys: Vec<_> = (0..SHARDS).map(|shard| key_in(shard, &format!("k{shard}-"))).collect();
    let insert = "INSERT INTO kv (key, value) VALUES ($1, '0'), ($2, '1'), ($3, '2')";
    api.post("/v1/sql", &json!({ "sql": insert, "params": keys })).ok();
    assert_eq!(api.sql("SELECT value FROM kv").rows(), json!([["0"], ["1"], ["2"]]));
    let (far, near) = (key_in(0, "v"), key_in(2, "v"));
    let insert = "INSERT INTO vectors (key, embedding) VALUES ($1, $2), ($3, $4)";
    api.post("/v1/sql", &json!({ "sql": insert, "params": [far, vector(1.0, 0.0), near, vector(0.5, 1.0)] }))
        .ok();
    let search = "SELECT key, embedding FROM vectors ORDER BY embedding <-> $1 LIMIT 5";
    let found = api.post("/v1/sql", &json!({ "sql": search, "params": [vector(0.0, 1.0)] }));
    assert_eq!(found.rows(), json!([[near, vector(0.5, 1.0)], [far, vector(1.0, 0.0)]]));

    let (status, leader) =
        (api.sql("CLUSTER STATUS").rows(), cluster.host.get("/status").ok()["node"].clone());
    assert_eq!([&status[0][1], &status[0][2], &status[0][4]], [&json!(2), &json!(1), &leader]);
    assert_eq!(api.sql("CLUSTER LEADER").rows(), json!([[leader, cluster.host.0.to_string()]]));
    api.sql("CHAIN HEIGHT").fails(400, "22023");
    let height = api.sql("CHAIN HEIGHT ON SHARD 2").rows()[0][0].clone();
    assert_eq!(height, api.get("/v1/begin?shard=2").ok()["height"]);
    let block = api.get("/v1/blocks/1?shard=2").ok();
    assert_eq!(api.sql("CHAIN BLOCK 1 ON SHARD 2").rows()[0][1], block["hash"]);
    // The key is in shard 2.
    for table in ["kv", "history"] {
        api.sql(&format!("SELECT * FROM {table} WHERE key = 'alice' ON SHARD 1")).fails(400, "22023");
        api.sql(&format!("SELECT * FROM {table} WHERE key = 'alice' ON SHARD 2")).ok();
    }
    api.sql("CHAIN BLOCK 99 ON SHARD 2").fails(400, "22023");
    let update = format!("UPDATE kv SET value = 'new' WHERE key = '{}'", keys[2]);
    let open = api.post("/v1/sql", &json!({ "sql": format!("BEGIN; {update}"), "keep_open": true })).ok();
    cluster.host.sql(&update).ok();
    api.post("/v1/sql", &json!({ "sql": "COMMIT", "transaction": open["transaction"] })).fails(409, "40001");
    let past = api.sql(&format!("SELECT value FROM kv AS OF HEIGHT {height} ON SHARD 2"));
    assert_eq!(past.rows(), json!([["2"]]));
    api.sql_as(TOKEN, &json!({ "sql": format!("ROLLBACK CHAIN TO {height} ON SHARD 2") })).ok();
    let history = api.sql(&format!("SELECT value FROM history WHERE key = '{}'", keys[2]));
    assert_eq!(history.rows(), json!([["2"], ["new"], ["2"]]));
}
