//! The spelling of typed values. `test_spelling.py` in the Python package compares whole tables in every format.

use proptest::prelude::*;
use tensor_datasets::files::CellType;

const CENTS: CellType = CellType::Number { scale: 2 };

fn beside(other: CellType, text: &str) -> String {
    let mut cell = text.to_owned();
    CellType::Text.align(other, &mut cell);
    cell
}

#[test]
fn a_text_takes_the_type_of_the_other_table() {
    for (other, text, expected) in [
        (CellType::NUMBER, "10100.0", "10100"),
        (CellType::NUMBER, "-0.0", "0"),
        (CellType::NUMBER, "1.5e-07", "0.00000015"),
        (CellType::NUMBER, "1e16", "10000000000000000"),
        (CellType::NUMBER, "-Infinity", "-inf"),
        (CENTS, "2.5", "2.50"),
        (CENTS, "1E+1", "10.00"),
        (CENTS, "0.1250", "0.125"),
        (CellType::Boolean, "TRUE", "true"),
        (CellType::Time, "1990-01-02T00:00:00.000Z", "1990-01-02"),
        (CellType::Time, "1990-01-02 00:00:00.50+0530", "1990-01-01 18:30:00.5"),
        (CellType::Time, "1990-01-01 23:00:00-01", "1990-01-02"),
        (CellType::Time, "09:30:00.000", "09:30:00"),
        (CellType::Time, "PT-90.5S", "-00:01:30.5"),
        (CellType::Time, "P0M2DT0S", "48:00:00"),
    ] {
        assert_eq!(beside(other, text), expected);
    }
}

#[test]
fn codes_and_words_stay_as_they_are() {
    for other in [CellType::NUMBER, CENTS, CellType::Boolean, CellType::Time] {
        for text in
            ["", "007", "+47", "12E3", "1.500", "1.", "1.0.0", "1e+999", "PARTS", "P1M0DT0S", "at 00:00:00"]
        {
            assert_eq!(beside(other, text), text);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn an_exponent_is_written_out_exactly(value in prop::num::f64::NORMAL | prop::num::f64::NEGATIVE | prop::num::f64::POSITIVE) {
        let mut text = format!("{value:e}");
        CellType::NUMBER.spell(&mut text);
        prop_assert_eq!(text, value.to_string());
    }

    #[test]
    fn spelling_twice_changes_nothing(text in "(1990-01-02[ T]|PT)?(09:30:00)?[-+.:015eZé]{0,6}S?") {
        for other in [CellType::NUMBER, CENTS, CellType::Time] {
            let once = beside(other, &text);
            prop_assert_eq!(beside(other, &once), once);
        }
    }
}
