//! Proofs, embeddings and paths in the forms that editors and shells produce.

use serde_json::{Value, json};

use crate::workdir::Workdir;

/// A text in UTF-8 and in both byte orders of UTF-16, each with and without a byte order mark.
fn encodings(text: &str) -> Vec<Vec<u8>> {
    let encode = |text: String| {
        let utf16 = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect();
        [utf16(u16::to_le_bytes), utf16(u16::to_be_bytes), text.as_bytes().to_vec()]
    };
    [text.to_owned(), format!("\u{feff}{text}")].into_iter().flat_map(encode).collect()
}

#[test]
fn a_proof_verifies_in_any_unicode_encoding() {
    let dir = Workdir::new();
    dir.ok("put grüße hello");
    for bytes in encodings(&dir.ok("prove grüße --output json").0) {
        dir.write("proof.json", bytes);
        assert_eq!(dir.json("verify-proof proof.json")["key"], "grüße");
    }
    dir.write("proof.json", b"{\xff}");
    dir.fails("verify-proof proof.json", 1, "not UTF-8 or UTF-16");
}

#[test]
fn an_embedding_may_be_dense_json_sparse_json_or_numpy() {
    let dir = Workdir::new();
    let sparse = json!({"dim": 3, "indices": [0, 2], "values": [1.0, -2.0]});
    dir.write("bom.json", "\u{feff}[1, 0, -2]");
    dir.write("sparse.json", sparse.to_string());
    dir.matrix("row", &[[1.0, 0.0, -2.0]]);
    let header = format!("{:<117}\n", "{'descr': '|i1', 'fortran_order': False, 'shape': (3,), }");
    dir.write("flat.npy", [&b"\x93NUMPY\x01\x00\x76\x00"[..], header.as_bytes(), &[1, 0, 0xFE]].concat());
    for file in ["bom.json", "sparse.json", "row.npy", "row.npz", "flat.npy"] {
        dir.ok(&format!("put key value --embedding {file}"));
        let block: Value = dir.ok("dump --output json").0.lines().last().unwrap().parse().unwrap();
        assert_eq!(block["delta"], sparse, "{file}");
    }
    dir.matrix("two", &[[1.0, 0.0, 0.0]; 2]);
    dir.fails("put key value --embedding two.npy", 1, "expected one vector, found 2 rows");
    dir.fails(r#"similar --vector {"dim":4000000000,"indices":[],"values":[]}"#, 2, "4000000000 components");
}

#[test]
fn a_tilde_in_the_configuration_is_the_home_directory() {
    let dir = Workdir::new();
    std::fs::create_dir(dir.path("home")).unwrap();
    dir.write("home/config.toml", "data_dir = \"~/ledger\"");
    dir.ok("put key new --config ~/config.toml");
    assert_eq!(dir.names(), ["home"]);
    assert_eq!(dir.ok("get key --data-dir home/ledger").0, "new");

    dir.ok("put key old --data-dir ./~/ledger");
    let (value, warning) = dir.ok("get key --config ~/config.toml");
    assert!(value == "old" && warning.contains("existing chain in ./~/ledger"), "{value}: {warning}");
}
