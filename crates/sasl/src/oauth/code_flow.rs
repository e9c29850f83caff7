//! Logins of people by OpenID Connect: the authorization code flow with PKCE (RFC 7636).
//!
//! The browser keeps the state and the verifier, and the node redeems the code, so no token reaches a page. An access
//! token that a Kafka listener would accept names the principal. Otherwise the ID token does. The node also
//! keeps the refresh token, and with it prolongs the login for as long as the issuer agrees.

use std::net::IpAddr;

use ottla_model::{SaslMechanism, TimestampMs};
use reqwest::header::CONTENT_TYPE;
use serde_json::Value;
use tokio::sync::OnceCell;
use url::Url;
use url::form_urlencoded::{Serializer, byte_serialize};

use super::issuer::{IssuerFailure, response_body};
use super::{Jwt, OauthOptions, TokenIssuer};
use crate::{Authenticator, Login, LoginError, limits};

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

/// A person's login, with the means to prolong it.
#[derive(Clone)]
pub struct OidcLogin {
    /// The login, which expires with the issuer's present token.
    pub login: Login,
    /// The refresh token, if the issuer has sent one.
    pub refresh_token: Option<String>,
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
    ) -> Result<OidcLogin, LoginError> {
        let form = vec![
            ("grant_type", "authorization_code"),
            ("code", code.code),
            ("code_verifier", code.verifier),
            ("redirect_uri", code.redirect_uri),
        ];
        let tokens = self.tokens(issuer_of(logins)?, form).await?;
        let login = self.verify(logins, &tokens, client).await?;
        Ok(OidcLogin { login, refresh_token: refresh_token_in(&tokens) })
    }

    /// Prolongs a login with its refresh token. The person's groups follow the new token.
    pub async fn refresh(
        &self,
        logins: &Authenticator,
        before: OidcLogin,
        client: IpAddr,
    ) -> Result<OidcLogin, LoginError> {
        let no_token = || LoginError::refused("the issuer has sent no refresh token");
        let refresh_token = before.refresh_token.ok_or_else(no_token)?;
        let form = vec![("grant_type", "refresh_token"), ("refresh_token", &refresh_token)];
        let issuer = issuer_of(logins)?;
        let tokens = self.tokens(issuer, form).await?;
        let is_checkable = tokens["id_token"].is_string() || has_own_access_token(logins, &tokens);
        let login = match tokens["expires_in"].as_i64().filter(|_| !is_checkable) {
            // OpenID Connect lets the issuer omit the ID token here. Its answer over TLS is the proof then.
            Some(seconds) => {
                let expires = logins.clock.now().0.saturating_add(seconds.saturating_mul(1_000));
                Login { expires: Some(TimestampMs(expires)), ..before.login.clone() }
            }
            None => self.verify(logins, &tokens, client).await?,
        };
        if login.principal != before.login.principal {
            return Err(LoginError::refused("the refreshed token names another user"));
        }
        Ok(OidcLogin {
            login: Login { revoked: before.login.revoked, ..login },
            refresh_token: refresh_token_in(&tokens).or(Some(refresh_token)),
        })
    }

    async fn verify(
        &self,
        logins: &Authenticator,
        tokens: &Value,
        client: IpAddr,
    ) -> Result<Login, LoginError> {
        let token = |name: &str| tokens[name].as_str().unwrap_or_default();
        let options = issuer_of(logins)?.options.clone();
        let own = OauthOptions { audiences: vec![self.id.clone()], ..options };
        let chosen = match has_own_access_token(logins, tokens) {
            true => (token("access_token"), None),
            false => (token("id_token"), Some(&own)),
        };
        logins.counted(SaslMechanism::OauthBearer, logins.verify_jwt(chosen, client).await)
    }

    async fn tokens<'a>(
        &'a self,
        issuer: &TokenIssuer,
        mut form: Vec<(&'a str, &'a str)>,
    ) -> Result<Value, LoginError> {
        let mut request = issuer.client.post(self.endpoints(issuer).await?.1.clone());
        let encoded = |text: &str| byte_serialize(text.as_bytes()).collect::<String>();
        match &self.secret {
            Some(secret) => request = request.basic_auth(encoded(&self.id), Some(encoded(secret))),
            None => form.push(("client_id", &self.id)),
        }
        let body = Serializer::new(String::new()).extend_pairs(form).finish();
        let request = request.header(CONTENT_TYPE, "application/x-www-form-urlencoded").body(body);
        json_of(request).await.map_err(|IssuerFailure { reason, is_final }| {
            if is_final {
                return LoginError::Refused(format!(
                    "the issuer has refused the token request: {reason}"
                ));
            }
            tracing::warn!(%reason, "the token endpoint of oauth.issuer has failed");
            LoginError::Unavailable("the token endpoint of oauth.issuer is not available")
        })
    }

    async fn endpoints(&self, issuer: &TokenIssuer) -> Result<&(Url, Url), LoginError> {
        self.endpoints.get_or_try_init(|| discover(issuer)).await.map_err(|error| {
            tracing::warn!(%error, "cannot read the OpenID configuration of oauth.issuer");
            LoginError::Unavailable("the OpenID configuration of oauth.issuer is not available")
        })
    }
}

/// Whether the claims of the access token are those of one for this cluster.
fn has_own_access_token(logins: &Authenticator, tokens: &Value) -> bool {
    let access = Jwt::parse(tokens["access_token"].as_str().unwrap_or_default());
    let login = access.and_then(|jwt| jwt.login(&issuer_of(logins)?.options, logins.clock.now()));
    login.is_ok()
}

fn refresh_token_in(tokens: &Value) -> Option<String> {
    let token = tokens["refresh_token"].as_str()?;
    (1..=limits::REFRESH_TOKEN_BYTES_MAX).contains(&token.len()).then(|| token.to_owned())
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
    let found =
        json_of(client.get(url("the issuer", &place)?)).await.map_err(|error| error.reason)?;
    if found["issuer"] != *options.issuer {
        return Err("it names another issuer".to_owned());
    }
    let endpoint = |name: &str| url(name, found[name].as_str().unwrap_or_default());
    Ok((endpoint("authorization_endpoint")?, endpoint("token_endpoint")?))
}

async fn json_of(request: reqwest::RequestBuilder) -> Result<Value, IssuerFailure> {
    let body = response_body(request).await?;
    serde_json::from_slice(&body)
        .map_err(|error| IssuerFailure { reason: error.to_string(), is_final: false })
}
