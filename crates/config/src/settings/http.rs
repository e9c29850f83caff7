//! The settings of the HTTP listeners for applications.

use std::net::SocketAddr;

use crate::define::section;
use crate::notation::list::items;
use crate::value::{RawValue, SettingValue, ValueForm};

section! {
    /// The schema registry, with Confluent's API. Every broker can serve it.
    pub struct RegistrySettings in "registry" {
        /// Address of the schema registry; its usual port is 8081. With `tls.certificate_file` it
        /// also speaks HTTPS. On a node with security, requests need a credential. Not set: no such
        /// listener. A node without the broker role ignores it.
        listen: Option<SocketAddr> = "", flag "registry-listen";
        /// Start without the listener, and warn, if its port is in use.
        optional: bool = "false";
        /// Origins whose web pages may use this listener (CORS), comma-separated:
        /// `https://app.example.com,http://localhost:3000`. Such a page can do all that the browser's
        /// user can. Not set: none.
        allowed_origins: OriginList = "";
    }
}

section! {
    /// The REST API for records, consumers and administration. Every broker can serve it.
    pub struct RestSettings in "rest" {
        /// Address of the REST API; its usual port is 8082. With `tls.certificate_file` it also
        /// speaks HTTPS. On a node with security, requests need a credential. Not set: no such
        /// listener. A node without the broker role ignores it.
        listen: Option<SocketAddr> = "", flag "rest-listen";
        /// Start without the listener, and warn, if its port is in use.
        optional: bool = "false";
        /// Refuse a whole write of v2, or a batch of CloudEvents, if one record cannot be converted, as
        /// Confluent's proxy does. Otherwise the other records are stored, and the status is 200.
        reject_whole_batch: bool = "false";
        /// Origins whose web pages may use this listener (CORS), comma-separated:
        /// `https://app.example.com,http://localhost:3000`. Such a page can do all that the browser's
        /// user can. Not set: none.
        allowed_origins: OriginList = "";
    }
}

/// Origins of web pages, each as a browser writes it in the header `Origin`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OriginList(pub Vec<String>);

impl SettingValue for OriginList {
    const KIND: &'static str = "origins";
    const PLACEHOLDER: &'static str = "ORIGIN,…";
    const EXPECTED: &'static str =
        "origins without a path or a wildcard, such as https://app.example.com";
    const FORM: ValueForm = ValueForm::List("=");

    fn parse(raw: &RawValue) -> Option<Self> {
        items(&raw.text()).iter().map(|item| origin_of(item)).collect::<Option<_>>().map(Self)
    }

    fn show(&self) -> RawValue {
        RawValue::Text(self.0.join(","))
    }
}

/// An origin in lower case, and without the default port of its scheme.
fn origin_of(text: &str) -> Option<String> {
    let text = text.to_ascii_lowercase();
    let (scheme, rest) = text.split_once("://")?;
    let authority = rest.strip_suffix('/').unwrap_or(rest);
    let consists_of = |part: &str, signs: &str| {
        !part.is_empty()
            && part.chars().all(|sign| sign.is_ascii_alphanumeric() || signs.contains(sign))
    };
    let default_port = match scheme {
        "http" => ":80",
        "https" => ":443",
        _ => "",
    };
    let authority = authority.strip_suffix(default_port).unwrap_or(authority);
    (consists_of(scheme, "+-.") && consists_of(authority, "-._:[]"))
        .then(|| format!("{scheme}://{authority}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_origin_is_written_as_by_a_browser_and_has_no_wildcard() {
        let parse = |text: &str| OriginList::parse(&RawValue::Text(text.to_owned()));
        let origins = parse("HTTPS://App.example:443/, http://[::1]:8080").unwrap();
        assert_eq!(origins.0, ["https://app.example", "http://[::1]:8080"]);
        for text in
            ["*", "null", "app.example", "https://*.example", "https://a.example/page", "https://"]
        {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
