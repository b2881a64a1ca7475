//! Numbers that f32 does not hold are kept, rounded or refused, as the options say.

use std::assert_matches;
use std::path::{Path, PathBuf};

use tensor_datasets::files::write::{FileFormat, write_wide_matrix};
use tensor_datasets::files::{Narrowing, ReadOptions, Rows, load};

use crate::{Folder, refusal};

fn saved(folder: &Folder, name: &str, values: &[f64], dim: usize) -> PathBuf {
    let path = folder.write(name, &[]);
    let format = FileFormat::of(&path).unwrap();
    write_wide_matrix(std::fs::File::create(&path).unwrap(), format, values, dim, &[], None).unwrap();
    path
}

fn keeping() -> ReadOptions {
    let mut options = ReadOptions::default();
    options.narrowing = Narrowing::Keep;
    options
}

/// `None` if the rows were rounded.
fn given(path: &Path, options: &ReadOptions) -> Option<Vec<f64>> {
    match load(path, options).unwrap().rows {
        Rows::Wide(rows) => Some(rows.view().given().to_vec()),
        _ => None,
    }
}

/// Irregular values from 0 to 1.
fn fractions(count: usize) -> Vec<f64> {
    (1..=count).map(|at| (at as f64 * 0.618_033_988_749_894_9).fract()).collect()
}

#[test]
fn the_given_values_are_kept_in_every_format() {
    // The first row, and some later values, are exact in f32.
    let values = [0.5, 2.0, 1_700_000_001.0, 0.0, 113.404_954_1, 3.0, 4.0, -0.1, 7.0, 8.0];
    let folder = Folder::new();
    for name in ["a.npy", "a.npz", "a.csv", "a.jsonl", "a.xlsx"] {
        assert_eq!(given(&saved(&folder, name, &values, 2), &keeping()).unwrap(), values, "{name}");
    }

    let parts = Folder::new();
    saved(&parts, "1.npy", &values[..2], 2);
    saved(&parts, "2.npy", &values[2..], 2);
    assert_eq!(given(parts.0.path(), &keeping()).unwrap(), values);
}

#[test]
fn given_values_beyond_memory_go_to_a_scratch_file() {
    let mut values = fractions(1_100_000);
    values[..100].fill(1.0);
    let folder = Folder::new();
    let mut options = keeping();
    options.spill = Some(folder.0.path().to_owned());
    assert!(given(&saved(&folder, "a.npy", &values, 50), &options).unwrap() == values);
}

#[test]
fn embeddings_are_rounded_but_other_wide_tables_are_not() {
    const DIM: usize = 64;
    let folder = Folder::new();
    let read = |values: &[f64]| given(&saved(&folder, "a.npy", values, DIM), &keeping());

    for rows in [3, 200] {
        let mut values = fractions(rows * DIM);
        assert_eq!(read(&values), None);

        let mut spectra = Vec::from_iter(values.iter().map(|value| 100.0 + value / 1e4));
        spectra[DIM + 1] = 100.0;
        assert_eq!(read(&spectra).unwrap(), spectra);

        values[rows * DIM - 1] = 1_700_000_001.0;
        assert_eq!(read(&values).unwrap().last(), Some(&1_700_000_001.0));
    }
}

#[test]
fn rounding_that_confuses_rows_is_refused_by_default() {
    let folder = Folder::new();
    for (text, part) in [
        ("at,x\n1700000001,1\n1700000030,1\n", "column `at`: float32 would change its values by up to 30,"),
        ("at,x\n1700000001,1e6\n1700000030,2e6\n", "column `at`"),
        ("lon\n113.4049541\n113.4049549\n", "column `lon`"),
        ("at\n9007199254740993\n5\n", "more digits than float64 holds"),
    ] {
        let path = folder.write("a.csv", text.as_bytes());
        assert!(refusal(&path).contains(part), "{}", refusal(&path));

        let mut options = ReadOptions::default();
        options.narrowing = Narrowing::Round;
        assert_matches!(load(&path, &options).unwrap().rows, Rows::Dense(_));
    }
}

#[test]
fn harmless_rounding_needs_no_word() {
    let folder = Folder::new();
    for text in [
        "usd,dkk\n1.0921,7.4601\n1.0921,7.4603\n1.1002,7.4601\n",
        "people,area\n83783942,357.6\n5421241,385.2\n",
        "gdp,rate\n1e12,2\n1.5,2.5\n3.5,4.5\n",
        // The f32 2,000,027,648 as it is printed.
        "x,y\n2000027600,0\n",
        "x,y\n0.3,1\n0.30000000000000004,1\n",
    ] {
        let loaded = load(&folder.write("a.csv", text.as_bytes()), &ReadOptions::default()).unwrap();
        assert_matches!((loaded.rows, &*loaded.warnings), (Rows::Dense(_), []), "{text}");
    }
}
