//! `import` stores columns as the first import did.

use tensor_chain::{Changeset, MAX_BLOCK_TRANSACTIONS, Operation, TensorChain, TensorStore};

use crate::workdir::Workdir;

const REORDERED: &str = "in the order of the first import";

/// The keys of version 1 for the columns `w,h`, hashed by another implementation of XXH3.
const RECORD: [&str; 3] = [
    "_import:1c74808f5a84e9f6b460db8d1eee39e4{columns}:done",
    "_import:3cd2caa1943fd2c5ac4c4214026f774b{columns}:done",
    "_import:1c74808f5a84e9f6b460db8d1eee39e4{columns}:columns:w,h",
];

fn with_files() -> Workdir {
    let dir = Workdir::new();
    dir.write("first.csv", "id,w,h\na,1,90\n");
    dir.write("second.csv", "id,h,w\nb,90,1\n");
    dir
}

fn import(dir: &Workdir, args: &str) -> String {
    dir.ok(&format!("import {args} --key-column id --data-dir c")).1
}

#[test]
fn columns_are_stored_by_name_or_refused() {
    let dir = with_files();
    assert!(!import(&dir, "first.csv").contains(REORDERED));
    for args in ["second.csv", "second.csv --again"] {
        assert!(import(&dir, args).contains(REORDERED));
    }
    assert!(!import(&dir, "second.csv --columns w,h").contains(REORDERED));
    dir.write("other.csv", "id,x,y\nd,3,70\n");
    dir.fails("import other.csv --key-column id --data-dir c", 1, "x,y are not the columns w,h");
    assert_eq!(dir.ok("get b --data-dir c").0, dir.ok("get a --data-dir c").0);
    assert_eq!(dir.ok("list --data-dir c").0, "a\nb\n");
    assert_eq!(dir.json("export history --out h.csv --data-dir c")["rows"], 3);

    dir.ok("export vectors --out own.csv --data-dir c");
    dir.ok("import own.csv --key-column key --prefix copy/ --data-dir c");

    dir.ok("prune --before 3 --data-dir c");
    dir.fails("import second.csv --prefix p/ --key-column id --data-dir c", 1, "name those with --columns");
    dir.write("upper.csv", "id,W,H\nc,2,80\n");
    assert!(!import(&dir, "upper.csv").contains(REORDERED));
}

#[test]
fn each_collection_has_its_own_columns() {
    let dir = with_files();
    for (flags, is_reordered) in
        [("w,h --collection x", false), ("h,w --collection y", false), ("h,w --collection x", true)]
    {
        assert_eq!(
            import(&dir, &format!("first.csv --columns {flags}")).contains(REORDERED),
            is_reordered,
            "{flags}"
        );
    }
}

#[test]
fn a_record_of_version_1_is_read() {
    let dir = with_files();
    dir.ok("init --dim 2 --data-dir c");
    let chain = TensorChain::new(TensorStore::open(dir.path("c")).unwrap(), "test");
    chain.initialize().unwrap();
    let deletions = RECORD.map(|key| Operation::Delete { key: key.to_owned() });
    let changeset = Changeset::new(None, [].into(), deletions.into(), None).unwrap();
    assert!(chain.commit_changesets(&[changeset]).unwrap()[0].is_ok());
    drop(chain);
    assert!(import(&dir, "second.csv").contains(REORDERED));
    assert!(!import(&dir, "first.csv").contains(REORDERED));
}

#[test]
fn the_record_overfills_no_block() {
    // With the marker's three operations, both files fill a block exactly.
    let count = MAX_BLOCK_TRANSACTIONS - 3;
    let rows: String = (0..count).map(|row| format!("k{row},1.5,2.5\n")).collect();
    let names: String = (1..count).map(|column| format!(",c{column}")).collect();
    let wide = format!("id{names}\na{}\n", ",1.5".repeat(count - 1));
    for (file, args) in [(format!("id,w,h\n{rows}"), "t.csv"), (wide, "t.csv --series")] {
        let dir = Workdir::new();
        dir.write("t.csv", file);
        import(&dir, args);
    }
}
