//! The parts that all resources of v3 share: a kind, a URL, a name, and links to others.

use std::fmt::Display;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use schemars::JsonSchema;
use serde::Serialize;

/// All but the unreserved characters of RFC 3986.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

pub(super) fn escaped(name: &str) -> impl Display {
    utf8_percent_encode(name, ESCAPED)
}

/// The URL and the name of a resource.
#[derive(Clone, Serialize, JsonSchema)]
pub(super) struct ResourcePlace {
    /// The URL of the resource.
    #[serde(rename = "self")]
    pub url: String,
    /// Its name, which is the same at every broker.
    #[serde(rename = "resource_name", skip_serializing_if = "Option::is_none")]
    name: Option<String>,
}

impl ResourcePlace {
    pub fn of_cluster(base_url: &str, id: &str) -> Self {
        Self {
            url: format!("{base_url}/v3/clusters/{id}"),
            name: Some(format!("crn:///kafka={id}")),
        }
    }

    /// A resource without a name.
    pub fn at(url: String) -> Self {
        Self { url, name: None }
    }

    /// A member of a collection, such as `topics`. Its name has the singular.
    pub fn child(&self, collection: &str, id: impl Display) -> Self {
        let id = id.to_string();
        let singular = collection.strip_suffix('s').unwrap_or(collection);
        Self {
            url: format!("{}/{collection}/{}", self.url, escaped(&id)),
            name: self.name.as_ref().map(|name| format!("{name}/{singular}={id}")),
        }
    }

    /// A resource or a collection below this one, without an id.
    pub fn part(&self, path: &str) -> Self {
        Self {
            url: format!("{}/{path}", self.url),
            name: self.name.as_ref().map(|name| format!("{name}/{path}")),
        }
    }

    pub fn link(self) -> ResourceLink {
        ResourceLink { related: self.url }
    }
}

/// A link to another resource.
#[derive(Serialize, JsonSchema)]
pub(super) struct ResourceLink {
    /// Its URL.
    related: String,
}

/// The first fields of every resource.
#[derive(Serialize, JsonSchema)]
pub(super) struct ResourceHead {
    /// The type of the resource.
    pub kind: &'static str,
    pub metadata: ResourcePlace,
    pub cluster_id: String,
}

/// A list of resources.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "{T}List")]
pub(super) struct ResourceList<T> {
    /// The type of the list.
    pub kind: &'static str,
    pub metadata: ResourceListPlace,
    pub data: Vec<T>,
}

/// The URL of a list.
#[derive(Serialize, JsonSchema)]
pub(super) struct ResourceListPlace {
    #[serde(rename = "self")]
    pub url: String,
    /// Always null: a list has one page.
    pub next: Option<String>,
}
