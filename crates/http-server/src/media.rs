//! Media types: those of bodies, and the negotiation by `Accept` (RFC 9110, section 12.5.1).

use axum::body::Body;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};

use crate::error::HttpResponse;

pub(crate) const JSON: &str = "application/json";

/// In a list of media types: all of them.
pub(crate) const ANY: &str = "*/*";

/// The types that a page can post to another site without the browser asking that site first.
pub(crate) const OF_FORMS: [&str; 3] =
    ["text/plain", "application/x-www-form-urlencoded", "multipart/form-data"];

pub(crate) fn is_json(media_type: &str) -> bool {
    media_type == JSON || media_type.ends_with("+json")
}

/// The type of a request's body, in lower case and without parameters.
pub(crate) fn of_body(headers: &HeaderMap) -> Option<String> {
    let value = String::from_utf8_lossy(headers.get(header::CONTENT_TYPE)?.as_bytes());
    let media_type = value.split(';').next().unwrap_or_default().trim();
    (!media_type.is_empty()).then(|| media_type.to_ascii_lowercase())
}

/// The offer that the client prefers. Between equals, the client's order decides, and then that of the offers.
pub(crate) fn negotiate(headers: &HeaderMap, offers: &[&'static str]) -> Option<&'static str> {
    let values = headers.get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok());
    let ranges = values.flat_map(|value| value.split(',')).filter_map(MediaRange::parse);
    let mut has_range = false;
    let mut best: Option<(MediaRange<'_>, &'static str)> = None;
    for range in ranges {
        has_range = true;
        if range.quality > 0.0
            && best.as_ref().is_none_or(|(best, _)| range.outranks(best))
            && let Some(offer) = offers.iter().find(|offer| range.includes(offer))
        {
            best = Some((range, offer));
        }
    }
    if has_range { best.map(|(_, offer)| offer) } else { offers.first().copied() }
}

/// One item of `Accept`.
struct MediaRange<'a> {
    name: &'a str,
    quality: f32,
}

impl<'a> MediaRange<'a> {
    fn parse(item: &'a str) -> Option<Self> {
        let mut parts = item.split(';').map(str::trim);
        let name = parts.next().filter(|name| !name.is_empty())?;
        let quality = parts.find_map(|part| part.strip_prefix("q=")?.parse().ok());
        Some(Self { name, quality: quality.unwrap_or(1.0) })
    }

    fn includes(&self, offer: &str) -> bool {
        match self.name.strip_suffix('*') {
            // Java's HttpURLConnection sends a lone star.
            Some("" | "*/") => true,
            Some(kind) => offer.get(..kind.len()).is_some_and(|own| own.eq_ignore_ascii_case(kind)),
            None => self.name.eq_ignore_ascii_case(offer),
        }
    }

    fn outranks(&self, other: &Self) -> bool {
        let is_narrower = other.name.ends_with('*') && !self.name.ends_with('*');
        self.quality > other.quality || (self.quality == other.quality && is_narrower)
    }
}

pub(crate) fn response(status: StatusCode, media_type: &'static str, body: Body) -> HttpResponse {
    let mut response = HttpResponse::new(body);
    *response.status_mut() = status;
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(media_type));
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_preferred_offer_is_chosen() {
        let offers = ["application/own+json", JSON];
        let cases = [
            ("", Some(offers[0])),
            ("*/*", Some(offers[0])),
            ("Application/JSON", Some(JSON)),
            ("*/*, application/json", Some(JSON)),
            ("application/json, application/own+json", Some(JSON)),
            ("application/json; q=0.5, application/*", Some(offers[0])),
            ("text/html, image/gif, *; q=.2", Some(offers[0])),
            ("text/html, text/*", None),
            ("application/json;q=0", None),
        ];
        for (accept, expected) in cases {
            let headers = HeaderMap::from_iter([(header::ACCEPT, accept.parse().unwrap())]);
            assert_eq!(negotiate(&headers, &offers), expected, "{accept}");
        }
    }
}
