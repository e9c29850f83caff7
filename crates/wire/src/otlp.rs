//! The metrics that Kafka clients push (KIP-714): `MetricsData` of OpenTelemetry, in Protocol Buffers.
//!
//! A client chooses the bytes, and a decoded message can be a hundred times larger than they are. So this reader
//! builds no message. It walks over the fields, and keeps the values of gauges and sums up to a number of them.
//!
//! ```text
//! MetricsData       1 ResourceMetrics, repeated
//! ResourceMetrics   2 ScopeMetrics, repeated
//! ScopeMetrics      2 Metric, repeated
//! Metric            1 name · 5 Gauge · 7 Sum
//! Gauge, Sum        1 NumberDataPoint, repeated · 2 temporality, of a Sum only
//! NumberDataPoint   4 double · 6 signed integer · 7 KeyValue, repeated
//! KeyValue          1 key · 2 AnyValue
//! AnyValue          1 text · 2 truth value · 3 integer · 4 double
//! ```
//!
//! Source: `opentelemetry/proto/metrics/v1/metrics.proto`.

use std::borrow::Cow;

use ottla_model::varint;
use thiserror::Error;

use crate::limits::{OTLP_ATTRIBUTES_MAX, OTLP_TEXT_BYTES_MAX};

/// A sum that counts from the push before it. Clients are asked for sums from their start.
const TEMPORALITY_DELTA: u64 = 1;

/// Bytes that are no Protocol Buffers message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the metrics are malformed")]
pub struct OtlpError;

/// The values of a push.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PushedPoints<'a> {
    /// The values, in the order of the message.
    pub points: Vec<MetricPoint<'a>>,
    /// Further values, and sums of another temporality.
    pub skipped: u64,
}

/// A value of a metric.
#[derive(Clone, Debug, PartialEq)]
pub struct MetricPoint<'a> {
    /// The name, for example `org.apache.kafka.producer.record.queue.time.avg`.
    pub metric: Cow<'a, str>,
    /// The subject of the value, for example a node.
    pub attributes: Vec<(Cow<'a, str>, Cow<'a, str>)>,
    /// The value. It is a number.
    pub value: f64,
}

/// Reads the values of a push, at most `points_max`.
///
/// # Errors
/// When the bytes are malformed.
pub fn read_points(payload: &[u8], points_max: usize) -> Result<PushedPoints<'_>, OtlpError> {
    let mut found = PushedPoints::default();
    for resource in messages(payload, 1) {
        for scope in messages(resource?, 2) {
            for metric in messages(scope?, 2) {
                found.add_metric(metric?, points_max)?;
            }
        }
    }
    Ok(found)
}

impl<'a> PushedPoints<'a> {
    fn add_metric(&mut self, metric: &'a [u8], points_max: usize) -> Result<(), OtlpError> {
        let (mut name, mut data) = (Cow::default(), None);
        for field in Fields(metric) {
            match field? {
                (1, ProtoValue::Bytes(bytes)) => name = text(bytes),
                (5 | 7, ProtoValue::Bytes(bytes)) => data = Some(bytes),
                _ => {}
            }
        }
        let Some(data) = data else { return Ok(()) };
        let temporality = Fields(data).find_map(|field| match field {
            Ok((2, ProtoValue::Number(temporality))) => Some(temporality),
            _ => None,
        });
        for point in messages(data, 1) {
            let point = point?;
            if temporality == Some(TEMPORALITY_DELTA) || self.points.len() >= points_max {
                self.skipped += 1;
                continue;
            }
            let (value, attributes) = number_point(point)?;
            // Clients send averages of nothing, too.
            if let Some(value) = value.filter(|value| !value.is_nan()) {
                self.points.push(MetricPoint { metric: name.clone(), attributes, value });
            }
        }
        Ok(())
    }
}

type Attributes<'a> = Vec<(Cow<'a, str>, Cow<'a, str>)>;

fn number_point(point: &[u8]) -> Result<(Option<f64>, Attributes<'_>), OtlpError> {
    let (mut value, mut attributes) = (None, Vec::new());
    for field in Fields(point) {
        match field? {
            (4, ProtoValue::Number(bits)) => value = Some(f64::from_bits(bits)),
            (6, ProtoValue::Number(bits)) => value = Some(bits.cast_signed() as f64),
            (7, ProtoValue::Bytes(bytes)) if attributes.len() < OTLP_ATTRIBUTES_MAX => {
                attributes.push(attribute(bytes)?);
            }
            _ => {}
        }
    }
    Ok((value, attributes))
}

fn attribute(bytes: &[u8]) -> Result<(Cow<'_, str>, Cow<'_, str>), OtlpError> {
    let (mut key, mut value) = (Cow::default(), Cow::default());
    for field in Fields(bytes) {
        match field? {
            (1, ProtoValue::Bytes(bytes)) => key = text(bytes),
            (2, ProtoValue::Bytes(bytes)) => value = any_value(bytes)?,
            _ => {}
        }
    }
    Ok((key, value))
}

/// A value as text. Lists of values are empty: no client sends any.
fn any_value(bytes: &[u8]) -> Result<Cow<'_, str>, OtlpError> {
    let mut value = Cow::default();
    for field in Fields(bytes) {
        value = match field? {
            (1, ProtoValue::Bytes(bytes)) => text(bytes),
            (2, ProtoValue::Number(truth)) => Cow::Owned((truth != 0).to_string()),
            (3, ProtoValue::Number(integer)) => Cow::Owned(integer.cast_signed().to_string()),
            (4, ProtoValue::Number(bits)) => Cow::Owned(f64::from_bits(bits).to_string()),
            _ => value,
        };
    }
    Ok(value)
}

/// The beginning of a text. A malformed one is copied for every value, so it must be short before.
fn text(bytes: &[u8]) -> Cow<'_, str> {
    String::from_utf8_lossy(&bytes[..bytes.len().min(OTLP_TEXT_BYTES_MAX)])
}

/// The messages in a field of a message.
fn messages(message: &[u8], number: u64) -> impl Iterator<Item = Result<&[u8], OtlpError>> {
    Fields(message).filter_map(move |field| match field {
        Ok((at, ProtoValue::Bytes(bytes))) if at == number => Some(Ok(bytes)),
        Ok(_) => None,
        Err(error) => Some(Err(error)),
    })
}

/// The fields of a message: number and value. Ends behind an error.
struct Fields<'a>(&'a [u8]);

enum ProtoValue<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

impl<'a> Iterator for Fields<'a> {
    type Item = Result<(u64, ProtoValue<'a>), OtlpError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.0.is_empty() {
            return None;
        }
        let field = self.field();
        if field.is_err() {
            self.0 = &[];
        }
        Some(field)
    }
}

impl<'a> Fields<'a> {
    fn field(&mut self) -> Result<(u64, ProtoValue<'a>), OtlpError> {
        let key = self.varint()?;
        let value = match key & 7 {
            0 => ProtoValue::Number(self.varint()?),
            1 => ProtoValue::Number(self.fixed(8)?),
            2 => {
                let length = usize::try_from(self.varint()?).map_err(|_| OtlpError)?;
                ProtoValue::Bytes(self.take(length)?)
            }
            5 => ProtoValue::Number(self.fixed(4)?),
            _ => return Err(OtlpError),
        };
        Ok((key >> 3, value))
    }

    fn varint(&mut self) -> Result<u64, OtlpError> {
        varint::take(&mut self.0).ok_or(OtlpError)
    }

    /// A number of `length` bytes, the lowest first.
    fn fixed(&mut self, length: usize) -> Result<u64, OtlpError> {
        let bytes = self.take(length)?;
        Ok(bytes.iter().rev().fold(0, |value, byte| value << 8 | u64::from(*byte)))
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8], OtlpError> {
        let (taken, rest) = self.0.split_at_checked(length).ok_or(OtlpError)?;
        self.0 = rest;
        Ok(taken)
    }
}

/// A push of one value, of a node.
#[cfg(any(test, feature = "testing"))]
pub fn example(metric: &str, value: f64, node: &str) -> Vec<u8> {
    let attribute = [field(1, b"node_id"), field(2, &field(1, node.as_bytes()))].concat();
    let point = [&[4 << 3 | 1][..], &value.to_le_bytes(), &field(7, &attribute)].concat();
    let metric = [field(1, metric.as_bytes()), field(5, &field(1, &point))].concat();
    field(1, &field(2, &field(2, &metric)))
}

/// A field with few bytes.
#[cfg(any(test, feature = "testing"))]
fn field(number: u8, bytes: &[u8]) -> Vec<u8> {
    assert!(bytes.len() < 0x80, "its length has one byte");
    [&[number << 3 | 2, bytes.len() as u8], bytes].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn double(value: f64) -> Vec<u8> {
        [&[4 << 3 | 1][..], &value.to_le_bytes()].concat()
    }

    /// A push of one metric: `kind` is 5 for a gauge and 7 for a sum.
    fn push(name: &str, kind: u8, data: &[u8]) -> Vec<u8> {
        let metric = [field(1, name.as_bytes()), field(kind, data)].concat();
        field(1, &field(2, &field(2, &metric)))
    }

    #[test]
    fn gauges_and_sums_are_read_with_their_attributes() {
        let node = [field(1, b"node_id"), field(2, &[3 << 3, 7])].concat();
        let gauge = field(1, &[double(2.5), field(7, &node)].concat());
        let integer = [&[6 << 3 | 1][..], &(-3_i64).to_le_bytes()].concat();
        let sum = [field(1, &integer), vec![2 << 3, 2], vec![3 << 3, 1]].concat();
        let payload = [push("latency", 5, &gauge), push("total", 7, &sum)].concat();
        let read = read_points(&payload, 10).unwrap();
        assert_eq!(read.skipped, 0);
        let [latency, total] = read.points.as_slice() else { panic!("{read:?}") };
        assert_eq!((&*latency.metric, latency.value), ("latency", 2.5));
        assert_eq!(latency.attributes, [("node_id".into(), "7".into())]);
        assert_eq!((&*total.metric, total.value, total.attributes.len()), ("total", -3.0, 0));
    }

    #[test]
    fn deltas_and_further_values_are_counted_and_no_number_is_left_out() {
        let delta = [field(1, &double(1.0)), vec![2 << 3, 1]].concat();
        assert_eq!(read_points(&push("d", 7, &delta), 10).unwrap().skipped, 1);
        let three: Vec<u8> = (0..3).flat_map(|_| field(1, &double(1.0))).collect();
        let read = push("many", 5, &three);
        let read = read_points(&read, 2).unwrap();
        assert_eq!((read.points.len(), read.skipped), (2, 1));
        let nothing = push("avg", 5, &field(1, &double(f64::NAN)));
        assert_eq!(read_points(&nothing, 10).unwrap(), PushedPoints::default());
    }

    #[test]
    fn no_beginning_of_a_message_panics() {
        let payload = example("latency", 2.5, "1");
        assert_eq!(read_points(&payload, 10).unwrap().points.len(), 1);
        for end in 1..payload.len() {
            assert_eq!(read_points(&payload[..end], 10), Err(OtlpError), "{end}");
        }
        assert_eq!(read_points(&[0xff; 40], 10), Err(OtlpError));
    }
}
