//! Access tokens from an OAuth token endpoint, by client credentials (RFC 6749, section 4.4).

use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use hyper::{Method, Uri};
use ottla_env::net;
use ottla_model::{HostPort, is_loopback, outside_reason, printable};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::time::{Instant, timeout};

use super::keys::ClientProperty;
use super::options::ClientOptions;
use super::tls::TlsClient;
use crate::deadline::Deadline;
use crate::failure::{Failure, FailureKind};
use crate::http::{self, HttpAnswer, percent_encoded};
use crate::limits::{TOKEN_ANSWER_WITHIN, TOKEN_REUSE_MAX};

/// An endpoint and its client.
pub struct TokenEndpoint {
    address: HostPort,
    path: String,
    tls: Option<TlsClient>,
    authorization: String,
    /// The client's secret in the spellings that a server may repeat.
    secrets: [String; 2],
    form: String,
    /// The last token, and the end of its reuse.
    last: Mutex<Option<(String, Instant)>>,
}

impl TokenEndpoint {
    /// The endpoint of the options, if they have one.
    pub(super) fn of(options: &ClientOptions) -> Result<Option<Self>, Failure> {
        let Some(url) = options.get(ClientProperty::TokenUrl) else { return Ok(None) };
        let refuse =
            |reason| Failure::of_usage(&format!("{} {reason}", ClientProperty::TokenUrl.name()));
        let url = url.parse::<Uri>().ok().filter(|_| !url.contains('@'));
        let url = url.ok_or_else(|| refuse("must be a URL without a user"))?;
        let has_tls = url.scheme_str() == Some("https");
        let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
        let address = HostPort::new(host, url.port_u16().unwrap_or(if has_tls { 443 } else { 80 }));
        if !has_tls && (url.scheme_str() != Some("http") || !is_loopback(&address)) {
            return Err(refuse("must begin with https://, unless its host is loopback"));
        }
        let client =
            options.get(ClientProperty::OauthId).zip(options.get(ClientProperty::OauthSecret));
        let (id, secret) = client.ok_or_else(|| {
            refuse("needs sasl.oauthbearer.client.id and sasl.oauthbearer.client.secret")
        })?;
        let trust = options.path(ClientProperty::TokenUrlTrust);
        let password = options.get(ClientProperty::TokenUrlTrustPassword);
        let scope = options.get(ClientProperty::OauthScope);
        let scope = scope.map(|scope| format!("&scope={}", percent_encoded(scope)));
        let basic = BASE64_STANDARD.encode(format!("{id}:{secret}"));
        Ok(Some(Self {
            address,
            path: url.path_and_query().map_or("/", |path| path.as_str()).to_owned(),
            tls: has_tls.then(|| TlsClient::trusting(trust.as_deref(), password)).transpose()?,
            authorization: format!("Basic {basic}"),
            secrets: [basic, secret.to_owned()],
            form: format!("grant_type=client_credentials{}", scope.unwrap_or_default()),
            last: Mutex::default(),
        }))
    }

    /// A token with at least half of its lifetime left.
    pub(super) async fn token(&self, deadline: &Deadline) -> Result<String, Failure> {
        let last = || self.last.lock();
        if let Some((token, _)) = last().clone().filter(|(_, until)| Instant::now() < *until) {
            return Ok(token);
        }
        let (asked_at, place) = (Instant::now(), format!("the token endpoint {}", self.address));
        let answer = timeout(deadline.within(TOKEN_ANSWER_WITHIN), self.ask()).await;
        let answer = answer.map_err(|_| deadline.no_answer(&place, TOKEN_ANSWER_WITHIN))?;
        let failure = |reason: String| Failure::new(printable(&format!("{place}: {reason}")));
        let answer = answer.map_err(failure)?;
        let json: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
        let reason = || {
            let parts = ["error", "error_description"].map(|key| json[key].as_str());
            let parts: Vec<&str> = parts.into_iter().flatten().collect();
            let text = if parts.is_empty() { "no error code".to_owned() } else { parts.join(": ") };
            outside_reason(&text, &self.secrets)
        };
        match (answer.status, json["access_token"].as_str()) {
            (Some(200), Some(token)) => {
                let reuse = Duration::from_secs(json["expires_in"].as_u64().unwrap_or(0)) / 2;
                *last() = Some((token.to_owned(), asked_at + reuse.min(TOKEN_REUSE_MAX)));
                Ok(token.to_owned())
            }
            (Some(status @ (400 | 401 | 403)), _) => {
                Err(failure(format!("the client is refused (HTTP status {status}, {})", reason()))
                    .with_advice("check the client id, its secret and the scope")
                    .with_kind(FailureKind::Denied))
            }
            (Some(status), _) => Err(failure(format!(
                "no token (HTTP status {status}, {}); check the URL",
                reason()
            ))),
            (None, _) => Err(failure("no HTTP answer; check the URL".to_owned())),
        }
    }

    async fn ask(&self) -> Result<HttpAnswer, String> {
        let HostPort { host, port } = &self.address;
        let socket = net::connect_host(host, *port).await;
        let mut socket = socket.map_err(|error| format!("cannot connect: {error}"))?;
        if let Some(tls) = &self.tls {
            let secured = tls.secure(socket, host).await;
            socket = secured.map_err(|error| format!("{error}; https.ca.location names its CA"))?;
        }
        let request = http::request(Method::POST, &self.address, &self.path)
            .header(AUTHORIZATION, &self.authorization)
            .header(ACCEPT, "application/json")
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded");
        Ok(http::send(socket, request, self.form.clone()).await)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    fn endpoint(url: &str) -> Result<Option<TokenEndpoint>, Failure> {
        let text = format!(
            "sasl.oauthbearer.token.endpoint.url={url}\nsasl.jaas.config=OAuthBearerLoginModule \
             required clientId=cli clientSecret=hush scope='a b';"
        );
        TokenEndpoint::of(&ClientOptions::parse(&text).unwrap())
    }

    #[test]
    fn a_secret_leaves_the_machine_only_inside_tls() {
        for url in ["http://idp.invalid/token", "idp.invalid", "https://a:hush@idp.invalid/"] {
            assert!(endpoint(url).is_err_and(|error| !error.to_string().contains("hush")), "{url}");
        }
    }

    #[tokio::test]
    async fn a_token_is_reused_only_within_its_lifetime_and_a_refusal_is_a_denial() {
        let listener = net::listen(([127, 0, 0, 1], 0).into()).unwrap();
        let url = format!("http://{}/token", listener.local_addr().unwrap());
        let serve = async {
            for (status, body) in [
                (401, r#"{"error":"invalid_client","error_description":"hush has expired"}"#),
                (200, r#"{"access_token":"short","expires_in":0}"#),
                (200, r#"{"access_token":"long","expires_in":3600}"#),
            ] {
                let ((mut socket, _), mut request) = (listener.accept().await.unwrap(), Vec::new());
                while !request.ends_with(b"\r\n\r\ngrant_type=client_credentials&scope=a%20b") {
                    assert!(socket.read_buf(&mut request).await.unwrap() > 0);
                }
                assert!(String::from_utf8(request).unwrap().contains("Basic Y2xpOmh1c2g="));
                let answer = format!("HTTP/1.0 {status} -\r\n\r\n{body}");
                socket.write_all(answer.as_bytes()).await.unwrap();
            }
        };
        let ask = async {
            let endpoint = endpoint(&url).unwrap().unwrap();
            let refused = endpoint.token(&Deadline::default()).await.unwrap_err();
            assert!(refused.is_denied() && !refused.to_string().contains("hush"), "{refused}");
            assert!(refused.to_string().contains("invalid_client: *** has expired"), "{refused}");
            for expected in ["short", "long", "long"] {
                assert_eq!(endpoint.token(&Deadline::default()).await.unwrap(), expected);
            }
        };
        tokio::join!(serve, ask);
    }
}
