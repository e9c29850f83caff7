//! Logins of people by OpenID Connect: the authorization code flow with PKCE (RFC 7636).
//!
//! The browser keeps the state and the verifier, and the node redeems the code, so no token reaches a page. An access
//! token that a Kafka listener would accept names the principal. Otherwise the ID token does.

use std::net::IpAddr;

use ottla_model::SaslMechanism;
use reqwest::header::CONTENT_TYPE;
use serde_json::Value;
use tokio::sync::OnceCell;
use url::Url;
use url::form_urlencoded::{Serializer, byte_serialize};

use super::issuer::response_body;
use super::{Jwt, OauthOptions, TokenIssuer};
use crate::{Authenticator, Login, LoginError};

/// A client of the issuer.
pub struct OidcClient {
    id: String,
    secret: Option<String>,
    scopes: String,
    /// The endpoints for authorization and for tokens, from the first login on.
    endpoints: OnceCell<(Url, Url)>,
}

/// The result of a person's visit at the issuer.
#[derive(Clone, Copy)]
pub struct AuthorizationCode<'a> {
    /// The code.
    pub code: &'a str,
    /// The secret behind the request's `code_challenge`.
    pub verifier: &'a str,
    /// The request's `redirect_uri`.
    pub redirect_uri: &'a str,
}

impl OidcClient {
    /// A client that is public without a secret.
    pub fn new(id: &str, secret: Option<&str>, scopes: &str) -> Self {
        let (id, secret, scopes) = (id.to_owned(), secret.map(str::to_owned), scopes.to_owned());
        Self { id, secret, scopes, endpoints: OnceCell::new() }
    }

    /// The URL of a login, which lacks `redirect_uri`, `state` and `code_challenge`.
    pub async fn authorization_url(&self, logins: &Authenticator) -> Result<String, LoginError> {
        let mut url = self.endpoints(issuer_of(logins)?).await?.0.clone();
        url.query_pairs_mut().extend_pairs([
            ("response_type", "code"),
            ("client_id", &self.id),
            ("scope", &self.scopes),
            ("code_challenge_method", "S256"),
        ]);
        Ok(url.into())
    }

    /// Redeems a code, and checks the token that it yields.
    pub async fn redeem(
        &self,
        logins: &Authenticator,
        code: AuthorizationCode<'_>,
        client: IpAddr,
    ) -> Result<Login, LoginError> {
        let issuer = issuer_of(logins)?;
        let tokens = self.tokens(issuer, code).await?;
        let token = |name: &str| tokens[name].as_str().unwrap_or_default();
        let access = Jwt::parse(token("access_token"));
        let own = OauthOptions { audiences: vec![self.id.clone()], ..issuer.options.clone() };
        let chosen = match access.and_then(|jwt| jwt.login(&issuer.options, logins.clock.now())) {
            Ok(_) => (token("access_token"), None),
            Err(_) => (token("id_token"), Some(&own)),
        };
        logins.counted(SaslMechanism::OauthBearer, logins.verify_jwt(chosen, client).await)
    }

    async fn tokens(
        &self,
        issuer: &TokenIssuer,
        code: AuthorizationCode<'_>,
    ) -> Result<Value, LoginError> {
        let mut request = issuer.client.post(self.endpoints(issuer).await?.1.clone());
        let mut form = vec![
            ("grant_type", "authorization_code"),
            ("code", code.code),
            ("code_verifier", code.verifier),
            ("redirect_uri", code.redirect_uri),
        ];
        let encoded = |text: &str| byte_serialize(text.as_bytes()).collect::<String>();
        match &self.secret {
            Some(secret) => request = request.basic_auth(encoded(&self.id), Some(encoded(secret))),
            None => form.push(("client_id", &self.id)),
        }
        let body = Serializer::new(String::new()).extend_pairs(form).finish();
        let request = request.header(CONTENT_TYPE, "application/x-www-form-urlencoded").body(body);
        let refused =
            |error| LoginError::Refused(format!("the issuer did not redeem the code: {error}"));
        json_of(request).await.map_err(refused)
    }

    async fn endpoints(&self, issuer: &TokenIssuer) -> Result<&(Url, Url), LoginError> {
        self.endpoints.get_or_try_init(|| discover(issuer)).await.map_err(|error| {
            tracing::warn!(%error, "cannot read the OpenID configuration of oauth.issuer");
            LoginError::Unavailable("the OpenID configuration of oauth.issuer is not available")
        })
    }
}

fn issuer_of(logins: &Authenticator) -> Result<&TokenIssuer, LoginError> {
    logins.issuer.as_ref().ok_or(LoginError::Unavailable("oauth.issuer is not set"))
}

async fn discover(TokenIssuer { options, client, .. }: &TokenIssuer) -> Result<(Url, Url), String> {
    let url = |name: &str, text: &str| match options.checked_url(text) {
        Ok((url, _)) => Ok(url),
        Err(_) => Err(format!("{name} is no URL that begins with https://")),
    };
    let place =
        format!("{}/.well-known/openid-configuration", options.issuer.trim_end_matches('/'));
    let found = json_of(client.get(url("the issuer", &place)?)).await?;
    if found["issuer"] != *options.issuer {
        return Err("it names another issuer".to_owned());
    }
    let endpoint = |name: &str| url(name, found[name].as_str().unwrap_or_default());
    Ok((endpoint("authorization_endpoint")?, endpoint("token_endpoint")?))
}

async fn json_of(request: reqwest::RequestBuilder) -> Result<Value, String> {
    serde_json::from_slice(&response_body(request).await?).map_err(|error| error.to_string())
}
