//! Delegation tokens.

use base64::prelude::{BASE64_STANDARD, Engine};
use kafka_protocol::messages::create_delegation_token_request::CreatableRenewers;
use kafka_protocol::messages::*;
use ottla_control_api::security::{SecurityChange, SecurityEntry};
use ottla_model::{
    AclBinding, AclOperation, AclPermission, AclResource, PatternType, Principal, ResourceType,
    SaslMechanism,
};
use ottla_sasl::ClientCredentials;
use ottla_test_kit::MemoryControl;

use super::logins::{add_user, client_of, is_served, log_in, secured, text};
use super::*;
use crate::testing::{NOW, World};

const DAY: i64 = 24 * 60 * 60 * 1_000;

async fn renew(client: &mut Client, hmac: &Bytes, period: i64) -> (i16, i64) {
    let request = RenewDelegationTokenRequest::default().with_hmac(hmac.clone());
    let response = client.call(2, &request.with_renew_period_ms(period)).await;
    (response.error_code, response.expiry_timestamp_ms)
}

async fn expire(client: &mut Client, hmac: &Bytes, period: i64) -> i16 {
    let request = ExpireDelegationTokenRequest::default().with_hmac(hmac.clone());
    client.call(1, &request.with_expiry_time_period_ms(period)).await.error_code
}

async fn visible(client: &mut Client) -> Vec<Bytes> {
    let response =
        client.call(2, &DescribeDelegationTokenRequest::default().with_owners(None)).await;
    assert_eq!(response.error_code, 0);
    response.tokens.into_iter().map(|token| token.hmac).collect()
}

fn renewed_by(kind: &str, name: &str) -> CreateDelegationTokenRequest {
    let renewer = CreatableRenewers::default().with_principal_type(text(kind));
    let renewers = vec![renewer.with_principal_name(text(name))];
    CreateDelegationTokenRequest::default().with_renewers(renewers).with_max_lifetime_ms(2 * DAY)
}

async fn users<const N: usize>(world: &World, names: [&str; N]) -> [Client; N] {
    let (mut root, mut clients) = (client_of(world, "root").await, Vec::new());
    for name in names {
        assert_eq!(add_user(&mut root, name).await, 0);
        clients.push(client_of(world, name).await);
    }
    clients.try_into().ok().unwrap()
}

#[tokio::test]
async fn a_token_logs_in_as_its_owner_is_renewed_and_ends_its_sessions() {
    let (world, clock) = secured(MemoryControl::default(), |_, _| {}).await;
    let [mut alice, mut bob, mut eve] = users(&world, ["alice", "bob", "eve"]).await;
    assert_eq!(alice.call(1, &renewed_by("Group", "bob")).await.error_code, 67);
    let token = alice.call(1, &renewed_by("User", "bob")).await;
    assert_eq!((token.error_code, &*token.principal_name), (0, "alice"));
    assert_eq!((token.expiry_timestamp_ms, token.max_timestamp_ms), (NOW.0 + DAY, NOW.0 + 2 * DAY));
    let (id, hmac) = (token.token_id.to_string(), token.hmac);
    let secret = ClientCredentials::DelegationToken { id, hmac: BASE64_STANDARD.encode(&hmac) };
    let mut worker = world.client().await;
    assert_eq!(log_in(&mut worker, SaslMechanism::ScramSha512, &secret).await, Ok(DAY));
    assert_eq!(worker.call(3, &CreateDelegationTokenRequest::default()).await.error_code, 64);
    assert_eq!(renew(&mut worker, &hmac, -1).await.0, 64);

    assert_eq!((visible(&mut bob).await, visible(&mut eve).await), (vec![hmac.clone()], vec![]));
    assert_eq!((renew(&mut eve, &hmac, -1).await.0, expire(&mut eve, &hmac, -1).await), (63, 63));
    assert_eq!(renew(&mut bob, &hmac.slice(1..), -1).await.0, 62);
    clock.advance(DAY - 1);
    assert_eq!(renew(&mut bob, &hmac, i64::MAX).await, (0, NOW.0 + 2 * DAY - 1));
    clock.advance(2);
    assert_eq!(renew(&mut bob, &hmac, -1).await, (0, NOW.0 + 2 * DAY));
    assert!(is_served(&mut worker).await);

    assert_eq!(expire(&mut alice, &hmac, 0).await, 0);
    assert!(!is_served(&mut worker).await);
    assert_eq!(renew(&mut bob, &hmac, -1).await.0, 66);
    assert_eq!(expire(&mut alice, &hmac, -1).await, 0);
    assert_eq!(renew(&mut bob, &hmac, -1).await.0, 62);
}

#[tokio::test]
async fn the_tokens_of_another_user_need_rights_on_that_user() {
    let (world, _) = secured(MemoryControl::default(), |_, _| {}).await;
    let [mut scheduler, mut auditor] = users(&world, ["scheduler", "auditor"]).await;
    let for_alice = CreateDelegationTokenRequest::default()
        .with_owner_principal_type(Some(text("User")))
        .with_owner_principal_name(Some(text("alice")));
    assert_eq!(scheduler.call(3, &for_alice).await.error_code, 65);
    let allow = async |user: &str, operation| {
        let (kind, pattern) = (ResourceType::User, PatternType::Prefixed);
        let acl = AclBinding {
            resource: AclResource { kind, pattern, name: "User:".into() },
            principal: Principal::user(user),
            host: "*".into(),
            operation,
            permission: AclPermission::Allow,
        };
        let store = &world.broker.service().security().store;
        assert!(store.change(vec![SecurityChange::Put(SecurityEntry::Acl(acl))]).await[0].is_ok());
    };
    allow("scheduler", AclOperation::CreateTokens).await;
    let token = scheduler.call(3, &for_alice).await;
    let names = (&*token.principal_name, &*token.token_requester_principal_name);
    assert_eq!((token.error_code, names), (0, ("alice", "scheduler")));
    assert!(visible(&mut auditor).await.is_empty());
    allow("auditor", AclOperation::DescribeTokens).await;
    assert_eq!(visible(&mut auditor).await, [token.hmac]);

    let for_root = for_alice.with_owner_principal_name(Some(text("root")));
    assert_eq!(scheduler.call(3, &for_root).await.error_code, 65);
    assert_eq!(client_of(&world, "root").await.call(3, &for_root).await.error_code, 0);
    assert_eq!(visible(&mut auditor).await.len(), 1, "the bootstrap user's token is hidden");
}

#[tokio::test]
async fn tokens_need_a_login_and_the_feature_level() {
    let (request, open) = (CreateDelegationTokenRequest::default(), World::start().await);
    assert_eq!(open.client().await.call(3, &request).await.error_code, 64);
    let (old, _) = secured(MemoryControl::at_feature_level(9), |_, _| {}).await;
    assert_eq!(client_of(&old, "root").await.call(3, &request).await.error_code, 35);
}
