//! `load` on binary arrays: types, names, ids, faults and sizes.

use std::assert_matches;
use std::fs::File;
use std::path::PathBuf;

use tensor_datasets::files::{Rows, load};

use crate::{DENSE, Folder, dense_rows, fixture, options, refusal};

const INTEGERS: [[f32; 3]; 2] = [[1.0, 2.0, 3.0], [100.0, 0.0, 7.0]];

fn rows(name: &str, flags: &str) -> Vec<Vec<f32>> {
    dense_rows(&load(&fixture(name), &options(flags)).unwrap().rows)
}

/// A `.npy` with a header of 128 bytes.
fn npy(descr: &str, fortran: &str, shape: &str, data: &[u8]) -> Vec<u8> {
    let text = format!("{{'descr': {descr}, 'fortran_order': {fortran}, 'shape': {shape}}}");
    [b"\x93NUMPY\x01\0\x76\0", format!("{text:<118}").as_bytes(), data].concat()
}

#[test]
fn reads_every_type_in_either_byte_order_and_layout() {
    for descr in ["f2", "f4", "f8", "f16", "i1", "i2", "i4", "i8", "u1", "u2", "u4", "u8"] {
        let expected = match &descr[..1] {
            "f" => DENSE,
            "i" => INTEGERS.map(|row| row.map(|value| -value)),
            _ => INTEGERS,
        };
        for order in ['<', '>'] {
            let loaded = load(&fixture("types.npz"), &options(&format!("column={order}{descr}")));
            if descr == "f16" && !cfg!(target_arch = "x86_64") {
                assert!(loaded.is_err());
            } else {
                assert_eq!(dense_rows(&loaded.unwrap().rows), expected, "{order}{descr}");
            }
        }
    }
    assert_eq!(rows("types.npz", "column=bool"), [[0.0, 0.0, 1.0], [1.0, 0.0, 1.0]]);
    assert_eq!(rows("types.npz", "column=padded"), DENSE);
    assert_eq!(rows("flat.npy", ""), [DENSE.concat()]);
    for (name, remedy) in [("complex", "imaginary"), ("cube", "reshape")] {
        let error = load(&fixture("types.npz"), &options(&format!("column={name}"))).unwrap_err();
        assert!(error.to_string().contains(remedy) && !error.is_usage(), "{error}");
    }
}

#[test]
fn an_archive_gives_its_one_matrix_and_the_ids_asked_for() {
    for (array, ids) in [("names", ["ä", "long"]), ("y", ["7", "8"])] {
        let loaded = load(&fixture("labelled.npz"), &options(&format!("id={array}"))).unwrap();
        assert_eq!(dense_rows(&loaded.rows), DENSE);
        assert_eq!(loaded.ids.unwrap(), ids);
        assert_eq!((loaded.format, &*loaded.element_type), ("npz", "float64"));
        assert_eq!((loaded.source.as_deref(), loaded.id_column.as_deref()), (Some("array `x`"), Some(array)));
    }
    assert!(
        refusal(&fixture("two.safetensors")).contains("half [2, 3], single [2, 3]; choose one with --column")
    );
    for name in ["half", "single"] {
        let loaded = load(&fixture("two.safetensors"), &options(&format!("column={name} id=ids"))).unwrap();
        assert_eq!(dense_rows(&loaded.rows), DENSE);
        assert_eq!(loaded.ids.unwrap(), ["7", "8"]);
    }
    for (name, flags) in [("labelled.npz", "column=z"), ("labelled.npz", "id=x"), ("f4.npy", "columns=0,1")] {
        assert!(load(&fixture(name), &options(flags)).unwrap_err().is_usage(), "{flags}");
    }
}

#[test]
fn reads_bfloat16_and_vecs_with_any_case_of_extension() {
    let folder = Folder::new();
    let header = br#"{"w":{"dtype":"BF16","shape":[2,3],"data_offsets":[0,12]}}"#;
    let numbers: Vec<u8> =
        DENSE.concat().iter().flat_map(|value| ((value.to_bits() >> 16) as u16).to_le_bytes()).collect();
    let tensor = [&(header.len() as u64).to_le_bytes()[..], header, &numbers].concat();
    let vecs = |rows: [Vec<u8>; 2]| rows.map(|row| [vec![3, 0, 0, 0], row].concat()).concat();
    for (name, bytes, expected) in [
        ("x.SafeTensors", tensor, DENSE),
        ("x.FVECS", vecs(DENSE.map(|row| row.map(f32::to_le_bytes).concat())), DENSE),
        (
            "x.ivecs",
            vecs(INTEGERS.map(|row| row.map(|value| (value as i32).to_le_bytes()).concat())),
            INTEGERS,
        ),
        ("x.bvecs", vecs(INTEGERS.map(|row| row.map(|value| value as u8).to_vec())), INTEGERS),
    ] {
        assert_eq!(
            dense_rows(&load(&folder.write(name, &bytes), &options("")).unwrap().rows),
            expected,
            "{name}"
        );
        assert!(refusal(&folder.write(name, &bytes[..bytes.len() - 1])).contains("truncated"), "{name}");
    }
    assert!(refusal(&folder.write("x.bvecs", &[1, 0, 0, 0, 9, 2, 0, 0, 0, 9])).contains("row 1: 2 numbers"));
}

#[test]
fn a_refusal_names_the_place_and_the_cause() {
    let singles = [1.0, 2.0, 3.0, 4.0, f32::NAN, 6.0].map(f32::to_le_bytes).concat();
    let doubles = [1.0, 1e39].map(f64::to_le_bytes).concat();
    for (bytes, expected) in [
        (npy("'<f4'", "False", "(2, 3)", &singles), "row 1, column 1: NaN is not a finite number"),
        (npy("'<f4'", "True", "(2, 3)", &singles), "row 0, column 2: NaN"),
        (npy("'<f8'", "False", "(2, 1)", &doubles), "row 1, column 0: 1e39 does not fit in f32"),
        (npy("'<f4'", "False", "(0, 3)", &[]), "no rows"),
        (npy("'<f4'", "False", "(3, 3)", &singles), "truncated"),
        (npy("'|O'", "False", "(1,)", &[]), "numpy.stack"),
        (npy("[('x', '<f4')]", "False", "(6,)", &singles), "named fields"),
        (vec![], "the file is empty"),
        (
            b"version https://git-lfs.example/spec/v1\n".to_vec(),
            "not a NumPy file (it is text): it is a Git LFS",
        ),
        (std::fs::read(fixture("labelled.npz")).unwrap(), "rename it to .npz"),
    ] {
        let message = refusal(&Folder::new().write("x.npy", &bytes));
        assert!(message.contains(expected), "{message}");
    }
}

/// A file of zeros that takes no room on disk.
fn hollow(folder: &Folder, descr: &str, shape: &str, bytes: u64) -> PathBuf {
    let path = folder.write("x.npy", &npy(descr, "False", shape, &[]));
    File::options().write(true).open(&path).unwrap().set_len(128 + bytes).unwrap();
    path
}

#[test]
fn a_large_f32_file_is_mapped() {
    let folder = Folder::new();
    let loaded = load(&hollow(&folder, "'<f4'", "(65536, 1024)", 256 << 20), &options("")).unwrap();
    assert_matches!(loaded.rows, Rows::Mapped(_));
    assert_eq!((loaded.rows.rows(), loaded.rows.dim()), (65_536, 1_024));
}

#[test]
#[cfg(target_os = "linux")]
fn a_file_too_large_for_memory_is_refused() {
    let folder = Folder::new();
    let message = refusal(&hollow(&folder, "'|u1'", "(1073741824, 4096)", 1 << 42));
    assert!(message.contains("too large for memory") && message.contains("memory-mapped"), "{message}");
}
