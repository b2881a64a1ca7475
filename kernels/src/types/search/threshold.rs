//! The threshold of a search, as an exact decimal number.

use std::fmt;
use std::str::FromStr;

use crate::types::{Decimal, KernelError};

/// Significant digits that fit an `i128`.
const MAX_DIGITS: usize = 38;
/// Bounds the decimal exponent, so that every threshold but 0 rounds to a normal f64.
const MAX_EXPONENT: i64 = 300;

/// A decimal number that scores are compared with exactly: `0.7` means seven tenths, not the float next to it.
///
/// It has at most 38 significant digits, and is 0 or has a magnitude from 1e-300 to below 1e301.
///
/// ```
/// use tensor_kernels::Threshold;
/// assert_eq!(".5".parse::<Threshold>()?, "5e-1".parse()?);
/// assert_eq!("2.5E5".parse::<Threshold>()?.to_string(), "250000");
/// assert!("nan".parse::<Threshold>().is_err());
/// # Ok::<(), tensor_kernels::KernelError>(())
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Threshold {
    /// Has no trailing zero, so that equal numbers have equal fields.
    digits: i128,
    exponent: i32,
    /// Bits of the nearest f64.
    nearest: u64,
}

impl Threshold {
    /// `digits · 10^exponent`.
    fn new(mut digits: i128, mut exponent: i32) -> Self {
        if digits == 0 {
            return Self { digits, exponent: 0, nearest: 0 };
        }
        while digits % 10 == 0 {
            digits /= 10;
            exponent += 1;
        }
        // The standard parser rounds correctly, and accepts every text of this form.
        let nearest = format!("{digits}e{exponent}").parse().unwrap_or(f64::NAN).to_bits();
        Self { digits, exponent, nearest }
    }

    /// The nearest f64. It has the sign of the threshold, and is 0 only if the threshold is.
    #[must_use]
    pub const fn to_f64(self) -> f64 {
        f64::from_bits(self.nearest)
    }

    /// The nearest f64 within ±1e100, so that its square is finite. No score of f32 vectors comes near that limit.
    pub(crate) const fn clamped(self) -> f64 {
        self.to_f64().clamp(-1e100, 1e100)
    }

    /// The same number as a [`Decimal`], if it is one.
    pub(crate) fn to_decimal(self) -> Option<Decimal> {
        let shift = u32::try_from(self.exponent + 4).ok()?;
        let factor = 10i128.checked_pow(shift)?;
        let scaled = self.digits.checked_mul(factor)?;
        scaled.try_into().ok().map(Decimal::from_ten_thousandths)
    }

    /// `(digits, exponent)` of the value `digits · 10^exponent`.
    pub(crate) const fn parts(self) -> (i128, i32) {
        (self.digits, self.exponent)
    }
}

impl From<Decimal> for Threshold {
    fn from(decimal: Decimal) -> Self {
        Self::new(decimal.ten_thousandths().into(), -4)
    }
}

impl FromStr for Threshold {
    type Err = KernelError;

    fn from_str(text: &str) -> Result<Self, KernelError> {
        let bad = |reason| KernelError::InvalidThreshold { got: text.to_owned(), reason };
        let is_digits = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());

        let (number, power) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let unsigned = number.trim_prefix(['-', '+']);
        let (whole, places) = unsigned.split_once('.').unwrap_or((unsigned, ""));
        let all = format!("{whole}{places}");
        let power_digits = power.trim_prefix(['-', '+']);
        if all.is_empty() || !is_digits(&all) || power_digits.is_empty() || !is_digits(power_digits) {
            return Err(bad("expected a number such as 0.8, .5, 1e-5 or 250000"));
        }

        let significant = all.trim_matches('0');
        if significant.is_empty() {
            return Ok(Self::new(0, 0));
        }
        let digits: i128 = match significant.parse() {
            Ok(digits) if significant.len() <= MAX_DIGITS => digits,
            _ => return Err(bad("it has more than 38 significant digits")),
        };

        let length = |part: &str| i64::try_from(part.len()).ok();
        let exponent = || {
            let shift = length(whole)? - length(all.trim_end_matches('0'))?;
            let exponent = i64::from(power.parse::<i32>().ok()?) + shift;
            let leading = exponent + length(significant)? - 1;
            if leading.abs() > MAX_EXPONENT {
                return None;
            }
            i32::try_from(exponent).ok()
        };
        let exponent = exponent().ok_or_else(|| bad("its exponent must be from -300 to 300"))?;
        Ok(Self::new(if number.starts_with('-') { -digits } else { digits }, exponent))
    }
}

impl fmt::Display for Threshold {
    /// Plain digits where that takes few zeros, otherwise exponent form. Either parses to the same threshold.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.digits < 0 { "-" } else { "" };
        let digits = self.digits.unsigned_abs().to_string();
        let shift = self.exponent.unsigned_abs() as usize;
        let text = match self.exponent {
            0..=15 => format!("{digits}{}", "0".repeat(shift)),
            ..0 if shift < digits.len() => {
                let (whole, places) = digits.split_at(digits.len() - shift);
                format!("{whole}.{places}")
            }
            ..0 if shift <= digits.len() + 6 => format!("0.{digits:0>shift$}"),
            exponent => format!("{digits}e{exponent}"),
        };
        f.pad(&format!("{sign}{text}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_decimal_form_parses_and_prints_back() {
        let cases = [
            (".5", "0.5"),
            ("+5.", "5"),
            ("1e-5", "0.00001"),
            ("-12.50E+1", "-125"),
            ("250000", "250000"),
            ("00100.2500", "100.25"),
            ("-0.0e99999999999", "0"),
            ("1e-300", "1e-300"),
            ("9.5e300", "95e299"),
            ("0.99999999999999999999999999999999999999", "0.99999999999999999999999999999999999999"),
        ];
        for (text, printed) in cases {
            let threshold: Threshold = text.parse().unwrap();
            assert_eq!(threshold.to_string(), printed);
            assert_eq!(printed.parse(), Ok(threshold));
            assert_eq!(threshold.to_f64(), text.parse::<f64>().unwrap());
        }
        assert_eq!("-0.95".parse(), Ok(Threshold::from(Decimal::from_ten_thousandths(-9_500))));
        let decimal =
            |text: &str| text.parse::<Threshold>().unwrap().to_decimal().map(Decimal::ten_thousandths);
        assert_eq!(["-.95", "0", "1e-5", "250000"].map(decimal), [Some(-9_500), Some(0), None, None]);
    }

    #[test]
    fn other_text_is_refused_with_the_reason() {
        let reason = |text: &str| text.parse::<Threshold>().unwrap_err().to_string();
        for text in ["", ".", "-", "e5", "1e", "1e+", "nan", "inf", "0,5", "--1", " 1", "1.2.3", "1e1.5", "٣"]
        {
            assert!(reason(text).contains("expected a number"), "{text:?}");
        }
        for text in ["1e301", "0.1e-300", "1e99999999999"] {
            assert!(reason(text).contains("exponent"), "{text:?}");
        }
        assert!(reason(&"1".repeat(39)).contains("38 significant digits"));
    }
}
