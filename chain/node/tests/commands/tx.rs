//! `tx` on a directory.

use std::fs::File;

use crate::workdir::Workdir;

#[test]
fn all_writes_are_applied_or_none() {
    let dir = Workdir::new();
    assert!(dir.ok("tx absent a create a 1 put b -2 put c 3").0.starts_with("block 1 "));
    for (steps, cause) in [
        ("cas a 9 x", "transaction failed"),
        ("create a x", "transaction failed"),
        ("update z x", "transaction failed"),
        ("expect b 2", "\"b\" does not have the value \"2\""),
        ("exists z", "\"z\" has no value"),
        ("absent a", "\"a\" has a value"),
        ("read a --begin-height 0", "\"a\" was written since"),
    ] {
        dir.fails(&format!("tx put new x {steps}"), 8, cause);
    }
    assert!(dir.ok("tx expect b -2 exists c cas a 1 5 delete c").0.starts_with("block 2 "));
    assert!(dir.ok("tx --begin-height 1 read b put d 1").0.starts_with("block 3 "));
    assert_eq!(dir.ok("list").0, "a\nb\nd\n");
    assert_eq!(dir.ok("get a").0, "5");
}

#[test]
fn a_transaction_comes_from_a_file_or_standard_input() {
    let dir = Workdir::new();
    dir.write(
        "batch.json",
        r#"{"ops": [{"op": "put", "key": "a", "value": {"hex": "6869"}}], "embedding": [1, 0]}"#,
    );
    dir.ok("tx --file batch.json");
    dir.ok("similar --vector [1,0]");
    dir.fails("tx --file batch.json --delta [0,1]", 2, "--delta cannot be used");
    dir.fails("tx put other x --begin-height 0 --delta [2,0]", 1, "the deltas conflict");
    dir.fails("put other x --delta [1,0,0]", 1, "dimension");
    dir.write("steps", "# greet\nexpect a hi\nput b \"hello world\"\n");
    let output = dir.command("tx --file -").stdin(File::open(dir.path("steps")).unwrap()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert_eq!(dir.ok("get b").0, "hello world");
}

#[test]
fn a_refused_transaction_creates_no_chain() {
    let dir = Workdir::new();
    dir.write("short", "put a 1\nput b\n");
    dir.write("many", "put a 1\n".repeat(1_001));
    dir.write("reads.json", r#"{"reads": ["a"], "ops": [{"op": "delete", "key": "a"}]}"#);
    for (args, code, cause) in [
        ("put a", 2, "put: VALUE is missing"),
        ("put a 1 2", 2, "unknown step \"2\""),
        ("exists a", 2, "at least one write"),
        ("read a put b 1", 2, "--begin-height"),
        ("--file reads.json", 2, "--begin-height"),
        ("--file short", 1, "short: line 2: "),
        ("--file many", 1, "1001 operations"),
        ("--file /dev/zero", 1, "too long"),
        ("exists a put b 1", 1, "no chain in"),
        ("put b 1 cas a 1 2", 1, "no chain in"),
    ] {
        dir.fails(&format!("tx {args}"), code, cause);
        assert!(!dir.path("tensorchain-data").exists(), "{args}");
    }
}
