//! The order in which the parts of a folder are read.

use tensor_datasets::files::{PartOrder, ReadOptions, load};

use crate::{Folder, dense_rows};

#[test]
fn parts_can_have_either_order_and_a_warning_says_where_they_differ() {
    let (folder, mut options) = (Folder::new(), ReadOptions::default());
    let mut read = |order| {
        options.dialect.part_order = order;
        let loaded = load(folder.0.path(), &options).unwrap();
        (dense_rows(&loaded.rows).concat(), loaded.warnings.concat().contains("--part-order"))
    };
    folder.write("part.1.csv", b"x\n1\n");
    folder.write("part.2.csv", b"x\n2\n");
    assert_eq!(read(None), (vec![1.0, 2.0], false));
    folder.write("part.10.csv", b"x\n10\n");
    assert_eq!(read(None), (vec![1.0, 2.0, 10.0], true));
    assert_eq!(read(Some(PartOrder::Natural)), (vec![1.0, 2.0, 10.0], false));
    assert_eq!(read(Some(PartOrder::Alphabetical)), (vec![1.0, 10.0, 2.0], false));
}
