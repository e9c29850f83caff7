//! The settings of the listeners for other nodes and for operators.

use std::net::SocketAddr;
use std::path::PathBuf;

use ottla_model::HostPort;

use crate::define::section;
use crate::notation::list::items;
use crate::value::{RawValue, SettingValue, ValueForm};

section! {
    /// The listener for traffic between nodes.
    pub struct Rpc in "rpc" {
        /// Address to listen on for other nodes. Not set: a controller uses its address in
        /// `node.controllers` (that port on all interfaces if the host is a name); any other node
        /// uses 127.0.0.1:9093, and a single node a free port if that is in use. Without TLS, anybody
        /// who reaches it controls the cluster.
        listen: Option<SocketAddr> = "", flag "rpc-listen";
        /// Host and port advertised to other nodes. Not set: a controller uses its address in
        /// `node.controllers`; any other node uses `listen`. When that is a wildcard address such
        /// as 0.0.0.0, a single node uses loopback, and a node of a cluster needs this setting.
        advertise: Option<HostPort> = "", flag "rpc-advertise";
        /// Mutual TLS between nodes. `accept`: accept TLS and plaintext, and connect in plaintext.
        /// `connect`: accept both, and connect with TLS. `require`: refuse plaintext. A running
        /// cluster takes these steps in three rolling restarts. Not set: `require` on a node with
        /// a certificate and a CA file, otherwise `off`.
        tls: Option<RpcTls> = "";
        /// PEM file with this node's certificate chain for other nodes. Not set:
        /// `tls.certificate_file`.
        certificate_file: Option<PathBuf> = "";
        /// PEM file with the private key of `certificate_file`.
        key_file: Option<PathBuf> = "";
        /// PEM file with the certificate authorities of nodes. Not set: `tls.ca_file`.
        ca_file: Option<PathBuf> = "";
        /// PEM file with the revocation lists of the authorities in `ca_file`. Not set:
        /// `tls.crl_file`, unless `ca_file` is set.
        crl_file: Option<PathBuf> = "";
        /// Subject alternative names of the certificates of nodes, comma-separated. `*` stands for
        /// one label, and `{id}` for the node id that the holder may use:
        /// `controller-{id}.example.com,*.brokers.example.com`. Not set: a node's certificate shares
        /// a name with this node's, or is valid for a host in `node.controllers`.
        allowed_names: NameList = "";
    }
}

section! {
    /// The HTTP listener for operators: `/livez`, `/readyz`, `/metrics`, the console and its API.
    pub struct Admin in "admin" {
        /// Address of the HTTP listener for operators and monitoring; with `tls.certificate_file`
        /// it also speaks HTTPS. It accepts admin actions, such as draining a broker or removing a
        /// controller: without security, keep it off shared networks.
        listen: SocketAddr = "127.0.0.1:9094", flag "admin-listen";
        /// Address of a second listener with only `/livez`, `/readyz` and `/metrics`. It changes
        /// nothing, and shows no name of a topic, group or client (but see
        /// `monitoring.expose_names`). Not set: no such listener.
        monitoring_listen: Option<SocketAddr> = "";
        /// Require a password, token or client certificate for all requests but probes and metrics.
        /// Not set: true with a certificate, a SASL listener, a bootstrap user or authorization.
        authentication: Option<bool> = "";
        /// Further names that admin requests may have in their `Host` header, comma-separated:
        /// `ottla.example.com,*.ops.example.com`, or `*` for all. IP addresses, private names such
        /// as `*.svc` and `*.local`, and this node's advertised and certified names need no entry.
        /// Without security, it also applies to `registry.listen` and `rest.listen`: to browsers,
        /// and on loopback to all clients.
        allowed_hosts: NameList = "";
    }
}

/// A step from plaintext to TLS between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RpcTls {
    /// Plaintext only.
    Off,
    /// Accepts both, and connects in plaintext.
    Accept,
    /// Accepts both, and connects with TLS.
    Connect,
    /// TLS only.
    Require,
}

impl RpcTls {
    /// Its name in the settings.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::Accept => "accept",
            Self::Connect => "connect",
            Self::Require => "require",
        }
    }
}

impl SettingValue for RpcTls {
    const KIND: &'static str = "off, accept, connect or require";
    const PLACEHOLDER: &'static str = "off|accept|connect|require";
    const EXPECTED: &'static str = Self::KIND;

    fn parse(raw: &RawValue) -> Option<Self> {
        let is_named = |step: &Self| step.name().eq_ignore_ascii_case(&raw.text());
        let named = [Self::Accept, Self::Connect, Self::Require].into_iter().find(is_named);
        // YAML tools turn `off` into `false`.
        named
            .or_else(|| bool::parse(raw).map(|is_on| if is_on { Self::Require } else { Self::Off }))
    }

    fn show(&self) -> RawValue {
        RawValue::Text(self.name().to_owned())
    }
}

/// Names of hosts, or patterns of them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NameList(pub Vec<String>);

impl SettingValue for NameList {
    const KIND: &'static str = "names";
    const PLACEHOLDER: &'static str = "NAME,…";
    const EXPECTED: &'static str = "names, separated by commas";
    const FORM: ValueForm = ValueForm::List("=");

    fn parse(raw: &RawValue) -> Option<Self> {
        Some(Self(items(&raw.text())))
    }

    fn show(&self) -> RawValue {
        RawValue::Text(self.0.join(","))
    }
}
