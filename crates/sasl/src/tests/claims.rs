//! The tokens of real providers: their audiences, names and groups; keys in a file; revocations.

use serde_json::{Value, json};

use super::bearer::{NOW, claims, jwks, options, signed};
use super::*;

fn token(changes: &Value) -> String {
    let mut claims = claims();
    claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    signed(1, &json!({"alg": "EdDSA"}), &claims)
}

/// The principals of a token with these claims, or its refusal.
fn principals(options: &OauthOptions, changes: &Value) -> String {
    match Jwt::parse(&token(changes)).unwrap().login(options, NOW) {
        Ok(login) => {
            let all = [&login.principal].into_iter().chain(&*login.groups);
            all.map(Principal::as_str).collect::<Vec<_>>().join(" ")
        }
        Err(error) => format!("refused: {error}"),
    }
}

#[test]
fn a_token_without_an_audience_needs_a_listed_scope_or_client() {
    let options = OauthOptions { audience_scopes: vec!["kafka/write".to_owned()], ..options("") };
    for (changes, is_accepted) in [
        (json!({"aud": null}), false),
        (json!({"aud": null, "client_id": "shop", "scope": "billing/write kafka"}), false),
        (json!({"aud": null, "scope": "openid kafka/write"}), true),
        (json!({"aud": null, "client_id": "kafka"}), true),
        (json!({"aud": "billing", "client_id": "kafka", "scope": "kafka/write"}), false),
    ] {
        assert_eq!(principals(&options, &changes) == "User:alice", is_accepted, "{changes}");
    }
}

#[test]
fn the_claim_that_names_services_never_names_the_people_of_the_console() {
    let by_client = OauthOptions {
        principal_claim: "azp".to_owned(),
        console_client: Some("console".to_owned()),
        ..options("")
    };
    let with_names = OauthOptions { person_claim: Some("email".to_owned()), ..by_client.clone() };
    for (options, changes, expected) in [
        (&by_client, json!({"azp": "shop"}), "User:shop"),
        (&by_client, json!({"azp": "console"}), "User:alice"),
        (&with_names, json!({"azp": "shop", "email": "a@b"}), "User:shop"),
        (&with_names, json!({"azp": "console", "email": "a@b"}), "User:a@b"),
        (&with_names, json!({"email": "a@b"}), "User:a@b"),
        (&with_names, json!({"azp": "console"}), "refused: the token's email is null"),
    ] {
        let found = principals(options, &changes);
        assert!(found.starts_with(expected), "{changes}: {found}");
    }
}

#[test]
fn groups_come_from_a_claim_or_a_path_and_only_as_a_whole() {
    let options = OauthOptions { groups_claim: Some("access.roles".to_owned()), ..options("") };
    let too_many: Vec<String> = (0..=limits::GROUPS_MAX).map(|at| at.to_string()).collect();
    for (changes, expected) in [
        (json!({}), "User:alice"),
        (json!({"access": {"roles": ["b", "a", "b"]}}), "User:alice Group:a Group:b"),
        (json!({"access.roles": "ops"}), "User:alice Group:ops"),
        (json!({"access.roles": ["a", 1]}), "refused"),
        (json!({"access.roles": too_many}), "refused"),
        (json!({"_claim_names": {"access.roles": "src1"}}), "refused"),
    ] {
        assert_eq!(principals(&options, &changes).split(": ").next(), Some(expected), "{changes}");
    }
}

#[tokio::test]
async fn keys_come_from_a_file_and_a_revocation_refuses_older_tokens() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, jwks(1)).unwrap();
    let oauth = Some(options(&format!("file:{}", file.path().display())));
    let server = Server::new(AuthenticatorOptions { oauth, ..AuthenticatorOptions::default() });
    let logins = &server.authenticator;
    let check =
        async |issued: u64| logins.check_bearer(&token(&json!({"iat": issued})), CLIENT).await;
    let steps = async {
        let login = check(990).await.unwrap();
        server.tables.lock().unwrap().revoked = Some(TimestampMs(995_000));
        assert_eq!(logins.standing(&login), LoginStanding::Ended("its user is revoked"));
        assert!(is_refused(check(990).await));
        assert_eq!(logins.standing(&check(996).await.unwrap()), LoginStanding::Valid);
    };
    tokio::select! {
        () = steps => {}
        () = logins.keep_keys_fresh() => unreachable!(),
    }
}
