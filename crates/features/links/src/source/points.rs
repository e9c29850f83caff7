//! The points of an Ottla, through its private API.

use std::collections::BTreeSet;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::ApiVersionsRequest;
use ottla_client::kafka::text;
use ottla_format::limits::{
    OWNED_KEY_BYTES_MAX, OWNED_VALUE_BYTES_MAX, TRANSACTIONAL_ID_BYTES_MAX,
};
use ottla_format::owned::{OwnedAnswer, OwnedCall};
use ottla_format::point::{ClusterPoint, PointOwner, PointQuery, PointVersion};
use ottla_model::{TopicId, TopicName};
use ottla_wire::owned::{OWNED_KEY, OWNED_SOFTWARE, OWNED_VERSION, OwnedRequest};

use super::{SourceCluster, SourceConnection, check_source_code};
use crate::error::{LinkError, LinkResult};
use crate::limits::POINT_PAGES_MAX;

/// The first version of ApiVersions that names the client's software.
const WITH_SOFTWARE: i16 = 3;

/// All pages of a point.
pub struct SourcePoint {
    /// It has the version of the first page and the ends of the last one, so no position is ahead of its records.
    pub point: ClusterPoint,
    /// Whether it had only one page.
    pub is_of_one_state: bool,
}

impl SourceCluster {
    /// The source's present point, without the values of a known one. `None`: the source offers no points.
    pub async fn point(&mut self, known: PointVersion) -> LinkResult<Option<SourcePoint>> {
        let mut connection = self.take(None).await?;
        let found = connection.point(known).await?;
        self.give_back(connection);
        let Some(mut found) = found else { return Ok(None) };
        let link = &self.link;
        found
            .point
            .groups
            .retain(|copy| link.settings.copies_groups() && link.groups.has(copy.group.as_str()));
        if !link.settings.prefix.is_empty() {
            // They name topics without the prefix.
            found.point.owners.clear();
            found.point.deleted_owners.clear();
            found.point.aliases.clear();
        }
        // A link that names its topics expects no others.
        found.point.has_hidden_topics &= link.settings.topics.is_empty();
        let excluded = found.point.topics.iter().filter(|topic| !link.topics.has(&topic.name));
        let excluded: BTreeSet<TopicId> = excluded.map(|topic| topic.id).collect();
        // The link's creator does not want the records of these topics, and so not the position of a writer of only them.
        found.point.owners.retain_mut(|owner| {
            let Some(written) = &mut owner.outline.written else { return true };
            if !written.has_more
                && !written.topics.is_empty()
                && written.topics.is_subset(&excluded)
            {
                return false;
            }
            // The report of a switch names a writer with further topics.
            written.has_more |= !written.topics.is_disjoint(&excluded);
            written.topics.retain(|topic| !excluded.contains(topic));
            true
        });
        Ok(Some(found))
    }
}

impl SourceConnection {
    async fn point(&mut self, known: PointVersion) -> LinkResult<Option<SourcePoint>> {
        if !self.has_private_api().await? {
            return Ok(None);
        }
        let Some(mut point) = self.point_page(PointQuery { known, after: String::new() }).await?
        else {
            return Ok(None);
        };
        for pages in 1..POINT_PAGES_MAX {
            let Some(after) = point.next_page.take() else {
                return Ok(Some(SourcePoint { point, is_of_one_state: pages == 1 }));
            };
            let Some(mut page) = self.point_page(PointQuery { known, after }).await? else { break };
            point.owners.append(&mut page.owners);
            point = ClusterPoint {
                version: point.version,
                owners: point.owners,
                has_hidden_owners: point.has_hidden_owners || page.has_hidden_owners,
                ..page
            };
        }
        Ok(None)
    }

    /// A broker lists the API only for a client that asks for it. One without the API would close the connection.
    async fn has_private_api(&mut self) -> LinkResult<bool> {
        if !self.versions.contains_key(&OWNED_KEY) {
            let greeting = ApiVersionsRequest::default()
                .with_client_software_name(text(OWNED_SOFTWARE))
                .with_client_software_version(text(env!("CARGO_PKG_VERSION")));
            let listed = self.call(WITH_SOFTWARE..=WITH_SOFTWARE, &greeting).await?.api_keys;
            if listed.iter().any(|api| api.api_key == OWNED_KEY) {
                self.versions.insert(OWNED_KEY, OWNED_VERSION..=OWNED_VERSION);
            }
        }
        Ok(self.versions.contains_key(&OWNED_KEY))
    }

    async fn point_page(&mut self, query: PointQuery) -> LinkResult<Option<ClusterPoint>> {
        let request = OwnedRequest { call: OwnedCall::ReadPoint(query).encode() };
        let response = self.call(OWNED_VERSION..=OWNED_VERSION, &request).await?;
        // The answer of version 0.4.0 to a call that it does not know.
        if response.error_code == ResponseError::InvalidRequest.code() {
            return Ok(None);
        }
        check_source_code("the positions of its applications", response.error_code)?;
        match OwnedAnswer::decode(&response.answer) {
            Ok(OwnedAnswer::Point(page)) if page.as_ref().is_none_or(is_valid) => Ok(page),
            _ => Err(LinkError::of_source("cannot read the positions of its applications")),
        }
    }
}

fn is_valid(point: &ClusterPoint) -> bool {
    let is_storable = |owner: &PointOwner| {
        owner.id.len() <= TRANSACTIONAL_ID_BYTES_MAX
            && owner.documents.iter().flatten().all(|(key, value)| {
                key.len() <= OWNED_KEY_BYTES_MAX
                    && value.as_ref().is_none_or(|value| value.len() <= OWNED_VALUE_BYTES_MAX)
            })
    };
    point.owners.iter().all(is_storable)
        && point.deleted_owners.iter().all(|(id, _)| id.len() <= TRANSACTIONAL_ID_BYTES_MAX)
        && point.groups.iter().all(|copy| copy.check_texts().is_ok())
        && point.aliases.iter().all(|(name, _)| TopicName::new(name).is_ok())
}
