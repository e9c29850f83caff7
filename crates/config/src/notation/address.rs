//! Addresses to listen on, and addresses to connect to.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use ottla_model::HostPort;

use super::text::{not_valid, redacted, unquoted};

/// Schemes that add nothing to an address. The first two are names of Kafka's listeners.
const PLAIN_SCHEMES: [&str; 6] = ["plaintext", "controller", "tcp", "kafka", "http", "grpc"];

/// Schemes that promise encryption or authentication.
const SECURE_SCHEMES: [&str; 6] = ["ssl", "sasl_ssl", "sasl_plaintext", "sasl", "tls", "https"];

/// The host of a bare port.
const BARE_PORT_HOST: &str = "127.0.0.1";

/// Whether a scheme or a listener's name is that of a protocol with encryption or authentication.
pub fn is_secure_scheme(name: &str) -> bool {
    SECURE_SCHEMES.contains(&name.to_ascii_lowercase().replace('-', "_").as_str())
}

/// The refusal of an address with such a scheme.
pub fn secure_scheme_problem(text: &str) -> Option<String> {
    let (scheme, _) = text.split_once("://").filter(|(scheme, _)| is_secure_scheme(scheme))?;
    Some(format!(
        "{:?} asks for {scheme}, but this address cannot turn on TLS or SASL: remove the \
         scheme, and see kafka.security_protocol and the section [tls]",
        redacted(text)
    ))
}

/// The host of an address, which may be empty, and its port.
fn split(text: &str) -> Option<(&str, Option<u16>)> {
    let text = match text.split_once("://") {
        Some((scheme, rest)) if PLAIN_SCHEMES.contains(&&*scheme.to_ascii_lowercase()) => {
            rest.strip_suffix('/').unwrap_or(rest)
        }
        Some(_) => return None,
        None => text,
    };
    if let Some((host, rest)) = text.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        host.parse::<Ipv6Addr>().ok()?;
        let port = if rest.is_empty() { None } else { Some(rest.strip_prefix(':')?.parse().ok()?) };
        return Some((host, port));
    }
    match text.split_once(':') {
        // Without brackets, the last group of `::1:9092` may be meant as a port.
        Some(_) if matches!(text, "::" | "::1") => Some((text, None)),
        Some((host, port)) => Some((host, Some(port.parse().ok()?))),
        None if text.bytes().all(|one| one.is_ascii_digit()) => {
            Some((BARE_PORT_HOST, Some(text.parse().ok()?)))
        }
        None => Some((text, None)),
    }
}

/// An address to listen on. `:9092` means all interfaces, as in Kafka; a bare port means loopback.
pub fn listen_address(text: &str, default_port: Option<u16>) -> Option<SocketAddr> {
    // This also reads the scope of an IPv6 address.
    if let Ok(address) = text.parse() {
        return Some(address);
    }
    let (host, port) = split(text)?;
    let ip: IpAddr = match host {
        "" | "*" if port.is_some() => Ipv4Addr::UNSPECIFIED.into(),
        _ if host.eq_ignore_ascii_case("localhost") => Ipv4Addr::LOCALHOST.into(),
        _ => host.parse().ok()?,
    };
    Some(SocketAddr::new(ip, port.or(default_port)?))
}

/// An address that is given to others. It has a host and a port: neither can be guessed behind a NAT.
pub fn advertised_address(text: &str) -> Option<HostPort> {
    let (host, port) = split(text)?;
    let is_bare_port = !text.contains(host);
    host_port(host, port?).filter(|_| !is_bare_port)
}

fn host_port(host: &str, port: u16) -> Option<HostPort> {
    let is_legal = host.chars().all(|one| one.is_alphanumeric() || ".-_:".contains(one));
    HostPort::new(host, port).to_string().parse().ok().filter(|_| is_legal)
}

/// Reads an address to connect to: `host:9092`, `PLAINTEXT://host:9092`, `http://[::1]:9094/`. Without a host it is
/// on 127.0.0.1, and without a port it has `default_port`.
///
/// # Errors
/// A message with the text, but without a password in it. A scheme with TLS or SASL is an error.
pub fn parse_address(text: &str, default_port: Option<u16>) -> Result<HostPort, String> {
    let text = unquoted(text);
    let address = split(text).and_then(|(host, port)| match host {
        "" => host_port(BARE_PORT_HOST, port?),
        _ => host_port(host, port.or(default_port)?),
    });
    address.ok_or_else(|| {
        let example = format!("an address such as \"localhost:{}\"", default_port.unwrap_or(9092));
        secure_scheme_problem(text).unwrap_or_else(|| not_valid(text, &example))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_empty_host_or_a_wildcard_listens_on_all_interfaces() {
        for (texts, address) in [
            (
                "127.0.0.1:7 PLAINTEXT://127.0.0.1:7 http://localhost:7/ 7 LOCALHOST:7",
                "127.0.0.1:7",
            ),
            (":7 PLAINTEXT://:7 *:7 0.0.0.0:7", "0.0.0.0:7"),
            ("[::1] ::1 tcp://[::1]:9", "[::1]:9"),
            ("0.0.0.0", "0.0.0.0:9"),
        ] {
            for text in texts.split(' ') {
                assert_eq!(listen_address(text, Some(9)), address.parse().ok(), "{text}");
            }
        }
        for text in ["", ":", "tcp://", "a:7", "::1:7", "70000", "SSL://:7", "A://:7", ":7,:8"] {
            assert_eq!(listen_address(text, Some(9)), None, "{text}");
        }
    }

    #[test]
    fn an_address_to_connect_to_is_completed() {
        for (text, address) in [
            (" a ", "a:9"),
            ("http://a:7/", "a:7"),
            ("localhost", "localhost:9"),
            (":7", "127.0.0.1:7"),
            ("7", "127.0.0.1:7"),
            ("[::1]", "[::1]:9"),
        ] {
            assert_eq!(parse_address(text, Some(9)).unwrap().to_string(), address);
        }
        for text in ["", "a:0", "a,b", "a:1/path", "$(HOST):1", "ftp://a:1"] {
            assert!(parse_address(text, Some(9)).is_err(), "{text}");
        }
        assert!(parse_address("a", None).is_err());
        assert!(parse_address("SASL_SSL://a:1", None).unwrap_err().contains("cannot turn on TLS"));
        assert!(!parse_address("http://me:word@a:1", None).unwrap_err().contains("word"));
    }
}
