//! The inputs of `put --vector`, and what `get` shows of a vector.

use std::fs::File;

use serde_json::json;

use crate::workdir::Workdir;

#[test]
fn a_vector_comes_from_json_a_file_or_standard_input() {
    let dir = Workdir::new();
    dir.write("v.json", "[1, 0, -2]");
    dir.matrix("v", &[[1.0, 0.0, -2.0]]);
    let sparse = r#"{"dim":3,"indices":[0,2],"values":[1,-2]}"#;
    for (n, input) in ["[1,0,-2]", sparse, "\"AACAPwAAAAAAAADA\"", "v.json", "v.npy", "-"].iter().enumerate()
    {
        let mut put = dir.command(&format!("put k{n} --vector {input}"));
        let output = put.stdin(File::open(dir.path("v.json")).unwrap()).output().unwrap();
        assert!(output.status.success(), "{input}: {output:?}");
        assert_eq!(dir.ok(&format!("get k{n}")).0, "[1.0,0.0,-2.0]\n", "{input}");
    }
    let results = json!([{"key": "k0", "score": 0.0, "height": 1}, {"key": "k1", "score": 0.0, "height": 2}]);
    assert_eq!(dir.json("nearest --vector v.npy -k 2 --metric l2"), json!({"height": 6, "results": results}));
    assert!(dir.ok("nearest --key k0 --prefix other/").1.contains("no key with this prefix holds a vector"));

    let (shown, raw) = (dir.json("get k0"), dir.command("get k0 --raw").output().unwrap().stdout);
    assert_eq!(shown["vector"], json!([1.0, 0.0, -2.0]));
    assert_eq!(shown["value"], json!(tensor_client::text::Data::of(&raw)));
    // The same bytes, written as a plain value, stay bytes.
    dir.write("raw", &raw);
    dir.ok("put plain --file raw");
    assert_eq!(dir.command("get plain").output().unwrap().stdout, raw);
}

#[test]
fn bad_arguments_name_their_cause_and_create_no_chain() {
    let dir = Workdir::new();
    for (line, cause) in [
        ("put k --vector []", "0 components"),
        ("put k --vector \"AADAfw==\"", "non-finite value at position 0"),
        ("put k --vector missing.npy", "nor an existing file"),
        ("put k value --vector [1]", "cannot be used with"),
        ("nearest --vector [1] --stale", "--stale needs --endpoint"),
        ("similar --vector [1] --prefix a", "need --by transaction"),
        ("similar --block 1 --by transaction", "needs --vector"),
    ] {
        dir.fails(line, 2, cause);
    }
    assert_eq!(dir.names(), [""; 0]);
}
