//! The SASL session of a connection: its first login, the later ones (KIP-368), and its end.
//!
//! A login is SaslHandshake and then the messages of the mechanism. After version 1 of the handshake they are in
//! SaslAuthenticate (KIP-152), after version 0 they are frames without a header. ApiVersions may come first. Any other
//! request closes the connection, and is not decoded.
//!
//! Clients do not retry after SASL_AUTHENTICATION_FAILED. A credential that cannot be checked at present therefore
//! gets no response: the connection closes, and the client connects again.
//!
//! A session is checked when a request arrives. Clients authenticate again only before they send, so an idle
//! connection outlasts its session, but not its credential (`login_end`).
//!
//! Source: Kafka's `SaslServerAuthenticator`.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::{
    ApiVersionsResponse, SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest,
    SaslHandshakeResponse,
};
use kafka_protocol::protocol::StrBytes;
use ottla_control_api::security::SecurityWatch;
use ottla_env::net::SocketReader;
use ottla_model::{NamespaceName, SaslMechanism};
use ottla_sasl::limits::FAILURE_DELAY;
use ottla_sasl::{
    Authenticator, Login, LoginError, LoginSource, LoginStanding, ServerExchange, ServerStep,
};
use ottla_service::{Caller, Service};
use ottla_wire::apis::ApiKey;
use ottla_wire::frame::FrameReader;
use ottla_wire::request::RequestHead;
use ottla_wire::response::Frame;
use tokio::time::{Instant, sleep_until};

use super::receive::closed_for_long;
use super::{ConnectionEnd, ConnectionInfo, login_limits as limits};
use crate::api::api_versions::{self, LoginPhase};
use crate::request::{ApiResponse, CloseConnection, ReceivedRequest};

/// The requests of a login.
const LOGIN_APIS: [ApiKey; 3] =
    [ApiKey::ApiVersions, ApiKey::SaslHandshake, ApiKey::SaslAuthenticate];

/// The authentication of one connection.
pub(super) struct SaslSession {
    authenticator: Arc<Authenticator>,
    /// Those of the listener; after the first login, the one of that login.
    mechanisms: Vec<SaslMechanism>,
    /// That of the listener, if it has one.
    namespace: Option<NamespaceName>,
    pending: Option<PendingLogin>,
    current: Option<CurrentLogin>,
    /// Has seen no later tables than those in which the user was last found.
    tables: SecurityWatch,
}

/// A login behind its handshake.
struct PendingLogin {
    exchange: ServerExchange,
    mechanism: SaslMechanism,
    /// Its messages are frames without a header.
    is_raw: bool,
}

struct CurrentLogin {
    login: Arc<Login>,
    since: Instant,
    lifetime: Option<Duration>,
}

/// The response to one frame of a login.
pub(super) struct SaslReply {
    pub frame: Frame,
    pub api: &'static str,
    /// The connection ends behind the response.
    pub end: Option<ConnectionEnd>,
}

/// A login that has failed.
struct LoginFailure {
    /// The text for the client.
    text: String,
    end: ConnectionEnd,
}

impl SaslSession {
    /// The session of a new connection; `None` when its listener has no SASL.
    pub fn of(service: &Service, caller: &Caller) -> Result<Option<Self>, ConnectionEnd> {
        let mut listeners = service.options().listeners.iter();
        let listener = listeners.find(|listener| *listener.name == *caller.listener);
        let Some(listener) = listener.filter(|one| one.protocol.has_sasl()) else {
            return Ok(None);
        };
        let missing = ConnectionEnd::Unauthenticated("the broker has no authenticator");
        let authenticator = service.security().authenticator.clone().ok_or(missing)?;
        let mechanisms = listener.mechanisms.clone();
        let tables = service.security().store.subscribe();
        let namespace = listener.namespace.clone();
        Ok(Some(Self {
            authenticator,
            mechanisms,
            namespace,
            pending: None,
            current: None,
            tables,
        }))
    }

    /// Whether the client has logged in, and is not in the middle of another login.
    pub fn is_established(&self) -> bool {
        self.current.is_some() && self.pending.is_none()
    }

    /// Whether a request begins another login. As in Kafka, only a session with a lifetime has one.
    pub fn is_renewed_by(&self, api_key: i16) -> bool {
        api_key == ApiKey::SaslHandshake as i16
            && self.current.as_ref().is_some_and(|current| current.lifetime.is_some())
    }

    /// Checks that the session may start a request.
    pub fn check(&mut self) -> Result<(), ConnectionEnd> {
        let current = self.current.as_ref().expect("requests are read only behind the gate");
        if current.lifetime.is_some_and(|lifetime| current.since.elapsed() > lifetime) {
            return Err(ConnectionEnd::SessionEnded("it expired without a re-authentication"));
        }
        // A search among all users is too slow for every request. Unlike a token, a user ends only by a change.
        if self.tables.has_changed().unwrap_or(true) {
            self.tables.mark_unchanged();
        } else if !matches!(current.login.source, LoginSource::DelegationToken { .. }) {
            return Ok(());
        }
        match self.authenticator.standing(&current.login) {
            LoginStanding::Ended(reason) => Err(ConnectionEnd::SessionEnded(reason)),
            LoginStanding::Valid | LoginStanding::PasswordChanged => Ok(()),
        }
    }

    /// Reads and answers one frame of a login. A failure returns after Kafka's delay.
    pub async fn answer_next(
        &mut self,
        service: &Service,
        frames: &mut FrameReader<SocketReader>,
        info: &mut ConnectionInfo,
    ) -> Result<SaslReply, ConnectionEnd> {
        let bytes_max = match self.pending.as_ref().map(|pending| pending.mechanism) {
            Some(SaslMechanism::OauthBearer) => limits::BEARER_FRAME_BYTES_MAX,
            _ => limits::LOGIN_FRAME_BYTES_MAX,
        };
        let frame = frames.short_frame(bytes_max).await;
        if let Some(error) = self.refusal().filter(|_| !matches!(frame, Ok(Some(_)))) {
            // The client has left after the challenge for its token. The log needs the reason.
            return Err(ConnectionEnd::LoginFailed(error.to_string()));
        }
        let (frame, arrival) = (frame?.ok_or(ConnectionEnd::Closed)?, Instant::now());
        let reply = tokio::select! {
            biased;
            reply = self.answer(service, frame, info) => reply,
            () = closed_for_long(frames.get_ref()) => return Err(ConnectionEnd::Closed),
        };
        let end = reply.as_ref().map_or_else(Some, |reply| reply.end.as_ref());
        if matches!(end, Some(ConnectionEnd::LoginFailed(_))) {
            sleep_until(arrival + FAILURE_DELAY).await;
        }
        reply
    }

    fn refusal(&self) -> Option<&LoginError> {
        self.pending.as_ref()?.exchange.refusal()
    }

    async fn answer(
        &mut self,
        service: &Service,
        frame: Bytes,
        info: &mut ConnectionInfo,
    ) -> Result<SaslReply, ConnectionEnd> {
        let ConnectionInfo { caller, last_request, .. } = info;
        if self.pending.as_ref().is_some_and(|pending| pending.is_raw) {
            let token = self.step(caller, &frame).await.map_err(|failure| failure.end)?;
            let frame = Frame::raw(token).map_err(CloseConnection::from)?;
            return Ok(SaslReply { frame, api: "SaslAuthenticate", end: None });
        }
        let head = RequestHead::take(&mut frame.clone()).map_err(CloseConnection::from)?;
        *last_request = Some((head.api_key, head.version));
        if !LOGIN_APIS.iter().any(|key| *key as i16 == head.api_key) {
            return Err(ConnectionEnd::Unauthenticated(
                "a request before the login; set the client's security.protocol to that of this \
                 listener, which has SASL",
            ));
        }
        let mut request = ReceivedRequest::parse(frame, Instant::now(), caller, last_request)?;
        let illegal = Kafka::IllegalSaslState.code();
        let out_of_order = || Some(ConnectionEnd::LoginFailed("a request out of order".into()));
        match (request.api.key, self.pending.is_some()) {
            (ApiKey::ApiVersions, false) => {
                let response =
                    api_versions::answer(service, caller, &mut request, LoginPhase::Pending)?;
                reply(service, &request, response, None)
            }
            (ApiKey::SaslHandshake, false) => self.handshake(service, caller, request).await,
            (ApiKey::SaslAuthenticate, true) => self.authenticate(service, caller, request).await,
            (ApiKey::ApiVersions, true) => {
                let response = ApiVersionsResponse::default().with_error_code(illegal);
                reply(service, &request, response, out_of_order())
            }
            (ApiKey::SaslHandshake, true) => {
                let response = SaslHandshakeResponse::default().with_error_code(illegal);
                reply(service, &request, response, out_of_order())
            }
            _ => Err(ConnectionEnd::Unauthenticated("SaslAuthenticate before SaslHandshake")),
        }
    }

    async fn handshake(
        &mut self,
        service: &Service,
        caller: &Caller,
        mut request: ReceivedRequest,
    ) -> Result<SaslReply, ConnectionEnd> {
        if let Some(current) = &self.current {
            sleep_until(current.since + limits::REAUTHENTICATION_PAUSE).await;
        }
        let wanted = request.decode::<SaslHandshakeRequest>()?.mechanism;
        let names = self.mechanisms.iter().map(|one| StrBytes::from_static_str(one.name()));
        let response = SaslHandshakeResponse::default().with_mechanisms(names.collect());
        let Some(&mechanism) = self.mechanisms.iter().find(|one| one.name() == &*wanted) else {
            let shown = &wanted[..wanted.floor_char_boundary(crate::limits::CLIENT_ID_BYTES_MAX)];
            let end = ConnectionEnd::LoginFailed(format!("mechanism {shown:?} is not enabled"));
            let response = response.with_error_code(Kafka::UnsupportedSaslMechanism.code());
            return reply(service, &request, response, Some(end));
        };
        let (authenticator, cluster) = (self.authenticator.clone(), service.cluster_key().to_vec());
        let exchange = ServerExchange::new(authenticator, mechanism, caller.address.ip(), cluster);
        let exchange = exchange.within(self.namespace.clone());
        self.pending = Some(PendingLogin { exchange, mechanism, is_raw: request.version == 0 });
        reply(service, &request, response, None)
    }

    async fn authenticate(
        &mut self,
        service: &Service,
        caller: &mut Caller,
        mut request: ReceivedRequest,
    ) -> Result<SaslReply, ConnectionEnd> {
        let message = request.decode::<SaslAuthenticateRequest>()?.auth_bytes;
        let mut response = SaslAuthenticateResponse::default();
        match self.step(caller, &message).await {
            Ok(token) => {
                let current = self.current.as_ref().filter(|_| self.pending.is_none());
                let lifetime = current.and_then(|current| current.lifetime);
                if let Some(lifetime) = lifetime.filter(|_| request.version >= 1) {
                    response.session_lifetime_ms = lifetime.as_millis().max(1) as i64;
                }
                reply(service, &request, response.with_auth_bytes(token), None)
            }
            Err(LoginFailure { text, end: end @ ConnectionEnd::LoginFailed(_) }) => {
                response.error_code = Kafka::SaslAuthenticationFailed.code();
                reply(service, &request, response.with_error_message(Some(text.into())), Some(end))
            }
            Err(LoginFailure { end, .. }) => Err(end),
        }
    }

    /// Passes a message to the mechanism, and returns its answer. The last one changes the caller.
    async fn step(&mut self, caller: &mut Caller, message: &[u8]) -> Result<Bytes, LoginFailure> {
        let pending = self.pending.as_mut().expect("a message follows its handshake");
        let mechanism = pending.mechanism;
        let (token, login) = match pending.exchange.step(message).await {
            Ok(ServerStep::Continue(token)) => return Ok(token.into()),
            Ok(ServerStep::Done(token, login)) => (token, login),
            Err(error) => {
                let end = match error {
                    LoginError::Unavailable(why) => ConnectionEnd::LoginUnavailable(why),
                    _ => ConnectionEnd::LoginFailed(format!("{mechanism}: {error}")),
                };
                return Err(LoginFailure { text: pending.exchange.failure_text(&error), end });
            }
        };
        if self.current.is_some() && login.principal != caller.principal.at_home() {
            let old = caller.principal.at_home().local();
            let new = login.principal.local();
            let (old, new) = (old.as_str(), new.as_str());
            let text = format!(
                "Cannot change principals during re-authentication from {old:?} to {new:?}"
            );
            return Err(LoginFailure { end: ConnectionEnd::LoginFailed(text.clone()), text });
        }
        let login = Arc::new(login);
        caller.log_in(Arc::clone(&login));
        let (client, principal) = (caller.address, caller.principal.as_str());
        tracing::debug!(%client, principal, %mechanism, "authenticated");
        let lifetime = self.authenticator.session_lifetime(&login);
        self.current = Some(CurrentLogin { login, since: Instant::now(), lifetime });
        (self.mechanisms, self.pending) = (vec![mechanism], None);
        Ok(token.into())
    }
}

fn reply(
    service: &Service,
    request: &ReceivedRequest,
    response: impl ApiResponse,
    end: Option<ConnectionEnd>,
) -> Result<SaslReply, ConnectionEnd> {
    let frame = request.encoder(service).frame(response);
    Ok(SaslReply { frame: frame.map_err(CloseConnection::from)?, api: request.api.name, end })
}
