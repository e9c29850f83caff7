//! A forwarded request with its client.
//!
//! ```text
//! u8      version: 1, or 2 for a client with groups
//! text    principal
//! flag    it has logged in by a delegation token
//! text    client id
//! text    client's address and port
//! text    listener
//! zigzag  API key
//! zigzag  API version
//! bytes   body of the request
//! texts   groups of the principal, only in version 2
//! ```
//!
//! The reply is the body of the response. Both outlive no process.

use bytes::Bytes;
use ottla_format::codec::{self, ByteReader, DecodeError};
use ottla_format::wire_value::WireValue;
use ottla_model::Principal;
use ottla_rpc::RpcError;
use ottla_service::Caller;
use ottla_wire::apis::Api;

use crate::request::ReceivedRequest;

const VERSION: u8 = 2;

/// See the module.
pub(super) struct Envelope {
    pub caller: Caller,
    pub api: &'static Api,
    pub version: i16,
    pub body: Bytes,
}

impl Envelope {
    pub fn encode(&self) -> Bytes {
        let Self { caller, api, version, body } = self;
        let mut out = vec![if caller.groups.is_empty() { 1 } else { VERSION }];
        codec::put_text(&mut out, caller.principal.as_str());
        codec::put_flag(&mut out, caller.has_delegation_token());
        codec::put_text(&mut out, &caller.client_id);
        codec::put_text(&mut out, &caller.address.to_string());
        codec::put_text(&mut out, &caller.listener);
        codec::put_zigzag(&mut out, (api.key as i16).into());
        codec::put_zigzag(&mut out, (*version).into());
        codec::put_bytes(&mut out, body);
        if !caller.groups.is_empty() {
            caller.groups.put(&mut out);
        }
        out.into()
    }

    pub fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let mut reader = ByteReader::new(bytes);
        let invalid = |what, value: i16| DecodeError::Invalid { what, value: value.into() };
        let has_groups = match reader.u8("version")? {
            1 => false,
            other => {
                codec::check_version("a forwarded request", other.into(), VERSION.into())?;
                true
            }
        };
        let principal = Principal::parse(reader.text("principal")?);
        let principal = principal.ok_or_else(|| invalid("principal", 0))?;
        // No request about a group depends on it.
        reader.flag("delegation token")?;
        let client_id = reader.text("client id")?;
        let address = reader.text("address")?.parse().map_err(|_| invalid("address", 0))?;
        let mut caller = Caller::new(reader.text("listener")?.into(), address);
        let (key, version) =
            (reader.narrow_zigzag("API key")?, reader.narrow_zigzag("API version")?);
        let api = Api::find(key).ok_or_else(|| invalid("API key", key))?;
        if !api.served.contains(version) {
            return Err(invalid("API version", version));
        }
        let body = bytes.slice_ref(reader.bytes("request")?);
        if has_groups {
            caller.groups = WireValue::read(&mut reader, "groups")?;
        }
        reader.finish("a forwarded request")?;
        caller.note_client_id(client_id.as_bytes());
        let caller = Caller { principal, api: api.name, ..caller };
        Ok(Self { caller, api, version, body })
    }

    /// The client and its request, whose body is checked.
    pub fn open(self) -> Result<(Caller, ReceivedRequest), RpcError> {
        let request = ReceivedRequest::of_body(self.api, self.version, self.body);
        Ok((self.caller, request.map_err(|error| RpcError::Refused(error.to_string()))?))
    }
}

#[cfg(test)]
mod tests {
    use ottla_sasl::{Login, LoginSource};
    use ottla_wire::apis::ApiKey;

    use super::*;
    use crate::testing::caller;

    fn sample() -> Envelope {
        let token = LoginSource::DelegationToken { id: "token".into(), generation: None };
        let caller = Caller {
            principal: Principal::user("alice"),
            login: Some(Login::new(Principal::user("alice"), token).into()),
            client_id: "app".into(),
            address: "[fd00::7]:5000".parse().unwrap(),
            listener: "OUTSIDE".into(),
            ..caller()
        };
        let api = Api::find(ApiKey::Heartbeat as i16).unwrap();
        Envelope { caller, api, version: 0, body: Bytes::from_static(b"\0\x01g\0\0\0\x01\0\x01m") }
    }

    #[test]
    fn the_bytes_of_version_1_keep_their_meaning() {
        let bytes = b"\x01\x0aUser:alice\x01\x03app\x0e[fd00::7]:5000\x07OUTSIDE\x18\0\
                      \x0a\0\x01g\0\0\0\x01\0\x01m";
        assert_eq!(sample().encode(), &bytes[..]);
        let mut decoded = Envelope::decode(&Bytes::from_static(bytes)).unwrap();
        decoded.caller.login = sample().caller.login;
        assert_eq!(decoded.encode(), &bytes[..]);
        assert_eq!(decoded.open().unwrap().0.api, "Heartbeat");
    }

    #[test]
    fn damaged_bytes_are_an_error_or_another_request() {
        let bytes = sample().encode();
        for end in 0..bytes.len() {
            assert!(Envelope::decode(&bytes.slice(..end)).is_err(), "{end}");
        }
        for bit in 0..8 * bytes.len() {
            let mut flipped = bytes.to_vec();
            flipped[bit / 8] ^= 1 << (bit % 8);
            if let Ok(envelope) = Envelope::decode(&flipped.clone().into()) {
                assert_eq!(envelope.body.len(), sample().body.len());
                drop(envelope.open());
            }
        }
    }

    #[test]
    fn the_groups_of_a_client_reach_the_coordinator() {
        let mut sent = sample();
        sent.caller.groups = [Principal::group("ops")].into();
        assert_eq!(Envelope::decode(&sent.encode()).unwrap().caller.groups, sent.caller.groups);
    }
}
