//! The types of settings about listeners: addresses by listener, in Kafka's notation, their
//! security, and the zones of their clients.

use std::collections::BTreeMap;

use ottla_model::{ClientAuth, ClientZones, SecurityProtocol, is_listener_name};

use crate::notation::list::items;
use crate::value::{RawValue, SettingValue, ValueForm};

/// An address for each listener, by the listener's name. Empty: not set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenerAddresses<T>(pub BTreeMap<String, T>);

impl<T: SettingValue> SettingValue for ListenerAddresses<T> {
    const KIND: &'static str = "listeners";
    const PLACEHOLDER: &'static str = "NAME://ADDRESS,…";
    const EXPECTED: &'static str = "listener names and addresses such as \
                                    \"INSIDE://10.0.0.1:9095,OUTSIDE://10.0.0.1:9096\", each name \
                                    once";
    const FORM: ValueForm = ValueForm::List("://");

    fn parse(raw: &RawValue) -> Option<Self> {
        let mut addresses = BTreeMap::new();
        for listener in items(&raw.text()) {
            let (name, address) = listener.split_once("://")?;
            let address = T::parse(&RawValue::Text(address.to_owned()))?;
            let before = addresses.insert(name.to_owned(), address);
            if before.is_some() || !is_listener_name(name) {
                return None;
            }
        }
        Some(Self(addresses))
    }

    fn show(&self) -> RawValue {
        let show = |(name, address): (&String, &T)| format!("{name}://{}", address.show().text());
        RawValue::Text(self.0.iter().map(show).collect::<Vec<_>>().join(","))
    }
}

/// A value for some listeners, by the listener's name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenerMap<T>(pub BTreeMap<String, T>);

/// The text of each listener. An item without a name continues the list of the listener before it.
fn texts_by_listener(raw: &RawValue) -> Option<BTreeMap<String, RawValue>> {
    let text = raw.text().split(':').map(str::trim).collect::<Vec<_>>().join(":");
    let mut entries: Vec<(String, String)> = Vec::new();
    for item in items(&text) {
        match item.split_once([':', '=']) {
            Some((name, _)) if !is_listener_name(name) => return None,
            Some((name, _)) if entries.iter().any(|(earlier, _)| earlier == name) => {
                return None;
            }
            Some((name, value)) => entries.push((name.to_owned(), value.to_owned())),
            None => entries.last_mut()?.1 += &format!(",{item}"),
        }
    }
    Some(entries.into_iter().map(|(name, text)| (name, RawValue::Text(text))).collect())
}

impl<T: SettingValue> SettingValue for ListenerMap<T> {
    const KIND: &'static str = "values by listener";
    const PLACEHOLDER: &'static str = "NAME:VALUE,…";
    const EXPECTED: &'static str =
        "listener names and values such as \"INSIDE:…,OUTSIDE:…\", each name once";
    const FORM: ValueForm = ValueForm::List(":");

    fn parse(raw: &RawValue) -> Option<Self> {
        let values =
            texts_by_listener(raw)?.into_iter().map(|(name, text)| Some((name, T::parse(&text)?)));
        values.collect::<Option<_>>().map(Self)
    }

    fn problem(raw: &RawValue) -> Option<String> {
        let (name, _) =
            texts_by_listener(raw)?.into_iter().find(|(_, text)| T::parse(text).is_none())?;
        Some(format!("the value for {name} is not valid: expected {}", T::EXPECTED))
    }

    fn show(&self) -> RawValue {
        let show = |(name, value): (&String, &T)| format!("{name}:{}", value.show().text());
        RawValue::Text(self.0.iter().map(show).collect::<Vec<_>>().join(","))
    }
}

impl SettingValue for SecurityProtocol {
    const KIND: &'static str = "`PLAINTEXT`, `SSL`, `SASL_PLAINTEXT` or `SASL_SSL`";
    const PLACEHOLDER: &'static str = "PROTOCOL";
    const EXPECTED: &'static str = "PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL";

    fn parse(raw: &RawValue) -> Option<Self> {
        Self::of_name(&raw.text())
    }

    fn show(&self) -> RawValue {
        RawValue::Text(self.to_string())
    }
}

impl SettingValue for ClientAuth {
    const KIND: &'static str = "`none`, `requested` or `required`";
    const PLACEHOLDER: &'static str = "DEMAND";
    const EXPECTED: &'static str = "none, requested or required";

    fn parse(raw: &RawValue) -> Option<Self> {
        Self::of_name(&raw.text())
    }

    fn show(&self) -> RawValue {
        RawValue::Text(self.to_string())
    }
}

impl SettingValue for ClientZones {
    const KIND: &'static str = "client zones";
    const PLACEHOLDER: &'static str = "CLIENTS=ZONE,…";
    const EXPECTED: &'static str = "zones by listener or CIDR block such as \
                                    \"OUTSIDE=eu-1a,10.1.0.0/16=eu-1b\", each listener or block \
                                    once";
    const FORM: ValueForm = ValueForm::List("=");

    fn parse(raw: &RawValue) -> Option<Self> {
        // A zone may have a space in it, which also separates the items of a list.
        let text = raw.text();
        let by_commas = || text.parse().ok().filter(|_| !text.starts_with('['));
        items(&text).join(",").parse().ok().or_else(by_commas)
    }

    fn show(&self) -> RawValue {
        RawValue::Text(self.to_string())
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use super::*;

    #[test]
    fn listeners_are_written_as_in_kafka() {
        let parse =
            |text: &str| ListenerAddresses::<SocketAddr>::parse(&RawValue::Text(text.to_owned()));
        let two = parse("OUTSIDE://[::1]:2, INSIDE://10.0.0.1:1").unwrap();
        assert_eq!(two.0["OUTSIDE"].port(), 2);
        assert_eq!(two.show().text(), "INSIDE://10.0.0.1:1,OUTSIDE://[::1]:2");
        assert_eq!(parse("").map(|none| none.0.len()), Some(0));
        for wrong in ["10.0.0.1:1", "A://a:1", "://10.0.0.1:1", "A://[::]:1,A://[::]:2"] {
            assert_eq!(parse(wrong), None, "{wrong:?}");
        }
    }

    #[test]
    fn a_map_of_listeners_has_each_name_once_and_says_which_value_is_wrong() {
        type Protocols = ListenerMap<SecurityProtocol>;
        let raw = |text: &str| RawValue::Text(text.to_owned());
        for text in ["A:SSL,B:SASL_SSL", "B: sasl-ssl, A = ssl", "[A:SSL B:SASL_SSL]"] {
            assert_eq!(Protocols::parse(&raw(text)).unwrap().show().text(), "A:SSL,B:SASL_SSL");
        }
        for wrong in ["SSL", "A:SSL,A:SSL", ":SSL", "A:", "A:SSL,B"] {
            assert_eq!(Protocols::parse(&raw(wrong)), None, "{wrong:?}");
        }
        assert!(Protocols::problem(&raw("A:SSL,B:TLS")).unwrap().contains("for B is not valid"));
    }
}
