//! Responses to a request for the wrong region.
//!
//! S3 names the right region in a header, which `object_store` drops. So such a response is replaced by an
//! error that has the region in its message.

use async_trait::async_trait;
use http::StatusCode;
use object_store::client::{HttpClient, HttpError, HttpRequest, HttpResponse, HttpService};

use crate::advice::{BUCKET_IS_IN, leading_region};

/// The codes of a status 400 that can be about the region.
const CODES: [&str; 3] =
    ["AuthorizationHeaderMalformed", "InvalidRegion", "IllegalLocationConstraintException"];

/// See the module.
#[derive(Debug)]
pub(super) struct RegionErrors {
    client: HttpClient,
    /// The region that requests are signed for.
    region: String,
}

impl RegionErrors {
    pub(super) fn new(client: HttpClient, region: &str) -> Self {
        Self { client, region: region.to_owned() }
    }

    /// The code and message for a response that is about the region. `header` is `x-amz-bucket-region`.
    fn explain(&self, is_redirect: bool, header: Option<&str>, body: &str) -> Option<String> {
        let after = |words| body.split_once(words).map(|(_, rest)| rest);
        let named = [header, after("<Region>"), after("expecting ")];
        let right = named.into_iter().flatten().find_map(leading_region);
        let code = match is_redirect {
            true => "PermanentRedirect",
            // The response to a HEAD has no body.
            false if body.is_empty() => CODES[0],
            false => CODES.into_iter().find(|code| body.contains(code))?,
        };
        let message = match right {
            Some(right) if right != self.region => format!(
                "{BUCKET_IS_IN}{right}, not in {}; set object_store.region to {right}",
                self.region
            ),
            _ if !is_redirect => return None,
            Some(right) => format!("{BUCKET_IS_IN}{right}, which this endpoint does not serve"),
            None => format!("the bucket is not in region {}, or not at this endpoint", self.region),
        };
        Some(format!("<Error><Code>{code}</Code><Message>{message}</Message></Error>"))
    }
}

#[async_trait]
impl HttpService for RegionErrors {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let response = self.client.execute(request).await?;
        // The client has followed a redirect with a location.
        let is_redirect = matches!(response.status().as_u16(), 301 | 307);
        if !is_redirect && response.status() != StatusCode::BAD_REQUEST {
            return Ok(response);
        }
        let (head, body) = response.into_parts();
        let body = body.bytes().await?;
        let header = head.headers.get("x-amz-bucket-region").and_then(|value| value.to_str().ok());
        let Some(error) = self.explain(is_redirect, header, &String::from_utf8_lossy(&body)) else {
            return Ok(HttpResponse::from_parts(head, body.into()));
        };
        let mut response = HttpResponse::new(error.into());
        *response.status_mut() = StatusCode::BAD_REQUEST;
        Ok(response)
    }
}
