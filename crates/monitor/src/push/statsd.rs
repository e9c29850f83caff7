//! StatsD over UDP.
//!
//! A counter is sent as its increase, and a histogram as the counters `_bucket`, `_count` and `_sum`. StatsD's counters
//! are whole numbers, so a fraction waits for a later push.

use std::collections::BTreeMap;
use std::time::Duration;

use cadence::prelude::{Counted as _, Gauged as _};
use cadence::{Metric, MetricBuilder, NopMetricSink, StatsdClient};
use ottla_env::delay;
use ottla_env::net::DatagramSender;
use ottla_model::HostPort;
use ottla_telemetry::metrics::{SampledMetric, SampledSeries, SampledValue};

use super::PushSource;
use crate::limits::DATAGRAM_BYTES_MAX;

/// The datagrams between two pauses. A receiver's default buffer holds about ninety.
const BURST_DATAGRAMS: usize = 16;
const BURST_PAUSE: Duration = Duration::from_millis(5);

/// See the module.
#[derive(Clone, Debug)]
pub struct StatsdReceiver {
    address: HostPort,
    has_tags: bool,
    /// The totals of the counters at the previous push.
    sent: BTreeMap<String, u64>,
}

impl StatsdReceiver {
    /// Without tags, the values of labels become parts of the name.
    pub fn new(address: HostPort, has_tags: bool) -> Self {
        Self { address, has_tags, sent: BTreeMap::new() }
    }

    pub(super) async fn push(
        &mut self,
        source: &PushSource,
        sampled: &[SampledMetric],
    ) -> Result<(), String> {
        let socket = DatagramSender::connect(&self.address.host, self.address.port).await;
        let socket = socket.map_err(|error| error.to_string())?;
        let mut lines = StatsdLines::new(self.has_tags, &self.sent);
        for SampledMetric { name, series, .. } in sampled {
            for one in series {
                lines.add(name, [("cluster", &source.cluster), ("node", &source.node)], one);
                tokio::task::consume_budget().await;
            }
        }
        let StatsdLines { datagrams, totals, .. } = lines;
        // Before the sends: an increase that is lost is better than one that counts twice.
        self.sent = totals;
        for burst in datagrams.chunks(BURST_DATAGRAMS) {
            for datagram in burst {
                socket.send(datagram.as_bytes()).await.map_err(|error| error.to_string())?;
            }
            delay(BURST_PAUSE).await;
        }
        Ok(())
    }
}

/// The lines of one push.
struct StatsdLines<'a> {
    /// It only formats: sockets belong to `ottla_env`.
    client: StatsdClient,
    has_tags: bool,
    sent: &'a BTreeMap<String, u64>,
    totals: BTreeMap<String, u64>,
    datagrams: Vec<String>,
}

impl<'a> StatsdLines<'a> {
    fn new(has_tags: bool, sent: &'a BTreeMap<String, u64>) -> Self {
        let client = StatsdClient::from_sink("", NopMetricSink);
        Self { client, has_tags, sent, totals: BTreeMap::new(), datagrams: Vec::new() }
    }

    fn add(&mut self, name: &str, source: [(&str, &str); 2], series: &SampledSeries) {
        let own = series.labels.iter().map(|(name, value)| (&**name, &**value));
        let labels: Vec<(&str, &str)> = source.into_iter().chain(own).collect();
        match &series.value {
            SampledValue::Counter(total) => self.count(name, &labels, *total as u64),
            // A sign would mean a change of the gauge.
            SampledValue::Gauge(value) if value.is_sign_negative() || !value.is_finite() => {}
            SampledValue::Gauge(value) => {
                let (key, tags) = self.spelled(name, &labels);
                self.append(line(self.client.gauge_with_tags(&key, *value), &tags));
            }
            SampledValue::Histogram { bounds, counts, sum } => {
                let mut below = 0;
                for (bound, count) in
                    bounds.iter().map(f64::to_string).chain(["inf".to_owned()]).zip(counts)
                {
                    below += count;
                    self.count(
                        &format!("{name}_bucket"),
                        &[&labels[..], &[("le", &bound)]].concat(),
                        below,
                    );
                }
                self.count(&format!("{name}_count"), &labels, below);
                self.count(&format!("{name}_sum"), &labels, *sum as u64);
            }
        }
    }

    fn count(&mut self, name: &str, labels: &[(&str, &str)], total: u64) {
        let series = format!("{name}{labels:?}");
        let increase = total.checked_sub(*self.sent.get(&series).unwrap_or(&0)).unwrap_or(total);
        self.totals.insert(series, total);
        if increase > 0 {
            let (key, tags) = self.spelled(name, labels);
            self.append(line(self.client.count_with_tags(&key, increase), &tags));
        }
    }

    /// The key and the tags of a series. The format has no escapes, and clients choose the names of groups.
    fn spelled<'l>(
        &self,
        name: &str,
        labels: &[(&'l str, &str)],
    ) -> (String, Vec<(&'l str, String)>) {
        let is_foreign = |one: char| {
            !(one.is_ascii_alphanumeric() || one == '-' || (one == '.' && self.has_tags))
        };
        let plain = |value: &str| {
            if value.is_empty() { "_".to_owned() } else { value.replace(is_foreign, "_") }
        };
        let tags = labels.iter().map(|(name, value)| (*name, plain(value)));
        match self.has_tags {
            true => (name.to_owned(), tags.collect()),
            false => (tags.fold(name.to_owned(), |key, (_, value)| key + "." + &value), Vec::new()),
        }
    }

    fn append(&mut self, line: String) {
        match self.datagrams.last_mut() {
            Some(last) if last.len() + line.len() < DATAGRAM_BYTES_MAX => {
                last.extend(["\n", &line])
            }
            _ => self.datagrams.push(line),
        }
    }
}

fn line<'m, T: Metric + From<String>>(
    builder: MetricBuilder<'m, '_, T>,
    tags: &'m [(&str, String)],
) -> String {
    let tagged = tags.iter().fold(builder, |builder, (name, value)| builder.with_tag(name, value));
    tagged.try_send().expect("the sink discards lines without an error").as_metric_str().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_counter_is_sent_as_its_increase_and_a_name_forges_no_line() {
        let mut sent = BTreeMap::new();
        for (has_tags, total, expected) in [
            (true, 5.5, "m:5|c|#cluster:c,node:1,group:a.b_x_1_c"),
            (true, 5.9, ""),
            (false, 7.0, "m.c.1.a_b_x_1_c:2|c"),
            (false, 3.0, "m.c.1.a_b_x_1_c:3|c"),
        ] {
            let (mut lines, labels) = (
                StatsdLines::new(has_tags, &sent),
                vec![("group".to_owned(), "a.b\nx:1|c".to_owned())],
            );
            lines.add(
                "m",
                [("cluster", "c"), ("node", "1")],
                &SampledSeries { labels, value: SampledValue::Counter(total) },
            );
            assert_eq!(lines.datagrams.concat(), expected);
            sent = lines.totals;
        }
    }
}
