//! Finds the columns of CSV in which distinct texts are one number, such as the sections `1.1` and `1.10`.
//!
//! Of two such texts, one ends in a zero and has more decimals than the other. Few columns have both kinds, and only
//! those are read again. A text with an exponent is nothing but a number.

use foldhash::HashMap;

use crate::files::cells::field::{Field, Heading, Scalar};
use crate::files::cells::marks::Mark;
use crate::files::error::Fault;
use crate::files::memory::Meter;

/// How many decimals the numbers of a column have.
#[derive(Clone, Default)]
pub(super) struct Decimals {
    fewest: Option<usize>,
    /// Among the numbers that end in a zero.
    most_with_zero: usize,
}

impl Decimals {
    pub(super) fn observe(&mut self, field: &Field) {
        if matches!(field.kind.scalar, Scalar::Integer | Scalar::Double)
            && field.marks.has(Mark::Inferred)
            && let Some(text) = field.text.as_deref()
            && let Some(decimals) = decimals(text)
        {
            self.fewest = Some(self.fewest.map_or(decimals, |fewest| fewest.min(decimals)));
            if text.ends_with('0') {
                self.most_with_zero = self.most_with_zero.max(decimals);
            }
        }
    }

    pub(super) fn may_collide(&self, heading: &Heading) -> bool {
        heading.kind == Scalar::Double.into()
            && self.fewest.is_some_and(|fewest| fewest < self.most_with_zero)
    }
}

/// The numbers of a column that may have a collision, until one is found.
#[derive(Default)]
pub(super) struct Collisions {
    /// By the bits of the value.
    decimals: HashMap<u64, usize>,
    meter: Meter,
    is_found: bool,
}

impl Collisions {
    pub(super) fn add(&mut self, text: Option<&str>) -> Result<(), Fault> {
        if !self.is_found
            && let Some(text) = text
            && let Some((value, decimals)) = text.parse::<f64>().ok().zip(decimals(text))
        {
            self.meter.add(size_of::<(u64, usize)>())?;
            self.is_found = *self.decimals.entry(value.to_bits()).or_insert(decimals) != decimals;
        }
        Ok(())
    }

    /// Makes it a column of texts if there is a collision.
    pub(super) fn apply(self, heading: &mut Heading) {
        if self.is_found {
            heading.kind = Scalar::Text.into();
            heading.marks.add_if(true, Mark::Collision);
        }
    }
}

/// The digits after the point; `None` for a number with an exponent.
fn decimals(number: &str) -> Option<usize> {
    match number.bytes().rposition(|byte| matches!(byte, b'.' | b'e' | b'E')) {
        Some(at) => (number.as_bytes()[at] == b'.').then_some(number.len() - at - 1),
        None => Some(0),
    }
}
