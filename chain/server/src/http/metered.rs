//! Parses JSON within a budget of memory.
//!
//! Free JSON takes up to 130 times its text, and the limits of filters and metadata are checked only afterwards. So this
//! wraps the parser, charges for each element, entry and string that a type asks for, and stops when the budget is spent.

use std::cell::Cell;
use std::fmt;

use serde::de::{
    self, DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess, Visitor,
};

/// What parsing may take for each byte of the text. With the text's own buffer, that stays within eight.
const BUDGET_PER_BYTE: usize = 6;
/// What it may take in any case. The most nested value of the CRDT store needs that much.
const MIN_BUDGET: usize = 12 << 20;

/// A map's first node, and the copy that an enum with a tag makes of it.
const MAP_BYTES: usize = 768;
/// An entry in a node that is half full.
const ENTRY_BYTES: usize = 112;
/// The smallest allocation.
const STRING_BYTES: usize = 8;
/// The capacity that a vector begins with. It then doubles.
const FIRST_CAPACITY: usize = 4;
/// A buffer of this size stays resident when its vector has outgrown it, since nothing else reuses it soon.
const LARGE_BYTES: usize = 1 << 20;

/// The name of a newtype that keeps only a compact form of its content, so what that took is free again afterwards.
pub(super) const COMPACTED: &str = "$compacted";

pub(super) fn parse<T: DeserializeOwned>(text: &[u8]) -> serde_json::Result<T> {
    let budget = Budget(Cell::new(MIN_BUDGET.max(BUDGET_PER_BYTE * text.len())));
    let mut parser = serde_json::Deserializer::from_slice(text);
    let value = T::deserialize(budget.meter(&mut parser))?;
    parser.end().map(|()| value)
}

/// The bytes that are left.
struct Budget(Cell<usize>);

impl Budget {
    const fn meter<T>(&self, inner: T) -> Metered<'_, T> {
        Metered { inner, budget: self, is_typed: false, count: 0 }
    }

    fn charge<E: de::Error>(&self, bytes: usize) -> Result<(), E> {
        let left = self.0.get().checked_sub(bytes);
        left.map(|left| self.0.set(left)).ok_or_else(|| E::custom("too many values for one request"))
    }
}

/// A deserializer, a visitor, a seed, a sequence or a map that charges for what passes through it.
struct Metered<'b, T> {
    inner: T,
    budget: &'b Budget,
    /// Whether a map here is a struct, whose fields take no memory of their own.
    is_typed: bool,
    /// The elements or entries so far.
    count: usize,
}

impl<'b, T> Metered<'b, T> {
    const fn pass_on<U>(&self, inner: U) -> Metered<'b, U> {
        Metered { inner, budget: self.budget, is_typed: self.is_typed, count: 0 }
    }
}

macro_rules! forward_requests {
    ($($method:ident($($argument:ident: $type:ty),*))*) => {$(
        fn $method<V: Visitor<'de>>(self, $($argument: $type,)* visitor: V) -> Result<V::Value, D::Error> {
            self.inner.$method($($argument,)* self.budget.meter(visitor))
        }
    )*};
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for Metered<'_, D> {
    type Error = D::Error;

    forward_requests! {
        deserialize_any() deserialize_bool() deserialize_char() deserialize_f32() deserialize_f64()
        deserialize_i8() deserialize_i16() deserialize_i32() deserialize_i64()
        deserialize_u8() deserialize_u16() deserialize_u32() deserialize_u64()
        deserialize_str() deserialize_string() deserialize_bytes() deserialize_byte_buf()
        deserialize_option() deserialize_unit() deserialize_seq() deserialize_map() deserialize_ignored_any()
        deserialize_unit_struct(name: &'static str)
        deserialize_tuple(len: usize)
        deserialize_tuple_struct(name: &'static str, len: usize)
        deserialize_enum(name: &'static str, variants: &'static [&'static str])
    }

    /// The name of a field is not kept.
    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.inner.deserialize_identifier(visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        self.inner.deserialize_struct(name, fields, Metered { is_typed: true, ..self.budget.meter(visitor) })
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        let before = self.budget.0.get();
        let value = self.inner.deserialize_newtype_struct(name, self.budget.meter(visitor));
        if name == COMPACTED {
            self.budget.0.set(before);
        }
        value
    }
}

macro_rules! forward_scalars {
    ($($method:ident($($value:ident: $type:ty)?))*) => {$(
        fn $method<E: de::Error>(self, $($value: $type)?) -> Result<V::Value, E> {
            self.inner.$method($($value)?)
        }
    )*};
}

impl<'de, V: Visitor<'de>> Visitor<'de> for Metered<'_, V> {
    type Value = V::Value;

    forward_scalars! {
        visit_bool(value: bool) visit_i64(value: i64) visit_u64(value: u64) visit_f64(value: f64)
        visit_none() visit_unit()
    }

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.expecting(f)
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<V::Value, E> {
        self.budget.charge(STRING_BYTES + text.len())?;
        self.inner.visit_str(text)
    }

    fn visit_borrowed_str<E: de::Error>(self, text: &'de str) -> Result<V::Value, E> {
        self.budget.charge(STRING_BYTES + text.len())?;
        self.inner.visit_borrowed_str(text)
    }

    fn visit_some<D: Deserializer<'de>>(self, content: D) -> Result<V::Value, D::Error> {
        self.inner.visit_some(self.budget.meter(content))
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, content: D) -> Result<V::Value, D::Error> {
        self.inner.visit_newtype_struct(self.budget.meter(content))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, elements: A) -> Result<V::Value, A::Error> {
        self.inner.visit_seq(self.budget.meter(elements))
    }

    fn visit_map<A: MapAccess<'de>>(self, entries: A) -> Result<V::Value, A::Error> {
        let entries = self.pass_on(entries);
        self.inner.visit_map(entries)
    }

    /// The API's enums without a tag field hold only strings.
    fn visit_enum<A: EnumAccess<'de>>(self, variant: A) -> Result<V::Value, A::Error> {
        self.inner.visit_enum(variant)
    }
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for Metered<'_, S> {
    type Value = S::Value;

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<S::Value, D::Error> {
        self.inner.deserialize(self.budget.meter(parser))
    }
}

impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for Metered<'_, A> {
    type Error = A::Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        let Some(element) = self.inner.next_element_seed(self.budget.meter(seed))? else { return Ok(None) };
        let added = match self.count {
            0 => FIRST_CAPACITY,
            count if count >= FIRST_CAPACITY && count.is_power_of_two() => count,
            _ => 0,
        };
        self.count += 1;
        let growth = added * size_of::<S::Value>();
        self.budget.charge(if growth < LARGE_BYTES { growth } else { 2 * growth }).map(|()| Some(element))
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Metered<'_, A> {
    type Error = A::Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        let key = self.inner.next_key_seed(self.budget.meter(seed))?;
        if key.is_some() && !self.is_typed {
            self.budget.charge(if self.count == 0 { MAP_BYTES } else { ENTRY_BYTES })?;
            self.count += 1;
        }
        Ok(key)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        self.inner.next_value_seed(self.budget.meter(seed))
    }
}
