//! The end of connections and tokens with the credential that they rest on.

use std::time::Duration;

use kafka_protocol::messages::*;
use ottla_model::Principal;
use ottla_service::{Caller, ServiceErrorKind};
use ottla_test_kit::MemoryControl;
use tokio::time::timeout;

use super::logins::{add_user, client_of, delete_user, is_served, secured};
use crate::testing::{Client, World, caller};

/// Whether the broker closes a connection that sends nothing.
async fn is_closed(client: &mut Client) -> bool {
    matches!(timeout(Duration::from_secs(20), client.receive_raw()).await, Ok(None))
}

/// A connection of the new user alice, who has made a token.
async fn alice_with_token(world: &World, root: &mut Client) -> Client {
    assert_eq!(add_user(root, "alice").await, 0);
    let mut alice = client_of(world, "alice").await;
    assert_eq!(alice.call(3, &CreateDelegationTokenRequest::default()).await.error_code, 0);
    alice
}

async fn tokens(root: &mut Client) -> usize {
    root.call(2, &DescribeDelegationTokenRequest::default().with_owners(None)).await.tokens.len()
}

fn user(name: &str) -> Caller {
    Caller { principal: Principal::user(name), ..caller() }
}

#[tokio::test]
async fn the_logins_of_a_deleted_user_do_not_come_back_with_its_name() {
    let (world, _) = secured(MemoryControl::default(), |_, _| {}).await;
    let mut root = client_of(&world, "root").await;
    let mut old = alice_with_token(&world, &mut root).await;
    assert_eq!(delete_user(&mut root, "alice").await, 0);
    assert_eq!(add_user(&mut root, "alice").await, 0);

    assert!(is_closed(&mut old).await);
    assert_eq!(tokens(&mut root).await, 0);
    assert!(is_served(&mut client_of(&world, "alice").await).await);
}

#[tokio::test]
async fn a_new_password_ends_tokens_and_only_a_revocation_ends_connections() {
    let (world, _) = secured(MemoryControl::default(), |_, _| {}).await;
    let mut root = client_of(&world, "root").await;
    let mut old = alice_with_token(&world, &mut root).await;
    assert_eq!(tokens(&mut root).await, 1);
    let mut new = alice_with_token(&world, &mut root).await;
    assert_eq!(tokens(&mut root).await, 1, "only that of the new password");
    assert!(is_served(&mut old).await);
    let refused = old.call(3, &CreateDelegationTokenRequest::default()).await;
    assert_ne!(refused.error_code, 0, "a leaked password has made a token after its change");

    let service = world.broker.service();
    let denied = service.revoke_user(&user("alice"), Principal::user("root")).await;
    assert_eq!(denied.unwrap_err().kind, ServiceErrorKind::ClusterDenied);
    // The clock stands still: a second revocation within a millisecond counts too.
    for tokens in [1, 0] {
        let revoked = service.revoke_user(&user("root"), Principal::user("alice")).await.unwrap();
        assert_eq!((revoked.tokens, revoked.has_password), (tokens, true));
        assert!(is_closed(&mut old).await && is_closed(&mut new).await);
        new = client_of(&world, "alice").await;
        assert!(is_served(&mut new).await && is_served(&mut root).await);
    }
}
