//! OTLP over HTTP with protobuf. Counters and histograms are cumulative, so a lost request loses no count.
//!
//! A receiver that drops points still answers 200, with a `partial_success`. Those points are not sent again.

use opentelemetry_proto::tonic::collector::metrics::v1::{
    ExportMetricsServiceRequest, ExportMetricsServiceResponse,
};
use opentelemetry_proto::tonic::common::v1::{AnyValue, InstrumentationScope, KeyValue, any_value};
use opentelemetry_proto::tonic::metrics::v1::metric::Data;
use opentelemetry_proto::tonic::metrics::v1::{
    AggregationTemporality, Gauge, Histogram, HistogramDataPoint, Metric, NumberDataPoint,
    ResourceMetrics, ScopeMetrics, Sum, number_data_point,
};
use opentelemetry_proto::tonic::resource::v1::Resource;
use ottla_model::{SOFTWARE_VERSION, TimestampMs, outside_reason};
use ottla_telemetry::metrics::{SampledMetric, SampledSeries, SampledValue};
use percent_encoding::percent_decode_str;
use prost::Message as _;
use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use reqwest::redirect::Policy;
use reqwest::{Client, Response, Url};

use super::{PushReceipt, PushSource};
use crate::limits::{OTLP_REASON_BYTES_MAX, OTLP_RESPONSE_BYTES_MAX, OTLP_SERIES_MAX};

const PATH: &str = "/v1/metrics";

/// See the module.
#[derive(Clone, Debug)]
pub struct OtlpReceiver {
    client: Client,
    url: Url,
    /// The values of the headers, which no reason may repeat.
    headers: Vec<HeaderValue>,
}

impl OtlpReceiver {
    /// Checks the settings without sending a request. No error repeats them: they may have a secret.
    pub fn new(endpoint: &str, headers: &str) -> Result<Self, String> {
        let is_plain = |url: &Url| {
            url.username().is_empty() && url.password().is_none() && url.query().is_none()
        };
        let url = Url::parse(endpoint)
            .ok()
            .filter(|url| matches!(url.scheme(), "http" | "https") && is_plain(url));
        let mut url = url.ok_or(
            "monitoring.otlp_endpoint: expected a URL such as http://collector:4318; credentials \
             belong in monitoring.otlp_headers",
        )?;
        url.set_path(&format!("{}{PATH}", url.path().trim_end_matches('/').trim_end_matches(PATH)));
        let header = |pair: &str| {
            let (name, value) = pair.split_once('=')?;
            // The spelling of OTEL_EXPORTER_OTLP_HEADERS.
            let decoded = |text: &str| percent_decode_str(text.trim()).collect::<Vec<u8>>();
            let mut value = HeaderValue::from_bytes(&decoded(value)).ok()?;
            value.set_sensitive(true);
            Some((HeaderName::from_bytes(&decoded(name)).ok()?, value))
        };
        let headers: Option<HeaderMap> =
            headers.split([',', '\n']).filter(|pair| !pair.trim().is_empty()).map(header).collect();
        let headers =
            headers.ok_or("monitoring.otlp_headers: expected name=value, separated by commas and without control characters")?;
        let values = headers.values().cloned().collect();
        let mut client =
            Client::builder().redirect(Policy::none()).user_agent("ottla").default_headers(headers);
        if url.scheme() == "http" {
            // The system may have no authorities, and a proxy is for the way out of the network.
            client = client.tls_certs_only([]).no_proxy();
        }
        let client = client
            .build()
            .map_err(|error| format!("monitoring.otlp_endpoint: {}", cause(&error)))?;
        Ok(Self { client, url, headers: values })
    }

    pub(super) async fn push(
        &self,
        source: &PushSource,
        started: TimestampMs,
        sampled: &[SampledMetric],
    ) -> Result<PushReceipt, String> {
        let mut receipt = PushReceipt::default();
        let times = [started, source.clock.now()]
            .map(|time| time.0.unsigned_abs().saturating_mul(1_000_000));
        let (mut metrics, mut count) = (Vec::new(), 0);
        for SampledMetric { name, help, series } in sampled {
            for series in series.chunks(OTLP_SERIES_MAX) {
                if count + series.len() > OTLP_SERIES_MAX {
                    self.send(source, std::mem::take(&mut metrics), &mut receipt).await?;
                    count = 0;
                }
                count += series.len();
                metrics.push(Metric {
                    name: name.clone(),
                    description: help.clone(),
                    data: data(series, times),
                    ..Metric::default()
                });
            }
        }
        self.send(source, metrics, &mut receipt).await?;
        Ok(receipt)
    }

    async fn send(
        &self,
        source: &PushSource,
        metrics: Vec<Metric>,
        receipt: &mut PushReceipt,
    ) -> Result<(), String> {
        let attributes = vec![
            attribute("service.name", "ottla"),
            attribute("service.namespace", &source.cluster),
            attribute("service.instance.id", &source.node),
            attribute("service.version", SOFTWARE_VERSION),
        ];
        let scope = Some(InstrumentationScope { name: "ottla".to_owned(), ..Default::default() });
        let resource_metrics = vec![ResourceMetrics {
            resource: Some(Resource { attributes, ..Default::default() }),
            scope_metrics: vec![ScopeMetrics { scope, metrics, ..Default::default() }],
            ..Default::default()
        }];
        let body = ExportMetricsServiceRequest { resource_metrics }.encode_to_vec();
        let request =
            self.client.post(self.url.clone()).header(CONTENT_TYPE, "application/x-protobuf");
        let response = request.body(body).send().await.map_err(|error| cause(&error))?;
        let status = response.status();
        if !status.is_success() {
            return Err(format!("HTTP status {status}: {}", self.reason_in(response).await));
        }
        self.add_partial_success(&body_of(response, OTLP_RESPONSE_BYTES_MAX).await, receipt);
        Ok(())
    }

    /// Some receivers answer with another body, which reports nothing.
    fn add_partial_success(&self, body: &[u8], receipt: &mut PushReceipt) {
        let response = ExportMetricsServiceResponse::decode(body).unwrap_or_default();
        let Some(partial) = response.partial_success else { return };
        let rejected = u64::try_from(partial.rejected_data_points).unwrap_or(0);
        let is_first_rejection = rejected > 0 && receipt.rejected == 0;
        if is_first_rejection || receipt.message.is_empty() {
            receipt.message = self.without_secrets(&partial.error_message);
        }
        receipt.rejected = receipt.rejected.saturating_add(rejected);
    }

    /// The receiver's words: a collector sends a `Status`, and a proxy before it sends text.
    async fn reason_in(&self, response: Response) -> String {
        let body = body_of(response, OTLP_REASON_BYTES_MAX).await;
        let status = RefusalStatus::decode(&*body).ok().filter(|one| !one.message.is_empty());
        let text = status.map_or_else(|| String::from_utf8_lossy(&body).into(), |one| one.message);
        self.without_secrets(&text)
    }

    fn without_secrets(&self, text: &str) -> String {
        let values = self.headers.iter().filter_map(|value| value.to_str().ok());
        let secrets: Vec<&str> = values.filter_map(|value| value.rsplit(' ').next()).collect();
        outside_reason(text, &secrets)
    }
}

/// The beginning of a body.
async fn body_of(mut response: Response, bytes_max: usize) -> Vec<u8> {
    let mut body = Vec::new();
    while body.len() < bytes_max
        && let Ok(Some(chunk)) = response.chunk().await
    {
        body.extend_from_slice(&chunk);
    }
    body
}

/// The text of a `google.rpc.Status`.
#[derive(prost::Message)]
struct RefusalStatus {
    #[prost(string, tag = "2")]
    message: String,
}

fn data(
    series: &[SampledSeries],
    [start_time_unix_nano, time_unix_nano]: [u64; 2],
) -> Option<Data> {
    let (mut numbers, mut histograms) = (Vec::new(), Vec::new());
    for SampledSeries { labels, value } in series {
        let attributes = labels.iter().map(|(name, value)| attribute(name, value)).collect();
        match value {
            SampledValue::Counter(value) | SampledValue::Gauge(value) => {
                numbers.push(NumberDataPoint {
                    attributes,
                    start_time_unix_nano,
                    time_unix_nano,
                    value: Some(number_data_point::Value::AsDouble(*value)),
                    ..Default::default()
                })
            }
            SampledValue::Histogram { bounds, counts, sum } => {
                histograms.push(HistogramDataPoint {
                    attributes,
                    start_time_unix_nano,
                    time_unix_nano,
                    count: counts.iter().sum(),
                    sum: Some(*sum),
                    bucket_counts: counts.clone(),
                    explicit_bounds: bounds.clone(),
                    ..Default::default()
                })
            }
        }
    }
    let aggregation_temporality = AggregationTemporality::Cumulative.into();
    Some(match series.first()?.value {
        SampledValue::Counter(_) => {
            Data::Sum(Sum { data_points: numbers, aggregation_temporality, is_monotonic: true })
        }
        SampledValue::Gauge(_) => Data::Gauge(Gauge { data_points: numbers }),
        SampledValue::Histogram { .. } => {
            Data::Histogram(Histogram { data_points: histograms, aggregation_temporality })
        }
    })
}

fn attribute(key: &str, value: &str) -> KeyValue {
    let value = Some(AnyValue { value: Some(any_value::Value::StringValue(value.to_owned())) });
    KeyValue { key: key.to_owned(), value, ..Default::default() }
}

/// The innermost cause.
fn cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), cause)
}

#[cfg(test)]
mod tests {
    use opentelemetry_proto::tonic::collector::metrics::v1::ExportMetricsPartialSuccess;

    use super::*;

    #[test]
    fn an_endpoint_gets_its_path_once_and_no_error_shows_a_secret() {
        for endpoint in ["http://127.0.0.1:1/otlp/", "http://127.0.0.1:1/otlp/v1/metrics"] {
            let receiver = OtlpReceiver::new(endpoint, "authorization=Basic hush=, a=b").unwrap();
            assert_eq!(receiver.url.path(), "/otlp/v1/metrics");
            assert!(!format!("{receiver:?}").contains("hush"));
        }
        for (endpoint, headers) in
            [("localhost:4317", ""), ("http://a:hush@127.0.0.1", ""), ("http://127.0.0.1", "hush")]
        {
            assert!(!OtlpReceiver::new(endpoint, headers).unwrap_err().contains("hush"));
        }
    }

    #[test]
    fn every_escape_of_a_header_is_decoded_once() {
        let headers = "a=Basic%20dTpwdw%3D%3d,b=1%2C2+%2541,c=100%";
        let receiver = OtlpReceiver::new("http://127.0.0.1:1", headers).unwrap();
        assert_eq!(receiver.headers, ["Basic dTpwdw==", "1,2+%41", "100%"]);
        assert!(OtlpReceiver::new("http://127.0.0.1:1", "a=1%0D%0Ab:2").is_err());
    }

    #[test]
    fn rejected_points_add_up_and_their_reason_replaces_a_mere_warning() {
        let receiver = OtlpReceiver::new("http://127.0.0.1:1", "a=Bearer%20hush-hush").unwrap();
        let mut receipt = PushReceipt::default();
        receiver.add_partial_success(b"OK", &mut receipt);
        assert_eq!(receipt.outcome(), "ok");
        for (rejected_data_points, message, outcome) in
            [(0, "old", "ok"), (3, "limit of hush-hush", "rejected"), (4, "again", "rejected")]
        {
            let partial =
                ExportMetricsPartialSuccess { rejected_data_points, error_message: message.into() };
            let response = ExportMetricsServiceResponse { partial_success: Some(partial) };
            receiver.add_partial_success(&response.encode_to_vec(), &mut receipt);
            assert_eq!(receipt.outcome(), outcome);
        }
        assert_eq!(receipt.rejected, 7);
        assert!(receipt.message.starts_with("limit of") && !receipt.message.contains("hush"));
    }
}
