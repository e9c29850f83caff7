//! The binary mode of HTTP: the attributes are headers that begin with `ce-`, and the body is the data.
//!
//! Source: the HTTP protocol binding of CloudEvents 1.0.2, section 3.1.

use std::borrow::Cow;
use std::collections::BTreeMap;

use axum::http::{HeaderMap, HeaderName, HeaderValue, header};
use bytes::Bytes;
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};

use super::event::{CONTENT_TYPE, CloudEvent};
use crate::errors::quoted;
use crate::limits::WRITTEN_HEADERS_MAX;

const HEADER_PREFIX: &str = "ce-";

/// The characters of ASCII that a header has in percent-encoding.
const ESCAPED: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'%');

/// The headers of an event that is sent this way. Clients and proxies refuse longer ones.
const HEADER_BYTES_MAX: usize = 64 << 10;

/// Reads the event of a request.
pub fn from_http(headers: &HeaderMap, body: Bytes) -> Result<CloudEvent, String> {
    let mut attributes = BTreeMap::new();
    for (name, value) in headers {
        let no_text = || format!("the header {name} is no text in UTF-8");
        let text = || str::from_utf8(value.as_bytes()).map_err(|_| no_text());
        if name == header::CONTENT_TYPE {
            attributes.insert(CONTENT_TYPE.to_owned(), text()?.to_owned());
        } else if let Some(attribute) = name.as_str().strip_prefix(HEADER_PREFIX) {
            let unquoted = without_quotes(text()?);
            let decoded = percent_decode_str(&unquoted).decode_utf8().map_err(|_| no_text())?;
            attributes.insert(attribute.to_owned(), decoded.into_owned());
        }
    }
    if !attributes.contains_key("specversion") {
        return Err(
            "send the header ce-specversion, or the media type of a structured event".to_owned()
        );
    }
    CloudEvent::new(attributes, Some(body).filter(|body| !body.is_empty()))
}

/// The text of a value that may be a quoted string of HTTP.
fn without_quotes(value: &str) -> Cow<'_, str> {
    let Some(inner) = value.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) else {
        return value.into();
    };
    let mut characters = inner.chars();
    let unescaped = std::iter::from_fn(|| match characters.next()? {
        '\\' => characters.next(),
        plain => Some(plain),
    });
    unescaped.collect()
}

/// The headers of a response with an event.
pub fn to_http(event: &CloudEvent) -> Result<HeaderMap, String> {
    let bytes: usize = event.attributes.iter().map(|(name, value)| name.len() + value.len()).sum();
    if bytes > HEADER_BYTES_MAX || event.attributes.len() > WRITTEN_HEADERS_MAX {
        return Err("its attributes are too long for headers".to_owned());
    }
    let mut headers = HeaderMap::new();
    for (attribute, text) in &event.attributes {
        let (name, value) = match attribute.as_str() {
            CONTENT_TYPE => (Ok(header::CONTENT_TYPE), HeaderValue::try_from(text)),
            _ => (
                HeaderName::try_from(format!("{HEADER_PREFIX}{attribute}")),
                HeaderValue::try_from(utf8_percent_encode(text, ESCAPED).to_string()),
            ),
        };
        let header = name.ok().zip(value.ok());
        let (name, value) =
            header.ok_or_else(|| format!("the attribute {} fits no header", quoted(attribute)))?;
        headers.insert(name, value);
    }
    Ok(headers)
}
