//! The profile of a broker: its zone, addresses and software. Records and the registration command
//! have the same bytes.

use ottla_model::{Az, BrokerProfile, Endpoint, FeatureLevel, HostPort};

use crate::codec::{ByteReader, Result, put_text, put_varint};

/// The fewest bytes of an endpoint, for [`ByteReader::count`].
const ENDPOINT_BYTES_MIN: usize = 4;

/// The lowest version that can express a profile.
pub(crate) fn profile_version(profile: &BrokerProfile) -> u8 {
    1 + u8::from(profile.feature_level != FeatureLevel::NONE)
}

/// Appends a profile.
///
/// ```text
/// profile    az text · list of endpoint · internal address · software text
///            · [feature level varint]   only from version 2 on
/// endpoint   listener text · address
/// address    host text · port u16
/// ```
pub(crate) fn put_profile(out: &mut Vec<u8>, profile: &BrokerProfile, version: u8) {
    let BrokerProfile { az, endpoints, internal, software, feature_level } = profile;
    put_text(out, &az.0);
    put_varint(out, endpoints.len() as u64);
    for Endpoint { listener, address } in endpoints.iter() {
        put_text(out, listener);
        put_address(out, address);
    }
    put_address(out, internal);
    put_text(out, software);
    if version >= 2 {
        put_varint(out, u64::from(feature_level.0));
    }
}

pub(crate) fn read_profile(r: &mut ByteReader<'_>, version: u8) -> Result<BrokerProfile> {
    let az = Az(r.text("availability zone")?.to_owned());
    let count = r.count(ENDPOINT_BYTES_MIN, "endpoint count")?;
    // An endpoint is larger in memory than its fewest bytes: a claimed count must not reserve
    // memory.
    let mut endpoints = Vec::new();
    for _ in 0..count {
        let listener = r.text("listener name")?.to_owned();
        endpoints.push(Endpoint { listener, address: read_address(r)? });
    }
    let internal = read_address(r)?;
    let software = r.text("software version")?.to_owned();
    let feature_level =
        if version < 2 { FeatureLevel::NONE } else { FeatureLevel(r.narrow("feature level")?) };
    Ok(BrokerProfile { az, endpoints: endpoints.into(), internal, software, feature_level })
}

fn put_address(out: &mut Vec<u8>, address: &HostPort) {
    put_text(out, &address.host);
    out.extend_from_slice(&address.port.to_le_bytes());
}

fn read_address(r: &mut ByteReader<'_>) -> Result<HostPort> {
    Ok(HostPort { host: r.text("host")?.to_owned(), port: r.u16("port")? })
}
