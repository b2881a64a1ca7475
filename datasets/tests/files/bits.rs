//! Rows of bits, packed and unpacked.

use std::path::Path;

use tensor_datasets::files::{BitLayout, BitRows, ReadOptions, Rows, load};

use super::{Folder, fixture};

fn read(path: &Path, layout: BitLayout) -> Result<BitRows, String> {
    let mut options = ReadOptions::default();
    options.bits = Some(layout);
    match load(path, &options).map_err(|error| error.to_string())?.rows {
        Rows::Bits(rows) => Ok(rows),
        other => Err(format!("{other:?}")),
    }
}

#[test]
fn text_and_booleans_are_packed_as_numpy_does() {
    let (folder, mut array) = (Folder::new(), Vec::new());
    let rows =
        read(&folder.write("a.csv", b"1,0,0,0,0,0,1,1,1\n0,1,0,0,0,0,0,0,0\n"), BitLayout::Unpacked).unwrap();
    assert_eq!(rows.view().bytes(), [0x83, 0x80, 0x40, 0]);
    rows.write_npy(&mut array, &|row| row == 0).unwrap();
    assert!(array.ends_with(&[b'\n', 1, 0, 0, 0, 0, 0, 1, 1, 1]));
    assert_eq!(
        read(&folder.write("a.npy", &array), BitLayout::Unpacked).unwrap().view().bytes(),
        [0x83, 0x80]
    );
}

#[test]
fn packed_rows_keep_their_bytes_across_pieces_and_parts() {
    let (folder, bytes) = (Folder::new(), Vec::from_iter((0..=250).cycle().take(70_000)));
    let file = [&10_000_u32.to_le_bytes()[..], &7_u32.to_le_bytes(), &bytes].concat();
    let [path, _] = ["a.u8bin", "b.u8bin"].map(|name| folder.write(name, &file));
    let rows = read(&path, BitLayout::Packed).unwrap();
    assert_eq!((rows.view().width(), rows.view().bytes()), (7, &*bytes));
    assert_eq!(
        read(&path.with_file_name("*.u8bin"), BitLayout::Packed).unwrap().view().bytes(),
        bytes.repeat(2)
    );
}

#[test]
fn other_types_and_values_are_refused() {
    let folder = Folder::new();
    for (path, layout, expected) in [
        (fixture("i1.npy"), BitLayout::Packed, "but the file holds int8"),
        (fixture("csr_bool.npz"), BitLayout::Unpacked, "the matrix is sparse"),
        (fixture("f4.npy"), BitLayout::Unpacked, "row 0, column 0: got 1.5, expected 0 or 1"),
        (folder.write("a.csv", b"a,b\n0,255\n1,256\n"), BitLayout::Packed, "row 1, column `b`: got 256"),
        (folder.write("a.u8bin", &[0, 0, 0, 0, 4, 0, 0, 0]), BitLayout::Packed, "no rows"),
    ] {
        let message = read(&path, layout).unwrap_err();
        assert!(message.contains(expected), "{message}");
    }
}
