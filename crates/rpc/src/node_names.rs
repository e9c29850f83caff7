//! The rule that tells the certificates of nodes from those of clients.
//!
//! One authority often signs both, and nobody knows the cluster's id when certificates are made. The rule therefore
//! uses names. By default it admits a certificate only if its holder could already pose as a server of this cluster:
//!
//! * it is an issue of this node's own certificate, or shares an alternative name with it; or
//! * it is valid for the host of a listed controller, or of this node.
//!
//! Many certificates carry `localhost` as an extra, so loopback names count only between processes of one machine.
//! Neighbours in DNS never count: in many companies every host has such a certificate.
//!
//! Allowed names replace the default, and can bind node ids to certificates.

use std::net::IpAddr;

use ottla_model::{BrokerId, HostPort};
use ottla_tls::PeerCertificate;

use crate::identity::COMMAND_NODE_ID;

const ANY_LABEL: &str = "*";
const NODE_ID: &str = "{id}";

/// See the module.
#[derive(Clone, Debug)]
pub struct NodeNames {
    /// Empty: the default rule.
    allowed: Vec<String>,
    controllers: Vec<(BrokerId, HostPort)>,
    own_host: String,
}

/// The way by which a peer is connected.
#[derive(Clone, Copy, Debug)]
pub(crate) enum PeerSide<'a> {
    /// It has connected from this address.
    Caller(IpAddr),
    /// This process has connected to this host.
    Called(&'a str),
}

impl NodeNames {
    /// The rule of a node that others reach at `own_host`. An allowed name has at most one `*` or `{id}`.
    ///
    /// # Errors
    /// The allowed name that is invalid.
    pub fn new(
        allowed: &[String],
        controllers: &[(BrokerId, HostPort)],
        own_host: &str,
    ) -> Result<Self, String> {
        for name in allowed {
            let rest = name.replacen(NODE_ID, ANY_LABEL, 1).replacen(ANY_LABEL, "", 1);
            if rest.contains(['*', '{', '}']) {
                return Err(format!("rpc.allowed_names has {name}: use at most one * or {{id}}"));
            }
        }
        let allowed = allowed.iter().map(|name| name.to_ascii_lowercase()).collect();
        Ok(Self { allowed, controllers: controllers.to_vec(), own_host: own_host.to_owned() })
    }

    /// Checks that a certificate with a verified chain is a node's.
    pub(crate) fn check(
        &self,
        own: Option<&PeerCertificate>,
        peer: &PeerCertificate,
        side: PeerSide<'_>,
    ) -> Result<(), String> {
        let remedy = if !peer.may_serve() {
            "it lacks the usage serverAuth, so it is a client's"
        } else if !self.allowed.is_empty() {
            if self.allowed.iter().any(|pattern| matches_any(pattern, peer)) {
                return Ok(());
            }
            "rpc.allowed_names has none of its names"
        } else if own.is_some_and(|own| self.is_related(own, peer, side)) {
            return Ok(());
        } else {
            "it has no name of this cluster. If it is a node's, give the certificates of all nodes \
             one common name, or list their names in rpc.allowed_names on every node"
        };
        Err(format!("{} is no node's: {remedy}", described(peer)))
    }

    /// Checks that the holder of a node's certificate may use a node id.
    pub(crate) fn check_id(&self, peer: &PeerCertificate, id: BrokerId) -> Result<(), String> {
        let is_bound = |pattern: &String| pattern.contains(NODE_ID);
        let is_controller = self.controllers.iter().any(|(listed, _)| *listed == id);
        let grants = |pattern: &String| match is_bound(pattern) {
            true => matches_any(&pattern.replace(NODE_ID, &id.to_string()), peer),
            false => !is_controller && matches_any(pattern, peer),
        };
        if id == COMMAND_NODE_ID
            || !self.allowed.iter().any(is_bound)
            || self.allowed.iter().any(grants)
        {
            return Ok(());
        }
        let id = if id == BrokerId::UNASSIGNED { "auto".to_owned() } else { id.to_string() };
        Err(format!("rpc.allowed_names does not give the node id {id} to {}", described(peer)))
    }

    fn is_related(
        &self,
        own: &PeerCertificate,
        peer: &PeerCertificate,
        side: PeerSide<'_>,
    ) -> bool {
        if is_same_holder(own, peer) {
            return true;
        }
        let is_one_machine = match side {
            // Without a list, a node expects only the commands that use its own settings.
            PeerSide::Caller(_) if self.controllers.is_empty() => return false,
            PeerSide::Caller(address) => {
                address.to_canonical().is_loopback() && is_loopback(&self.own_host)
            }
            PeerSide::Called(host) if peer.is_valid_for(host) => return true,
            PeerSide::Called(host) => is_loopback(host),
        };
        let counts = |name: &str| is_one_machine || !is_loopback(name);
        let hosts = self.controllers.iter().map(|(_, address)| address.host.as_str());
        let mut hosts = hosts.chain([self.own_host.as_str()]);
        let own_names = names(own);
        hosts.any(|host| counts(host) && peer.is_valid_for(host))
            || names(peer).iter().any(|name| counts(name) && own_names.contains(name))
    }
}

/// Whether a server certificate with a verified chain is `own`, or an earlier or later issue of it.
pub fn is_same_holder(own: &PeerCertificate, peer: &PeerCertificate) -> bool {
    // Subjects such as `O=example` and `CN=localhost` name no single holder, so the names must agree too.
    let (ours, theirs) = (names(own), names(peer));
    let is_kept = ours.iter().all(|name| theirs.contains(name));
    let is_named = !own.subject().is_empty() || ours.iter().any(|name| !is_loopback(name));
    own.der() == peer.der()
        || (peer.may_serve() && own.subject() == peer.subject() && is_kept && is_named)
}

/// The subject alternative names, in lower case.
fn names(certificate: &PeerCertificate) -> Vec<String> {
    let texts = certificate.dns_names().iter().chain(certificate.uris());
    let addresses = certificate.ip_addresses().iter().map(IpAddr::to_string);
    texts.map(|name| name.to_ascii_lowercase()).chain(addresses).collect()
}

fn described(certificate: &PeerCertificate) -> String {
    format!("the certificate {:?} with the names {:?}", certificate.subject(), names(certificate))
}

fn is_loopback(name: &str) -> bool {
    name.parse().is_ok_and(|ip: IpAddr| ip.to_canonical().is_loopback() || ip.is_unspecified())
        || name.split('.').any(|label| label.eq_ignore_ascii_case("localhost"))
}

fn matches_any(pattern: &str, certificate: &PeerCertificate) -> bool {
    pattern == ANY_LABEL || names(certificate).iter().any(|name| matches(pattern, name))
}

fn matches(pattern: &str, name: &str) -> bool {
    let part_for = |hole| {
        let (before, after) = pattern.split_once(hole)?;
        name.strip_prefix(before)?.strip_suffix(after).filter(|part| !part.is_empty())
    };
    pattern == name
        || part_for(ANY_LABEL).is_some_and(|part| !part.contains(['.', '/']))
        || part_for(NODE_ID).is_some_and(|part| part.bytes().all(|byte| byte.is_ascii_digit()))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ottla_tls::testing::{TestAuthority, TestSubject, TestUsage};

    use super::*;

    const REMOTE: PeerSide<'_> = PeerSide::Caller(IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 9)));
    const LOCAL: PeerSide<'_> = PeerSide::Caller(IpAddr::V4(std::net::Ipv4Addr::LOCALHOST));

    fn issued(name: &str, hosts: &[&str], usage: TestUsage) -> Arc<PeerCertificate> {
        let authority = TestAuthority::new("test");
        let subject = TestSubject { name: &[("CN", name)], hosts, usage, ..TestSubject::default() };
        authority.with(&authority.issue(&subject)).own().unwrap()
    }

    fn server(name: &str, hosts: &[&str]) -> Arc<PeerCertificate> {
        issued(name, hosts, TestUsage::Any)
    }

    /// The rule of the first of these controllers.
    fn rule(allowed: &[&str], hosts: &[&str]) -> NodeNames {
        let allowed: Vec<String> = allowed.iter().map(|name| (*name).to_owned()).collect();
        let listed = (1..).zip(hosts).map(|(id, host)| (BrokerId(id), HostPort::new(*host, 9093)));
        let own = hosts.first().unwrap_or(&"127.0.0.1");
        NodeNames::new(&allowed, &listed.collect::<Vec<_>>(), own).unwrap()
    }

    #[test]
    fn the_default_admits_only_certificates_that_could_pose_as_this_cluster() {
        let rule = rule(&[], &["c1.corp.example", "c2.corp.example"]);
        let hosts = ["c1.corp.example", "kafka.corp.example", "*.pods.example", "localhost"];
        let own = server("c1", &hosts);
        for (peer, is_node) in [
            (server("c1", &hosts), true),
            (issued("c2", &["c2.corp.example"], TestUsage::Server), true),
            (server("b7", &["b7.corp.example", "KAFKA.corp.example"]), true),
            (server("pods", &["*.pods.example"]), true),
            (server("alice", &[]), false),
            (server("c1", &[]), false),
            (issued("c1", &hosts, TestUsage::Client), false),
            (server("app", &["app.corp.example", "localhost"]), false),
            (server("app", &["app.pods.example"]), false),
        ] {
            for side in [REMOTE, LOCAL] {
                let checked = rule.check(Some(&own), &peer, side);
                assert_eq!(checked.is_ok(), is_node, "{}: {checked:?}", described(&peer));
            }
        }
        let stranger = server("b8", &["b8.corp.example"]);
        let refusal = rule.check(Some(&own), &stranger, REMOTE).unwrap_err();
        assert!(refusal.contains("b8.corp.example") && refusal.contains("rpc.allowed_names"));
        assert_eq!(rule.check(Some(&own), &stranger, PeerSide::Called("b8.corp.example")), Ok(()));
        assert!(rule.check(Some(&own), &stranger, PeerSide::Called("c2.corp.example")).is_err());
    }

    #[test]
    fn loopback_names_count_only_in_a_cluster_on_one_machine() {
        let hosts = ["localhost", "127.0.0.1"];
        let (own, other) = (server("node-1", &hosts), server("node-2", &hosts));
        let (cluster, single) = (rule(&[], &["127.0.0.1", "127.0.0.1"]), rule(&[], &[]));
        assert_eq!(cluster.check(Some(&own), &other, LOCAL), Ok(()));
        assert!(cluster.check(Some(&own), &other, REMOTE).is_err());
        assert!(single.check(Some(&own), &other, LOCAL).is_err());
        assert_eq!(single.check(Some(&own), &server("node-1", &hosts), REMOTE), Ok(()));
    }

    #[test]
    fn allowed_names_replace_the_default() {
        let rule = rule(&["*.Nodes.example", "10.0.0.7"], &["c1.example"]);
        let own = server("c1", &["c1.example"]);
        for (host, is_node) in [
            ("a.nodes.example", true),
            ("*.nodes.example", true),
            ("10.0.0.7", true),
            ("a.b.nodes.example", false),
            ("nodes.example", false),
            ("c1.example", false),
        ] {
            let checked = rule.check(Some(&own), &server("c1", &[host]), REMOTE);
            assert_eq!(checked.is_ok(), is_node, "{host}");
        }
        for invalid in ["*.*.example", "n{id}.*", "n{ID}"] {
            assert!(NodeNames::new(&[invalid.to_owned()], &[], "a").is_err(), "{invalid}");
        }
    }

    #[test]
    fn a_bound_name_gives_one_id_and_an_unbound_one_no_id_of_a_controller() {
        let rule = rule(&["c{id}.example", "brokers.example"], &["c1.example", "c2.example"]);
        let (second, broker) = (server("c", &["c2.example"]), server("b", &["brokers.example"]));
        let ids = |peer: &PeerCertificate| {
            assert_eq!(rule.check(None, peer, REMOTE), Ok(()));
            [BrokerId(1), BrokerId(2), BrokerId(11), BrokerId::UNASSIGNED, COMMAND_NODE_ID]
                .map(|id| rule.check_id(peer, id).is_ok())
        };
        assert_eq!(ids(&second), [false, true, false, false, true]);
        assert_eq!(ids(&broker), [false, false, true, true, true]);
        assert!(rule.check(None, &server("c", &["cx.example"]), REMOTE).is_err());
    }
}
