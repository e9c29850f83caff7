//! Topics: their names from the broker's view, their figures from the observer.

use std::borrow::Cow;
use std::collections::BTreeMap;

use ottla_client::tags::TagFilter;
use ottla_control_api::topic_configs::tags;
use ottla_model::{AclOperation, ResourceType};
use ottla_monitor::inspection::ObservedPart;
use ottla_monitor::observer::TopicFigures;
use ottla_monitor::prices;
use ottla_service::configs::values::SOURCE_DEFAULT;
use ottla_service::{ClientTopic, ConfigResource, DescribedConfig, ResourceKind};
use schemars::JsonSchema;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};

use super::list::{ApiList, ListQuery, PageLimit};
use super::operation::NoFields;
use super::{ApiCall, ApiError, ApiResult};

/// A query in which `tag` may be repeated.
#[derive(JsonSchema)]
pub(super) struct TopicsQuery(TopicsQueryFields);

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct TopicsQueryFields {
    /// Only topics with this text in their name, in any case.
    search: String,
    /// Only topics with this tag, as `KEY` or `KEY=VALUE`. Repeatable: a topic must have all.
    tag: Vec<String>,
    /// The order. Numbers descend.
    sort: TopicOrder,
    /// The number of topics before the page.
    skip: usize,
    /// The most topics of the page.
    limit: PageLimit,
}

// The decoder of queries refuses a repeated field.
impl<'de> Deserialize<'de> for TopicsQuery {
    fn deserialize<D: Deserializer<'de>>(query: D) -> Result<Self, D::Error> {
        let mut fields = Vec::<(String, String)>::deserialize(query)?;
        let tags = fields.extract_if(.., |(name, _)| name == "tag");
        let tag = tags.map(|(_, value)| value).collect();
        let others = serde_urlencoded::to_string(fields).map_err(D::Error::custom)?;
        let others = serde_urlencoded::from_str(&others).map_err(D::Error::custom)?;
        Ok(Self(TopicsQueryFields { tag, ..others }))
    }
}

#[derive(Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
enum TopicOrder {
    #[default]
    Name,
    Bytes,
    Produced,
    Fetched,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct TopicQuery {
    /// The topic's name.
    topic: String,
    /// The number of partitions before the page.
    #[serde(default)]
    skip: usize,
    /// The most partitions of the page.
    #[serde(default)]
    limit: PageLimit,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct TaggedTopic {
    #[serde(flatten)]
    figures: TopicFigures,
    /// Its configs `ottla.tag.KEY` by key. Empty without DESCRIBE_CONFIGS on it.
    tags: BTreeMap<String, String>,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct TopicDetail {
    topic: TopicFigures,
    /// No other topic has it, also none of the same name.
    id: String,
    partitions: ApiList<PartitionDetail>,
    /// Null without the right to see them.
    configs: Option<Vec<ConfigDetail>>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct PartitionDetail {
    partition: i32,
    log_start: i64,
    high_watermark: i64,
    last_stable: i64,
    bytes: u64,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct ConfigDetail {
    name: Cow<'static, str>,
    value: String,
    /// Whether the topic sets it. For a broker: whether it is no default.
    is_own: bool,
    /// The value without the own one, if a request can change it.
    inherited: Option<String>,
    documentation: &'static str,
}

impl ConfigDetail {
    fn new(is_own: bool, config: DescribedConfig) -> Self {
        let DescribedConfig { name, value, inherited, documentation, .. } = config;
        Self { name, value, is_own, inherited: inherited.map(|(value, _)| value), documentation }
    }
}

#[derive(Serialize, JsonSchema)]
pub(super) struct BrokerConfigList {
    /// The broker's node id.
    node: i32,
    items: Vec<ConfigDetail>,
}

pub(super) async fn get_broker_configs(call: &ApiCall, _: NoFields) -> ApiResult<BrokerConfigList> {
    let (service, caller) = call.caller()?;
    let node = service.options().node_id.0;
    let name = node.to_string();
    let resource = ConfigResource { kind: ResourceKind::BROKER, name: &name };
    let configs = service.read_configs(&caller, vec![resource]).await.describe(resource)?;
    let items = configs
        .into_iter()
        .map(|config| ConfigDetail::new(config.source != SOURCE_DEFAULT, config));
    Ok(BrokerConfigList { node, items: items.collect() })
}

/// A topic that is younger than the last observation has no figures yet.
pub(super) async fn list_topics(
    call: &ApiCall,
    query: TopicsQuery,
) -> ApiResult<ApiList<TaggedTopic>> {
    let (service, caller) = call.caller()?;
    let TopicsQueryFields { search, tag, sort, skip, limit } = query.0;
    let filters: Result<Vec<TagFilter>, _> = tag.iter().map(|filter| filter.parse()).collect();
    let filters = filters.map_err(ApiError::invalid)?;
    let observed: Vec<TopicFigures> =
        call.reporter().await?.observed_list(ObservedPart::Topics).await?;
    let topics = service.list_topics(&caller).await;
    let shows_tags = |topic: &ClientTopic| {
        let name = topic.name.as_str();
        !topic.is_shared()
            && service.permits(&caller, AclOperation::DescribeConfigs, ResourceType::Topic, name)
    };
    let rows = topics.iter().map(|topic| {
        let tags = tags(&topic.configs).map(|tag| (tag.key.to_owned(), tag.value.to_owned()));
        let tags = Some(tags.collect::<BTreeMap<_, _>>());
        let tags = tags.filter(|tags| tags.is_empty() || shows_tags(topic)).unwrap_or_default();
        TaggedTopic { figures: figures_of(&observed, topic), tags }
    });
    let mut rows: Vec<TaggedTopic> = rows.collect();
    for filter in filters {
        rows.retain(|row| filter.accepts(row.tags.get(&filter.key).map(String::as_str)));
    }
    let key = |topic: &TopicFigures| match sort {
        TopicOrder::Name => f64::from(!topic.name.starts_with("__")),
        TopicOrder::Bytes => topic.bytes as f64,
        TopicOrder::Produced => topic.produced_bytes_per_second,
        TopicOrder::Fetched => topic.fetched_bytes_per_second,
    };
    rows.sort_by(|left, right| key(&right.figures).total_cmp(&key(&left.figures)));
    Ok(ListQuery { search, skip, limit }.page(rows, |row| [&row.figures.name]))
}

pub(super) async fn get_topic(call: &ApiCall, query: TopicQuery) -> ApiResult<TopicDetail> {
    let (service, caller) = call.caller()?;
    let name = &query.topic;
    let (topic, partitions) = service.topic_overview(&caller, name).await?;
    let observed: Option<TopicFigures> = call
        .reporter()
        .await?
        .observed(ObservedPart::Topic(topic.stored_name().to_string()))
        .await?;
    let bytes = partitions.iter().map(|(_, bytes)| bytes).sum();
    // The offsets of `__consumer_offsets` are times.
    let stored = partitions.iter().filter(|(_, bytes)| *bytes > 0);
    let is_billed = !topic.is_shared()
        && observed.as_ref().is_some_and(|figures| figures.storage_dollars_per_month > 0.0);
    let figures = TopicFigures {
        bytes,
        records: stored
            .map(|(bounds, _)| bounds.high_watermark.0 - bounds.log_start.0)
            .fold(0, i64::saturating_add),
        storage_dollars_per_month: if is_billed { prices::of_storage(bytes) } else { 0.0 },
        ..figures_of(observed.as_slice(), &topic)
    };
    let resource = ConfigResource { kind: ResourceKind::TOPIC, name };
    let configs =
        service.read_configs(&caller, vec![resource]).await.describe(resource).ok().map(|all| {
            let detail = |config: DescribedConfig| {
                ConfigDetail::new(topic.configs.contains_key(&*config.name), config)
            };
            all.into_iter().map(detail).collect()
        });
    let partitions = (0..).zip(partitions).map(|(partition, (bounds, bytes))| PartitionDetail {
        partition,
        log_start: bounds.log_start.0,
        high_watermark: bounds.high_watermark.0,
        last_stable: bounds.last_stable.0,
        bytes,
    });
    Ok(TopicDetail {
        topic: figures,
        id: topic.client_id().to_string(),
        partitions: ApiList::page(partitions, query.skip, query.limit),
        configs,
    })
}

fn figures_of(observed: &[TopicFigures], topic: &ClientTopic) -> TopicFigures {
    let name = topic.stored_name().as_str();
    let known = observed
        .binary_search_by_key(&name, |figures| &figures.name)
        .map(|at| observed[at].clone());
    let known = known.unwrap_or_default();
    // The other readers of a shared topic, and its cost, are its owner's business.
    let known = match topic.is_shared() {
        true => {
            TopicFigures { fetched_bytes_per_second: 0.0, storage_dollars_per_month: 0.0, ..known }
        }
        false => known,
    };
    TopicFigures {
        name: topic.name.to_string(),
        partitions: topic.partitions.unsigned_abs(),
        ..known
    }
}
