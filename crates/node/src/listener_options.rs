//! The listeners for Kafka clients: their names, their addresses, and the addresses that clients see.

use std::net::SocketAddr;

use ottla_broker::ListenerOptions;
use ottla_config::Config;
use ottla_format::limits::{ENDPOINTS_BYTES_MAX, HOST_BYTES_MAX};
use ottla_model::HostPort;

use crate::advertised_address::advertise;
use crate::listener_security::secure;
use crate::options_error::{OptionsError, require};

/// The listeners, that of `kafka.listen` first.
///
/// That one is named after its protocol. Brokers then never send a client to a port with another protocol while
/// `kafka.security_protocol` changes, and `kafka.listen` can take over the clients of an additional listener.
pub(super) fn listeners(config: &Config) -> Result<Vec<ListenerOptions>, OptionsError> {
    let (kafka, main) = (&config.kafka, config.kafka_security.security_protocol.name());
    let advertised = advertise("kafka", "clients", kafka.listen, kafka.advertise.as_ref())?;
    let first = (main.to_owned(), kafka.listen, advertised);
    let mut listeners = vec![listener(first, "kafka.advertise")?];
    for (name, listen) in &kafka.listeners.0 {
        require!(
            name != main,
            "kafka.listeners uses the name {name}, which is reserved for kafka.listen: set \
             kafka.listen to that address, or choose another name"
        );
        let advertised = match kafka.advertised_listeners.0.get(name) {
            Some(advertised) => advertised.clone(),
            None => own_address(name, *listen)?,
        };
        let further = (name.clone(), *listen, advertised);
        listeners.push(listener(further, "kafka.advertised_listeners")?);
    }
    let exists = |name: &str| listeners.iter().any(|listener| listener.name == name);
    for name in kafka.advertised_listeners.0.keys() {
        require!(
            name != main,
            "kafka.advertised_listeners names {name}, the listener of kafka.listen: set \
             kafka.advertise to that address"
        );
        require!(
            exists(name),
            "kafka.advertised_listeners names {name}, but kafka.listeners has no such listener"
        );
    }
    for name in kafka.client_zones.listeners() {
        require!(
            exists(name),
            "kafka.client_zones names {name}, but this node has no such listener"
        );
    }
    let endpoint_bytes = |l: &ListenerOptions| l.name.len() + l.advertise.host.len() + 2;
    let bytes: usize = listeners.iter().map(endpoint_bytes).sum();
    require!(
        bytes <= ENDPOINTS_BYTES_MAX,
        "the names and hosts in kafka.listeners total {bytes} bytes; use at most \
         {ENDPOINTS_BYTES_MAX}"
    );
    secure(&mut listeners, config)?;
    Ok(listeners)
}

/// Every controller stores the host, and clients of all zones receive it.
fn listener(
    (name, listen, advertise): (String, SocketAddr, HostPort),
    setting: &str,
) -> Result<ListenerOptions, OptionsError> {
    let bytes = advertise.host.len();
    require!(
        bytes <= HOST_BYTES_MAX,
        "the host in {setting} is {bytes} bytes long; use at most {HOST_BYTES_MAX}"
    );
    Ok(ListenerOptions { name, listen, advertise, ..ListenerOptions::default() })
}

fn own_address(name: &str, listen: SocketAddr) -> Result<HostPort, OptionsError> {
    require!(
        !listen.ip().is_unspecified(),
        "listener {name} binds {listen}, a wildcard address that clients cannot connect to: add \
         {name}://HOST:PORT to kafka.advertised_listeners"
    );
    Ok(HostPort::new(listen.ip().to_string(), listen.port()))
}

#[cfg(test)]
mod tests {
    use ottla_config::Sources;

    use super::*;

    fn of(settings: &[(&str, &str)]) -> Result<Vec<ListenerOptions>, OptionsError> {
        let variable = |(key, value): &(&str, &str)| {
            (format!("OTTLA__KAFKA__{}", key.to_uppercase()).into(), (*value).into())
        };
        let environment = settings.iter().map(variable).collect();
        let config = Sources { environment, ..Sources::default() }.load().unwrap().config;
        listeners(&config)
    }

    #[track_caller]
    fn assert_refused(settings: &[(&str, &str)], part: &str) {
        let error = of(settings).unwrap_err().to_string();
        assert!(error.contains(part), "{part:?} is not in: {error}");
    }

    #[test]
    fn a_listener_is_advertised_by_its_name_or_at_its_own_address() {
        let listeners = of(&[
            ("listeners", "INSIDE://10.0.0.1:1,OUTSIDE://0.0.0.0:2"),
            ("advertised_listeners", "OUTSIDE://b1.example:19092"),
            ("client_zones", "INSIDE=a,10.0.0.0/8=b"),
        ]);
        let advertised =
            listeners.unwrap().into_iter().map(|l| format!("{} {}", l.name, l.advertise));
        let expected =
            ["PLAINTEXT 127.0.0.1:9092", "INSIDE 10.0.0.1:1", "OUTSIDE b1.example:19092"];
        assert_eq!(advertised.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn listeners_that_do_not_fit_together_are_refused() {
        assert_refused(&[("listeners", "A://0.0.0.0:1")], "add A://HOST:PORT");
        assert_refused(&[("listeners", "PLAINTEXT://10.0.0.1:1")], "another name");
        assert_refused(&[("advertised_listeners", "A://a:1")], "no such listener");
        assert_refused(&[("client_zones", "A=a")], "this node has no such listener");
    }
}
