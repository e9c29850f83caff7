//! Whether a producer could write to a topic. Nothing is created or written.

use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{CreateTopicsRequest, DescribeConfigsRequest, MetadataRequest};
use ottla_client::failure::Failure;
use ottla_client::kafka::{KafkaClient, error_text, text, topic_name};
use ottla_client::topics::{DESCRIBE_CONFIGS_VERSION, METADATA_VERSION, UNKNOWN_TOPIC};
use ottla_model::AclOperation;

const CREATE_TOPICS_VERSION: i16 = 7;
const BROKER_RESOURCE: i8 = 4;

/// The reason why this client's first record for a topic would be refused, with its remedy.
///
/// # Errors
/// When the broker does not answer.
pub async fn write_obstacle(
    client: &mut KafkaClient,
    name: &str,
) -> Result<Option<String>, Failure> {
    let request = MetadataRequest::default()
        .with_topics(Some(vec![MetadataRequestTopic::default().with_name(Some(topic_name(name)))]))
        .with_allow_auto_topic_creation(false)
        .with_include_topic_authorized_operations(true);
    let metadata = client.call(METADATA_VERSION, &request).await?;
    let Some(topic) = metadata.topics.first() else { return Ok(None) };
    if topic.error_code == ResponseError::TopicAuthorizationFailed.code()
        || topic.topic_authorized_operations & (1 << AclOperation::Write.code()) == 0
    {
        return Ok(Some(format!(
            "this user lacks WRITE on topic {name}; grant it with `ottla acl create`"
        )));
    }
    if topic.is_internal {
        return Ok(Some(format!("topic {name} is internal; choose another")));
    }
    if topic.error_code != UNKNOWN_TOPIC {
        return Ok(None);
    }
    let refusal = creation_refusal(client, name, metadata.controller_id.0).await?;
    Ok(refusal.map(|reason| {
        format!("topic {name} does not exist, and {reason}; run: ottla topic create {name}")
    }))
}

async fn creation_refusal(
    client: &mut KafkaClient,
    name: &str,
    broker: i32,
) -> Result<Option<String>, Failure> {
    let topic = CreatableTopic::default()
        .with_name(topic_name(name))
        .with_num_partitions(-1)
        .with_replication_factor(-1);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_validate_only(true);
    for result in client.call(CREATE_TOPICS_VERSION, &request).await?.topics {
        if result.error_code != ResponseError::TopicAlreadyExists.code()
            && let Some(reason) = error_text(result.error_code, result.error_message.as_deref())
        {
            return Ok(Some(format!("this user cannot create it ({reason})")));
        }
    }
    // A user without DESCRIBE_CONFIGS gets no value.
    let resource = DescribeConfigsResource::default()
        .with_resource_type(BROKER_RESOURCE)
        .with_resource_name(text(&broker.to_string()))
        .with_configuration_keys(Some(vec![text("auto.create.topics.enable")]));
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
    let results = client.call(DESCRIBE_CONFIGS_VERSION, &request).await?.results;
    let mut configs = results.iter().flat_map(|result| &result.configs);
    let is_off = configs.any(|config| config.value.as_deref() == Some("false"));
    Ok(is_off.then(|| "auto.create.topics.enable is false".to_owned()))
}
