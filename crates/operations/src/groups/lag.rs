//! The lag of groups.
//!
//! Offsets come from the control plane through any broker. Owners need each group's coordinator, and seconds need the
//! object store. The lag in records matters most when those fail, so it is returned without them, with a warning.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::cluster::ClusterClient;
use ottla_client::context::ClientContext;
use ottla_client::failure::{Failure, FailureKind};
use ottla_client::groups::{
    CONSUMER, GroupWithMembers, committed_offsets, describe_groups, group_command, list_groups,
};
use ottla_client::limits::{AGES_TIME_MAX, OWNERS_TIME_MAX};
use ottla_client::share_groups::{DeliveryFigures, deliveries, has_share_groups};
use ottla_client::streams_groups::STREAMS;
use ottla_client::topics::{
    ALIAS_OF_CONFIG, EARLIEST, LATEST, NamedPartition, offsets, visible_configs,
};
use ottla_env::Clock;
use ottla_model::printable;
use serde::Serialize;
use tokio::time::timeout;

use super::ages::{TimestampSearch, find_timestamps};

/// Kafka's state of a group without members.
const EMPTY: &str = "Empty";

/// A partition with a committed offset.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PartitionLag {
    /// The group's id.
    pub group: String,
    /// The topic's name.
    pub topic: String,
    /// The partition's index.
    pub partition: i32,
    /// The group's offset.
    pub committed: i64,
    /// The high watermark.
    pub log_end: i64,
    /// In records.
    pub lag: i64,
    /// The age of the first unread record; 0 without one, and `None` if it is unknown.
    pub lag_seconds: Option<i64>,
    /// `None` without one, or if it is unknown.
    pub owner: Option<PartitionOwner>,
    /// Only of a share group, whose start offset is `committed`.
    #[serde(flatten)]
    pub deliveries: Option<DeliveryFigures>,
}

/// The member that a partition is assigned to.
#[derive(Clone, Debug, Serialize)]
pub struct PartitionOwner {
    /// Its member id.
    pub member: String,
    /// Its client id.
    pub client: String,
    /// Its address.
    pub host: String,
}

/// The lag of all partitions of a group.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct GroupLagTotal<'a> {
    /// The group's id.
    pub group: &'a str,
    /// In records.
    pub total_lag: i64,
    /// The largest of its partitions; `None` if one is unknown.
    pub lag_seconds: Option<i64>,
}

impl PartitionLag {
    fn place(&self) -> NamedPartition {
        (self.topic.clone(), self.partition)
    }
}

/// The groups whose lag is wanted.
#[derive(Debug)]
pub struct LagRequest {
    /// Their ids; none stands for all.
    pub named: BTreeSet<String>,
    /// Whether the ages of unread records are read.
    pub has_seconds: bool,
}

/// The partitions of the groups, in their order.
pub async fn group_lags(
    client: &mut ClusterClient,
    LagRequest { named, has_seconds }: &LagRequest,
) -> Result<Vec<PartitionLag>, Failure> {
    let is_all = named.is_empty();
    let listed = if is_all { list_groups(client).await? } else { Vec::new() };
    let groups: Vec<String> = listed.iter().map(|row| &row.group).chain(named).cloned().collect();
    let inactive: BTreeSet<String> =
        listed.iter().filter(|row| row.state == EMPTY).map(|row| row.group.clone()).collect();
    let mut lags = read_lags(client, &groups).await?;
    let with_offsets: BTreeSet<String> = lags.iter().map(|one| one.group.clone()).collect();
    if let Some(group) = named.difference(&with_offsets).next() {
        return Err(without_offsets(client, group).await);
    }
    // Other groups, such as the workers of Kafka Connect, never commit.
    let readers = listed.iter().filter(|row| [CONSUMER, STREAMS].contains(&&*row.protocol_type));
    for row in readers.filter(|row| row.state != EMPTY) {
        if !with_offsets.contains(&row.group) {
            client.note(&format!("note: {}", members_without_offsets(&row.group)));
        }
    }
    let active: Vec<String> = with_offsets.difference(&inactive).cloned().collect();
    add_owners(client, &active, &mut lags).await;
    if *has_seconds {
        add_seconds(client, &mut lags).await?;
    }
    Ok(lags)
}

/// The failure for a named group without committed offsets.
async fn without_offsets(client: &mut ClusterClient, group: &str) -> Failure {
    let (groups, mut described) = ([group.to_owned()], BTreeMap::new());
    optional(
        Arc::clone(client.context()),
        "members",
        OWNERS_TIME_MAX,
        describe_groups(client, &groups, &mut described),
    )
    .await;
    let reason = if described.values().any(|one| !one.members.is_empty()) {
        members_without_offsets(group)
    } else {
        format!("group {} has no committed offsets; see `ottla group list`", printable(group))
    };
    Failure::new(reason).with_kind(FailureKind::NotFound)
}

fn members_without_offsets(group: &str) -> String {
    format!(
        "group {} has members but no committed offsets, so its lag is unknown; see `{}`",
        printable(group),
        group_command("describe", group)
    )
}

/// The partitions of groups in their order, without owners and seconds.
async fn read_lags(
    client: &mut ClusterClient,
    groups: &[String],
) -> Result<Vec<PartitionLag>, Failure> {
    // The log ends are read later than the commits, so they are not behind them.
    let mut committed = committed_offsets(client, groups).await?;
    let mut shared = BTreeMap::new();
    if committed.values().any(BTreeMap::is_empty) && has_share_groups(client).await? {
        for (group, offsets) in committed.iter_mut().filter(|(_, offsets)| offsets.is_empty()) {
            let found = deliveries(client, group).await?;
            offsets.extend(found.iter().map(|(place, one)| (place.clone(), one.start)));
            shared.insert(group.clone(), found);
        }
    }
    let partitions: BTreeSet<_> = committed.values().flat_map(BTreeMap::keys).cloned().collect();
    let ends = offsets(client, &Vec::from_iter(partitions), LATEST).await?;
    let mut lags = Vec::new();
    for (group, offsets) in committed {
        for (place, committed) in offsets {
            // Its topic was deleted meanwhile.
            let Some(&log_end) = ends.get(&place) else { continue };
            let deliveries = shared.get(&group).and_then(|found| found.get(&place)).copied();
            let lag = deliveries.map_or(log_end.saturating_sub(committed).max(0), |one| one.lag);
            lags.push(PartitionLag {
                group: group.clone(),
                topic: place.0,
                partition: place.1,
                committed,
                log_end,
                lag,
                lag_seconds: (lag == 0).then_some(0),
                owner: None,
                deliveries,
            });
        }
    }
    Ok(lags)
}

/// Runs a step that the result can do without. It gets at most half of the time that `--timeout` leaves.
async fn optional(
    context: Arc<ClientContext>,
    lacking: &str,
    time_max: Duration,
    step: impl Future<Output = Result<(), Failure>>,
) {
    let time_max = time_max.min(context.deadline.within(time_max * 2) / 2);
    let reason = match timeout(time_max, step).await {
        Ok(Ok(())) => return,
        Ok(Err(failure)) => failure.to_string(),
        Err(_) => format!("timed out after {time_max:.1?}"),
    };
    (context.note)(&format!("warning: some {lacking} are unknown: {reason}"));
}

async fn add_owners(client: &mut ClusterClient, groups: &[String], lags: &mut [PartitionLag]) {
    let mut described = BTreeMap::new();
    optional(
        Arc::clone(client.context()),
        "owners",
        OWNERS_TIME_MAX,
        describe_groups(client, groups, &mut described),
    )
    .await;
    let mut behind = BTreeMap::new();
    set_owners(&described, &behind, lags);
    // A member may have its partitions under an alias.
    let unowned = lags.iter().filter(|lag| lag.owner.is_none() && lag.deliveries.is_none());
    let groups: BTreeSet<&String> = unowned.map(|lag| &lag.group).collect();
    let names = unlisted_topics(groups.into_iter().filter_map(|group| described.get(group)), lags);
    if !names.is_empty() {
        let context = Arc::clone(client.context());
        let lookup = find_topics_of(client, names, &mut behind);
        optional(context, "owners", OWNERS_TIME_MAX, lookup).await;
        set_owners(&described, &behind, lags);
    }
}

/// `behind` has the topic of each alias.
fn set_owners(
    described: &BTreeMap<String, GroupWithMembers>,
    behind: &BTreeMap<String, String>,
    lags: &mut [PartitionLag],
) {
    for of_group in lags.chunk_by_mut(|one, other| one.group == other.group) {
        let Some(group) = described.get(&of_group[0].group) else { continue };
        let mut owners = BTreeMap::new();
        for member in &group.members {
            for (topic, partitions) in &member.partitions {
                let topic = behind.get(topic).unwrap_or(topic);
                owners.extend(partitions.iter().map(|number| ((topic.as_str(), *number), member)));
            }
        }
        for one in of_group.iter_mut().filter(|one| one.deliveries.is_none()) {
            one.owner =
                owners.get(&(one.topic.as_str(), one.partition)).map(|member| PartitionOwner {
                    member: member.member.clone(),
                    client: member.client.clone(),
                    host: member.host.clone(),
                });
        }
    }
}

/// The assigned names under which no offset is listed. Those of aliases are among them.
fn unlisted_topics<'a>(
    groups: impl Iterator<Item = &'a GroupWithMembers>,
    lags: &[PartitionLag],
) -> BTreeSet<&'a str> {
    let listed: BTreeSet<&str> = lags.iter().map(|lag| lag.topic.as_str()).collect();
    let assigned = groups.flat_map(|group| &group.members).flat_map(|member| &member.partitions);
    assigned.map(|(topic, _)| topic.as_str()).filter(|topic| !listed.contains(topic)).collect()
}

/// Adds the topic of each name that is an alias.
async fn find_topics_of(
    client: &mut ClusterClient,
    names: BTreeSet<&str>,
    behind: &mut BTreeMap<String, String>,
) -> Result<(), Failure> {
    for name in names {
        let mut configs = match visible_configs(client, name).await {
            Err(failure) if failure.is_not_found() => continue,
            configs => configs?,
        };
        let topic = configs.remove(ALIAS_OF_CONFIG).and_then(|config| config.value);
        if let Some(topic) = topic.filter(|topic| !topic.is_empty()) {
            behind.insert(name.to_owned(), topic);
        }
    }
    Ok(())
}

async fn add_seconds(client: &mut ClusterClient, lags: &mut [PartitionLag]) -> Result<(), Failure> {
    let lagging: BTreeSet<_> =
        lags.iter().filter(|one| one.lag > 0).map(PartitionLag::place).collect();
    let starts = offsets(client, &Vec::from_iter(lagging), EARLIEST).await?;
    let first_unread = |one: &PartitionLag| Some(one.committed.max(*starts.get(&one.place())?));
    let mut searches: BTreeMap<NamedPartition, TimestampSearch> = BTreeMap::new();
    for one in lags.iter_mut() {
        match first_unread(one) {
            Some(offset) if offset >= one.log_end => one.lag_seconds = Some(0),
            Some(offset) => drop(searches.entry(one.place()).or_default().wanted.insert(offset)),
            None => {}
        }
    }
    optional(
        Arc::clone(client.context()),
        "seconds",
        AGES_TIME_MAX,
        find_timestamps(client, &mut searches),
    )
    .await;
    let now = Clock::system().now().0;
    for one in lags.iter_mut().filter(|one| one.lag_seconds.is_none()) {
        let search = searches.get(&one.place()).zip(first_unread(one));
        let time = search.and_then(|(search, offset)| search.found.get(&offset));
        one.lag_seconds = time.filter(|time| **time >= 0).map(|time| (now - time).max(0) / 1_000);
    }
    Ok(())
}

/// The sum over the partitions of one group.
pub fn total_lag(of_group: &[PartitionLag]) -> GroupLagTotal<'_> {
    GroupLagTotal {
        group: &of_group[0].group,
        total_lag: of_group.iter().map(|one| one.lag).fold(0, i64::saturating_add),
        lag_seconds: of_group.iter().try_fold(0, |most, one| Some(one.lag_seconds?.max(most))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_total_sums_records_and_takes_the_oldest_age_only_if_all_are_known() {
        let partition = |(lag, lag_seconds)| PartitionLag {
            group: "g".to_owned(),
            topic: "t".to_owned(),
            partition: 0,
            committed: 0,
            log_end: lag,
            lag,
            lag_seconds,
            owner: None,
            deliveries: None,
        };
        let lags = [(3, Some(60)), (4, Some(5)), (i64::MAX, None)].map(partition);
        assert_eq!(
            total_lag(&lags[..2]),
            GroupLagTotal { group: "g", total_lag: 7, lag_seconds: Some(60) }
        );
        assert_eq!(
            total_lag(&lags),
            GroupLagTotal { group: "g", total_lag: i64::MAX, lag_seconds: None }
        );
    }
}
