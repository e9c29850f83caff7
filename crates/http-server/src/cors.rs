//! The headers that let the pages of listed origins use a listener.
//!
//! Source: the CORS protocol of the Fetch standard.

use axum::http::{HeaderMap, HeaderName, HeaderValue, header};

use crate::limits::PREFLIGHT_CACHE_TIME;

/// The origins whose pages may send requests, each as a browser writes it.
#[derive(Clone, Debug, Default)]
pub struct AllowedOrigins(pub Vec<String>);

/// The permission for the page that has sent a request.
pub(crate) struct PageGrant {
    origin: HeaderValue,
    /// The method and the headers that a preflight asks for.
    method: Option<HeaderValue>,
    headers: Option<HeaderValue>,
}

impl AllowedOrigins {
    /// `None` unless a page of a listed origin has sent the request.
    pub(crate) fn grant(&self, headers: &HeaderMap) -> Option<PageGrant> {
        let is_listed = |origin: &&HeaderValue| self.0.iter().any(|listed| *origin == listed);
        Some(PageGrant {
            origin: headers.get(header::ORIGIN).filter(is_listed)?.clone(),
            method: headers.get(header::ACCESS_CONTROL_REQUEST_METHOD).cloned(),
            headers: headers.get(header::ACCESS_CONTROL_REQUEST_HEADERS).cloned(),
        })
    }

    /// Adds the headers of CORS to a response, also to an error.
    pub(crate) fn add_headers(&self, grant: Option<PageGrant>, response: &mut HeaderMap) {
        if let Some(grant) = grant {
            grant.add_headers(response);
        }
        if !self.0.is_empty() {
            // Otherwise a cache could give a page the response to another client.
            response.append(header::VARY, HeaderValue::from_static("origin"));
        }
    }
}

impl PageGrant {
    /// Whether an OPTIONS with this grant asks for permission to send another request.
    pub fn is_preflight(&self) -> bool {
        self.method.is_some()
    }

    fn add_headers(self, response: &mut HeaderMap) {
        // By name: with credentials, a star is no wildcard.
        let names: Vec<&str> = response.keys().map(HeaderName::as_str).collect();
        let names = HeaderValue::try_from(names.join(", ")).expect("names of headers are ASCII");
        match self.method {
            Some(method) => {
                response.insert(header::ACCESS_CONTROL_ALLOW_METHODS, method);
                if let Some(headers) = self.headers {
                    response.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, headers);
                }
                response
                    .insert(header::ACCESS_CONTROL_MAX_AGE, PREFLIGHT_CACHE_TIME.as_secs().into());
            }
            None => drop(response.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, names)),
        }
        response.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, self.origin);
        response.insert(header::ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
    }
}
