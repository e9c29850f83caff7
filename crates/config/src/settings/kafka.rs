//! The settings of the listeners for Kafka clients.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use ottla_model::{ClientAuth, ClientZones, HostPort, SecurityProtocol};

use super::{NameList, SaslMechanisms};
use crate::ByteSize;
use crate::define::section;
use crate::listeners::{ListenerAddresses, ListenerMap};

section! {
    /// The listeners for Kafka clients, and the defaults for new topics.
    pub struct Kafka in "kafka" {
        /// Address to listen on for Kafka clients.
        listen: SocketAddr = "127.0.0.1:9092", flag "kafka-listen";
        /// Host and port advertised to clients. Not set: `listen`. Required when `listen` is a
        /// wildcard address such as 0.0.0.0.
        advertise: Option<HostPort> = "", flag "kafka-advertise";
        /// Additional listeners, each with a name and a bind address:
        /// `INSIDE://10.0.0.1:9095,OUTSIDE://0.0.0.0:9096`. A client is given the addresses of the
        /// listener it connected to, for all brokers that have that listener. A listener named
        /// after a protocol, such as SASL_SSL, has that protocol.
        listeners: ListenerAddresses<SocketAddr> = "";
        /// Host and port advertised for each of `listeners`, by name:
        /// `OUTSIDE://broker-1.example.com:9096`. A listener without an entry advertises its bind
        /// address.
        advertised_listeners: ListenerAddresses<HostPort> = "";
        /// Zones of clients that set none in their client id or `client.rack`, by listener or CIDR
        /// block: `OUTSIDE=eu-1a,10.1.0.0/16=eu-1b`. A listener takes precedence over an address.
        /// Use the same value on all brokers.
        client_zones: ClientZones = "";
        /// Create a missing topic when a client requests its metadata and allows it
        /// (`auto.create.topics.enable`).
        auto_create_topics: bool = "true";
        /// Default number of partitions for a new topic (`num.partitions`).
        num_partitions: i32 = "1", range "1" to "10000";
        /// Default replication factor for a new topic (`default.replication.factor`). It is
        /// reported to clients but has no effect: the object store provides durability.
        default_replication_factor: i16 = "1", range "1" to "1000";
        /// How long the first rebalance of an empty group waits for more members
        /// (`group.initial.rebalance.delay.ms`).
        group_initial_rebalance_delay: Duration = "3s", range "0ms" to "5m";
        /// How long an empty group keeps its offsets after its last member left and after its last
        /// commit (`offsets.retention.minutes`). The group is then deleted. In a group with
        /// members, offsets of topics that it no longer reads expire this long after their last
        /// commit. Use the same value on all brokers and controllers.
        offsets_retention: Duration = "7d", range "1s" to "3650d";
        /// Maximum number of client connections. The open file limit can lower it. A small
        /// `node.memory_limit` lowers the default.
        connections_max: u32 = "50000", range "1" to "1000000";
        /// Maximum number of client connections from one IPv4 address or one IPv6 prefix of
        /// `ipv6_prefix_length`. Loopback addresses are exempt.
        connections_per_address: u32 = "1000", range "1" to "1000000";
        /// Maximum number of new client connections per second; the rest wait. 0: no limit.
        connections_rate: u32 = "500", range "0" to "1000000";
        /// Close a connection after this long without a request (`connections.max.idle.ms`).
        connections_max_idle: Duration = "10m", range "1s" to "1d";
        /// Memory for responses that clients have not read yet; also the maximum response size.
        /// When it is full, responses above 16 KiB wait, and a client that reads nothing for 10
        /// seconds is disconnected. The default follows `node.memory_limit`.
        answer_bytes: ByteSize = "256MiB", range "64MiB" to "1TiB";
    }
}

section! {
    /// The encryption and authentication of the listeners for Kafka clients.
    pub struct KafkaSecurity in "kafka" {
        /// Protocol of the listener on `listen`, and also its name. SSL and SASL_SSL need
        /// `tls.certificate_file` and `tls.key_file`.
        security_protocol: SecurityProtocol = "PLAINTEXT";
        /// Protocols of the `listeners` that have other names (`listener.security.protocol.map`):
        /// `INSIDE:SSL,OUTSIDE:SASL_SSL`. A listener without an entry is plaintext, which is refused
        /// unless `security_protocol` is PLAINTEXT.
        listener_protocols: ListenerMap<SecurityProtocol> = "";
        /// SASL mechanisms by listener: `INSIDE:PLAIN,SCRAM-SHA-512,OUTSIDE:OAUTHBEARER`. A listener
        /// without an entry has `security.sasl_mechanisms`.
        listener_mechanisms: ListenerMap<SaslMechanisms> = "";
        /// Demand for client certificates by listener: `SASL_SSL:required`. Without an entry, an SSL
        /// listener has `tls.client_auth`, and a SASL_SSL listener asks for none.
        listener_client_auth: ListenerMap<ClientAuth> = "";
        /// Certificates by listener: `OUTSIDE:/etc/ottla/public.crt`. A listener without an entry has
        /// `tls.certificate_file`. A path has no space or comma.
        listener_certificate_file: ListenerMap<PathBuf> = "";
        /// The private keys of these certificates: `OUTSIDE:/etc/ottla/public.key`.
        listener_key_file: ListenerMap<PathBuf> = "";
        /// Namespaces by listener: `RED:red,BLUE:blue`. All clients of such a listener are in its
        /// namespace. Use the same value on all brokers.
        listener_namespaces: ListenerMap<String> = "";
        /// Leading bits of an IPv6 address that count as one host, in the limits and shares of
        /// connections, handshakes, logins and memory. Use 128 where pods share a /64.
        ipv6_prefix_length: u16 = "64", range "32" to "128";
    }
}

section! {
    /// The addresses of brokers that have no lasting name of their own.
    pub struct KafkaAddressing in "kafka" {
        /// Listeners behind a load balancer, by name. Their clients see all brokers that advertise
        /// one address as one broker, however many there are. Use the same value on all brokers.
        balanced_listeners: NameList = "";
        /// Lasting addresses that lead to a listener of any broker, by name:
        /// `PLAINTEXT://ottla.prod.svc:9092`. Java and librdkafka clients see each as one more
        /// broker without partitions, and so find the cluster when all brokers have new addresses.
        fallback_addresses: ListenerAddresses<HostPort> = "";
        /// Advertise IP addresses as names in this domain, so that one wildcard certificate covers
        /// all brokers: with `prod.pod.cluster.local`, 10.0.1.7 becomes
        /// `10-0-1-7.prod.pod.cluster.local`. Does not apply to `balanced_listeners`.
        advertise_domain: Option<String> = "";
    }
}
