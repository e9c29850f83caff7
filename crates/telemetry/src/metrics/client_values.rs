//! Values that clients choose, with labels of their choice: the one metric whose series others add.
//!
//! Their memory is bounded: a client has so many bytes, those of one address together half of all bytes and places, and what finds no
//! room is left out. All values of a client go together, when it has not renewed them in time.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_model::ClientKey;
use parking_lot::Mutex;
use prometheus::Registry;
use prometheus::core::{Collector, Desc};
use prometheus::proto::{Gauge, LabelPair, Metric as Sample, MetricFamily, MetricType};
use tokio::time::Instant;

use super::define::{Definition, Metric};
use super::handle::{REGISTERS, registered};
use crate::limits::{CLIENT_VALUES_BYTES_MAX, CLIENT_VALUES_CLIENTS_MAX, CLIENT_VALUES_OF_ONE_MAX};

/// The values of all clients. Clones share them.
#[derive(Clone, Debug)]
pub struct ClientValues {
    description: Desc,
    clients: Arc<Mutex<BTreeMap<String, StoredReport>>>,
}

/// The values of one client.
#[derive(Clone, Debug)]
pub struct ClientReport {
    /// The process of the client, unlike any other.
    pub instance: String,
    /// Its client id, which many may have.
    pub client_id: String,
    /// Clients with the same key share their bytes.
    pub key: ClientKey,
    /// The time when the values go.
    pub expires_at: Instant,
    /// The values.
    pub values: BTreeMap<ClientSeries, f64>,
}

/// A metric of a client with its attributes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientSeries {
    metric: String,
    attributes: BTreeMap<String, String>,
}

#[derive(Debug)]
struct StoredReport {
    report: ClientReport,
    bytes: usize,
}

impl ClientSeries {
    /// A series. The names of attributes become those of labels.
    pub fn new<'a>(metric: &str, attributes: impl Iterator<Item = (&'a str, &'a str)>) -> Self {
        let attributes =
            attributes.map(|(name, value)| (label_name(name), ottla_model::printable(value)));
        Self { metric: ottla_model::printable(metric), attributes: attributes.collect() }
    }

    /// The memory of a value, roughly.
    fn bytes(&self) -> usize {
        const PART: usize = size_of::<(String, String)>();
        let texts = self.attributes.iter().map(|(name, value)| PART + name.len() + value.len());
        size_of::<(Self, f64)>() + self.metric.len() + texts.sum::<usize>()
    }
}

/// A valid name that no other label of the metric has.
fn label_name(attribute: &str) -> String {
    let legal = |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '_' };
    let name: String = attribute.chars().map(legal).collect();
    let is_taken = ["client_id", "client_instance_id", "metric"].contains(&name.as_str());
    let begins_well = name.starts_with(|c: char| c.is_ascii_lowercase());
    if is_taken || !begins_well { format!("attribute_{name}") } else { name }
}

impl ClientValues {
    /// Replaces the values of a client. Returns how many found no room.
    pub fn replace(&self, mut report: ClientReport) -> usize {
        let now = Instant::now();
        let mut clients = self.clients.lock();
        clients.retain(|instance, known| {
            known.report.expires_at > now && *instance != report.instance
        });
        let (mut of_all, mut of_address, mut same_address) = (0, 0, 0);
        for known in clients.values() {
            of_all += known.bytes;
            // All users of a namespace have one share, because its administrator can create more.
            if known.report.key.tenant() == report.key.tenant() {
                of_address += known.bytes;
                same_address += 1;
            }
        }
        if clients.len() >= CLIENT_VALUES_CLIENTS_MAX
            || same_address >= CLIENT_VALUES_CLIENTS_MAX / 2
        {
            return report.values.len();
        }
        let free = CLIENT_VALUES_OF_ONE_MAX
            .min(CLIENT_VALUES_BYTES_MAX.saturating_sub(of_all))
            .min((CLIENT_VALUES_BYTES_MAX / 2).saturating_sub(of_address));
        let (pushed, mut bytes) = (report.values.len(), 0);
        report.values.retain(|series, _| {
            let with_it = bytes + series.bytes();
            let fits = with_it <= free;
            if fits {
                bytes = with_it;
            }
            fits
        });
        let dropped = pushed - report.values.len();
        if !report.values.is_empty() {
            clients.insert(report.instance.clone(), StoredReport { report, bytes });
        }
        dropped
    }
}

impl Collector for ClientValues {
    fn desc(&self) -> Vec<&Desc> {
        vec![&self.description]
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let now = Instant::now();
        let mut clients = self.clients.lock();
        clients.retain(|_, known| known.report.expires_at > now);
        let mut family = MetricFamily::default();
        family.set_name(self.description.fq_name.clone());
        family.set_help(self.description.help.clone());
        family.set_field_type(MetricType::GAUGE);
        family.set_metric(clients.values().flat_map(|known| samples(&known.report)).collect());
        vec![family]
    }
}

fn samples(report: &ClientReport) -> impl Iterator<Item = Sample> {
    let label = |name: &str, value: &str| {
        let mut label = LabelPair::default();
        label.set_name(name.to_owned());
        label.set_value(value.to_owned());
        label
    };
    report.values.iter().map(move |(series, value)| {
        let mut labels = vec![
            label("client_id", &ottla_model::printable(&report.client_id)),
            label("client_instance_id", &report.instance),
            label("metric", &series.metric),
        ];
        labels.extend(series.attributes.iter().map(|(name, value)| label(name, value)));
        let mut gauge = Gauge::default();
        gauge.set_value(*value);
        let mut sample = Sample::from_gauge(gauge);
        sample.set_label(labels);
        sample
    })
}

impl Metric for ClientValues {
    const KIND: &'static str = "gauge";

    fn register(registry: &Registry, definition: &Definition) -> Self {
        let labels = definition.labels.iter().map(|label| (*label).to_owned()).collect();
        let description =
            Desc::new(definition.name.to_owned(), definition.help(), labels, Default::default());
        let description = description.expect(REGISTERS);
        registered(registry, Self { description, clients: Arc::default() })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::Metrics;

    const LIFE: Duration = Duration::from_secs(60);

    fn report(instance: &str, address: u8, values: usize) -> ClientReport {
        let series = |at: usize| {
            let partition = at.to_string();
            let attributes = [("partition", partition.as_str()), ("client-id", "x")];
            ClientSeries::new("queue.size", attributes.into_iter())
        };
        ClientReport {
            instance: instance.to_owned(),
            client_id: "orders".to_owned(),
            key: ClientKey::of_address([10, 0, 0, address].into()),
            expires_at: Instant::now() + LIFE,
            values: (0..values).map(|at| (series(at), at as f64)).collect(),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn values_are_shown_until_they_expire() {
        let metrics = Metrics::new();
        assert_eq!(metrics.clients.values.replace(report("a", 1, 3)), 0);
        assert_eq!(metrics.clients.values.replace(report("a", 1, 2)), 0);
        let shown = metrics.render();
        let second = r#"ottla_client_metric{client_id="orders",client_instance_id="a",metric="queue.size",attribute_client_id="x",partition="1"} 1"#;
        assert!(shown.contains(second), "{shown}");
        assert!(!shown.contains(r#"partition="2""#), "the report before was replaced");
        tokio::time::advance(LIFE).await;
        assert!(!metrics.render().contains("ottla_client_metric{"));
    }

    #[tokio::test(start_paused = true)]
    async fn neither_a_client_nor_an_address_takes_all_memory() {
        let values = Metrics::new().clients.values.clone();
        let many =
            2 * CLIENT_VALUES_OF_ONE_MAX / report("a", 1, 1).values.keys().next().unwrap().bytes();
        let dropped = values.replace(report("a", 1, many));
        assert!((many / 3..2 * many / 3).contains(&dropped), "{dropped} of {many}");
        let clients = CLIENT_VALUES_BYTES_MAX / CLIENT_VALUES_OF_ONE_MAX;
        for at in 0..clients {
            values.replace(report(&at.to_string(), 1, many));
        }
        assert_eq!(values.replace(report("one more", 1, 10)), 10);
        assert_eq!(values.replace(report("elsewhere", 2, 10)), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn the_number_of_clients_is_bounded() {
        let values = Metrics::new().clients.values.clone();
        for at in 0..CLIENT_VALUES_CLIENTS_MAX {
            assert_eq!(values.replace(report(&at.to_string(), (at % 200) as u8, 1)), 0);
        }
        assert_eq!(values.replace(report("one more", 1, 1)), 1);
        assert_eq!(values.replace(report("0", 0, 2)), 0, "a known client renews its values");
    }
}
