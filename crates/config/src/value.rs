//! The types of settings: how each is parsed and printed.

use std::fmt;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ottla_model::HostPort;

use crate::notation::address::{advertised_address, listen_address, secure_scheme_problem};
use crate::notation::number::parse_integer;
use crate::notation::text::MASK;
use crate::notation::units::{
    ByteSize, DURATION_EXPECTED, SIZE_EXPECTED, parse_duration, parse_size, show_duration,
};

/// A value of a layer, or one for printing. Layers have texts as they were spelt, but for the floats of JSON.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum RawValue {
    Text(String),
    Integer(i128),
    Float(f64),
    Bool(bool),
    /// The text of a secret, and the file that it comes from.
    SecretFile(String, PathBuf),
}

impl RawValue {
    /// The value in a settings file, without quotes.
    pub fn text(&self) -> String {
        match self {
            Self::Text(text) | Self::SecretFile(text, _) => text.clone(),
            Self::Integer(number) => number.to_string(),
            Self::Float(number) => number.to_string(),
            Self::Bool(truth) => truth.to_string(),
        }
    }

    /// The value as a whole number, in any notation.
    fn integer(&self) -> Option<i128> {
        /// Above this number a float cannot represent every integer.
        const EXACT_MAX: f64 = 9_007_199_254_740_992.0;
        match self {
            Self::Integer(number) => Some(*number),
            Self::Float(number) if number.fract() == 0.0 && number.abs() <= EXACT_MAX => {
                Some(*number as i128)
            }
            Self::Text(text) => parse_integer(text),
            _ => None,
        }
    }
}

/// The way in which a layer treats the values of a type before they are parsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ValueForm {
    /// A value with a grammar, which notices stray characters.
    Parsed,
    /// Any text.
    Text,
    /// The name of a file or a directory.
    Path,
    /// A list. A file may have it as a map; this sign then joins each key and its value.
    List(&'static str),
    /// A list whose items may have commas, so that semicolons separate them.
    Principals,
}

/// A type of settings.
pub(crate) trait SettingValue: Sized {
    /// The name for people: "size", "duration", …
    const KIND: &'static str;
    /// The placeholder of the value in help texts.
    const PLACEHOLDER: &'static str;
    /// The description of a valid value, after "expected".
    const EXPECTED: &'static str;
    /// Whether the value is never printed.
    const SECRET: bool = false;
    const FORM: ValueForm = ValueForm::Parsed;

    fn parse(raw: &RawValue) -> Option<Self>;

    /// The reason why `parse` has refused a value, where `EXPECTED` would mislead.
    fn problem(_: &RawValue) -> Option<String> {
        None
    }

    /// The value in a settings file; empty for "not set".
    fn show(&self) -> RawValue;
}

impl SettingValue for String {
    const KIND: &'static str = "text";
    const PLACEHOLDER: &'static str = "TEXT";
    const EXPECTED: &'static str = "text";
    const FORM: ValueForm = ValueForm::Text;

    fn parse(raw: &RawValue) -> Option<Self> {
        match raw {
            RawValue::Text(text) => Some(text.clone()),
            _ => None,
        }
    }

    fn show(&self) -> RawValue {
        RawValue::Text(self.clone())
    }
}

impl SettingValue for PathBuf {
    const KIND: &'static str = "path";
    const PLACEHOLDER: &'static str = "PATH";
    const EXPECTED: &'static str = "a path";
    const FORM: ValueForm = ValueForm::Path;

    fn parse(raw: &RawValue) -> Option<Self> {
        String::parse(raw).filter(|text| !text.is_empty()).map(PathBuf::from)
    }

    fn show(&self) -> RawValue {
        RawValue::Text(self.display().to_string())
    }
}

/// Reads `true` or `false` in any usual spelling, such as `yes` or `off`.
pub fn parse_switch(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "t" | "yes" | "y" | "on" | "enabled" | "1" => Some(true),
        "false" | "f" | "no" | "n" | "off" | "disabled" | "0" => Some(false),
        _ => None,
    }
}

impl SettingValue for bool {
    const KIND: &'static str = "true or false";
    const PLACEHOLDER: &'static str = "true|false";
    const EXPECTED: &'static str = "true or false";

    fn parse(raw: &RawValue) -> Option<Self> {
        parse_switch(&raw.text())
    }

    fn show(&self) -> RawValue {
        RawValue::Bool(*self)
    }
}

macro_rules! integer {
    ($type:ty) => {
        impl SettingValue for $type {
            const KIND: &'static str = "integer";
            const PLACEHOLDER: &'static str = "NUMBER";
            const EXPECTED: &'static str = "a whole number";

            fn parse(raw: &RawValue) -> Option<Self> {
                raw.integer()?.try_into().ok()
            }

            fn problem(raw: &RawValue) -> Option<String> {
                raw.integer().map(|number| format!("{number} is out of range"))
            }

            fn show(&self) -> RawValue {
                RawValue::Integer(i128::from(*self))
            }
        }
    };
}

integer!(i16);
integer!(i32);
integer!(u16);
integer!(u32);
integer!(u64);

impl SettingValue for ByteSize {
    const KIND: &'static str = "size";
    const PLACEHOLDER: &'static str = "SIZE";
    const EXPECTED: &'static str = SIZE_EXPECTED;

    fn parse(raw: &RawValue) -> Option<Self> {
        match raw {
            RawValue::Text(text) => parse_size(text).ok(),
            _ => raw.integer()?.try_into().ok().map(Self),
        }
    }

    fn show(&self) -> RawValue {
        RawValue::Text(self.to_string())
    }
}

impl SettingValue for Duration {
    const KIND: &'static str = "duration";
    const PLACEHOLDER: &'static str = "DURATION";
    const EXPECTED: &'static str = DURATION_EXPECTED;

    fn parse(raw: &RawValue) -> Option<Self> {
        parse_duration(&raw.text()).ok()
    }

    fn show(&self) -> RawValue {
        RawValue::Text(show_duration(*self))
    }
}

impl SettingValue for SocketAddr {
    const KIND: &'static str = "address";
    const PLACEHOLDER: &'static str = "IP:PORT";
    const EXPECTED: &'static str = "an IP address and a port such as \"127.0.0.1:9092\"";

    fn parse(raw: &RawValue) -> Option<Self> {
        listen_address(&raw.text(), None)
    }

    fn problem(raw: &RawValue) -> Option<String> {
        secure_scheme_problem(&raw.text())
    }

    fn show(&self) -> RawValue {
        RawValue::Text(self.to_string())
    }
}

impl SettingValue for HostPort {
    const KIND: &'static str = "host and port";
    const PLACEHOLDER: &'static str = "HOST:PORT";
    const EXPECTED: &'static str = "a host and a port such as \"broker-1.example.com:9092\"";

    fn parse(raw: &RawValue) -> Option<Self> {
        advertised_address(&raw.text())
    }

    fn problem(raw: &RawValue) -> Option<String> {
        secure_scheme_problem(&raw.text())
    }

    fn show(&self) -> RawValue {
        RawValue::Text(self.to_string())
    }
}

/// A text that is never logged or printed.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret {
    text: String,
    file: Option<PathBuf>,
}

impl Secret {
    /// The text of the secret.
    pub fn reveal(&self) -> &str {
        &self.text
    }

    /// The file that the text comes from, for those who read it again after a rotation.
    pub fn file(&self) -> Option<&Path> {
        self.file.as_deref()
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(MASK)
    }
}

impl SettingValue for Secret {
    const KIND: &'static str = "secret";
    const PLACEHOLDER: &'static str = "TEXT";
    const EXPECTED: &'static str = "text";
    const SECRET: bool = true;
    const FORM: ValueForm = ValueForm::Text;

    fn parse(raw: &RawValue) -> Option<Self> {
        match raw {
            RawValue::SecretFile(text, file) => {
                Some(Self { text: text.clone(), file: Some(file.clone()) })
            }
            _ => String::parse(raw).map(|text| Self { text, file: None }),
        }
    }

    fn show(&self) -> RawValue {
        RawValue::Text(MASK.to_owned())
    }
}

/// An empty text means "not set".
impl<T: SettingValue> SettingValue for Option<T> {
    const KIND: &'static str = T::KIND;
    const PLACEHOLDER: &'static str = T::PLACEHOLDER;
    const EXPECTED: &'static str = T::EXPECTED;
    const SECRET: bool = T::SECRET;
    const FORM: ValueForm = T::FORM;

    fn parse(raw: &RawValue) -> Option<Self> {
        match raw {
            RawValue::Text(text) if text.is_empty() => Some(None),
            _ => T::parse(raw).map(Some),
        }
    }

    fn problem(raw: &RawValue) -> Option<String> {
        T::problem(raw)
    }

    fn show(&self) -> RawValue {
        self.as_ref().map_or_else(|| RawValue::Text(String::new()), SettingValue::show)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(text: &str) -> RawValue {
        RawValue::Text(text.to_owned())
    }

    #[test]
    fn integral_floats_are_integers() {
        assert_eq!(i32::parse(&RawValue::Float(9092.0)), Some(9092));
        assert_eq!(ByteSize::parse(&RawValue::Float(8.388608e6)), Some(ByteSize(8 << 20)));
        assert_eq!(i32::parse(&RawValue::Float(1.5)), None);
        assert_eq!(ByteSize::parse(&RawValue::Float(1e300)), None);
        assert_eq!(i32::parse(&RawValue::Float(f64::NAN)), None);
        assert_eq!(i32::parse(&RawValue::Integer(1 << 40)), None);
        assert_eq!(i32::parse(&RawValue::Integer(-5)), Some(-5));
    }

    #[test]
    fn hosts_are_names_or_addresses() {
        for shown in ["broker-1:9092", "10.0.0.1:1", "[::1]:9092"] {
            assert_eq!(HostPort::parse(&text(shown)).unwrap().to_string(), shown);
        }
        for bad in [
            "",
            ":9092",
            "broker",
            "broker:0",
            "broker:65536",
            "::1:9092",
            "a b:1",
            "https://a:1",
            "9092",
            "a,b:1",
        ] {
            assert_eq!(HostPort::parse(&text(bad)), None, "{bad}");
        }
    }

    #[test]
    fn a_secret_is_not_printed() {
        let secret = Option::<Secret>::parse(&text("hush")).unwrap().unwrap();
        assert_eq!(secret.reveal(), "hush");
        assert!(!format!("{secret:?} {:?}", secret.show()).contains("hush"));
    }
}
