//! The link of a mirror, among that topic's dependents.

use ottla_admin::api::{ApiCall, ApiResult, TopicDependent};
use ottla_control_api::MirrorConfigs;
use ottla_model::{AclOperation, ResourceType};
use ottla_service::UsedTopic;

/// The name of the link is a config of the topic, and needs the same right.
pub async fn dependents(call: &ApiCall, used: &UsedTopic) -> ApiResult<Vec<TopicDependent>> {
    let topic = &used.topic;
    let Some(link) = topic.configs.get(MirrorConfigs::LINK).filter(|_| !topic.is_shared()) else {
        return Ok(Vec::new());
    };
    let (service, caller) = call.caller()?;
    let name = topic.name.as_str();
    let is_shown =
        service.permits(&caller, AclOperation::DescribeConfigs, ResourceType::Topic, name);
    let relation = "copies its records and configs from another cluster";
    Ok(vec![TopicDependent::new("link", is_shown.then_some(link.as_str()), relation)])
}
