//! A distinguished name as Java writes it, so that ACLs and mapping rules from Kafka keep their meaning.
//!
//! Java's form of RFC 2253 has nine keywords. Any other attribute, an e-mail address too, is an OID with its value
//! in hexadecimal. Java also escapes every `=` and `#`.
//!
//! Source: `sun.security.x509.AVA.toRFC2253String`.

use std::collections::BTreeSet;

use x509_parser::asn1_rs::{Any, Class, Tag, ToDer};
use x509_parser::x509::{AttributeTypeAndValue, X509Name};

const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

/// The last part of the name stands first. `None`: a value cannot be encoded.
pub(super) fn rfc_2253(name: &X509Name<'_>) -> Option<String> {
    let mut parts = Vec::new();
    for part in name.iter() {
        parts.push(part.iter().map(attribute).collect::<Option<Vec<_>>>()?.join("+"));
    }
    parts.reverse();
    Some(parts.join(","))
}

/// The parts of a name from its root on, without differences in case and spacing (RFC 5280, 7.1).
pub(super) fn comparable_parts(name: &X509Name<'_>) -> Option<Vec<BTreeSet<(String, String)>>> {
    let comparable = |one: &AttributeTypeAndValue<'_>| {
        let value = text(one.attr_value()).or_else(|| attribute(one))?.to_lowercase();
        let words: Vec<&str> = value.split_whitespace().collect();
        Some((one.attr_type().to_id_string(), words.join(" ")))
    };
    name.iter().map(|part| part.iter().map(comparable).collect()).collect()
}

fn attribute(attribute: &AttributeTypeAndValue<'_>) -> Option<String> {
    let (oid, value) = (attribute.attr_type().to_id_string(), attribute.attr_value());
    let keyword = KEYWORDS.iter().find(|(known, _)| *known == oid).map(|(_, keyword)| *keyword);
    if let Some((keyword, text)) = keyword.zip(text(value)) {
        return Some(format!("{keyword}={}", escaped(&text)));
    }
    let hex: String = value.to_der_vec().ok()?.iter().map(|byte| format!("{byte:02x}")).collect();
    Some(format!("{}=#{hex}", keyword.unwrap_or(&oid)))
}

/// Invalid text stays hexadecimal: replacement characters would give two subjects one name.
fn text(value: &Any<'_>) -> Option<String> {
    if value.class() != Class::Universal {
        return None;
    }
    match value.tag() {
        Tag::Utf8String | Tag::PrintableString | Tag::Ia5String | Tag::GeneralString => {
            String::from_utf8(value.data.to_vec()).ok()
        }
        Tag::T61String => Some(value.data.iter().copied().map(char::from).collect()),
        Tag::BmpString => {
            let (units, []) = value.data.as_chunks() else { return None };
            char::decode_utf16(units.iter().copied().map(u16::from_be_bytes))
                .map(Result::ok)
                .collect()
        }
        _ => None,
    }
}

fn escaped(text: &str) -> String {
    let begin = text.len() - text.trim_start_matches([' ', '\r']).len();
    let inner = begin..text.trim_end_matches([' ', '\r']).len();
    let mut escaped = String::new();
    for (at, character) in text.char_indices() {
        if character == '\0' {
            escaped.push_str("\\00");
            continue;
        }
        if ",=+<>#;\"\\".contains(character) || !inner.contains(&at) {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}
