//! The server's side of SCRAM.

use std::net::IpAddr;

use base64::prelude::{BASE64_STANDARD, Engine};
use ottla_env::compiled_once;
use ottla_model::{Principal, ScramMechanism};

use super::keys::decoy_salt;
use super::{ScramClientFinal, ScramClientFirst, ScramKeys, new_nonce};
use crate::{Authenticator, BootstrapUser, Login, LoginError, LoginSource, limits};

/// The GS2 header without an authorization id.
const HEADER_PLAIN: &[u8] = b"n,,";

/// An exchange between its two rounds. It holds no credential: one that is deleted meanwhile does not count.
pub(crate) struct ScramChallenge {
    mechanism: ScramMechanism,
    user: String,
    is_token: bool,
    header: String,
    client_nonce_bytes: usize,
    nonce: String,
    salt: Vec<u8>,
    iterations: u32,
    /// Both first messages, as the proof signs them.
    transcript: String,
}

impl ScramChallenge {
    /// Answers the first message. Every name gets a salt.
    pub fn new(
        authenticator: &Authenticator,
        mechanism: ScramMechanism,
        decoy_key: &[u8],
        message: &[u8],
    ) -> Result<(Self, Vec<u8>), LoginError> {
        let first = ScramClientFirst::parse(message)?;
        let decoy = (decoy_salt(decoy_key, mechanism, &first.user), limits::ITERATIONS_MIN);
        let stored =
            authenticator.store.verifier(&authenticator.user_of_login(&first.user), mechanism);
        let stored =
            stored.filter(|_| !first.is_token && !authenticator.is_bootstrap_user(&first.user));
        let (salt, iterations) = stored.map_or(decoy, |stored| (stored.salt, stored.iterations));
        let nonce = format!("{}{}", first.nonce, new_nonce());
        let response = format!("r={nonce},s={},i={iterations}", BASE64_STANDARD.encode(&salt));
        let challenge = Self {
            mechanism,
            user: first.user,
            is_token: first.is_token,
            header: first.header.to_owned(),
            client_nonce_bytes: first.nonce.len(),
            nonce,
            salt,
            iterations,
            transcript: format!("{},{response}", first.bare),
        };
        Ok((challenge, response.into_bytes()))
    }

    /// Checks the final message. Returns the server's final message with the login.
    #[compiled_once]
    pub async fn finish(
        self,
        authenticator: &Authenticator,
        client: IpAddr,
        cluster: &[u8],
        message: &[u8],
    ) -> Result<(Vec<u8>, Login), LoginError> {
        let last = ScramClientFinal::parse(message)?;
        if !self.is_own_nonce(last.nonce) {
            return Err(LoginError::Malformed("the final SCRAM message has another nonce"));
        }
        // Some clients send the constant, whatever their header was. Kafka does not compare it.
        if last.header != self.header.as_bytes() && last.header != HEADER_PLAIN {
            return Err(LoginError::Malformed("the final SCRAM message has another GS2 header"));
        }
        let signed = format!("{},{}", self.transcript, last.without_proof);
        let proof = ScramProof { mechanism: self.mechanism, signed, proof: last.proof };
        let (response, login) = match self.is_token {
            true => self.finish_token(authenticator, client, cluster, proof).await?,
            false => self.finish_user(authenticator, client, proof).await?,
        };
        Ok((response, authenticator.admit(login)?))
    }

    /// Whether the final message belongs to this exchange (CVE-2024-56128). Older versions of librdkafka, and so of
    /// kcat, send their own nonce once more before it.
    fn is_own_nonce(&self, sent: &str) -> bool {
        let client_nonce = &self.nonce[..self.client_nonce_bytes];
        sent == self.nonce || sent.strip_prefix(client_nonce) == Some(&self.nonce)
    }

    async fn finish_user(
        self,
        authenticator: &Authenticator,
        client: IpAddr,
        proof: ScramProof,
    ) -> Result<(Vec<u8>, Login), LoginError> {
        let Self { mechanism, user, salt, iterations, .. } = self;
        let user = authenticator.user_of_login(&user);
        let bootstrap = authenticator.bootstrap_user(&user);
        let bootstrap_source = bootstrap.as_ref().map(BootstrapUser::source);
        let bootstrap_keys = match bootstrap {
            Some(bootstrap) => Some(match bootstrap.known_keys(mechanism, &salt, iterations) {
                Some(keys) => keys,
                None => {
                    let derive = move || Ok(bootstrap.derive_keys(mechanism, salt, iterations));
                    authenticator.attempts.hashed(client, derive).await?
                }
            }),
            None => None,
        };
        let check = || {
            let known = bootstrap_keys.zip(bootstrap_source).or_else(|| {
                let stored = authenticator.store.verifier(&user, mechanism)?;
                Some((stored.keys, LoginSource::User { mechanism, serials: stored.serials }))
            });
            let (keys, source) = known.ok_or_else(|| authenticator.wrong_password(None))?;
            let response = proof.response(&keys);
            let response = response.ok_or_else(|| authenticator.wrong_password(Some(&user)))?;
            Ok((response, Login::new(Principal::user(&user), source)))
        };
        authenticator.attempts.quick(client, check).await
    }

    async fn finish_token(
        self,
        authenticator: &Authenticator,
        client: IpAddr,
        cluster: &[u8],
        proof: ScramProof,
    ) -> Result<(Vec<u8>, Login), LoginError> {
        authenticator.check_loaded()?;
        let no_key =
            || LoginError::refused("a delegation token, but security.token_secret is not set");
        let generation = authenticator.token_generation();
        let key = authenticator.token_key(cluster).await.ok_or_else(no_key)?;
        let Self { mechanism, user: id, salt, iterations, .. } = self;
        let (token, now) = (authenticator.store.token(&id), authenticator.clock.now());
        let check = move || {
            // An unknown id costs the same.
            let password = BASE64_STANDARD.encode(key.hmac(&id));
            let keys = ScramKeys::of_password(mechanism, &password, &salt, iterations);
            let token = token.ok_or_else(|| LoginError::refused("unknown delegation token"))?;
            let refused = |why| LoginError::Refused(format!("delegation token {id}: {why}"));
            let response = proof.response(&keys).ok_or_else(|| refused("wrong HMAC"))?;
            if token.expires <= now {
                return Err(refused("expired"));
            }
            let source = LoginSource::DelegationToken { id, generation };
            Ok((
                response,
                Login { expires: Some(token.expires), ..Login::new(token.owner, source) },
            ))
        };
        authenticator.attempts.hashed(client, check).await
    }
}

struct ScramProof {
    mechanism: ScramMechanism,
    signed: String,
    proof: Vec<u8>,
}

impl ScramProof {
    /// The server's final message, if the proof fits the keys.
    fn response(&self, keys: &ScramKeys) -> Option<Vec<u8>> {
        keys.accepts(self.mechanism, &self.signed, &self.proof).then(|| {
            let signature = keys.server_signature(self.mechanism, &self.signed);
            format!("v={}", BASE64_STANDARD.encode(signature)).into_bytes()
        })
    }
}
