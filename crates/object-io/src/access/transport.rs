//! The HTTP connections of all clients, so that they trust the same authorities and use the same proxy.

use std::io;
use std::sync::Arc;

use async_trait::async_trait;
use hyper_util::client::proxy::matcher::Matcher;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
    ReqwestConnector,
};
use object_store::{Certificate, ClientOptions};
use ottla_tls::WebConnector;

use super::direct_https::DirectHttps;
use super::error_chain;
use super::pools::PoolsByThread;
use super::variables::{CloudVariables, NO_FILE_NAME, NamedValue, is_content, read_text};
use crate::advice::NO_CERTIFICATES;
use crate::limits::{
    CONNECT_TIMEOUT, CREDENTIAL_ATTEMPT_TIME_MAX, METADATA_CONNECT_TIMEOUT, WRITE_TIME_MAX,
};

/// A pool of connections. It ignores the options of the client that uses it.
#[derive(Clone, Debug)]
pub(crate) struct Transport {
    client: HttpClient,
    /// The reason why no server's certificate can be verified.
    tls_problem: Option<Arc<str>>,
}

/// A PEM file with authorities.
#[derive(Clone, Default)]
struct CaBundle {
    text: String,
    certificates: Vec<Certificate>,
}

/// The authorities that connections trust, and the schemes that they allow.
#[derive(Clone)]
pub(super) struct ConnectionPolicy {
    /// Authorities besides the machine's.
    bundle: Result<CaBundle, String>,
    /// A variable that replaces the machine's authorities.
    replaced_by: Option<NamedValue>,
    allow_http: bool,
}

impl ConnectionPolicy {
    /// `bundle` names a PEM file with further authorities.
    pub(super) fn new(
        variables: &CloudVariables,
        bundle: Option<NamedValue>,
        allow_http: bool,
    ) -> Self {
        let read = |NamedValue { origin, value }| {
            let text = read_text(&variables.path(&value)).map_err(|e| format!("{origin}: {e}"))?;
            match Certificate::from_pem_bundle(text.as_bytes()) {
                Ok(certificates) if !certificates.is_empty() => Ok(CaBundle { text, certificates }),
                _ => Err(format!("{origin}: {value} has no certificates in PEM format")),
            }
        };
        Self {
            bundle: bundle.map_or(Ok(CaBundle::default()), read),
            replaced_by: variables.first(&["SSL_CERT_FILE", "SSL_CERT_DIR"]),
            allow_http,
        }
    }

    /// Connections to the store at `address`.
    ///
    /// They have no read timeout: that of the HTTP client begins with the request, so it would end every
    /// upload that takes longer. The layers above have a timeout for each call.
    pub(super) fn store(&self, address: &str) -> Result<Transport, String> {
        let serving = self.store_pool(address)?;
        let policy = self.clone();
        let address = address.to_owned();
        let connect = move || policy.store_pool(&address).ok().map(|transport| transport.client);
        Ok(serving.wrapped(|serving| PoolsByThread::new(serving, Box::new(connect))))
    }

    fn store_pool(&self, address: &str) -> Result<Transport, String> {
        let options = ClientOptions::new().with_allow_http(self.allow_http);
        let options = options.with_connect_timeout(CONNECT_TIMEOUT).with_timeout(WRITE_TIME_MAX);
        let transport = self.connect(options)?;
        if !address.starts_with("https:") {
            return Ok(transport);
        }
        if let Some(problem) = &transport.tls_problem {
            return Err(problem.to_string());
        }
        let tls = WebConnector::new(&self.bundle.as_ref()?.text);
        let tls = tls.map_err(|error| format!("cannot set up TLS: {error}"))?;
        Ok(transport.wrapped(|usual| DirectHttps::new(tls, Matcher::from_system(), usual)))
    }

    /// Connections to a cloud's service that issues credentials.
    pub(super) fn token_service(&self) -> Result<Transport, String> {
        let options = ClientOptions::new().with_allow_http(self.allow_http);
        let options = options.with_connect_timeout(CONNECT_TIMEOUT);
        self.connect(options.with_timeout(CREDENTIAL_ATTEMPT_TIME_MAX))
    }

    /// Connections to a service of this machine or container. These have no TLS, as a rule.
    pub(super) fn metadata_service(&self) -> Result<Transport, String> {
        let options = ClientOptions::new().with_allow_http(true);
        let options = options.with_connect_timeout(METADATA_CONNECT_TIMEOUT);
        self.connect(options.with_timeout(CREDENTIAL_ATTEMPT_TIME_MAX))
    }

    fn connect(&self, options: ClientOptions) -> Result<Transport, String> {
        let connect = |options: &ClientOptions| ReqwestConnector::default().connect(options);
        let trusting = self.bundle.clone().and_then(|CaBundle { certificates: bundle, .. }| {
            let has_bundle = !bundle.is_empty();
            let add = ClientOptions::with_root_certificate;
            connect(&bundle.into_iter().fold(options.clone(), add)).map_err(
                |error| match has_bundle {
                    true => format!("the CA bundle is invalid: {}", error_chain(&error)),
                    false => self.lack_of_certificates(),
                },
            )
        });
        match trusting {
            Ok(client) => Ok(Transport { client, tls_problem: None }),
            // Requests without TLS need no authority.
            Err(problem) => match connect(&options.with_no_system_certificates(true)) {
                Ok(client) => Ok(Transport { client, tls_problem: Some(problem.into()) }),
                Err(error) => Err(error_chain(&error)),
            },
        }
    }

    fn lack_of_certificates(&self) -> String {
        let place = self.replaced_by.as_ref();
        let place = place.map(|NamedValue { origin, value }| match is_content(value.as_ref()) {
            true => format!(" ({origin}: {NO_FILE_NAME})"),
            false => format!(" in {value} ({origin})"),
        });
        format!(
            "{NO_CERTIFICATES}{}, which https:// needs: install the package ca-certificates, or \
             name a PEM file with the store's CA in SSL_CERT_FILE or, for S3, AWS_CA_BUNDLE",
            place.unwrap_or_default()
        )
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

impl Transport {
    /// The same connections behind a service that wraps them.
    pub(super) fn wrapped<S: HttpService>(self, wrap: impl FnOnce(HttpClient) -> S) -> Self {
        Self { client: HttpClient::new(wrap(self.client)), ..self }
    }
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        // The client panics over such a URL. The SDK's providers take theirs from variables, unchecked.
        if let Err(error) = url::Url::parse(&request.uri().to_string()) {
            return Err(HttpError::new(HttpErrorKind::Connect, error));
        }
        match &self.tls_problem {
            Some(problem) if request.uri().scheme_str() == Some("https") => {
                Err(HttpError::new(HttpErrorKind::Connect, io::Error::other(problem.to_string())))
            }
            _ => self.client.execute(request).await,
        }
    }
}
