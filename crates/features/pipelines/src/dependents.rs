//! The pipelines among the dependents of a topic.

use ottla_admin::api::{ApiCall, ApiResult, TopicDependent};
use ottla_format::owned::PipelineNames;
use ottla_service::UsedTopic;

use crate::{PipelineDefinition, Pipelines};

/// The pipelines that the user may describe, once for each use. A hidden one appears only with its hold.
pub async fn dependents(call: &ApiCall, used: &UsedTopic) -> ApiResult<Vec<TopicDependent>> {
    let (service, caller) = call.caller()?;
    let pipelines = Pipelines::new(ottla_service::Service::clone(&service));
    let mut found = Vec::new();
    for status in Box::pin(pipelines.list(&caller)).await? {
        let definition = &status.definition;
        let relations = used.names.iter().filter_map(|name| relation(definition, name.as_str()));
        let dependent =
            |relation| TopicDependent::new("pipeline", Some(&definition.name), relation);
        found.extend(relations.map(dependent));
    }
    Ok(found)
}

/// How a pipeline uses the topic of this name, if it does.
fn relation(definition: &PipelineDefinition, topic: &str) -> Option<&'static str> {
    let names = PipelineNames(&definition.name);
    let mut outputs = definition.stages.iter().flat_map(|stage| {
        stage.outputs.iter().filter_map(move |output| output.topic_name(names, &stage.name))
    });
    if topic == definition.source {
        Some("reads it as its source")
    } else if topic == names.state_topic() {
        Some("keeps its running instances there, and loses them without it")
    } else if topic == names.history_topic() {
        Some("keeps the history of its instances there")
    } else if PipelineNames::of_reserved_topic(topic).is_some_and(|owner| owner.0 == names.0) {
        Some("exchanges tasks or results with its workers there")
    } else {
        outputs.any(|output| output == topic).then_some("writes an output to it")
    }
}
