//! The values of `format`. They restrict no value, but they tell alternatives apart.

use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::LazyLock;

use regex::Regex;

use crate::calendar::days_of_date;

/// The characters of a host name.
const HOSTNAME_CHARS_MAX: usize = 253;

static DATE: LazyLock<Regex> = LazyLock::new(|| whole("[0-9]{4}-[0-9]{2}-[0-9]{2}"));

static TIME: LazyLock<Regex> = LazyLock::new(|| {
    let hour_and_minute = "([01][0-9]|2[0-3]):[0-5][0-9]";
    whole(&format!(r"{hour_and_minute}:([0-5][0-9]|60)(\.[0-9]+)?([Zz]|[+-]{hour_and_minute})"))
});

static DURATION: LazyLock<Regex> =
    LazyLock::new(|| whole("P([0-9]+[YMWD])*([0-9]+[YMWD]|T([0-9]+([.,][0-9]+)?[HMS])+)"));

static MAILBOX: LazyLock<Regex> =
    LazyLock::new(|| whole(r#"[^\s@"(),:;<>\[\]\\.]+(\.[^\s@"(),:;<>\[\]\\.]+)*|".*""#));

static SCHEME: LazyLock<Regex> = LazyLock::new(|| whole("[A-Za-z][A-Za-z0-9+.-]*:.*"));

static ADDRESS: LazyLock<Regex> =
    LazyLock::new(|| whole(r#"([^\x00-\x20\x7f"%<>\\^`{|}]|%[0-9A-Fa-f]{2})*"#));

static UUID: LazyLock<Regex> =
    LazyLock::new(|| whole("[0-9A-Fa-f]{8}(-[0-9A-Fa-f]{4}){3}-[0-9A-Fa-f]{12}"));

static POINTER: LazyLock<Regex> = LazyLock::new(|| whole("(/([^~]|~[01])*)?"));

static RELATIVE_POINTER: LazyLock<Regex> =
    LazyLock::new(|| whole("(0|[1-9][0-9]*)(#|/([^~]|~[01])*)?"));

/// The format that a subschema names.
#[derive(Debug, Clone, Copy)]
pub enum JsonFormat {
    /// The test of a string. It takes linear time.
    Known(fn(&str) -> bool),
    /// A format such as `int64` or `phone`. Any value may have it.
    Unknown,
}

impl JsonFormat {
    pub fn of_name(name: &str) -> Self {
        Self::Known(match name {
            "date" => is_date,
            "time" => |text| TIME.is_match(text),
            "date-time" => is_date_time,
            "duration" => |text| DURATION.is_match(text),
            "email" => |text| text.is_ascii() && is_email(text),
            "idn-email" => is_email,
            "hostname" => |text| text.is_ascii() && is_hostname(text),
            "idn-hostname" => is_hostname,
            "ipv4" => |text| text.parse::<Ipv4Addr>().is_ok(),
            "ipv6" => |text| text.parse::<Ipv6Addr>().is_ok(),
            // Java's URIs may have characters outside ASCII.
            "uri" | "iri" => |text| SCHEME.is_match(text) && ADDRESS.is_match(text),
            "uri-reference" | "iri-reference" => |text| ADDRESS.is_match(text),
            "uuid" => |text| UUID.is_match(text),
            "json-pointer" => |text| POINTER.is_match(text),
            "relative-json-pointer" => |text| RELATIVE_POINTER.is_match(text),
            _ => return Self::Unknown,
        })
    }
}

/// An expression that matches a whole text.
fn whole(expression: &str) -> Regex {
    Regex::new(&format!("^(?:{expression})$")).expect("the expressions of formats are valid")
}

fn is_date(text: &str) -> bool {
    let number = |range: std::ops::Range<usize>| text.get(range)?.parse().ok();
    let days = || days_of_date(number(0..4)?, number(5..7)?, number(8..10)?);
    DATE.is_match(text) && days().is_some()
}

fn is_date_time(text: &str) -> bool {
    text.split_once(['T', 't']).is_some_and(|(date, time)| is_date(date) && TIME.is_match(time))
}

fn is_email(text: &str) -> bool {
    let Some((mailbox, domain)) = text.rsplit_once('@') else { return false };
    let is_literal = domain.starts_with('[') && domain.ends_with(']');
    MAILBOX.is_match(mailbox) && (is_literal || is_hostname(domain))
}

/// The last label is no number, so an IPv4 address is no host name.
fn is_hostname(text: &str) -> bool {
    let name = text.strip_suffix('.').unwrap_or(text);
    let is_label = |label: &str| {
        (1..=63).contains(&label.chars().count())
            && label.trim_matches('-') == label
            && label
                .chars()
                .all(|next| !next.is_ascii() || next.is_ascii_alphanumeric() || next == '-')
    };
    let last_label = name.rsplit('.').next().unwrap_or_default();
    name.chars().count() <= HOSTNAME_CHARS_MAX
        && name.split('.').all(is_label)
        && !last_label.bytes().all(|byte| byte.is_ascii_digit())
}
