//! Fields that take a number for a string, and a string for a number, as in Confluent's proxy.

use std::fmt;

use serde::de::{Error, Unexpected, Visitor};
use serde::{Deserialize, Deserializer};

/// An integer, or a string with one.
struct LenientInteger(i64);

/// A string, or the text of a number or a boolean.
struct LenientText(String);

impl<'de> Deserialize<'de> for LenientInteger {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self(0))
    }
}

impl Visitor<'_> for LenientInteger {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an integer")
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<Self, E> {
        Ok(Self(number))
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<Self, E> {
        number.try_into().map(Self).map_err(|_| out_of_range(number))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Self, E> {
        text.trim().parse().map(Self).map_err(|_| E::invalid_value(Unexpected::Str(text), &self))
    }
}

impl<'de> Deserialize<'de> for LenientText {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self(String::new()))
    }
}

impl Visitor<'_> for LenientText {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a string, a number or a boolean")
    }

    fn visit_bool<E: Error>(self, flag: bool) -> Result<Self, E> {
        Ok(Self(flag.to_string()))
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<Self, E> {
        Ok(Self(number.to_string()))
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<Self, E> {
        Ok(Self(number.to_string()))
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<Self, E> {
        Ok(Self(number.to_string()))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Self, E> {
        Ok(Self(text.to_owned()))
    }
}

fn out_of_range<E: Error>(number: impl fmt::Display) -> E {
    E::custom(format!("{number} is out of range"))
}

/// Reads an integer.
pub fn integer<'de, D: Deserializer<'de>, T: TryFrom<i64>>(sent: D) -> Result<T, D::Error> {
    let LenientInteger(number) = Deserialize::deserialize(sent)?;
    number.try_into().map_err(|_| out_of_range(number))
}

/// Reads an integer or null.
pub fn optional_integer<'de, D: Deserializer<'de>, T: TryFrom<i64>>(
    sent: D,
) -> Result<Option<T>, D::Error> {
    let narrow = |LenientInteger(number)| number.try_into().map_err(|_| out_of_range(number));
    Option::deserialize(sent)?.map(narrow).transpose()
}

/// Reads a text or null.
pub fn optional_text<'de, D: Deserializer<'de>>(sent: D) -> Result<Option<String>, D::Error> {
    Ok(Option::deserialize(sent)?.map(|LenientText(text)| text))
}
