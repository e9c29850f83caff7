//! The one table of APIs. The broker serves these versions, and treats each request by the kind of
//! its API. ApiVersions, the shape check and the reference page come from the same entries. The
//! handlers are the broker's (`ottla_broker::api`).
//!
//! Advertised and served versions differ in one place: librdkafka needs a Produce range that begins
//! at 0, although no version below 3 exists any more (KAFKA-18659). Kafka does the same.

mod key;
mod table;

pub use key::ApiKey;
pub use table::{APIS, OWNED_API};

use std::collections::BTreeMap;
use std::fmt::Write;

use crate::owned::OWNED_KEY;
use crate::shape::Shape;

/// A range of versions, both ends included.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Versions {
    /// The lowest.
    pub min: i16,
    /// The highest.
    pub max: i16,
}

impl Versions {
    /// Whether the range includes `version`.
    pub fn contains(self, version: i16) -> bool {
        (self.min..=self.max).contains(&version)
    }
}

/// An API that is served.
#[derive(Clone, Copy, Debug)]
pub struct Api {
    /// Its key. The [private API](OWNED_API) has that of the API whose headers and treatment it shares.
    pub key: ApiKey,
    /// Its name in Kafka's documentation.
    pub name: &'static str,
    /// The versions that are answered.
    pub served: Versions,
    /// The versions that ApiVersions lists.
    pub advertised: Versions,
    /// The treatment of its requests.
    pub kind: ApiKind,
    /// The fields of its request, in every version.
    pub shape: Shape,
}

/// The treatment of a request by its connection, from the first bytes of its frame on.
///
/// | | Produce | Fetch | Rebalance | Call |
/// | --- | --- | --- | --- | --- |
/// | waits for the Produces before it | no | yes | yes | yes |
/// | the next request starts when | its batches are in the buffer | it waits for records | its response is ready | its response is ready |
/// | its frame holds memory of | the write path, until its batches are decided | `requests`, until it is decoded | `requests`, until it is decoded | `calls`, until its response is encoded |
/// | longest frame | Kafka's | 16 MiB | 16 MiB | 16 MiB |
/// | when its client leaves | it ends as if the client had stayed | it is answered with the records that there are | it is cancelled | it ends as if the client had stayed |
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ApiKind {
    /// Appends records.
    Produce,
    /// Waits for records.
    Fetch,
    /// Waits for the other members of its group.
    Rebalance,
    /// Reads or changes something in the control plane or the store, and waits for nobody else.
    /// Clients commit offsets or leave a group and close the connection without waiting for the
    /// response. And whether a topic exists must not depend on how long the client that created it
    /// stayed.
    Call,
}

impl Api {
    /// The API with this key; `None` when it is not served in any version.
    pub fn find(key: i16) -> Option<&'static Api> {
        let of_kafka = APIS.iter().find(|api| api.key as i16 == key);
        of_kafka.or((key == OWNED_KEY).then_some(&OWNED_API))
    }

    /// Whether it is the [private API](OWNED_API).
    pub fn is_private(&self) -> bool {
        self.name == OWNED_API.name
    }

    /// Whether this version's request header has tagged fields.
    pub fn request_is_flexible(&self, version: i16) -> bool {
        self.key.request_header_version(version) >= 2
    }

    /// Whether this version's response header has tagged fields.
    pub fn response_is_flexible(&self, version: i16) -> bool {
        self.key.response_header_version(version) >= 1
    }
}

/// The versions that Apache Kafka has: its name and version, then a line for each API with its key, its name and its
/// versions. The suite `differences` compares the file with a real Kafka, and renews it.
const OF_KAFKA: &str = include_str!("kafka.txt");

/// The reference page: a table in Markdown.
pub fn reference_page() -> String {
    let (kafka, lines) = OF_KAFKA.split_once('\n').unwrap_or_default();
    let of_kafka = lines.lines().filter_map(|line| {
        let mut fields = line.splitn(3, ' ');
        Some((fields.next()?.parse().ok()?, (fields.next()?, "–".to_owned(), fields.next()?)))
    });
    let mut rows: BTreeMap<i16, (&str, String, &str)> = of_kafka.collect();
    for api in APIS {
        let Versions { min, max } = api.served;
        let note = if api.advertised == api.served {
            String::new()
        } else {
            format!(" (advertised from {}, for librdkafka)", api.advertised.min)
        };
        let row = rows.entry(api.key as i16).or_insert((api.name, String::new(), "–"));
        row.1 = format!("{min}–{max}{note}");
    }
    let mut page = format!(
        "# Kafka APIs and versions\n\n\
         Generated from the table that the broker serves by, and from the answer of {kafka}. A request with an API or \
         version that Ottla lacks closes the connection, as in Kafka; only ApiVersions is always answered.\n\n\
         | Key | API | Ottla | {kafka} |\n| ---: | --- | --- | --- |\n",
    );
    for (key, (name, own, of_kafka)) in rows {
        // Writing to a String cannot fail.
        let _ = writeln!(page, "| {key} | {name} | {own} | {of_kafka} |");
    }
    page
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_is_sorted_and_within_the_versions_of_the_codec() {
        assert!(APIS.windows(2).all(|pair| (pair[0].key as i16) < (pair[1].key as i16)));
        for api in APIS {
            if let Some(known) = api.key.in_kafka_protocol().map(|key| key.valid_versions()) {
                let newest =
                    crate::codec::MessageCodec::request(api.key, api.served.max).struct_version;
                assert!(known.min <= api.served.min && newest <= known.max, "{}", api.name);
            }
            assert!(api.served.min <= api.served.max, "{}", api.name);
            assert_eq!(api.served.max, api.advertised.max, "{}", api.name);
            assert_eq!(format!("{:?}", api.key), api.name);
        }
    }

    #[test]
    fn every_api_of_both_is_served_up_to_kafkas_newest_version() {
        for line in OF_KAFKA.lines().skip(1) {
            let key = line.split(' ').next().unwrap().parse().unwrap();
            let Some(api) = Api::find(key) else { continue };
            let Versions { min, max } = api.advertised;
            assert_eq!(format!("{key} {} {min}–{max}", api.name), line);
        }
    }

    #[test]
    fn the_page_names_every_api() {
        let page = reference_page();
        for api in APIS {
            assert!(page.contains(&format!("| {} |", api.name)));
        }
    }
}
