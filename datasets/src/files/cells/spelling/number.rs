//! Numbers in plain digits. They are rewritten as text, so that a long decimal loses none.

/// Beyond the range of f64. A larger exponent is not written out.
const MAX_EXPONENT: usize = 400;

/// A number as JSON writes it. So `007` and `+47` are none.
struct Numeral<'a> {
    sign: &'a str,
    whole: &'a str,
    fraction: &'a str,
    exponent: Option<isize>,
}

impl<'a> Numeral<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let (sign, unsigned) = text.split_at(usize::from(text.starts_with('-')));
        let (whole, rest) = split_digits(unsigned)?;
        if whole.len() > 1 && whole.starts_with('0') {
            return None;
        }

        let (fraction, rest) = match rest.strip_prefix('.') {
            Some(after_point) => split_digits(after_point)?,
            None => ("", rest),
        };
        if rest.is_empty() {
            return Some(Self { sign, whole, fraction, exponent: None });
        }

        let exponent: isize = rest.strip_prefix(['e', 'E'])?.parse().ok()?;
        (exponent.unsigned_abs() <= MAX_EXPONENT).then_some(Self {
            sign,
            whole,
            fraction,
            exponent: Some(exponent),
        })
    }

    /// The digits after the point, once the exponent is written out.
    fn scale(&self) -> usize {
        self.fraction.len().saturating_add_signed(-self.exponent.unwrap_or(0))
    }

    fn without_exponent(&self) -> String {
        let scale = self.scale();
        let zeros = self.exponent.unwrap_or(0).max(0).unsigned_abs().saturating_sub(self.fraction.len());
        let digits = [self.whole, self.fraction, &"0".repeat(zeros)].concat();
        let digits = digits.trim_start_matches('0');

        let padding = "0".repeat((scale + 1).saturating_sub(digits.len()));
        let mut text = [self.sign, &padding, digits].concat();
        if scale > 0 {
            text.insert(text.len() - scale, '.');
        }
        text
    }
}

/// The digits that a text starts with, if any, and the rest.
fn split_digits(text: &str) -> Option<(&str, &str)> {
    let length = text.bytes().take_while(u8::is_ascii_digit).count();
    (length > 0).then(|| text.split_at(length))
}

pub(super) fn scale(text: &str) -> usize {
    Numeral::parse(text).map_or(0, |numeral| numeral.scale())
}

/// Writes a number without an exponent, and with trailing zeros only up to `scale` digits after the point.
pub(super) fn spell(text: &mut String, scale: usize) {
    let Some(numeral) = Numeral::parse(text) else { return spell_non_finite(text) };
    let mut places = numeral.scale();
    if numeral.exponent.is_some() {
        *text = numeral.without_exponent();
    }

    while places > scale && text.ends_with('0') {
        text.pop();
        places -= 1;
    }
    if places < scale {
        text.extend((places == 0).then_some('.'));
        text.push_str(&"0".repeat(scale - places));
    }
    if text.ends_with('.') {
        text.pop();
    }

    let is_negative_zero = text.starts_with("-0") && text.trim_matches(['-', '0', '.']).is_empty();
    if is_negative_zero {
        text.remove(0);
    }
}

fn spell_non_finite(text: &mut String) {
    match &**text {
        // pandas keeps a missing value as NaN.
        "NaN" | "nan" => text.clear(),
        "Infinity" => "inf".clone_into(text),
        "-Infinity" => "-inf".clone_into(text),
        _ => {}
    }
}

/// Whether a text may only look like this number: `1.500` can have a thousands separator, and `12E3` can be a code.
pub(super) fn is_ambiguous(text: &str) -> bool {
    let Some(Numeral { whole, fraction, exponent, .. }) = Numeral::parse(text) else { return false };
    match exponent {
        // Our own copies write a large float as `1e16`.
        Some(16..) if whole.len() == 1 && text.contains('e') => false,
        Some(exponent) => fraction.is_empty() && exponent >= 0 && !text.contains('+'),
        None => fraction.len() == 3 && whole.len() <= 3 && whole != "0",
    }
}
