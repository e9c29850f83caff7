//! OAUTHBEARER against an issuer on loopback.

use std::time::Duration;

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD as BASE64, Engine};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use super::*;

pub(super) const NOW: TimestampMs = TimestampMs(1_000_000);

pub(super) fn options(jwks_url: &str) -> OauthOptions {
    OauthOptions {
        jwks_url: jwks_url.to_owned(),
        issuer: "https://issuer.example".to_owned(),
        audiences: vec!["other".to_owned(), "kafka".to_owned()],
        principal_claim: "sub".to_owned(),
        refresh_interval: Duration::from_secs(3_600),
        ..OauthOptions::default()
    }
}

fn key(seed: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap()
}

pub(super) fn jwks(seed: u8) -> String {
    let x = BASE64.encode(key(seed).public_key());
    let key = json!({"kty": "OKP", "crv": "Ed25519", "kid": seed.to_string(), "x": x});
    json!({"keys": [{"kty": "unheard of"}, {"kty": "oct", "k": "c2VjcmV0"}, key]}).to_string()
}

pub(super) fn claims() -> Value {
    json!({"iss": "https://issuer.example", "aud": ["x", "kafka"], "sub": "alice", "exp": 1_060.5})
}

pub(super) fn signed(seed: u8, header: &Value, claims: &Value) -> String {
    let signed = [header, claims].map(|part| BASE64.encode(part.to_string())).join(".");
    format!("{signed}.{}", BASE64.encode(key(seed).sign(signed.as_bytes())))
}

fn token(seed: u8, named: u8) -> ClientCredentials {
    let token = signed(seed, &json!({"alg": "EdDSA", "kid": named.to_string()}), &claims());
    ClientCredentials::Bearer { token, extensions: vec![("cluster".into(), "a=b".into())] }
}

/// Answers every request with the present document; with 503 while that is empty.
async fn serve(listener: TcpListener, document: Arc<Mutex<String>>) {
    while let Ok((socket, _)) = listener.accept().await {
        let (mut socket, mut head) = (BufReader::new(socket), String::new());
        while socket.read_line(&mut head).await.is_ok_and(|bytes| bytes > 2) {}
        let body = document.lock().unwrap().clone();
        let status = if body.is_empty() { 503 } else { 200 };
        let response =
            format!("HTTP/1.1 {status} -\r\ncontent-length: {}\r\n\r\n{body}", body.len());
        let _ = socket.write_all(response.as_bytes()).await;
    }
}

#[tokio::test]
async fn keys_are_fetched_after_an_outage_and_a_rotation_and_outlast_bad_responses() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let oauth = Some(options(&format!("http://{}/keys", listener.local_addr().unwrap())));
    let bootstrap = Some(BootstrapUser::new("root", "sesame"));
    let server =
        Server::new(AuthenticatorOptions { oauth, bootstrap, ..AuthenticatorOptions::default() });
    let (document, mut tasks) = (Arc::new(Mutex::new(String::new())), JoinSet::new());
    tasks.spawn(serve(listener, document.clone()));
    let authenticator = server.authenticator.clone();
    tasks.spawn(async move { authenticator.keep_keys_fresh().await });
    let log_in = async |token| server.log_in(SaslMechanism::OauthBearer, &token).await;
    let publish = |text: String| *document.lock().unwrap() = text;
    let requests = |outcome| server.metrics.security().key_refreshes.with([outcome]).get();

    assert!(matches!(log_in(token(1, 1)).await, Err(LoginError::Unavailable(_))));
    publish(jwks(1));
    let login = log_in(token(1, 1)).await.unwrap();
    assert_eq!(login.principal, Principal::user("alice"));
    assert_eq!(server.authenticator.session_lifetime(&login), Some(Duration::from_millis(60_500)));
    assert!(is_refused(log_in(token(2, 1)).await));
    let mut of_root = claims();
    of_root["sub"] = json!("root");
    let of_root = signed(1, &json!({"alg": "EdDSA"}), &of_root);
    assert!(is_refused(server.authenticator.check_bearer(&of_root, CLIENT).await));
    assert_eq!(requests("ok"), 1);

    publish(jwks(2));
    let (rotated, unknown) = tokio::join!(log_in(token(2, 2)), log_in(token(3, 3)));
    assert!(rotated.is_ok() && is_refused(unknown));

    publish(jwks(1) + &" ".repeat(limits::JWKS_BYTES_MAX));
    assert!(matches!(log_in(token(1, 1)).await, Err(LoginError::Unavailable(_))));
    assert!(log_in(token(2, 2)).await.is_ok());
}

#[tokio::test]
async fn a_wrong_token_gets_a_challenge_and_no_second_chance() {
    let server = Server::new(AuthenticatorOptions::default());
    let mut exchange = server.exchange(SaslMechanism::OauthBearer);
    let message = b"n,,\x01host=a\x01auth=Bearer x\x01\x01";
    let challenge = br#"{"status":"invalid_token"}"#.to_vec();
    assert_eq!(exchange.step(message).await, Ok(ServerStep::Continue(challenge)));
    assert!(exchange.refusal().is_some());
    assert!(is_refused(exchange.step(message).await));
    for malformed in ["", "n,,\x01\x01", "n,,\x01auth=Basic x\x01\x01", "n,,\x01auth=Bearer x\x01"]
    {
        assert!(BearerMessage::parse(malformed.as_bytes()).is_err(), "{malformed:?}");
    }
}

#[test]
fn every_claim_is_checked() {
    let login = |name: &str, value: Value| {
        let mut claims = claims();
        claims[name] = value;
        Jwt::parse(&signed(1, &json!({"alg": "EdDSA"}), &claims))?.login(&options(""), NOW)
    };
    assert!(login("nbf", json!(1_030)).is_ok());
    assert!(login("groups", json!(vec!["a group of some length"; 400])).is_ok());
    for (name, value) in [
        ("iss", json!("https://issuer.example/")),
        ("aud", json!("kafka2")),
        ("aud", json!([])),
        ("exp", json!(1_000)),
        ("nbf", json!(1_031)),
        ("nbf", json!("soon")),
        ("sub", json!("")),
        ("sub", json!("a\nb")),
        ("groups", json!(vec!["a group of some length"; 600])),
    ] {
        assert!(is_refused(login(name, value)), "{name}");
    }
    for required in ["iss", "aud", "exp", "sub"] {
        assert!(is_refused(login(required, Value::Null)), "{required}");
    }
    let critical = json!({"alg": "EdDSA", "crit": ["b64"]});
    for header in [json!({"alg": "none"}), json!({"alg": "HS256"}), json!({}), critical] {
        assert!(is_refused(Jwt::parse(&signed(1, &header, &claims()))), "{header}");
    }
}

/// Python's `cryptography` has signed the tokens, by RS256, PS256 and ES256.
#[test]
fn tokens_of_another_library_are_verified() {
    let keys = SigningKeys::parse(include_bytes!("keys.json")).unwrap();
    for text in include_str!("tokens.txt").lines() {
        let token = Jwt::parse(text).unwrap();
        assert!(keys.has_signed(&token) && token.login(&options(""), NOW).is_ok());
        assert!(!keys.has_signed(&Jwt::parse(&text.replacen(".e", ".f", 1)).unwrap()));
    }
}

#[test]
fn a_file_of_keys_may_be_utf_16_with_a_byte_order_mark() {
    let text = concat!("\u{feff}", include_str!("keys.json"));
    let bytes: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let token = Jwt::parse(include_str!("tokens.txt").lines().next().unwrap()).unwrap();
    assert!(SigningKeys::parse(&bytes).unwrap().has_signed(&token));
}

#[test]
fn keys_come_by_tls_or_from_loopback() {
    for url in ["http://127.0.0.1:1/keys", "http://localhost/keys", "http://[::1]/", "file:///keys"]
    {
        options(url).check().unwrap();
    }
    for url in ["ftp://issuer.example/keys", "issuer.example/keys", "https://a:b@issuer.example/"] {
        assert!(matches!(options(url).check(), Err(OauthSetupError::Url)), "{url}");
    }
    let remote = options("http://issuer.example/keys");
    assert!(matches!(remote.check(), Err(OauthSetupError::Insecure)));
    OauthOptions { allow_http: true, ..remote }.check().unwrap();
    let no_pem = OauthOptions { authorities: Some(b"x".to_vec()), ..options("https://localhost") };
    assert!(matches!(no_pem.check(), Err(OauthSetupError::Authorities)));
}
