//! The gate of a listener with SASL, and the sessions behind it.

use std::sync::Arc;
use std::time::Duration;

use SaslMechanism::{OauthBearer, Plain, ScramSha256, ScramSha512};
use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_protocol::messages::*;
use ottla_authorizer::{Authorizer, AuthorizerOptions};
use ottla_env::Clock;
use ottla_model::{Principal, SaslMechanism, ScramMechanism, SecurityProtocol};
use ottla_sasl::{
    Authenticator, AuthenticatorOptions, BootstrapUser, ClientCredentials, ClientExchange,
};
use ottla_service::{BrokerOptions, StoredCredentials};
use ottla_test_kit::MemoryControl;
use tokio::time::{Instant, timeout};

use super::*;
use crate::testing::{NOW, World};

/// A broker with SASL and ACLs, whose bootstrap user is root. Returns its clock with it.
pub(super) async fn secured(
    control: MemoryControl,
    change: impl FnOnce(&mut BrokerOptions, &mut AuthenticatorOptions),
) -> (World, Clock) {
    let clock = Clock::manual(NOW);

    let world = World::assemble(control, ottla_object_io::memory(), |options, parts| {
        options.listeners[0].protocol = SecurityProtocol::SaslPlaintext;
        options.listeners[0].mechanisms = SaslMechanism::ALL.to_vec();
        let bootstrap = Some(BootstrapUser::new("root", "root's"));
        let mut logins = AuthenticatorOptions { bootstrap, ..AuthenticatorOptions::default() };
        change(options, &mut logins);
        let tables = parts.security.store.subscribe();
        let users = Arc::new(StoredCredentials::new(tables.clone()));
        let authenticator = Authenticator::new(logins, users, clock.clone(), &parts.metrics);
        parts.security.authenticator = Some(Arc::new(authenticator.unwrap()));
        let super_users = [Principal::user("root")].into();
        let rights = AuthorizerOptions { super_users, ..AuthorizerOptions::default() };
        parts.security.authorizer = Some(Arc::new(Authorizer::new(rights, tables, &parts.metrics)));
        parts.clock = clock.clone();
    });
    (world.await, clock)
}

pub(super) fn text(text: &str) -> StrBytes {
    StrBytes::from(text.to_owned())
}

fn password(user: &str) -> ClientCredentials {
    ClientCredentials::Password { user: user.to_owned(), password: format!("{user}'s") }
}

fn handshake(mechanism: &str) -> SaslHandshakeRequest {
    SaslHandshakeRequest::default().with_mechanism(text(mechanism))
}

/// Returns the lifetime of the session, or the error code with its text.
pub(super) async fn log_in(
    client: &mut Client,
    mechanism: SaslMechanism,
    credentials: &ClientCredentials,
) -> Result<i64, (i16, String)> {
    match client.call(1, &handshake(mechanism.name())).await.error_code {
        0 => {}
        code => return Err((code, String::new())),
    }
    let (mut exchange, mut message) = ClientExchange::start(mechanism, credentials).unwrap();
    loop {
        let request = SaslAuthenticateRequest::default().with_auth_bytes(message.into());
        let response = client.call(2, &request).await;
        if response.error_code != 0 {
            return Err((response.error_code, response.error_message.unwrap().to_string()));
        }
        match exchange.step(&response.auth_bytes).unwrap() {
            Some(next) => message = next,
            None => return Ok(response.session_lifetime_ms),
        }
    }
}

pub(super) async fn client_of(world: &World, user: &str) -> Client {
    let mut client = world.client().await;
    log_in(&mut client, ScramSha256, &password(user)).await.unwrap();
    client
}

/// Stores a user with the password of `password`. Returns the error code.
pub(super) async fn add_user(client: &mut Client, user: &str) -> i16 {
    let (salt, password) = (ottla_sasl::new_salt(), format!("{user}'s"));
    let salted = ottla_sasl::salted_password(ScramMechanism::Sha256, &password, &salt, 4_096);
    let upsertion = ScramCredentialUpsertion::default()
        .with_name(text(user))
        .with_mechanism(1)
        .with_iterations(4_096)
        .with_salt(salt.into())
        .with_salted_password(salted.into());
    let request = AlterUserScramCredentialsRequest::default().with_upsertions(vec![upsertion]);
    client.call(0, &request).await.results[0].error_code
}

/// Deletes such a user. Returns the error code.
pub(super) async fn delete_user(client: &mut Client, user: &str) -> i16 {
    let deletion = ScramCredentialDeletion::default().with_name(text(user)).with_mechanism(1);
    let request = AlterUserScramCredentialsRequest::default().with_deletions(vec![deletion]);
    client.call(0, &request).await.results[0].error_code
}

/// Whether the broker answers another request.
pub(super) async fn is_served(client: &mut Client) -> bool {
    client.send(12, &MetadataRequest::default()).await;
    client.receive_raw().await.is_some()
}

#[tokio::test]
async fn the_bootstrap_user_logs_in_at_any_feature_level_with_and_without_headers() {
    let (world, _) = secured(MemoryControl::at_feature_level(7), |_, _| {}).await;
    for mechanism in [Plain, ScramSha256, ScramSha512] {
        let mut client = world.client().await;
        assert_eq!(client.call(0, &ApiVersionsRequest::default()).await.error_code, 0);
        assert_eq!(log_in(&mut client, mechanism, &password("root")).await, Ok(0));
        assert_eq!(client.call(1, &handshake(mechanism.name())).await.error_code, 34);
        create(&mut client, "t").await;

        let mut client = world.client().await;
        assert_eq!(client.call(0, &handshake(mechanism.name())).await.error_code, 0);
        let (mut exchange, first) = ClientExchange::start(mechanism, &password("root")).unwrap();
        let mut next = Some(first);
        while let Some(token) = next {
            client.send_raw(&[&(token.len() as u32).to_be_bytes()[..], &token].concat()).await;
            next = exchange.step(&client.receive_raw().await.unwrap()).unwrap();
        }
        assert_eq!(add_user(&mut client, "alice").await, 0);
    }
    assert!(is_served(&mut client_of(&world, "alice").await).await);
}

#[tokio::test]
async fn a_failed_login_is_delayed_shows_no_user_and_closes_its_connection() {
    let (world, _) = secured(MemoryControl::default(), |_, _| {}).await;
    let fail = async |mechanism, credentials: ClientCredentials| {
        let (mut client, begin) = (world.client().await, Instant::now());
        let error = log_in(&mut client, mechanism, &credentials).await.unwrap_err();
        assert!(error.0 == 58 && begin.elapsed() >= ottla_sasl::limits::FAILURE_DELAY);
        assert!(client.sees_the_end().await);
        error.1
    };
    let wrong =
        |user: &str| ClientCredentials::Password { user: user.into(), password: "x".into() };
    for mechanism in [Plain, ScramSha512] {
        assert_eq!(fail(mechanism, wrong("root")).await, fail(mechanism, wrong("nobody")).await);
        assert!(fail(mechanism, wrong("")).await.contains("username not specified"));
    }
    let long = ClientCredentials::Bearer { token: "x".repeat(16_000), extensions: Vec::new() };
    assert!(fail(OauthBearer, long).await.contains("invalid_token"));

    let mut client = world.client().await;
    let refused = client.call(1, &handshake("GSSAPI")).await;
    assert_eq!((refused.error_code, refused.mechanisms.len()), (33, 4));
    assert!(client.sees_the_end().await);
}

#[tokio::test]
async fn before_the_login_only_few_and_short_requests_of_a_login_are_answered() {
    let (world, _) = secured(MemoryControl::default(), |_, _| {}).await;
    assert!(!is_served(&mut world.client().await).await);
    let mut client = world.client().await;
    client.call(1, &handshake("SCRAM-SHA-256")).await;
    assert!(!is_served(&mut client).await);
    let mut client = world.client().await;
    client.send(2, &SaslAuthenticateRequest::default()).await;
    assert!(client.sees_the_end().await);
    let mut client = world.client().await;
    client.send_raw(&9_000_u32.to_be_bytes()).await;
    assert!(client.sees_the_end().await);
    let mut client = world.client().await;
    for _ in 0..8 {
        client.call(0, &ApiVersionsRequest::default()).await;
    }
    assert!(client.sees_the_end().await);
    let closed = |reason| world.metrics.kafka.connections_closed.with([reason]).get();
    assert_eq!(closed("login_timeout"), 0);
}

#[tokio::test(start_paused = true)]
async fn a_draining_broker_lets_a_login_finish_and_closes_a_silent_connection() {
    let _network = ottla_test_kit::TestNetwork::default().enter();
    let (world, _) = secured(MemoryControl::default(), |_, _| {}).await;
    let silent = world.client().await;
    let mut client = world.client().await;
    assert_eq!(client.call(1, &handshake("PLAIN")).await.error_code, 0);
    let service = world.broker.service().clone();
    let login = async {
        service.until_draining().await;
        ottla_env::delay(std::time::Duration::from_millis(100)).await;
        let request = SaslAuthenticateRequest::default().with_auth_bytes("\0root\0root's".into());
        client.call(2, &request).await.error_code
    };
    let (_, error_code) = tokio::join!(world.broker.drain(), login);
    assert_eq!(error_code, 0);
    assert!(client.sees_the_end().await && silent.sees_the_end().await);
    assert_eq!(world.metrics.kafka.connections_closed.with(["login_timeout"]).get(), 0);
}

#[tokio::test]
async fn silent_connections_give_their_places_to_clients_that_log_in() {
    let few = |options: &mut BrokerOptions, _: &mut _| options.edge.connections_max = 4;
    let (world, _) = secured(MemoryControl::default(), few).await;
    let mut first = client_of(&world, "root").await;
    assert!(is_served(&mut first).await);
    let mut silent = Vec::new();
    for _ in 0..3 {
        silent.push(world.client().await);
    }
    assert!(is_served(&mut client_of(&world, "root").await).await && is_served(&mut first).await);
    assert!(silent.remove(0).sees_the_end().await);
    assert_eq!(world.metrics.kafka.connections_closed.with(["login_timeout"]).get(), 0);
}

#[tokio::test]
async fn a_session_is_renewed_by_the_same_principal_and_mechanism() {
    let hour = |_: &mut _, logins: &mut AuthenticatorOptions| {
        logins.session_max = Some(Duration::from_secs(3_600));
    };
    let (world, _) = secured(MemoryControl::default(), hour).await;
    let mut root = client_of(&world, "root").await;
    assert_eq!(log_in(&mut root, ScramSha256, &password("root")).await, Ok(3_600_000));
    assert_eq!(add_user(&mut root, "alice").await, 0);
    assert_eq!(log_in(&mut root, Plain, &password("root")).await.unwrap_err().0, 33);
    assert!(root.sees_the_end().await);
    let mut alice = client_of(&world, "alice").await;
    let (code, text) = log_in(&mut alice, ScramSha256, &password("root")).await.unwrap_err();
    assert!(code == 58 && text.contains("Cannot change principals"));
    assert!(alice.sees_the_end().await);
}

#[tokio::test]
async fn an_expired_session_can_only_be_renewed() {
    let short = |_: &mut _, logins: &mut AuthenticatorOptions| {
        logins.session_max = Some(Duration::from_millis(50));
    };
    let (world, _) = secured(MemoryControl::default(), short).await;
    let (mut idle, mut busy) = (client_of(&world, "root").await, client_of(&world, "root").await);
    let until_closed = async { while is_served(&mut busy).await {} };
    timeout(Duration::from_secs(30), until_closed).await.unwrap();
    assert_eq!(log_in(&mut idle, ScramSha256, &password("root")).await, Ok(50));
}

#[tokio::test]
async fn a_user_has_its_own_rights_and_is_served_until_it_is_deleted() {
    let (world, _) = secured(MemoryControl::default(), |_, _| {}).await;
    let mut root = client_of(&world, "root").await;
    assert_eq!(add_user(&mut root, "alice").await, 0);
    let mut alice = world.client().await;
    log_in(&mut alice, Plain, &password("alice")).await.unwrap();
    assert_eq!(add_user(&mut root, "alice").await, 0, "a new credential ends no session");
    assert_eq!(add_user(&mut alice, "bob").await, 31);
    assert_eq!(add_user(&mut root, "root").await, 93);
    let described = alice.call(0, &DescribeUserScramCredentialsRequest::default()).await;
    assert_eq!((described.error_code, described.results.len()), (31, 0));

    let deletion = ScramCredentialDeletion::default().with_name(text("alice")).with_mechanism(1);
    root.call(0, &AlterUserScramCredentialsRequest::default().with_deletions(vec![deletion])).await;
    assert!(!is_served(&mut alice).await);
}
