//! `.parquet` files that pyarrow wrote, and what becomes of them when they are cut or altered.

use std::assert_matches;
use std::path::PathBuf;

use proptest::prelude::*;
use tensor_datasets::files::{self, FileError, Loaded, load};

use crate::{DENSE, Folder, dense_rows, options, refusal};

fn fixture(name: &str) -> PathBuf {
    crate::fixture(&format!("{name}.parquet"))
}

fn loaded(name: &str, flags: &str) -> Loaded {
    load(&fixture(name), &options(flags)).unwrap()
}

#[test]
fn reads_lists_of_either_kind_and_columns() {
    for name in ["fixed", "list", "columns"] {
        let rows = files::read(&fixture(name)).unwrap();
        assert_eq!(rows.dense().unwrap().iter().collect::<Vec<_>>(), DENSE, "{name}");
    }
}

#[test]
fn refuses_what_is_no_matrix_and_says_why() {
    let error = |name| files::read(&fixture(name)).unwrap_err();
    assert_matches!(error("ragged"), FileError::Length { got: 4, expected: 2, .. });
    assert_matches!(error("gaps"), FileError::Value { what: "row", position: 0, .. });
    assert_matches!(error("text"), FileError::UnsupportedType { got, .. } if got == "id BYTE_ARRAY");
    // Two vectors of the same values at other positions.
    assert_matches!(error("sparse"), FileError::UnsupportedType { .. });
}

#[test]
fn reads_every_codec_and_numeric_type() {
    assert_eq!(dense_rows(&loaded("codecs", "").rows), DENSE[0].map(|value| [value; 6]));
    let half = loaded("half", "");
    assert_eq!(dense_rows(&half.rows), DENSE);
    assert_eq!((&*half.element_type, half.source.as_deref()), ("float16", Some("column `vector`")));
    assert!(half.warnings[0].contains("input_ids"));
    let mut keeping = options("");
    keeping.narrowing = files::Narrowing::Keep;
    let numbers = load(&fixture("numbers"), &keeping).unwrap();
    assert_eq!(dense_rows(&numbers.rows), [[1.0, 2_147_483_648.0, -1.25, 1.7e9], [0.0, 1.0, 300.5, 1.7e9]]);
    assert!(refusal(&fixture("numbers")).contains("`time`: float32 would change its values by up to 2,"));
}

#[test]
fn an_index_an_id_or_a_date_is_no_component() {
    let found = loaded("pandas", "");
    assert_eq!(dense_rows(&found.rows), DENSE);
    assert_eq!((found.source.as_deref(), found.ids), (Some("columns x, y, z"), None));
    for (column, ids) in
        [("userId", ["9007199254740993", "5"]), ("depth", ["0.5", "7.5"]), ("day", ["2024-02-29", ""])]
    {
        assert_eq!(loaded("pandas", &format!("id={column}")).ids.unwrap(), ids);
    }
    assert!(loaded("pandas", "id=seen").ids.unwrap()[1].starts_with("2024-01-02 11:00:00"));
    assert_eq!(dense_rows(&loaded("pandas", "columns=depth,x").rows), [[0.5, 1.5], [7.5, 0.25]]);
    assert!(load(&fixture("pandas"), &options("columns=x,took")).unwrap_err().is_usage());
}

#[test]
fn several_candidates_are_named_and_can_be_chosen() {
    for (name, candidates, flags) in
        [("two", "title, body", "column=body"), ("bbox", "`bbox` or the columns x, y, z", "columns=x,y,z")]
    {
        let error = load(&fixture(name), &options("")).unwrap_err();
        let message = error.to_string();
        assert!(
            error.is_usage() && message.contains(candidates) && message.contains("--column"),
            "{message}"
        );
        assert_eq!(dense_rows(&loaded(name, flags).rows), DENSE);
    }
}

#[test]
fn only_load_refuses_a_short_list_beside_numbers() {
    let path = crate::fixture("bbox.parquet");
    let list = load(&path, &options("column=bbox")).unwrap().rows;
    assert_eq!(dense_rows(&files::read(&path).unwrap()), dense_rows(&list));
    assert!(refusal(&path).contains("--column bbox"));
}

#[test]
fn a_label_is_not_taken_for_the_vectors_in_a_struct() {
    let error = load(&fixture("spark"), &options("")).unwrap_err();
    assert!(error.is_usage() && error.to_string().contains("--column features.values"), "{error}");
    assert_eq!(dense_rows(&loaded("spark", "column=features.values").rows), DENSE);
}

#[test]
fn floats_named_like_ids_are_kept_by_read_and_reported_by_load() {
    assert_eq!(dense_rows(&files::read(&fixture("gases")).unwrap()), DENSE);
    let found = loaded("gases", "");
    assert_eq!(found.columns, ["CO"]);
    assert!(found.warnings[0].contains("NO (by its name), key (by its name)"), "{:?}", found.warnings);
}

#[test]
fn faults_are_named_by_row_and_column() {
    for (name, place) in [
        ("null", "row 2, column `y`"),
        ("gaps", "row 0, column `vector`[1]"),
        ("ragged", "row 1, column `vector`"),
    ] {
        let message = refusal(&fixture(name));
        assert!(message.contains(place), "{message}");
    }
}

#[test]
fn a_page_checksum_is_verified() {
    assert_eq!(dense_rows(&loaded("checksum", "").rows), DENSE);
    let mut bytes = std::fs::read(fixture("checksum")).unwrap();
    let at = bytes.windows(4).position(|window| window == 0.25_f32.to_le_bytes()).unwrap();
    bytes[at] ^= 1;
    assert!(refusal(&Folder::new().write("x.parquet", &bytes)).contains("checksum"));
}

#[test]
fn a_folder_is_its_parts_in_order() {
    let folder = Folder::new();
    assert!(refusal(folder.0.path()).contains("no Parquet files"));
    let add = |part: &str, name| folder.write(part, &std::fs::read(fixture(name)).unwrap());
    add("part-1.parquet", "reordered");
    add("part-0.parquet", "columns");
    add("_metadata", "text");
    let found = load(folder.0.path(), &options("")).unwrap();
    assert_eq!(dense_rows(&found.rows), [DENSE, DENSE].concat());
    add("part-2.parquet", "fixed");
    assert!(refusal(folder.0.path()).contains("part part-2.parquet (from row 4): column `x` is missing"));
}

proptest! {
    #[test]
    fn altered_files_are_refused_or_other_rows(
        name in prop_oneof![Just("fixed"), Just("list"), Just("columns"), Just("gaps")],
        edits in proptest::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..6),
        keep in 0.0..1.3_f64,
    ) {
        let mut bytes = std::fs::read(fixture(name)).unwrap();
        for (position, byte) in edits {
            let position = position.index(bytes.len());
            bytes[position] = byte;
        }
        bytes.truncate((bytes.len() as f64 * keep) as usize);
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("x.parquet");
        std::fs::write(&path, bytes).unwrap();
        if let Ok(rows) = files::read(&path) {
            let values: Vec<f32> = rows.dense().unwrap().iter().flatten().copied().collect();
            prop_assert_eq!(values.len(), rows.rows() * rows.dim());
            prop_assert!(values.iter().all(|value| value.is_finite()));
        }
    }
}
