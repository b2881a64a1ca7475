//! The values of an import: from a second file or several columns, beside contracts, and the keys that are reserved.

use std::os::unix::fs::PermissionsExt;

use crate::workdir::Workdir;

fn with_vectors() -> Workdir {
    let dir = Workdir::new();
    dir.matrix("m", &[[1.0, 0.0], [0.0, 1.0], [0.6, 0.8]]);
    dir.write("t.txt", "one\n\nthree\n");
    dir
}

fn get(dir: &Workdir, key: &str) -> String {
    dir.ok(&format!("get {key} --data-dir c")).0.trim().to_owned()
}

#[test]
fn values_come_from_a_file_of_texts_or_from_several_columns() {
    let dir = with_vectors();
    dir.write("t.csv", "id,title,year\na,\"x, \"\"y\"\"\",1999\nb,z,2000\nc,,2001\n");
    dir.write("short.txt", "one\ntwo\n");
    dir.fails(
        "import m.npy --texts short.txt --data-dir c",
        1,
        "short.txt has 2 texts, but m.npy has 3 vectors",
    );
    dir.fails("import m.npy --texts t.csv --data-dir c", 2, "--value-column: name the column");
    assert!(!dir.path("c").exists());
    dir.ok("import m.npy --texts t.txt --data-dir c");
    assert_eq!([0, 1, 2].map(|row| get(&dir, &format!("value/{row}"))), ["one", "", "three"]);
    assert_eq!(dir.path("c").metadata().unwrap().permissions().mode() & 0o777, 0o700);
    dir.ok("import m.npy --texts t.csv --key-column id --value-columns year,title --data-dir c");
    assert_eq!(get(&dir, "value/a"), r#"{"title":"x, \"y\"","year":"1999"}"#);

    dir.write("all.csv", "id,x,y,title,year\nd,1,2,t,2002\n");
    let import = "import all.csv --key-column id --value-columns title,year --data-dir c";
    dir.fails(import, 2, "`year` would also be part of the vectors");
    dir.ok(&format!("{import} --columns x,y"));
    assert_eq!(get(&dir, "value/d"), r#"{"title":"t","year":"2002"}"#);
    assert!(dir.ok("delete d --data-dir c").1.contains("\"value/d\" stays"));
    assert_eq!(dir.ok("delete value/d --data-dir c").1, "");
}

#[test]
fn a_rule_over_the_texts_is_named_before_anything_is_written() {
    let dir = with_vectors();
    dir.ok("init --dim 2 --data-dir c");
    assert!(dir.ok("contract add unit --max-norm 1.01 --data-dir c").1.contains("covers every key"));
    let import = "import m.npy --texts t.txt --prefix v/ --data-dir c";
    dir.fails(import, 1, "the rule \"unit\" allows only vectors there; give the rule a --prefix");
    assert!(
        !dir.ok("contract add unit --max-norm 1.01 --prefix v/ --data-dir c").1.contains("covers every key")
    );
    dir.ok(import);
}

#[test]
fn reserved_keys_are_refused() {
    let dir = with_vectors();
    for key in ["_codebook:global", "_contract:rules", "_crdt:checkpoint"] {
        dir.write("r.csv", format!("id,x,y\n{key},1,2\n"));
        dir.fails("import r.csv --key-column id --data-dir c", 1, "is reserved; change it");
    }
    dir.ok("import m.npy --data-dir c");
    dir.write("delta.json", "[9,0]");
    let counter = format!("_import:{:032x}", 1);
    for write in [
        "put _import:x --vector [9,0]".to_owned(),
        "put _import:x 7".to_owned(),
        format!("put {counter} --vector [9,0]"),
        format!("add {counter} --vector [9,0]"),
        format!("put {counter} text"),
        format!("put {counter} 007"),
        format!("put {counter}-and-more 7"),
        format!("put {counter} 7 --embedding delta.json"),
    ] {
        dir.fails(&format!("{write} --data-dir c"), 1, "is reserved: keys that start with");
    }
    dir.ok(&format!("put {counter} 7 --data-dir c"));
    dir.ok("delete _import:x --data-dir c");
}

#[test]
fn a_column_that_rounding_loses_is_refused_unless_the_rows_are_embeddings() {
    fn with_rows<const DIM: usize>() -> Workdir {
        let dir = Workdir::new();
        dir.matrix::<DIM>(
            "rows",
            &[1e-9, 2e-9, 3e-9].map(|tiny| std::array::from_fn(|at| if at == 1 { tiny } else { 1.0 })),
        );
        dir
    }
    with_rows::<4>().fails("import rows.npy", 1, "column 1: ");

    let embeddings = with_rows::<384>();
    embeddings.ok("import rows.npy");
    embeddings.ok("convert rows.npy --out rows.csv");
    embeddings.ok("import rows.csv --data-dir other");
}
