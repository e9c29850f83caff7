//! The chores of tenants: users with their ACLs, quotas and tokens, and namespaces.

use std::net::SocketAddr;

use anyhow::Context as _;
use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    AlterUserScramCredentialsRequest, CreateDelegationTokenRequest, DeleteAclsRequest,
    MetadataRequest, SaslAuthenticateRequest, SaslHandshakeRequest,
};
use kafka_protocol::protocol::StrBytes;
use ottla_format::command::{QuotaEntity, QuotaKind};
use ottla_model::{
    AclBinding, AclOperation, AclPermission, AclResource, PatternType, Principal, ResourceType,
    ScramMechanism,
};
use ottla_service::{CredentialChange, QuotaAlteration, ServiceError};

use super::super::cluster::SASL_PORT;
use super::shift::{ChoreShift, promise, unless_missing};
use super::wire::{WIRE_TOPIC, check, connect};
use crate::nodes::client::topic_name;
use crate::nodes::connection::Connection;

/// The user whose tokens are left to expire.
const LASTING_USER: &str = "holder";
const PASSWORD: &str = "secret";
const SALT: &[u8] = b"salt";
const ITERATIONS: u32 = 4_096;
const MECHANISM: ScramMechanism = ScramMechanism::Sha256;

/// The code with which a filter of ACLs matches everything.
const ANY: i8 = 1;

pub async fn set_up(shift: &ChoreShift) -> anyhow::Result<()> {
    create_user(shift, LASTING_USER).await
}

async fn create_user(shift: &ChoreShift, name: &str) -> anyhow::Result<()> {
    let user = ScramCredentialUpsertion::default()
        .with_name(StrBytes::from_string(name.to_owned()))
        .with_mechanism(MECHANISM.code())
        .with_iterations(ITERATIONS as i32)
        .with_salt(Bytes::from_static(SALT))
        .with_salted_password(
            ottla_sasl::salted_password(MECHANISM, PASSWORD, SALT, ITERATIONS).into(),
        );
    let request = AlterUserScramCredentialsRequest::default().with_upsertions(vec![user]);
    let response = connect(shift, shift.broker).await?.call(0, &request).await?;
    Ok(response.results.iter().try_for_each(|result| check("create a user", result.error_code))?)
}

async fn log_in(shift: &ChoreShift, user: &str) -> anyhow::Result<Connection> {
    let mut connection = connect(shift, SocketAddr::new(shift.broker.ip(), SASL_PORT)).await?;
    let handshake =
        SaslHandshakeRequest::default().with_mechanism(StrBytes::from_static_str("PLAIN"));
    check("choose PLAIN", connection.call(1, &handshake).await?.error_code)?;
    let proof = format!("\0{user}\0{PASSWORD}");
    let request = SaslAuthenticateRequest::default().with_auth_bytes(proof.into());
    check("log in", connection.call(2, &request).await?.error_code)?;
    Ok(connection)
}

/// The error code of the wire topic's metadata.
async fn describe_topic(connection: &mut Connection) -> anyhow::Result<i16> {
    let topic = MetadataRequestTopic::default().with_name(Some(topic_name(WIRE_TOPIC)));
    let request = MetadataRequest::default().with_topics(Some(vec![topic]));
    let response = connection.call(12, &request).await?;
    Ok(response.topics.first().context("the metadata lack the topic")?.error_code)
}

/// Sets a user's quota of requests, or removes it.
pub async fn set_quota(
    shift: &ChoreShift,
    user: &str,
    rate: Option<f64>,
) -> Result<(), ServiceError> {
    let entity = QuotaEntity::User(Some(user.into()));
    let change = QuotaAlteration { entity, values: [(QuotaKind::RequestPercentage, rate)].into() };
    let editor = shift.service.quota_editor(&shift.caller)?;
    Box::pin(editor.alter(vec![Ok(change)])).await.remove(0)
}

/// A new user logs in, and uses its right. A1: the lasting user has none.
pub async fn use_user(shift: ChoreShift) -> anyhow::Result<()> {
    let user = shift.name("user");
    create_user(&shift, &user).await?;
    set_quota(&shift, &user, Some(50.0)).await?;
    let acl = AclBinding {
        resource: AclResource {
            kind: ResourceType::Topic,
            pattern: PatternType::Literal,
            name: WIRE_TOPIC.into(),
        },
        principal: Principal::user(&user),
        host: "*".into(),
        operation: AclOperation::Describe,
        permission: AclPermission::Allow,
    };
    Box::pin(shift.service.create_acls(&shift.caller, vec![Ok(acl)])).await?.remove(0)?;
    check("describe a topic", describe_topic(&mut log_in(&shift, &user).await?).await?)?;
    let mut holder = log_in(&shift, LASTING_USER).await?;
    let code = describe_topic(&mut holder).await?;
    promise(code == ResponseError::TopicAuthorizationFailed.code(), || {
        format!("A1: a user without rights gets the error code {code}")
    })?;
    let request = CreateDelegationTokenRequest::default().with_max_lifetime_ms(-1);
    Ok(check("create a token", holder.call(2, &request).await?.error_code)?)
}

pub async fn delete_user(shift: ChoreShift) -> anyhow::Result<()> {
    let ChoreShift { service, caller, .. } = &shift;
    let user = shift.name("user");
    let filter = DeleteAclsFilter::default()
        .with_resource_type_filter(ANY)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(ANY)
        .with_principal_filter(Some(StrBytes::from_string(format!("User:{user}"))))
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY);
    let request = DeleteAclsRequest::default().with_filters(vec![filter]);
    let response = connect(&shift, shift.broker).await?.call(3, &request).await?;
    response
        .filter_results
        .iter()
        .try_for_each(|result| check("delete ACLs", result.error_code))?;
    set_quota(&shift, &user, None).await?;
    let deletion = CredentialChange { user: user.into(), mechanism: MECHANISM, credential: None };
    Ok(unless_missing(Box::pin(service.alter_users(caller, vec![Ok(deletion)])).await?.remove(0))?)
}

/// Fills a new namespace with a topic, a transactional id and a group.
pub async fn use_namespace(shift: ChoreShift) -> anyhow::Result<()> {
    let ChoreShift { service, caller, .. } = &shift;
    let name = shift.name("tenant");
    Box::pin(service.create_namespace(caller, &name, Default::default())).await?;
    let tenant = ChoreShift { caller: service.enter_namespace(caller, &name)?, ..shift.clone() };
    tenant.create_topic("orders", 1, &[]).await?;
    let mut producer = tenant.producer(Some("clerk")).await?;
    producer.write("orders", &name).await?;
    Box::pin(producer.0.commit_transaction()).await?;
    tenant.read("clerks", "orders", &name).await?;
    Ok(())
}

pub async fn delete_namespace(shift: ChoreShift) -> anyhow::Result<()> {
    let name = shift.name("tenant");
    Ok(unless_missing(Box::pin(shift.service.delete_namespace(&shift.caller, &name)).await)?)
}
