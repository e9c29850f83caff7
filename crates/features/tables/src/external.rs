//! The client of an external Iceberg REST catalog.

use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use ottla_config::{IcebergSettings, Secret};
use ottla_control_api::TableRecord;
use ottla_iceberg_format::{
    IcebergError, IcebergResult, LoadedTable, NewTable, TableCatalog, TableChange, TableMetadata,
};
use ottla_model::{NamespaceName, printable};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::header::CONTENT_TYPE;
use reqwest::redirect::Policy;
use reqwest::{Client, Method, RequestBuilder, StatusCode, Url};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::Mutex;

use crate::folder::TableRole;
use crate::limits::{CATALOG_REQUEST_TIME_MAX, CATALOG_RESPONSE_BYTES_MAX};

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'.').remove(b'_').remove(b'-').remove(b'~');

/// The catalog of `iceberg.catalog_url`.
pub struct ExternalCatalog {
    /// Without a slash at its end.
    url: String,
    settings: IcebergSettings,
    client: Client,
    /// `None` before the first request, and after a refusal of its token.
    session: Mutex<Option<CatalogSession>>,
}

#[derive(Clone)]
struct CatalogSession {
    token: Option<String>,
    /// The URL before `/namespaces`.
    base: String,
}

impl fmt::Debug for ExternalCatalog {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.url)
    }
}

struct CatalogResponse {
    status: StatusCode,
    body: Vec<u8>,
}

impl ExternalCatalog {
    /// Checks the settings, and sends no request. `None` without an external catalog.
    ///
    /// # Errors
    /// A line that names the wrong setting.
    pub fn new(settings: &IcebergSettings) -> Result<Option<Arc<Self>>, String> {
        let Some(url) = &settings.catalog_url else { return Ok(None) };
        let mut has_tls = is_https("iceberg.catalog_url", url)?;
        if let Some(url) = &settings.catalog_oauth_url {
            has_tls |= is_https("iceberg.catalog_oauth_url", url)?;
        }
        if settings.catalog_credential.as_ref().is_some_and(|secret| !secret.reveal().contains(':'))
        {
            return Err("iceberg.catalog_credential: expected CLIENT_ID:SECRET".to_owned());
        }
        let mut client = Client::builder()
            .redirect(Policy::none())
            .timeout(CATALOG_REQUEST_TIME_MAX)
            .user_agent("ottla");
        if !has_tls {
            // The system may have no authorities, and a proxy is for the way out of the network.
            client = client.tls_certs_only([]).no_proxy();
        }
        let client = client.build().map_err(|error| format!("iceberg.catalog_url: {error}"))?;
        let url = url.trim_end_matches('/').to_owned();
        Ok(Some(Arc::new(Self {
            url,
            settings: settings.clone(),
            client,
            session: Mutex::default(),
        })))
    }

    pub(crate) fn url(&self) -> &str {
        &self.url
    }

    pub(crate) fn table(self: &Arc<Self>, record: &TableRecord, role: TableRole) -> ExternalTable {
        ExternalTable {
            catalog: Arc::clone(self),
            namespace: record.namespace(),
            name: role.name(record),
            location: role.location(record),
        }
    }

    /// Sends a request below `/namespaces`. An expired token is renewed once.
    async fn call(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> IcebergResult<CatalogResponse> {
        let mut may_renew = true;
        loop {
            let session = self.session().await?;
            let mut request =
                self.client.request(method.clone(), format!("{}/namespaces{path}", session.base));
            if let Some(body) = body {
                request = request.header(CONTENT_TYPE, "application/json").body(body.to_string());
            }
            let response = send(request, session.token.as_deref()).await?;
            if !(matches!(response.status.as_u16(), 401 | 419) && std::mem::take(&mut may_renew)) {
                return Ok(response);
            }
            *self.session.lock().await = None;
        }
    }

    async fn session(&self) -> IcebergResult<CatalogSession> {
        let mut known = self.session.lock().await;
        if let Some(session) = &*known {
            return Ok(session.clone());
        }
        let token = match &self.settings.catalog_credential {
            Some(credential) => Some(self.log_in(credential).await?),
            None => self.settings.catalog_token.as_ref().map(|token| token.reveal().to_owned()),
        };
        let warehouse = self.settings.catalog_warehouse.as_deref();
        let query =
            warehouse.map(|name| format!("?warehouse={}", utf8_percent_encode(name, RESERVED)));
        let request =
            self.client.get(format!("{}/v1/config{}", self.url, query.unwrap_or_default()));
        let config: Value = send(request, token.as_deref()).await?.json()?;
        let prefix =
            config["overrides"]["prefix"].as_str().or(config["defaults"]["prefix"].as_str());
        let base = format!("{}/v1/{}", self.url, prefix.unwrap_or_default());
        Ok(known
            .insert(CatalogSession { token, base: base.trim_end_matches('/').to_owned() })
            .clone())
    }

    async fn log_in(&self, credential: &Secret) -> IcebergResult<String> {
        let (id, secret) = credential.reveal().split_once(':').unwrap_or_default();
        let form = [
            ("grant_type", "client_credentials"),
            ("client_id", id),
            ("client_secret", secret),
            ("scope", &self.settings.catalog_scope),
        ];
        let url = self.settings.catalog_oauth_url.clone();
        let request =
            self.client.post(url.unwrap_or_else(|| format!("{}/v1/oauth/tokens", self.url)));
        let request = request
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(serde_urlencoded::to_string(form).map_err(IcebergError::invalid)?);
        let response = send(request, None).await?;
        // The body of a refusal may repeat the secret.
        let granted: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        granted["access_token"].as_str().map(str::to_owned).ok_or_else(|| {
            let status = response.status;
            IcebergError::unavailable(format!(
                "no token ({status}): check iceberg.catalog_credential"
            ))
        })
    }
}

fn is_https(setting: &str, url: &str) -> Result<bool, String> {
    let is_plain =
        |url: &Url| url.username().is_empty() && url.password().is_none() && url.query().is_none();
    match Url::parse(url).ok().filter(is_plain).as_ref().map(Url::scheme) {
        Some("https") => Ok(true),
        Some("http") => Ok(false),
        _ => Err(format!(
            "{setting}: expected http://HOST/PATH or https://HOST/PATH, without a user or a query"
        )),
    }
}

async fn send(mut request: RequestBuilder, token: Option<&str>) -> IcebergResult<CatalogResponse> {
    let failed = |error: reqwest::Error| {
        let causes =
            std::iter::successors(Some(&error as &dyn std::error::Error), |error| error.source());
        let cause = causes.last().map(ToString::to_string).unwrap_or_default();
        IcebergError::unavailable(format!("the catalog does not answer: {cause}"))
    };
    if let Some(token) = token {
        request = request.bearer_auth(token);
    }
    let mut response = request.send().await.map_err(failed)?;
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(failed)? {
        body.extend_from_slice(&chunk);
        if body.len() > CATALOG_RESPONSE_BYTES_MAX {
            let text = format!(
                "a response of the catalog has more than {CATALOG_RESPONSE_BYTES_MAX} bytes"
            );
            return Err(IcebergError::unavailable(text));
        }
    }
    Ok(CatalogResponse { status: response.status(), body })
}

impl CatalogResponse {
    fn checked(&self) -> IcebergResult<()> {
        if self.status.is_success() {
            return Ok(());
        }
        let body: Value = serde_json::from_slice(&self.body).unwrap_or_default();
        let reason = printable(body["error"]["message"].as_str().unwrap_or_default());
        let text = format!("the catalog answers {}: {reason:.500}", self.status);
        Err(match self.status {
            StatusCode::CONFLICT => IcebergError::conflict(text),
            _ => IcebergError::unavailable(text),
        })
    }

    fn json<T: for<'a> Deserialize<'a>>(&self) -> IcebergResult<T> {
        self.checked()?;
        serde_json::from_slice(&self.body).map_err(|error| {
            IcebergError::unavailable(format!("cannot read the catalog's response: {error}"))
        })
    }

    fn table(&self) -> IcebergResult<LoadedTable> {
        #[derive(Deserialize)]
        #[serde(rename_all = "kebab-case")]
        struct CatalogEntry {
            metadata_location: String,
            metadata: TableMetadata,
        }
        let CatalogEntry { metadata_location, metadata } = self.json()?;
        Ok(LoadedTable { metadata_location, metadata })
    }
}

/// One table of that catalog. A table of its name at another location is somebody else's.
pub(crate) struct ExternalTable {
    catalog: Arc<ExternalCatalog>,
    /// Its Iceberg namespace has this name.
    namespace: NamespaceName,
    name: String,
    location: String,
}

impl ExternalTable {
    fn path(&self) -> String {
        format!("/{}/tables/{}", self.namespace, utf8_percent_encode(&self.name, RESERVED))
    }

    /// The table of its name, whoever has created it.
    async fn namesake(&self) -> IcebergResult<Option<LoadedTable>> {
        let response = self.catalog.call(Method::GET, &self.path(), None).await?;
        (response.status != StatusCode::NOT_FOUND).then(|| response.table()).transpose()
    }

    fn is_own(&self, table: &LoadedTable) -> bool {
        table.metadata.location.trim_end_matches('/') == self.location
    }

    /// Removes it from the catalog, and leaves its files.
    pub async fn remove(&self) -> IcebergResult<()> {
        if self.namesake().await?.is_some_and(|table| self.is_own(&table)) {
            self.catalog.call(Method::DELETE, &self.path(), None).await?.checked()?;
        }
        Ok(())
    }
}

#[async_trait]
impl TableCatalog for ExternalTable {
    async fn load(&self) -> IcebergResult<Option<LoadedTable>> {
        match self.namesake().await? {
            Some(table) if !self.is_own(&table) => Err(IcebergError::invalid(format!(
                "the catalog has another table {}.{}: rename or drop it there",
                self.namespace, self.name
            ))),
            own => Ok(own),
        }
    }

    async fn create(&self, table: &NewTable) -> IcebergResult<LoadedTable> {
        let mut body = json!(table);
        body["name"] = self.name.clone().into();
        let path = format!("/{}", self.namespace);
        if self.catalog.call(Method::GET, &path, None).await?.status == StatusCode::NOT_FOUND {
            let namespace = json!({"namespace": [self.namespace.as_str()], "properties": {}});
            let created = self.catalog.call(Method::POST, "", Some(&namespace)).await?;
            if created.status != StatusCode::CONFLICT {
                created.checked()?;
            }
        }
        self.catalog.call(Method::POST, &format!("{path}/tables"), Some(&body)).await?.table()
    }

    async fn commit(&self, _: &LoadedTable, change: &TableChange) -> IcebergResult<LoadedTable> {
        self.catalog.call(Method::POST, &self.path(), Some(&json!(change))).await?.table()
    }
}
