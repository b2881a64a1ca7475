//! Moves a formula that depends only on its own row into a copy of that row.

/// These depend on where a cell is.
const POSITIONAL_FUNCTIONS: [&str; 8] =
    ["ROW", "COLUMN", "COLUMNS", "OFFSET", "INDIRECT", "CELL", "SHEET", "SHEETS"];

/// The formula of a cell in `row`, for a copy that has only these `columns`, in pieces between which the new row's
/// number belongs. `None` if it may depend on anything else: another row, another sheet, a table or a name.
pub(super) fn movable(formula: &str, row: u32, columns: &[u32]) -> Option<Vec<String>> {
    let is_word = |c: char| c.is_alphanumeric() || matches!(c, '$' | '_' | '.' | ':');
    let mut rest = formula;
    let mut pieces = Vec::new();
    let mut piece = String::new();
    while let Some(first) = rest.chars().next() {
        let length = match first {
            '"' => rest[1..].find('"')? + 2,
            '!' | '\'' | '[' | '#' => return None,
            _ if is_word(first) => rest.find(|c| !is_word(c)).unwrap_or(rest.len()),
            _ => first.len_utf8(),
        };
        let token;
        (token, rest) = rest.split_at(length);
        let word = token.to_ascii_uppercase();
        let is_function =
            rest.starts_with('(') && !word.contains(':') && !POSITIONAL_FUNCTIONS.contains(&&*word);
        if !is_word(first)
            || is_function
            || matches!(&*word, "TRUE" | "FALSE")
            || word.parse().is_ok_and(f64::is_finite)
        {
            piece.push_str(token);
            continue;
        }
        let mut shift = None;
        for reference in word.split(':') {
            let column = column_of(reference, row)?;
            let moved = columns.binary_search(&column).ok()? as u32;
            piece.push_str(if shift.is_some() { ":" } else { "" });
            // A range must keep its width.
            if *shift.get_or_insert(column - moved) != column - moved {
                return None;
            }
            pieces.push(std::mem::take(&mut piece) + &column_name(moved));
        }
    }
    pieces.push(piece);
    (!formula.is_empty()).then_some(pieces)
}

/// The column of a reference such as `B7` or `$B7`, if it is in `row`.
fn column_of(reference: &str, row: u32) -> Option<u32> {
    column_number(reference.strip_suffix(&(u64::from(row) + 1).to_string())?.trim_matches('$'))
}

/// The inverse of [`column_name`].
pub(super) fn column_number(letters: &str) -> Option<u32> {
    let is_column =
        (1..=3).contains(&letters.len()) && letters.bytes().all(|letter| letter.is_ascii_uppercase());
    is_column
        .then(|| letters.bytes().fold(0, |number, letter| 26 * number + u32::from(letter - b'A') + 1) - 1)
}

pub(super) fn column_name(column: u32) -> String {
    let mut name = (column / 26).checked_sub(1).map(column_name).unwrap_or_default();
    name.push(char::from(b'A' + (column % 26) as u8));
    name
}

#[cfg(test)]
mod tests {
    use super::*;

    fn moved(formula: &str) -> Option<String> {
        movable(formula, 6, &[1, 2, 26]).map(|pieces| pieces.join("2"))
    }

    #[test]
    fn references_to_the_own_row_follow_it() {
        assert_eq!(moved("LOG10($B7)*1.5+SUM(b7:C7)-AA7").unwrap(), "LOG10(A2)*1.5+SUM(A2:B2)-C2");
        assert_eq!(moved(r#"IF(B7="B7!""é",TRUE,C7)"#).unwrap(), r#"IF(A2="B7!""é",TRUE,B2)"#);
    }

    #[test]
    fn any_other_dependency_pins_a_formula() {
        for formula in [
            "B6",
            "B17",
            "A7",
            "SUM(B:B)",
            "SUM(7:7)",
            "SUM(B7:AA7)",
            "Other!B7",
            "rate*B7",
            "ROW()",
            "T[@a]",
            "\"",
            "",
        ] {
            assert_eq!(moved(formula), None, "{formula}");
        }
    }
}
