//! The names of machines. Nodes know each other only by name, and a name can lead to the wrong machine for some time.
//!
//! Each namespace has machines of its own under the same names, as in Kubernetes. A cluster that is cloned with its
//! settings therefore finds its own controllers. The namespace is the second byte of an address.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr};

/// The namespace of the cluster and its clients.
pub const HOME: u8 = 0;
/// The namespace of a clone.
pub const ELSEWHERE: u8 = 1;

/// The wrong answers of the name service.
#[derive(Debug, Default)]
pub struct Names {
    /// The machine that is answered instead of each one. `None`: its name is unknown.
    wrong: BTreeMap<IpAddr, Option<IpAddr>>,
}

/// The address of a machine.
pub fn machine(namespace: u8, zone: u8, number: u8) -> IpAddr {
    Ipv4Addr::new(10, namespace, zone, number).into()
}

/// The namespace, zone and number of a machine.
pub fn parts(address: IpAddr) -> [u8; 3] {
    let IpAddr::V4(address) = address else { unreachable!("machines have IPv4 addresses") };
    let [_, parts @ ..] = address.octets();
    parts
}

/// The name of a machine in its namespace.
pub fn name_of(address: IpAddr) -> String {
    let [_, zone, number] = parts(address);
    format!("node-{zone}-{number}")
}

impl Names {
    /// Lets the name of a machine lead to another address, or to none.
    pub fn mislead(&mut self, named: IpAddr, answer: Option<IpAddr>) {
        self.wrong.insert(named, answer);
    }

    /// Whether all names are right.
    pub fn are_right(&self) -> bool {
        self.wrong.is_empty()
    }

    /// The answer for a machine that asks for a name.
    pub fn resolve(&self, asker: IpAddr, name: &str) -> io::Result<IpAddr> {
        let right = name.strip_prefix("node-").and_then(|rest| {
            let (zone, number) = rest.split_once('-')?;
            Some(machine(parts(asker)[0], zone.parse().ok()?, number.parse().ok()?))
        });
        let answer = right.and_then(|right| self.wrong.get(&right).copied().unwrap_or(Some(right)));
        answer.ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, format!("{name} is unknown")))
    }
}
