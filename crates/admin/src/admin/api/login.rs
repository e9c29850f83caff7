//! Logins and sessions.

use axum::http::StatusCode;
use ottla_sasl::{Authenticator, AuthorizationCode, LoginError, OidcClient, OidcLogin};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::operation::{NoFields, OPEN_SESSION};
use super::{ApiCall, ApiError, ApiResult};
use crate::admin::LOG_TARGET;
use crate::admin::sessions::token_of;

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct LoginMethods {
    /// Whether requests need a credential.
    required: bool,
    /// Whether a credential would be refused on this connection, because it has no TLS.
    needs_https: bool,
    /// Whether people can log in by OpenID Connect.
    oidc: bool,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct SessionUser {
    /// The principal.
    user: String,
    /// The groups that its token names, as principals.
    groups: Vec<String>,
    /// The namespace that the request acts within.
    namespace: String,
    /// Whether the user belongs to a namespace other than `default`, and so sees nothing of the cluster.
    is_confined: bool,
    /// Whether changes are refused, because the node has no security and the client is not on loopback.
    read_only: bool,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct SessionToken {
    /// A bearer token for this node.
    token: String,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct OidcStart {
    /// The client adds `redirect_uri`, `state` and `code_challenge`.
    url: String,
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct OidcCode {
    /// The authorization code.
    code: String,
    /// The secret behind `code_challenge`.
    verifier: String,
    /// The `redirect_uri` of the login.
    redirect_uri: String,
}

pub(super) async fn get_login(call: &ApiCall, _: NoFields) -> ApiResult<LoginMethods> {
    let gate = &call.shared.gate;
    Ok(LoginMethods {
        required: gate.security.login.is_some(),
        needs_https: gate.needs_https(&call.client),
        oidc: oidc(call).is_ok(),
    })
}

pub(super) async fn get_session(call: &ApiCall, _: NoFields) -> ApiResult<SessionUser> {
    let namespace = match call.entered {
        Some(_) => call.caller()?.1.namespace(),
        None => call.user.namespace(),
    };
    Ok(SessionUser {
        user: call.user.principal.local().to_string(),
        groups: call.user.groups().iter().map(|group| group.local().to_string()).collect(),
        namespace: namespace.to_string(),
        is_confined: call.user.is_tenant(),
        read_only: call.is_read_only(),
    })
}

/// A session opens no other, so it cannot prolong itself.
pub(super) async fn open_session(call: &ApiCall, _: NoFields) -> ApiResult<SessionToken> {
    let gate = &call.shared.gate;
    let Some((login, users)) = call.user.own_login().cloned().zip(gate.security.login.as_ref())
    else {
        return Err(ApiError::new(
            StatusCode::CONFLICT,
            "a session needs a node with security, and a password or an issuer's token",
        ));
    };
    let login = OidcLogin { login, refresh_token: None };
    Ok(SessionToken { token: gate.sessions.open(login, &users.authenticator) })
}

pub(super) async fn close_session(call: &ApiCall, nothing: NoFields) -> ApiResult<NoFields> {
    token_of(&call.headers).inspect(|token| call.shared.gate.sessions.close(*token));
    Ok(nothing)
}

pub(super) async fn begin_oidc(call: &ApiCall, _: NoFields) -> ApiResult<OidcStart> {
    let (client, authenticator) = oidc(call)?;
    Ok(OidcStart { url: client.authorization_url(authenticator).await.map_err(failed)? })
}

pub(super) async fn finish_oidc(call: &ApiCall, input: OidcCode) -> ApiResult<SessionToken> {
    let ((client, authenticator), gate) = (oidc(call)?, &call.shared.gate);
    gate.check_encryption(call.request())?;
    let _turn = call.shared.turns.logins.acquire(call.key()).await;
    let code = AuthorizationCode {
        code: &input.code,
        verifier: &input.verifier,
        redirect_uri: &input.redirect_uri,
    };
    let login = client.redeem(authenticator, code, call.client.peer.address).await;
    let login = login.map_err(|error| {
        let ApiError { status, message, .. } = failed(error);
        gate.deny(call.request(), "invalid_credential", (status, message))
    })?;
    let user = login.login.clone().into();
    gate.audit(call.request(), &user, OPEN_SESSION).succeed();
    Ok(SessionToken { token: gate.sessions.open(login, authenticator) })
}

fn oidc(call: &ApiCall) -> ApiResult<(&OidcClient, &Authenticator)> {
    let users = call.shared.gate.security.login.as_ref();
    let found = users.and_then(|users| Some((users.oidc.as_deref()?, &*users.authenticator)));
    found.ok_or_else(|| ApiError::new(StatusCode::NOT_FOUND, "console.oidc_client_id is not set"))
}

fn failed(error: LoginError) -> ApiError {
    if let LoginError::Unavailable(reason) = error {
        return reason.to_owned().into();
    }
    tracing::warn!(target: LOG_TARGET, %error, "a login by OpenID Connect failed");
    ApiError::new(StatusCode::UNAUTHORIZED, "the login failed; the node's log has the reason")
}
