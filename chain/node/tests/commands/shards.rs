//! The commands on a sharded cluster, which the demo starts.

use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};

use crate::workdir::Workdir;

/// A running demo. It stops its nodes when it is terminated.
struct Demo(Child);

impl Drop for Demo {
    fn drop(&mut self) {
        Command::new("kill").arg(self.0.id().to_string()).status().unwrap();
        self.0.wait().unwrap();
    }
}

#[test]
fn the_commands_work_on_the_demos_sharded_cluster() {
    let dir = Workdir::new();
    let mut command = dir.command("demo --nodes 1 --shards 3 --output json");
    let mut demo = Demo(command.env("TMPDIR", dir.path("")).stdout(Stdio::piped()).spawn().unwrap());
    let mut documents = serde_json::Deserializer::from_reader(demo.0.stdout.take().unwrap()).into_iter();
    let bank: Value = documents.next().unwrap().unwrap();
    assert_eq!((&bank["total"], &bank["transfers"]), (&json!(31_000), &json!(60)), "{bank}");
    assert!(bank["across_shards"].as_u64().unwrap() > 20, "{bank}");

    let at = |args: &str| format!("{args} --endpoint {}", bank["endpoints"][0].as_str().unwrap());
    assert_eq!(dir.json(&at("shards"))["shards"].as_array().unwrap().len(), 3);
    let shard_of = |key: &str| dir.json(&at(&format!("shards --key {key}")))["shard"].clone();
    let (a, b) =
        ("a", ["b", "c", "d", "e", "f"].into_iter().find(|key| shard_of(key) != shard_of("a")).unwrap());
    transactions(&dir, &at, a, b);
    heights_need_a_shard(&dir, &at, a, &shard_of(a));
    import_and_export(&dir, &at);
}

fn transactions(dir: &Workdir, at: &dyn Fn(&str) -> String, a: &str, b: &str) {
    let created = dir.json(&at(&format!("tx create {a} 70 create {b} 30")));
    assert_eq!(created["participants"].as_array().unwrap().len(), 2, "{created}");
    dir.fails(&at(&format!("tx put {a} 0 cas {b} 31 100")), 8, "");
    dir.fails(&at(&format!("tx expect {b} 31 put {a} 0")), 8, "condition failed");
    assert_eq!(dir.ok(&at(&format!("get {a}"))).0, "70");
    let (said, _) = dir.ok(&at(&format!("tx expect {a} 70 put {a} 60 put {b} 40")));
    assert!(said.starts_with("shard ") && said.contains("committed in shards"), "{said}");
    assert_eq!(dir.ok(&at(&format!("get {b}"))).0, "40");
    assert_eq!(dir.json(&at("tx list")), json!({"transactions": []}));
}

fn heights_need_a_shard(dir: &Workdir, at: &dyn Fn(&str) -> String, key: &str, shard: &Value) {
    let written = dir.json(&at(&format!("put {key} old")));
    assert_eq!((&written["shard"], &dir.json(&at(&format!("get {key}")))["shard"]), (shard, shard));
    dir.ok(&at(&format!("put {key} new")));
    let height = &written["height"];
    for command in [format!("get {key} --at {height}"), format!("watch --from {height} --values --count 1")] {
        dir.fails(&at(&command), 2, "--shard");
        assert!(dir.ok(&at(&format!("{command} --shard {shard}"))).0.contains("old"), "{command}");
    }
    let late = format!("tx put {key} late --begin-height {height} --shard {shard}");
    dir.fails(&at(&late), 8, key);
    dir.fails(&at("list --shard 3"), 2, "shard");
}

fn import_and_export(dir: &Workdir, at: &dyn Fn(&str) -> String) {
    let rows: Vec<[f32; 128]> = (0..12).map(|row| std::array::from_fn(|at| f32::from(at == row))).collect();
    dir.matrix("rows", &rows);
    assert_eq!(dir.json(&at("import rows.npy --prefix v/"))["imported"], 12);
    assert_eq!(dir.json(&at("import rows.npy --prefix v/"))["skipped"], 12);
    assert_eq!(dir.ok(&at("list v/")).0.lines().count(), 12);
    assert!(dir.ok(&at("get v/0")).0.starts_with("[1.0,0.0,"));
    let nearest = &dir.json(&at("nearest --key v/7 -k 1"))["results"][0];
    assert!(nearest["key"] == "v/7" && nearest["shard"].is_u64(), "{nearest}");

    dir.fails(&at("import rows.npy --as deltas"), 2, "give --prefix a tag");
    let tagged = dir.json(&at("import rows.npy --as deltas --prefix {d}/"));
    assert_eq!(dir.ok(&at(&format!("list {{d}}/ --shard {}", tagged["shard"]))).0.lines().count(), 12);

    assert_eq!(dir.json(&at("export vectors --out v.csv"))["rows"], 12);
    let exported = dir.json(&at("export state --prefix account/ --out s.csv"));
    assert_eq!(exported["heights"].as_array().unwrap().len(), 3);
    let table = dir.read("s.csv");
    assert!(table.starts_with("shard,key,height,"), "{table}");
    let balances = table.lines().skip(1).map(|line| line.rsplit(',').next().unwrap().parse::<i64>().unwrap());
    assert_eq!(balances.sum::<i64>(), 31_000);

    dir.write("named.csv", "w,h\n1.5,90\n");
    let import = |columns| dir.ok(&at(&format!("import named.csv --collection named --columns {columns}"))).1;
    assert!(!import("w,h").contains("in the order of"));
    assert!(import("h,w").contains("in the order of the first import"));
}

#[test]
fn a_shard_is_never_ignored_or_created() {
    let dir = Workdir::new();
    dir.ok("put k v");
    dir.fails("put k w --shard 1", 2, "does not accept --shard without --endpoint");
    dir.fails("get k --shard 1", 1, "no replica of shard 1");
    dir.fails("get k --shard 64", 2, "--shard");
    dir.fails("shards", 2, "use --endpoint");
    dir.fails("tx list", 2, "use --endpoint");
    assert!(!dir.path("tensorchain-data/shards").exists());
    assert_eq!(dir.ok("get k --shard 0").0, "v");
}
