//! A tenant's user and ACL, while controllers fail and the cluster is restored. All other clients are super users.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{
    AlterUserScramCredentialsRequest, CreateAclsRequest, DeleteAclsRequest, FetchRequest,
    SaslAuthenticateRequest, SaslHandshakeRequest,
};
use kafka_protocol::protocol::StrBytes;
use ottla_model::{AclOperation, AclPermission, PatternType, ResourceType, ScramMechanism};

use super::steps::small_cluster;
use super::{RuleDefect, Scenario};
use crate::nodes::client::{TOPIC, refused, topic_name};
use crate::nodes::connection::Connection;
use crate::nodes::failures::RETURN_MS_MAX;
use crate::nodes::layout::{ClientSet, Layout, UNTAGGED};
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

/// The port of the listener with SASL.
const SASL_PORT: u16 = 9095;
const USER: &str = "tenant";
const PRINCIPAL: &str = "User:tenant";
const PASSWORD: &str = "secret";
const ITERATIONS: u32 = 4_096;
/// A change counts at every broker after this time.
const COUNTS_MS: u64 = 1_000;
/// The archive has a change after this time.
const ARCHIVED_MS: u64 = 5_000;

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "revoked_right",
        layout: secured,
        run: World::revoke_under_another_leader,
        defect: Some((RuleDefect::RevocationNotShown, "A1")),
    },
    Scenario {
        name: "deleted_user",
        layout: secured,
        run: World::replace_user_under_another_leader,
        defect: Some((RuleDefect::RevocationNotShown, "A3")),
    },
    Scenario {
        name: "restored_rights",
        layout: secured,
        run: World::keep_rights,
        defect: Some((RuleDefect::StoredRightsNotShown, "A2")),
    },
    Scenario {
        name: "revocation_before_disaster",
        layout: secured_with_slow_archive,
        run: World::lose_disks_after_revocation,
        defect: Some((RuleDefect::ArchiveNotAwaited, "A1")),
    },
];

fn secured() -> Layout {
    let mut layout = small_cluster(3, ClientSet::Producers);
    for server in &mut layout.servers {
        let listener = format!("SASL_PLAINTEXT://{}", SocketAddr::new(server.address, SASL_PORT));
        server.set(("OTTLA__KAFKA__LISTENERS", listener.leak()));
        server.set(("OTTLA__SECURITY__AUTHORIZATION", "true"));
        server.set(("OTTLA__SECURITY__SUPER_USERS", "User:ANONYMOUS"));
        // The tables pass through snapshots.
        server.snapshot_entries = 50;
        server.view_lag.share = 0.0;
    }
    layout
}

/// The regular writes to the archive protect nothing.
fn secured_with_slow_archive() -> Layout {
    let mut layout = secured();
    for server in &mut layout.servers {
        server.set(("OTTLA__CONTROLLER__ARCHIVE_INTERVAL", "10s"));
    }
    layout
}

fn text(text: &'static str) -> StrBytes {
    StrBytes::from_static_str(text)
}

fn check(step: &str, codes: impl IntoIterator<Item = i16>) -> io::Result<()> {
    codes.into_iter().find(|code| *code != 0).map_or(Ok(()), |code| Err(refused(step, code)))
}

/// Creates the user, and lets it read.
async fn grant(broker: SocketAddr) -> io::Result<()> {
    let (mut operator, salt) = (Connection::open(broker, UNTAGGED).await?, b"salt");
    let salted = ottla_sasl::salted_password(ScramMechanism::Sha256, PASSWORD, salt, ITERATIONS);
    let user = ScramCredentialUpsertion::default()
        .with_name(text(USER))
        .with_mechanism(ScramMechanism::Sha256.code())
        .with_iterations(ITERATIONS as i32)
        .with_salt(Bytes::from_static(salt))
        .with_salted_password(salted.into());
    let request = AlterUserScramCredentialsRequest::default().with_upsertions(vec![user]);
    check(
        "create a user",
        operator.call(0, &request).await?.results.iter().map(|one| one.error_code),
    )?;
    let acl = AclCreation::default()
        .with_resource_type(ResourceType::Topic.code())
        .with_resource_name(text(TOPIC))
        .with_resource_pattern_type(PatternType::Literal.code())
        .with_principal(text(PRINCIPAL))
        .with_host(text("*"))
        .with_operation(AclOperation::Read.code())
        .with_permission_type(AclPermission::Allow.code());
    let response =
        operator.call(3, &CreateAclsRequest::default().with_creations(vec![acl])).await?;
    check("create an ACL", response.results.iter().map(|one| one.error_code))
}

async fn revoke(broker: SocketAddr) -> io::Result<()> {
    const ANY: i8 = 1;
    let filter = DeleteAclsFilter::default()
        .with_resource_type_filter(ANY)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(ANY)
        .with_principal_filter(Some(text(PRINCIPAL)))
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY);
    let request = DeleteAclsRequest::default().with_filters(vec![filter]);
    let response = Connection::open(broker, UNTAGGED).await?.call(3, &request).await?;
    check("delete ACLs", response.filter_results.iter().map(|one| one.error_code))
}

async fn delete_user(broker: SocketAddr) -> io::Result<()> {
    let user = ScramCredentialDeletion::default()
        .with_name(text(USER))
        .with_mechanism(ScramMechanism::Sha256.code());
    let request = AlterUserScramCredentialsRequest::default().with_deletions(vec![user]);
    let response = Connection::open(broker, UNTAGGED).await?.call(0, &request).await?;
    check("delete a user", response.results.iter().map(|one| one.error_code))
}

/// Whether the broker has closed a connection that is idle.
async fn is_closed(mut tenant: Connection) -> io::Result<bool> {
    tenant.timeout = Duration::from_millis(1);
    let received = tenant.receive::<FetchRequest>(12).await;
    Ok(received.is_err_and(|error| error.kind() != io::ErrorKind::TimedOut))
}

/// A connection of the tenant; `None` when its login fails.
async fn log_in(broker: SocketAddr) -> io::Result<Option<Connection>> {
    let mut tenant = Connection::open(SocketAddr::new(broker.ip(), SASL_PORT), UNTAGGED).await?;
    let handshake = SaslHandshakeRequest::default().with_mechanism(text("PLAIN"));
    check("choose PLAIN", [tenant.call(1, &handshake).await?.error_code])?;
    let request =
        SaslAuthenticateRequest::default().with_auth_bytes(format!("\0{USER}\0{PASSWORD}").into());
    Ok((tenant.call(2, &request).await?.error_code == 0).then_some(tenant))
}

async fn may_read(mut tenant: Connection) -> io::Result<(Connection, bool)> {
    let partition = FetchPartition::default().with_partition_max_bytes(1);
    let topic =
        FetchTopic::default().with_topic(topic_name(TOPIC)).with_partitions(vec![partition]);
    let response = tenant.call(12, &FetchRequest::default().with_topics(vec![topic])).await?;
    let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    let is_denied =
        partitions.any(|one| one.error_code == ResponseError::TopicAuthorizationFailed.code());
    Ok((tenant, !is_denied))
}

impl World {
    fn kafka_addresses(&self) -> Vec<SocketAddr> {
        let brokers = self.layout.first_broker()..=self.layout.last_broker();
        brokers.map(|at| self.layout.servers[at].kafka_address()).collect()
    }

    /// A2: the tenant logs in at every broker.
    fn log_in_everywhere(&mut self) -> Result<Vec<Connection>, Violation> {
        self.checker.count("A2");
        let brokers = self.kafka_addresses();
        let connect =
            |broker| self.ask(|_| log_in(broker))?.ok_or(format!("A2: {broker} refuses the user"));
        brokers.into_iter().map(connect).collect()
    }

    /// A1: every connection has the right, or none has.
    fn expect_right(
        &mut self,
        tenants: &mut Vec<Connection>,
        has_right: bool,
    ) -> Result<(), Violation> {
        for tenant in std::mem::take(tenants) {
            let (tenant, is_allowed) = self.ask(|_| may_read(tenant))?;
            self.checker.count("A1");
            if is_allowed != has_right {
                return Err(format!("A1: {} allows a read: {is_allowed}", tenant.server));
            }
            tenants.push(tenant);
        }
        Ok(())
    }

    /// Starts the cluster, and gives the tenant its right. Returns the broker that did.
    fn begin_with_tenant(&mut self) -> Result<SocketAddr, Violation> {
        self.begin()?;
        let broker = self.kafka_addresses()[0];
        self.ask(|_| grant(broker))?;
        self.pass(COUNTS_MS)?;
        Ok(broker)
    }

    /// A1: the brokers' watches move to another controller, and a revocation still counts on open connections.
    fn revoke_under_another_leader(&mut self) -> Result<(), Violation> {
        let broker = self.begin_with_tenant()?;
        let mut tenants = self.log_in_everywhere()?;
        self.expect_right(&mut tenants, true)?;
        let leader = self.leader().ok_or("no controller leads")?;
        self.servers[leader].is_wanted = false;
        self.servers[leader].kill(false);
        self.pass(COUNTS_MS)?;
        self.expect_right(&mut tenants, true)?;
        self.until_all_progress(RETURN_MS_MAX)?;
        self.pass(ARCHIVED_MS)?;
        self.ask(|_| revoke(broker))?;
        self.pass(COUNTS_MS)?;
        self.expect_right(&mut tenants, false)?;
        self.start_again(leader);
        self.end()
    }

    /// A3: the user is deleted and created again with the same password, after the brokers' watches have moved.
    fn replace_user_under_another_leader(&mut self) -> Result<(), Violation> {
        let broker = self.begin_with_tenant()?;
        let mut tenants = self.log_in_everywhere()?;
        let leader = self.leader().ok_or("no controller leads")?;
        self.servers[leader].is_wanted = false;
        self.servers[leader].kill(false);
        self.until_all_progress(RETURN_MS_MAX)?;
        self.pass(ARCHIVED_MS)?;
        self.expect_right(&mut tenants, true)?;
        self.ask(|_| delete_user(broker))?;
        self.ask(|_| grant(broker))?;
        self.pass(COUNTS_MS)?;
        for tenant in tenants {
            let server = tenant.server;
            self.checker.count("A3");
            if !self.ask(|_| is_closed(tenant))? {
                return Err(format!("A3: {server} keeps the connection of a deleted user"));
            }
        }
        let mut tenants = self.log_in_everywhere()?;
        self.expect_right(&mut tenants, true)?;
        self.start_again(leader);
        self.end()
    }

    /// A2: the user and its right outlast a power loss of all nodes, and their revocation a restore from the archive.
    fn keep_rights(&mut self) -> Result<(), Violation> {
        let broker = self.begin_with_tenant()?;
        for at in 0..self.servers.len() {
            self.servers[at].kill(true);
        }
        self.begin()?;
        let mut tenants = self.log_in_everywhere()?;
        self.expect_right(&mut tenants, true)?;
        self.revoke_and_restore(broker)
    }

    /// A1: all disks are lost at the moment when a revocation is confirmed.
    fn lose_disks_after_revocation(&mut self) -> Result<(), Violation> {
        let broker = self.begin_with_tenant()?;
        // Inline records would hurry the archive.
        self.client().set_idle(true);
        self.pass(3 * ARCHIVED_MS)?;
        self.revoke_and_restore(broker)
    }

    fn revoke_and_restore(&mut self, broker: SocketAddr) -> Result<(), Violation> {
        self.ask(|_| revoke(broker))?;
        self.lose_all_disks();
        self.within(RETURN_MS_MAX, "the restore has not ended", |world| {
            world.operator.restore.is_none() && world.all_nodes_run().is_ok()
        })?;
        let mut tenants = self.log_in_everywhere()?;
        self.expect_right(&mut tenants, false)
    }
}
