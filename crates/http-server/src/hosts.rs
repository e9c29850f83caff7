//! The defence against web pages: the host and the origin of a request.
//!
//! A page can point its own domain at a private address (DNS rebinding), and is then of the same origin as the listener.
//! Its requests still carry that domain in `Host`. So a name is allowed only if no stranger can own it: an IP address,
//! a name without a dot or in a private domain, or one that the settings or the certificate have.

use std::net::IpAddr;

use axum::http::{HeaderMap, header};

use crate::credentials::{GateRefusal, HttpTls};

/// Top-level domains that public DNS never delegates. `svc` ends the names of Kubernetes' Services.
const PRIVATE_DOMAINS: [&str; 6] =
    [".localhost", ".local", ".localdomain", ".internal", ".svc", ".home.arpa"];

/// The names by which a node is reached.
#[derive(Clone, Debug, Default)]
pub struct AllowedHosts {
    /// Names, `*.domain` for all names below a domain, or `*`.
    pub names: Vec<String>,
    /// Whether only browsers are checked. Programs may use any name that leads to the listener.
    pub exempts_programs: bool,
}

impl AllowedHosts {
    /// Refuses a request that a page of another site has caused.
    pub fn check_browser(
        &self,
        headers: &HeaderMap,
        tls: Option<&HttpTls>,
    ) -> Result<(), GateRefusal> {
        self.check_host(headers, tls)?;
        if is_cross_site(headers) { Err(GateRefusal::cross_site()) } else { Ok(()) }
    }

    /// Refuses a request to a name that a stranger may own.
    pub(crate) fn check_host(
        &self,
        headers: &HeaderMap,
        tls: Option<&HttpTls>,
    ) -> Result<(), GateRefusal> {
        let is_certified = |host: &str| {
            tls.and_then(|tls| tls.certificates.own()).is_some_and(|own| own.is_valid_for(host))
        };
        self.check(headers, is_certified).map_err(GateRefusal::unknown_host)
    }

    /// Checks the header `Host`. `is_certified` says whether the node's certificate has a name.
    fn check(
        &self,
        headers: &HeaderMap,
        is_certified: impl Fn(&str) -> bool,
    ) -> Result<(), String> {
        if self.exempts_programs && !is_of_browser(headers) {
            return Ok(());
        }
        // Every browser sends the header, and HTTP/1.0 needs none.
        for value in headers.get_all(header::HOST) {
            let host = host_of(&String::from_utf8_lossy(value.as_bytes()));
            if !self.allows(&host) && !is_certified(&host) {
                return Err(format!(
                    "this node does not know the host name {host:?}; use its IP address, or add the \
                     name to admin.allowed_hosts"
                ));
            }
        }
        Ok(())
    }

    fn allows(&self, host: &str) -> bool {
        let is_listed = |name: &String| match name.strip_prefix('*') {
            Some(domain) => host.ends_with(&domain.to_ascii_lowercase()),
            None => name.trim_end_matches('.').eq_ignore_ascii_case(host),
        };
        host.parse::<IpAddr>().is_ok()
            || !host.contains('.')
            || PRIVATE_DOMAINS.iter().any(|domain| host.ends_with(domain))
            || self.names.iter().any(is_listed)
    }
}

/// The host of `host:port`, in lower case.
fn host_of(authority: &str) -> String {
    let host = match authority.strip_prefix('[') {
        Some(rest) => rest.split_once(']').map_or(rest, |(address, _)| address),
        None => authority.rsplit_once(':').map_or(authority, |(host, _)| host),
    };
    host.trim_end_matches('.').to_ascii_lowercase()
}

/// Browsers send `Origin` with every POST, and `Accept-Language` with every request.
fn is_of_browser(headers: &HeaderMap) -> bool {
    // Node.js sends `Accept-Language` too.
    let is_node_js = headers.get(header::USER_AGENT).is_some_and(|agent| agent == "node");
    ["origin", "sec-fetch-site"].iter().any(|name| headers.contains_key(*name))
        || (headers.contains_key(header::ACCEPT_LANGUAGE) && !is_node_js)
}

/// Whether a page of another origin has caused the request. A link that a person follows does not count.
pub(crate) fn is_cross_site(headers: &HeaderMap) -> bool {
    let text = |name: &str| headers.get(name).map(|value| value.to_str().unwrap_or("?"));
    let is_foreign = |origin: &str| {
        let authority = origin.split_once("://").map(|(_, authority)| authority);
        authority
            .zip(text("host"))
            .is_none_or(|(of_page, host)| !of_page.eq_ignore_ascii_case(host))
    };
    let is_embedded = matches!(text("sec-fetch-site"), Some("cross-site" | "same-site"))
        && text("sec-fetch-dest") != Some("document");
    is_embedded || text("origin").is_some_and(is_foreign)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(lines: &[(&'static str, &str)]) -> HeaderMap {
        lines.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect()
    }

    #[test]
    fn only_names_that_no_stranger_can_own_are_allowed() {
        let names = vec!["Kafka.example.com".to_owned(), "*.ops.example.com".to_owned()];
        let hosts = AllowedHosts { names, exempts_programs: false };
        let allows = |host| hosts.check(&headers(&[("host", host)]), |it| it == "a.b").is_ok();
        let allowed = "10.1.2.3:9094 [::1]:9094 [::ffff:10.0.0.1] localhost ottla-0:9094 a.b:1 \
                       ottla.prod.svc o.prod.svc.cluster.local.:9094 kafka.EXAMPLE.com x.ops.example.com";
        for host in allowed.split(' ') {
            assert!(allows(host), "{host}");
        }
        let refused = "other.example localhost.other.example:9094 127.0.0.1.other.example \
                       xops.example.com kafka.example.com.other.example. svc.example";
        for host in refused.split(' ') {
            assert!(!allows(host), "{host}");
        }
        assert_eq!(hosts.check(&HeaderMap::new(), |_| false), Ok(()));
    }

    #[test]
    fn exempt_programs_use_any_name_and_browsers_do_not() {
        let hosts = AllowedHosts { names: Vec::new(), exempts_programs: true };
        let allows =
            |more| hosts.check(&headers(&[("host", "a.example"), more]), |_| false).is_ok();
        assert!(allows(("user-agent", "curl/8")));
        assert!(!allows(("origin", "http://a.example")) && !allows(("accept-language", "en")));
    }

    #[test]
    fn pages_of_other_origins_are_noticed() {
        let of = |more: &[_]| is_cross_site(&headers(&[&[("host", "a:9094")], more].concat()));
        assert!(!of(&[]) && !of(&[("origin", "http://a:9094")]));
        assert!(of(&[("origin", "http://a:8080")]) && of(&[("origin", "null")]));
        assert!(of(&[("sec-fetch-site", "cross-site"), ("sec-fetch-dest", "image")]));
        assert!(!of(&[("sec-fetch-site", "cross-site"), ("sec-fetch-dest", "document")]));
    }
}
