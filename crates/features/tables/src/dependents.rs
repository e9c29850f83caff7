//! The table of a topic, among that topic's dependents.

use ottla_admin::api::{ApiCall, ApiResult, TopicDependent};
use ottla_control_api::topic_configs::TableMode;
use ottla_model::{AclOperation, ResourceType};
use ottla_service::UsedTopic;

/// A table has the name of its topic. A namespace that only shares the topic does not know of it.
pub async fn dependents(call: &ApiCall, used: &UsedTopic) -> ApiResult<Vec<TopicDependent>> {
    if used.topic.is_shared() || TableMode::of(&used.topic.configs).is_none() {
        return Ok(Vec::new());
    }
    let (service, caller) = call.caller()?;
    let scope = service.access(&caller).scope();
    let name = scope.shown(ResourceType::Topic, used.topic.stored_name().as_str());
    let name = name
        .filter(|name| service.permits(&caller, AclOperation::Describe, ResourceType::Topic, name));
    Ok(vec![TopicDependent::new("table", name, "gets its records as rows")])
}
